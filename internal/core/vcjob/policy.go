// SPDX-License-Identifier: Apache-2.0

package vcjob

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/dustin/go-humanize/english"
	corev1 "k8s.io/api/core/v1"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/core/gang"
	"github.com/drover-dev/drover/internal/core/podstate"
)

// policyEvent is an event that policies can match. It is derived from the current state, not from watch events.
type policyEvent struct {
	event  batch.Event
	task   int // position of the task, or -1 for the whole Job
	index  int
	pod    *podView // nil unless it concerns an existing pod
	gone   *Gone    // nil unless it concerns a deleted pod
	name   string   // of the pod
	codes  []int32  // exit codes of its containers
	since  time.Time
	waited bool // only a policy with a timeout matches it
}

// applyPolicies executes the action of the earliest event that is due, and records when the others are.
//
// Differs: Volcano acts on changes that it has seen, and loses those that it has not; timers live in its memory. Here everything is
// read from the pods: so it is found again after a restart, and a delayed action is due when it would have been.
func (t *decision) applyPolicies(handle handler) bool {
	if !t.hasPolicies() {
		return false
	}
	for _, h := range t.policyEvents() {
		p, path := t.policyFor(&h)
		if p == nil || t.tolerateLoss(&h, p.Action) {
			continue
		}
		if p.Timeout != nil && p.Timeout.Duration > 0 {
			due := podstate.Latest(h.since).Add(p.Timeout.Duration)
			if left := due.Sub(t.o.Now); left > 0 {
				t.wake(left)
				t.plan.Delayed = append(t.plan.Delayed, Delayed{Event: h.event, Action: p.Action, About: h.about(t), Delay: p.Timeout.Duration, Due: due})
				t.because("%s: %s is delayed until %s", h.describe(t), p.Action, due.UTC().Format(time.RFC3339))
				continue
			}
		}
		o := order{action: cmp.Or(p.Action, batch.SyncJobAction), cause: cause{reason: string(h.event), message: fmt.Sprintf("%s: %s triggers %s", h.describe(t), path, p.Action), task: h.task, pod: h.pod}}
		if h.pod != nil {
			o.cause.part = h.pod.pod.Labels[batch.PartitionKey]
		} else if h.task >= 0 && h.event == batch.PodEvictedEvent {
			o.cause.part = partitionOf(t.tasks[h.task].spec, h.index)
		}
		if h.gone != nil {
			t.plan.ActedOn = append(t.plan.ActedOn, *h.gone)
		}
		if handle(t, o) {
			t.plan.ActedOnGroup = h.event == batch.UnknownEvent
			return true
		}
		t.because("%s: %s has no effect", h.describe(t), p.Action)
	}
	return len(t.plan.Delete) > 0
}

func (t *decision) hasPolicies() bool {
	return len(t.spec.Policies) > 0 || slices.ContainsFunc(t.spec.Tasks, func(s batch.TaskSpec) bool { return len(s.Policies) > 0 })
}

// policyFor returns the first policy that matches h, and its path. The task's policies come first. The exit codes of containers other
// than the first count only if nothing else matches.
func (t *decision) policyFor(h *policyEvent) (*batch.LifecyclePolicy, string) {
	for _, codes := range [][]int32{h.codes[:min(1, len(h.codes))], h.codes} {
		if h.task >= 0 {
			list := t.spec.Tasks[h.task].Policies
			if i := matching(list, h, codes); i >= 0 {
				return &list[i], fmt.Sprintf("policies[%d] of task %s", i, t.spec.Tasks[h.task].Name)
			}
		}
		if i := matching(t.spec.Policies, h, codes); i >= 0 {
			return &t.spec.Policies[i], fmt.Sprintf("policies[%d] of the Job", i)
		}
	}
	return nil, ""
}

// matching returns the position of the first policy that matches h or one of codes, or -1.
func matching(list []batch.LifecyclePolicy, h *policyEvent, codes []int32) int {
	return slices.IndexFunc(list, func(p batch.LifecyclePolicy) bool {
		if h.waited && p.Timeout == nil {
			return false
		}
		if events := eventsOf(&p); slices.Contains(events, h.event) || slices.Contains(events, batch.AnyEvent) {
			return true
		}
		return p.ExitCode != nil && slices.Contains(codes, *p.ExitCode)
	})
}

// policyEvents returns the current events, earliest first. Pods of an earlier version and unwanted pods raise none.
//
// Timestamps have a resolution of one second. Within one, TaskCompleted comes first, because it often causes other pods to fail.
func (t *decision) policyEvents() []policyEvent {
	var all []policyEvent
	for i := range t.tasks {
		all = append(all, t.ofPods(i)...)
		all = append(all, t.ofTask(i)...)
	}
	for i := range t.o.Gone {
		g := &t.o.Gone[i]
		task := slices.IndexFunc(t.spec.Tasks, func(s batch.TaskSpec) bool { return s.Name == g.Task })
		if task < 0 || g.Index >= len(t.tasks[task].at) || g.Version < t.status.Version {
			continue // it was not needed any more
		}
		all = append(all, policyEvent{
			event: batch.PodEvictedEvent, task: task, index: g.Index, name: PodName(t.job.Name, g.Task, g.Index), since: g.At, gone: g,
		})
	}
	if since, ok := t.groupUnknown(); ok {
		all = append(all, policyEvent{event: batch.UnknownEvent, task: -1, since: since})
	}
	slices.SortStableFunc(all, func(a, b policyEvent) int {
		return cmp.Or(a.since.Compare(b.since), cmp.Compare(a.rank(), b.rank()), cmp.Compare(a.task, b.task), cmp.Compare(a.index, b.index))
	})
	return all
}

// rank orders events of the same second.
func (h *policyEvent) rank() int {
	if h.event == batch.TaskCompletedEvent {
		return 0
	}
	return 1
}

// ofPods returns the events of the individual pods of a task.
func (t *decision) ofPods(task int) []policyEvent {
	var all []policyEvent
	for _, p := range t.tasks[task].all {
		if p.marked || p.deleting || p.version < t.status.Version || t.isSurplus(p) {
			continue // a terminating pod counts as evicted once it is gone
		}
		h := policyEvent{task: task, index: p.index, pod: p, name: p.pod.Name}
		switch p.pod.Status.Phase {
		case corev1.PodFailed:
			h.event, h.since, h.codes = batch.PodFailedEvent, podstate.FinishTime(p.pod), exitCodes(p.pod)
			all = append(all, h)
			if isDisrupted(p.pod) { // by the node, say: Volcano raises both, in this order
				h.event, h.codes = batch.PodEvictedEvent, nil
				all = append(all, h)
			}
		case corev1.PodPending:
			h.event, h.since, h.waited = batch.PodPendingEvent, gang.PendingSince(t.o.Group, p.pod), true
			all = append(all, h)
			if at, err := time.Parse(time.RFC3339, p.pod.Annotations[EvictedKey]); err == nil {
				h.event, h.since = batch.PodEvictedEvent, at
				all = append(all, h)
			}
		default: // nothing of note
		}
	}
	return all
}

// ofTask returns the events of a task as a whole.
func (t *decision) ofTask(task int) []policyEvent {
	var last, worst *podView
	done, restarts := 0, 0
	for _, p := range t.tasks[task].all {
		if p.marked || p.deleting || t.isSurplus(p) {
			continue
		}
		switch p.pod.Status.Phase {
		case corev1.PodSucceeded:
			done++
			if last == nil || podstate.FinishTime(p.pod).After(podstate.FinishTime(last.pod)) {
				last = p
			}
		case corev1.PodPending, corev1.PodRunning:
			n := podstate.Restarts(p.pod)
			restarts += n
			if n > 0 && p.version >= t.status.Version && (worst == nil || n > podstate.Restarts(worst.pod)) {
				worst = p
			}
		default: // counted elsewhere
		}
	}
	replicas := len(t.tasks[task].at)
	var all []policyEvent
	if replicas > 0 && done >= replicas && last.version >= t.status.Version {
		all = append(all, policyEvent{event: batch.TaskCompletedEvent, task: task, index: last.index, pod: last, name: last.pod.Name, since: podstate.FinishTime(last.pod)})
	}
	limit := t.spec.Tasks[task].MaxRetry
	if limit == 0 {
		limit = batch.DefaultMaxRetry
	}
	if replicas > 0 && limit > 0 && worst != nil && restarts >= int(limit) {
		all = append(all, policyEvent{event: batch.TaskFailedEvent, task: task, index: worst.index, pod: worst, name: worst.pod.Name, since: lastRestart(worst.pod)})
	}
	return all
}

// lastRestart returns when a container of p was last restarted, or else p's creation time.
func lastRestart(p *corev1.Pod) time.Time {
	latest := p.CreationTimestamp.Time
	for _, list := range [...][]corev1.ContainerStatus{p.Status.ContainerStatuses, p.Status.InitContainerStatuses} {
		for i := range list {
			if end := list[i].LastTerminationState.Terminated; end != nil && end.FinishedAt.After(latest) {
				latest = end.FinishedAt.Time
			}
		}
	}
	return latest
}

// exitCodes returns the nonzero exit codes of p's containers, the main containers first. The code with which a sidecar exits when
// it is stopped says nothing about the work, and is left out.
//
// Differs: Volcano reads only the first main container.
func exitCodes(p *corev1.Pod) []int32 {
	var main, others []int32
	for _, status := range podstate.FailureStatuses(p) {
		switch end := status.State.Terminated; {
		case end == nil || end.ExitCode == 0:
		case slices.ContainsFunc(p.Status.ContainerStatuses, func(c corev1.ContainerStatus) bool { return c.Name == status.Name }):
			main = append(main, end.ExitCode)
		default:
			others = append(others, end.ExitCode)
		}
	}
	return append(main, others...)
}

// isDisrupted reports whether p failed because of a disruption, such as node pressure.
func isDisrupted(p *corev1.Pod) bool {
	return slices.ContainsFunc(p.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.DisruptionTarget && c.Status == corev1.ConditionTrue
	})
}

// groupUnknown returns since when the PodGroup is Unknown, if that was not acted upon. After a restart of the controller the time
// is that of the scheduler's condition, and it must be later than the phase of the Job.
func (t *decision) groupUnknown() (time.Time, bool) {
	g := t.o.Group
	if g == nil || g.Status.Phase != scheduling.GroupUnknown || isStale(g, t.status.Version) {
		return time.Time{}, false
	}
	if !t.o.GroupUnknownSince.IsZero() {
		return t.o.GroupUnknownSince, true
	}
	for i := len(g.Status.Conditions) - 1; i >= 0; i-- {
		c := &g.Status.Conditions[i]
		if c.Type == scheduling.GroupUnschedulable && c.Status == corev1.ConditionTrue {
			return c.LastTransitionTime.Time, c.LastTransitionTime.After(t.status.State.LastTransitionTime.Time)
		}
	}
	return time.Time{}, false
}

// about returns the name of the pod or task of h.
func (h *policyEvent) about(t *decision) string {
	switch {
	case h.task < 0:
		return ""
	case h.event == batch.TaskCompletedEvent || h.event == batch.TaskFailedEvent:
		return t.spec.Tasks[h.task].Name
	}
	return h.name
}

// describe returns h as text for messages.
func (h *policyEvent) describe(t *decision) string {
	switch h.event {
	case batch.PodFailedEvent:
		if len(h.codes) > 0 {
			return fmt.Sprintf("pod %s has failed with exit code %d", h.name, h.codes[0])
		}
		return fmt.Sprintf("pod %s has failed", h.name)
	case batch.PodEvictedEvent:
		if h.pod != nil && !h.waited {
			return fmt.Sprintf("pod %s was evicted", h.name)
		}
		return fmt.Sprintf("pod %s was deleted", h.name)
	case batch.PodPendingEvent:
		return fmt.Sprintf("pod %s has been pending since %s", h.name, h.since.UTC().Format(time.RFC3339))
	case batch.TaskCompletedEvent:
		return fmt.Sprintf("all pods of task %s have succeeded", t.spec.Tasks[h.task].Name)
	case batch.TaskFailedEvent:
		return fmt.Sprintf("containers of task %s were restarted %s or more", t.spec.Tasks[h.task].Name, english.Plural(int(t.spec.Tasks[h.task].MaxRetry), "time", ""))
	default:
		return "some pods run and others cannot be scheduled"
	}
}
