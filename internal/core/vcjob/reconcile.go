// SPDX-License-Identifier: Apache-2.0

package vcjob

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/core/gang"
	"github.com/drover-dev/drover/internal/core/podstate"
	"github.com/drover-dev/drover/internal/core/vcjob/plugin"
)

// queueCheck is how long a Job waits before it looks for its queue again.
const queueCheck = 5 * time.Second

// admissionGrace is how long a new PodGroup may go without a verdict before the Job's status says so. Every PodGroup passes through
// that state, so reporting it at once would cost every Job a write.
const admissionGrace = 10 * time.Second

// maxCandidates limits how many missing pods of one task a decision considers.
const maxCandidates = 10_000

func (t *decision) plugins() ([]plugin.Named, error) { return plugin.Of(t.job) }

// reconcile brings the Job's objects in line with its spec: claims and plugin objects, then the PodGroup, then the pods.
func (t *decision) reconcile() {
	plugins, err := t.plugins()
	if err != nil {
		t.waits(ReasonPluginError, "%v", err)
		return
	}
	if t.track(plugins); t.plan.Now {
		t.because("controlled resources are recorded before they are created")
		return
	}
	t.warnOfInvalidAnnotations()
	t.clearWait()
	t.reportRejection()
	switch {
	case t.o.QueueMissing && t.o.Group == nil:
		t.waits("QueueNotFound", "queue %q does not exist", t.spec.Queue)
		t.wake(queueCheck)
		return
	case !t.o.Prepared && len(plugins)+len(t.spec.Volumes) > 0:
		t.plan.Prepare = true
		return
	}
	admitted := t.reconcileGroup()
	if admitted || t.o.Grant != nil { // admission withdraws pods by marking them
		t.deleteVictims()
		// The status stops counting a withdrawn pod before it is deleted. Otherwise the next leader would find it Lost, and evicted.
		withdraws := t.o.Grant != nil && slices.ContainsFunc(t.plan.Delete, func(d Deletion) bool { return d.Marked })
		if withdraws && !equality.Semantic.DeepEqual(t.status.TaskStatusCount, t.stored.TaskStatusCount) {
			t.plan.Now = true
		}
	}
	if !admitted && (t.o.Grant == nil || len(t.o.Grant.CreateGated) == 0 || t.plan.Group != nil || t.plan.DropGroup != nil) {
		t.plan.Withheld = t.o.Grant != nil
		return
	}
	t.createMissing()
	t.reportUnschedulable()
}

// reportRejection reports the last rejected creation.
func (t *decision) reportRejection() {
	if t.o.Rejection != "" {
		t.waits(t.o.RejectionReason, "%s", t.o.Rejection)
	}
}

// reconcileGroup creates or updates the PodGroup, and reports whether it is admitted.
func (t *decision) reconcileGroup() bool {
	g := t.o.Group
	switch {
	case g != nil && isStale(g, t.status.Version):
		t.dropStaleGroup()
		return false
	case g != nil && g.DeletionTimestamp != nil:
		t.because("the old PodGroup is still being deleted")
		return false
	case g == nil:
		t.plan.Group = t.newGroup()
		return false
	}
	if next := t.updatedGroup(g); next != nil {
		t.plan.Group = next
		return gang.IsAdmitted(next)
	}
	if gang.IsAdmitted(g) {
		return true
	}
	switch c := newestCondition(g); {
	case t.o.QueueClosed:
		t.waitsForGroup("QueueClosed", fmt.Sprintf("queue %q is closed; no pod is created until it is opened", t.spec.Queue))
	case c != nil && c.Type != scheduling.GroupScheduled:
		t.reportWait(c)
	default:
		const text = "the PodGroup is not admitted to the queue yet"
		if left := g.CreationTimestamp.Add(admissionGrace).Sub(t.o.Now); left > 0 {
			t.because(text)
			t.wake(left)
		} else {
			t.waitsForGroup(ReasonPodGroupPending, text)
		}
	}
	return false
}

// reportWait reports the condition for which the Job does not get its minimum.
func (t *decision) reportWait(c *scheduling.PodGroupCondition) {
	t.emitGroupEvent(c)
	reason := ReasonPodGroupPending
	if c.Reason == gang.ReasonQuotaExceeded || c.Reason == gang.ReasonPreempted {
		reason = c.Reason
	}
	if reason == gang.ReasonQuotaExceeded { // the event that a rejected pod would have caused
		t.event(corev1.EventTypeWarning, ReasonFailedCreate, "Error creating pods: %s", c.Message)
	}
	t.waitsForGroup(reason, c.Message)
}

func (t *decision) waitsForGroup(reason, text string) {
	if t.o.Rejection == "" {
		t.waits(reason, "%s", text)
	}
}

// emitGroupEvent emits a condition of the PodGroup as an event on the Job.
func (t *decision) emitGroupEvent(c *scheduling.PodGroupCondition) {
	t.event(corev1.EventTypeWarning, ReasonPodGroupPending, "PodGroup %s:%s %s, reason: %s", t.job.Namespace, t.job.Name, strings.ToLower(string(c.Type)), c.Message)
}

// reportUnschedulable reports why the pods of a Pending Job are not scheduled.
func (t *decision) reportUnschedulable() {
	c := newestCondition(t.o.Group)
	if t.phase() == batch.Pending && t.status.Pending > 0 && c != nil && c.Type == scheduling.GroupUnschedulable {
		t.emitGroupEvent(c)
		t.waitsForGroup("Unschedulable", c.Message)
	}
}

// newestCondition returns the last condition of g that is True, or nil.
func newestCondition(g *scheduling.PodGroup) *scheduling.PodGroupCondition {
	for i := len(g.Status.Conditions) - 1; i >= 0; i-- {
		if c := &g.Status.Conditions[i]; c.Status == corev1.ConditionTrue {
			return c
		}
	}
	return nil
}

// isStale reports whether g was created for an earlier version of the Job. One without RoundKey is not stale.
func isStale(g *scheduling.PodGroup, version int32) bool {
	round, err := strconv.ParseInt(g.Annotations[RoundKey], 10, 32)
	return err == nil && int32(round) < version
}

// dropStaleGroup deletes the PodGroup of an earlier version, because schedulers keep state about it.
func (t *decision) dropStaleGroup() {
	if g := t.o.Group; g != nil && isStale(g, t.status.Version) && g.DeletionTimestamp == nil {
		t.plan.DropGroup = g
	}
}

// createMissing creates the missing pods, those of the minimum first.
func (t *decision) createMissing() {
	evicted := map[string]time.Time{}
	for _, g := range t.o.Gone {
		if !t.hasPolicies() {
			break // only policies read it
		}
		evicted[PodName(t.job.Name, g.Task, g.Index)] = g.At
	}
	allowed := t.creationAllowance()
	var spare []Creation
	for i := range t.tasks {
		task := &t.tasks[i]
		missing, busy := 0, 0
		var first, more []Creation
		for index, p := range task.at {
			if p != nil {
				continue
			}
			if missing-busy > min(allowed, maxCandidates) {
				break
			}
			missing++
			c := Creation{Task: i, Index: index, Name: PodName(t.job.Name, task.spec.Name, index)}
			if t.o.Taken[c.Name] {
				busy++
				t.waits("NameTaken", "the name of pod %s belongs to another pod", c.Name)
				t.wake(time.Second)
				continue
			}
			c.EvictedAt = evicted[c.Name]
			if index < int(taskMin(task.spec)) {
				first = append(first, c)
			} else {
				more = append(more, c)
			}
		}
		if missing == busy {
			continue
		}
		if on := t.notReady(task.spec); on != "" {
			t.because("task %s waits for %s", task.spec.Name, on)
			if t.o.Rejection == "" {
				t.waits("DependsOn", "task %s waits for task %s to be ready", task.spec.Name, on)
			}
			continue
		}
		t.plan.Create = append(t.plan.Create, first...)
		spare = append(spare, more...)
	}
	t.plan.Create = append(t.plan.Create, spare...)
	t.holdBack()
	if len(t.plan.Create) > allowed {
		t.plan.Create = t.plan.Create[:allowed]
		t.waitsForGroup(reasonPendingLimit, fmt.Sprintf("a Job may have %d pending pods; more are created as these start", t.o.Options.MaxPendingPods))
	}
	t.placeTogether()
	if limit := t.o.Options.MaxPerStep; limit > 0 && len(t.plan.Create) > limit {
		t.plan.Create = t.plan.Create[:limit]
	}
}

// creationAllowance returns how many pods may be created before the Job reaches Options.MaxPendingPods.
func (t *decision) creationAllowance() int {
	if t.o.Options.MaxPendingPods == 0 {
		return MaxPods
	}
	return max(0, max(t.o.Options.MaxPendingPods, int(t.spec.MinAvailable))-int(t.status.Pending))
}

// notReady names the tasks that must become ready before pods of s are created, or returns "".
func (t *decision) notReady(s *batch.TaskSpec) string {
	if s.DependsOn == nil || len(s.DependsOn.Name) == 0 {
		return ""
	}
	var waiting []string
	for _, name := range s.DependsOn.Name {
		if !t.isReady(name) {
			waiting = append(waiting, name)
		}
	}
	switch {
	case len(waiting) == 0,
		s.DependsOn.Iteration == batch.IterationAny && len(s.DependsOn.Name) > 1 && len(waiting) < len(s.DependsOn.Name):
		return ""
	case s.DependsOn.Iteration == batch.IterationAny && len(s.DependsOn.Name) > 1:
		return strings.Join(waiting, " or ")
	}
	return strings.Join(waiting, " and ")
}

// isReady reports whether as many pods of a task as the Job needs have succeeded, or run with all their containers ready.
func (t *decision) isReady(name string) bool {
	i := slices.IndexFunc(t.spec.Tasks, func(s batch.TaskSpec) bool { return s.Name == name })
	if i < 0 {
		return false // rejected by admission
	}
	ready := int32(0)
	for _, p := range t.tasks[i].at {
		if p != nil && !p.deleting && !p.marked && (p.pod.Status.Phase == corev1.PodSucceeded || p.pod.Status.Phase == corev1.PodRunning && allReady(p.pod)) {
			ready++
		}
	}
	return ready >= taskMin(t.tasks[i].spec)
}

func allReady(p *corev1.Pod) bool {
	return !podstate.IsFinished(p) && !slices.ContainsFunc(p.Status.ContainerStatuses, func(c corev1.ContainerStatus) bool { return !c.Ready })
}
