// SPDX-License-Identifier: Apache-2.0

package gang

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/gang"
	"github.com/drover-dev/drover/internal/core/podstate"
	"github.com/drover-dev/drover/internal/kubeclient/limiter"
)

// coalescePeriod is how long a status may wait if only counters or the text of a message changed.
const coalescePeriod = time.Second

// imminentPeriod is how long a phase may wait for the write that is about to follow it. It covers a pod's start on a busy node.
const imminentPeriod = 5 * time.Second

// positionPeriod is how long a position in the queue may wait if nothing else has changed.
const positionPeriod = 5 * time.Second

// conflictDelay is the retry delay after a conflict. The update that caused it usually enqueues the PodGroup sooner.
const conflictDelay = time.Second

// recordPollPeriod is how often a victim checks whether its preemptor has recorded it.
const recordPollPeriod = 20 * time.Millisecond

// sync writes the decision and status of one PodGroup, then evicts, withdraws and ungates its pods.
func (c *Controller) sync(ctx context.Context, key string) error {
	g := cached[scheduling.PodGroup](c.groups, key)
	if g == nil || gang.JobOf(g) != nil && c.jobOf(g) == nil {
		return nil
	}
	d := c.decision(g)
	if d == nil {
		return nil // the admission cycle enqueues it
	}
	state, _ := c.states.EnsureCurrent(g.UID, nil, c.groups, g)
	if state == nil {
		c.queue.Add(key)
		return nil
	}
	if !c.isEvictionRecorded(key, d) {
		c.queue.AddAfter(key, recordPollPeriod)
		return nil
	}
	// The pods are read after the decision, so that they include every pod that it names.
	pods := indexed[corev1.Pod](c.pods, informers.PodsOfGroup, key)
	switch err := c.syncStatus(ctx, state.overlay.Newest(g), state, d, pods); {
	case reconcile.IsGone(err):
		c.queue.AddAfter(key, conflictDelay)
		return nil
	case err != nil:
		return err
	}
	among := func(uids []types.UID, applies func(*corev1.Pod) bool) (selected []*corev1.Pod) {
		for _, p := range pods {
			if _, listed := slices.BinarySearch(uids, p.UID); listed && applies(p) {
				selected = append(selected, p)
			}
		}
		slices.SortFunc(selected, func(a, b *corev1.Pod) int { return strings.Compare(a.Name, b.Name) })
		return selected
	}
	isWithdrawn := func(p *corev1.Pod) bool {
		return (p.Spec.NodeName == "" || d.WithdrawsBound) && podstate.IsActive(p) && p.Annotations[batch.OutOfSyncKey] == ""
	}
	withdraw := c.api.MarkPod
	if gang.JobOf(g) == nil { // admission withdraws only plain pods that their controller replaces
		withdraw = c.api.DeletePod
	}
	victims := among(d.Evict, func(p *corev1.Pod) bool {
		_, withdrawn := slices.BinarySearch(d.Withdraw, p.UID)
		return podstate.IsActive(p) && (!withdrawn || p.Spec.NodeName != "")
	})
	if n := len(slices.DeleteFunc(slices.Clone(victims), func(p *corev1.Pod) bool { return state.deleted.Has(p.UID) })); n > 0 && d.PreemptedBy == "" {
		c.reportPreemption(g, fmt.Sprintf("Lost %s beyond the minimum to %s", english.Plural(n, "pod", ""), d.EvictedBy))
	}
	return errors.Join(
		c.writePods(ctx, "evicting", victims, &state.deleted, c.api.DeletePod),
		c.writePods(ctx, "withdrawing", among(d.Withdraw, isWithdrawn), &state.marked, withdraw),
		c.writePods(ctx, "ungating", among(d.Release, gang.IsGated), &state.ungated, c.api.UngatePod),
	)
}

// isEvictionRecorded reports whether the preemptor's PodGroup lists the victim with that key, if d evicts anything. Otherwise a leader
// that is killed after the eviction would leave the next one free to repeat it.
func (c *Controller) isEvictionRecorded(key string, d *gang.Decision) bool {
	if d.Evictor == "" {
		return true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	preemptor, proposed := c.groupOrProposal(d.Evictor)
	if preemptor == nil {
		return true
	}
	decided := c.admission.Decision(d.Evictor, preemptor.UID)
	return decided == nil || !decided.HasEvicted(key) || !proposed && gang.HasEvicted(preemptor, key)
}

// writePods calls write for the pods that are not in done, and leaves in done those of pods that have been written.
func (c *Controller) writePods(ctx context.Context, action string, pods []*corev1.Pod, done *sets.Set[types.UID], write func(context.Context, *corev1.Pod) error) error {
	if len(pods) == 0 {
		*done = nil
		return nil
	}
	errs := make([]error, len(pods))
	limiter.Each(ctx, limiter.Start, len(pods), func(i int) {
		if done.Has(pods[i].UID) {
			return
		}
		if err := write(ctx, pods[i]); err != nil && (!reconcile.IsGone(err) || apierrors.IsConflict(err)) {
			errs[i] = fmt.Errorf("%s pod %s: %w", action, reconcile.KeyOf(pods[i]), err)
		}
	})
	*done = sets.New[types.UID]()
	for i, p := range pods {
		if errs[i] == nil {
			done.Insert(p.UID)
		}
	}
	return errors.Join(errs...)
}

func (c *Controller) syncStatus(ctx context.Context, g *scheduling.PodGroup, state *groupState, d *gang.Decision, pods []*corev1.Pod) error {
	now, decided := c.clock.Now(), withDecision(g, d)
	members := c.members(decided, d, pods)
	next := statusOf(decided, d, members, now)
	if !members.Plain && g.Status.Phase == scheduling.GroupInqueue && next.Phase == scheduling.GroupCompleted {
		members.Waiting++ // the pods were too quick to be seen running, but watchers expect that phase
		next = statusOf(decided, d, members, now)
		c.queue.AddWithPriority(reconcile.KeyOf(g), reconcile.Low, coalescePeriod)
	}
	allRunning := next.Running > g.Status.Running && members.Waiting+members.Placed == 0
	period := coalescePeriod
	if state.delayed != nil && g.Status.Phase == scheduling.GroupInqueue && next.Phase == scheduling.GroupInqueue {
		// The gang lost a pod before Running was written. Only from that phase can it become Unknown.
		next = *state.delayed
		c.queue.AddWithPriority(reconcile.KeyOf(g), reconcile.Low, coalescePeriod)
	} else if isAboutToChange(g, &next, members) {
		period = imminentPeriod
	}
	switch {
	case !isStored(g, d) || isTransition(&g.Status, &next) && period == coalescePeriod || allRunning:
	case equality.Semantic.DeepEqual(&g.Status, &next) && g.Annotations[gang.GrantedKey] == decided.Annotations[gang.GrantedKey]:
		if g.Annotations[gang.PositionKey] == d.Position.Text() {
			state.staleSince = time.Time{}
			return nil
		}
		period = positionPeriod
		fallthrough
	default:
		if state.staleSince.IsZero() {
			state.staleSince = now
		}
		if wait := state.staleSince.Add(period).Sub(now); wait > 0 {
			if g.Status.Phase == scheduling.GroupInqueue && next.Phase == scheduling.GroupRunning {
				state.delayed = &next
			}
			c.queue.AddWithPriority(reconcile.KeyOf(g), reconcile.Low, wait)
			return nil
		}
	}
	if !isStored(g, d) { // pods wait for it
		ctx = limiter.WithClass(ctx, limiter.Start)
	}
	stored, err := c.patch(ctx, g, d, &next)
	if err != nil {
		return fmt.Errorf("updating PodGroup %s: %w", reconcile.KeyOf(g), err)
	}
	state.overlay.RecordWrite(stored)
	state.staleSince, state.delayed = time.Time{}, nil
	c.report(g, stored)
	return nil
}

// isAboutToChange reports whether the new phase of a Volcano Job's PodGroup may wait for imminentPeriod. Running is written together
// with the count of running pods, unless surplus pods wait for it. Completed is followed at once by the deletion of the PodGroup.
func isAboutToChange(g *scheduling.PodGroup, next *scheduling.PodGroupStatus, m gang.Members) bool {
	starting := g.Status.Phase == scheduling.GroupInqueue && next.Phase == scheduling.GroupRunning && m.Placed > 0 && m.Succeeded+m.Failed == 0 &&
		g.Annotations[gang.WantedKey] == "" && unschedulable(g).Message == ""
	return !m.Plain && (starting || next.Phase == scheduling.GroupCompleted)
}

// isTransition reports whether the phase or a condition changes in more than its message.
func isTransition(before, after *scheduling.PodGroupStatus) bool {
	return before.Phase != after.Phase || !slices.EqualFunc(before.Conditions, after.Conditions, func(a, b scheduling.PodGroupCondition) bool {
		return a.Type == b.Type && a.Status == b.Status && a.Reason == b.Reason
	})
}

// patch conflicts if g has changed, so that the late write of a previous leader cannot overwrite a newer decision.
func (c *Controller) patch(ctx context.Context, g *scheduling.PodGroup, d *gang.Decision, s *scheduling.PodGroupStatus) (*scheduling.PodGroup, error) {
	annotations := map[string]any{}
	for key, value := range annotationsOf(d) {
		if annotations[key] = value; value == "" {
			annotations[key] = nil
		}
	}
	patch, err := json.Marshal(map[string]any{
		"metadata": map[string]any{"uid": g.UID, "resourceVersion": g.ResourceVersion, "annotations": annotations},
		"status":   map[string]any{"phase": s.Phase, "conditions": s.Conditions, "running": s.Running, "succeeded": s.Succeeded, "failed": s.Failed},
	})
	if err != nil {
		return nil, err
	}
	return c.api.PatchGroup(ctx, g, patch)
}

// report logs a written change and emits its events.
func (c *Controller) report(before, after *scheduling.PodGroup) {
	if gang.IsAdmitted(after) && !gang.IsAdmitted(before) {
		c.log.Info("Admitted PodGroup", "podGroup", reconcile.KeyOf(after), "queue", after.Spec.Queue)
	}
	switch message := unschedulable(after).Message; {
	case gang.IsPreempted(after) && !gang.IsPreempted(before):
		c.reportPreemption(after, "Preempted by "+after.Annotations[gang.PreemptedByKey])
	case message != "" && (unschedulable(before).Reason != unschedulable(after).Reason || gang.IsAdmitted(before) != gang.IsAdmitted(after)):
		// Differs: Volcano repeats this event in every scheduling cycle.
		c.events.Event(after, corev1.EventTypeWarning, string(scheduling.GroupUnschedulable), message)
	}
}

func (c *Controller) reportPreemption(g *scheduling.PodGroup, what string) {
	message := fmt.Sprintf("%s, which has a higher priority in queue %q", what, g.Spec.Queue)
	preemptor := "" // the message omits one of another namespace
	if d := c.decision(g); d != nil {
		preemptor = d.Evictor
	}
	c.log.Info("Preempted PodGroup", "podGroup", reconcile.KeyOf(g), "preemptor", preemptor, "why", message)
	c.events.Event(g, corev1.EventTypeWarning, gang.ReasonPreempted, message)
	if ref := metav1.GetControllerOfNoCopy(g); ref != nil { // the owner outlives its PodGroup
		owner := &corev1.ObjectReference{APIVersion: ref.APIVersion, Kind: ref.Kind, Namespace: g.Namespace, Name: ref.Name, UID: ref.UID}
		c.events.Event(owner, corev1.EventTypeWarning, gang.ReasonPreempted, message)
	}
}

// unschedulable returns the Unschedulable condition of g if it is True, and otherwise an empty condition.
func unschedulable(g *scheduling.PodGroup) scheduling.PodGroupCondition {
	for _, c := range g.Status.Conditions {
		if c.Type == scheduling.GroupUnschedulable && c.Status == corev1.ConditionTrue {
			return c
		}
	}
	return scheduling.PodGroupCondition{}
}
