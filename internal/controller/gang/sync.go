// SPDX-License-Identifier: Apache-2.0

package gang

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/gang"
)

// coalescePeriod is how long a status may wait if only counters or the text of a message changed.
const coalescePeriod = time.Second

// sync writes the decision and status of one PodGroup, then ungates or evicts its pods.
func (c *Controller) sync(ctx context.Context, key string) error {
	g := cached[scheduling.PodGroup](c.groups, key)
	if g == nil || isOrphaned(g, c.jobOf(g)) {
		return nil
	}
	state := c.states.Get(g.UID)
	if state == nil || state.decision.Load() == nil {
		return nil // the admission pass enqueues it
	}
	g = state.overlay.Newest(g)
	// The pods are read after the decision, so that they include every pod that it names.
	d := state.decision.Load()
	pods := indexed[corev1.Pod](c.pods, informers.PodsOfGroup, key)
	err := c.syncStatus(ctx, g, state, d, pods)
	switch {
	case reconcile.IsGone(err):
		return nil
	case err != nil:
		return err
	case d.evicting:
		victims := slices.DeleteFunc(pods, func(p *corev1.Pod) bool { return !gang.IsActive(p) || gang.IsGated(p) && !d.released.Has(p.UID) })
		return c.writePods(ctx, "evicting", victims, &state.deleted, c.api.DeletePod)
	default:
		released := slices.DeleteFunc(pods, func(p *corev1.Pod) bool { return !gang.IsGated(p) || !d.released.Has(p.UID) })
		return c.writePods(ctx, "ungating", released, &state.ungated, c.api.UngatePod)
	}
}

// writePods calls write for the pods that are not in done, and leaves in done those of pods that have been written.
func (c *Controller) writePods(ctx context.Context, action string, pods []*corev1.Pod, done *sets.Set[types.UID], write func(context.Context, *corev1.Pod) error) error {
	if len(pods) == 0 {
		*done = nil
		return nil
	}
	errs := make([]error, len(pods))
	c.slots.Each(pods[0].Namespace, len(pods), func(i int) {
		if done.Has(pods[i].UID) {
			return
		}
		if err := write(ctx, pods[i]); err != nil && !reconcile.IsGone(err) {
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

func (c *Controller) syncStatus(ctx context.Context, g *scheduling.PodGroup, state *groupState, d *decision, pods []*corev1.Pod) error {
	now, decided, waits := c.clock.Now(), d.applyTo(g), ""
	if !d.admitted {
		waits = d.waits
	}
	members := c.members(decided, d, pods)
	next := gang.Status(decided, waits, members, now)
	allRunning := next.Running > g.Status.Running && members.Waiting+members.Placed == 0
	switch {
	case !d.isStored(g) || isTransition(&g.Status, &next) || allRunning:
	case equality.Semantic.DeepEqual(&g.Status, &next):
		state.staleSince = time.Time{}
		return nil
	default:
		if state.staleSince.IsZero() {
			state.staleSince = now
		}
		if wait := state.staleSince.Add(coalescePeriod).Sub(now); wait > 0 {
			c.queue.AddWithPriority(reconcile.KeyOf(g), reconcile.Low, wait)
			return nil
		}
	}
	stored, err := c.patch(ctx, g, d, &next)
	if err != nil {
		return fmt.Errorf("updating PodGroup %s: %w", reconcile.KeyOf(g), err)
	}
	state.overlay.RecordWrite(stored)
	state.staleSince = time.Time{}
	c.report(g, stored)
	return nil
}

// isTransition reports whether the phase or a condition changes in more than its message.
func isTransition(before, after *scheduling.PodGroupStatus) bool {
	return before.Phase != after.Phase || !slices.EqualFunc(before.Conditions, after.Conditions, func(a, b scheduling.PodGroupCondition) bool {
		return a.Type == b.Type && a.Status == b.Status && a.Reason == b.Reason
	})
}

func (c *Controller) patch(ctx context.Context, g *scheduling.PodGroup, d *decision, s *scheduling.PodGroupStatus) (*scheduling.PodGroup, error) {
	annotations := map[string]any{}
	for key, value := range d.annotations() {
		if annotations[key] = value; value == "" {
			annotations[key] = nil
		}
	}
	patch, err := json.Marshal(map[string]any{
		"metadata": map[string]any{"uid": g.UID, "annotations": annotations},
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
	switch message := unschedulableMessage(after); {
	case gang.IsPreempted(after) && !gang.IsPreempted(before):
		by := after.Annotations[gang.PreemptedByKey]
		c.log.Info("Preempted PodGroup", "podGroup", reconcile.KeyOf(after), "by", by)
		message = fmt.Sprintf("Preempted by %s, which has a higher priority in queue %q", by, after.Spec.Queue)
		c.events.Event(after, corev1.EventTypeWarning, gang.ReasonPreempted, message)
		if ref := metav1.GetControllerOfNoCopy(after); ref != nil { // the owner outlives its PodGroup
			owner := &corev1.ObjectReference{APIVersion: ref.APIVersion, Kind: ref.Kind, Namespace: after.Namespace, Name: ref.Name, UID: ref.UID}
			c.events.Event(owner, corev1.EventTypeWarning, gang.ReasonPreempted, message)
		}
	case message != "" && (unschedulableMessage(before) == "" || gang.IsAdmitted(before) != gang.IsAdmitted(after)):
		// Differs: Volcano repeats this event in every scheduling cycle.
		c.events.Event(after, corev1.EventTypeWarning, string(scheduling.GroupUnschedulable), message)
	}
}

func unschedulableMessage(g *scheduling.PodGroup) string {
	for _, c := range g.Status.Conditions {
		if c.Type == scheduling.GroupUnschedulable && c.Status == corev1.ConditionTrue {
			return c.Message
		}
	}
	return ""
}
