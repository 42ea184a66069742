// SPDX-License-Identifier: Apache-2.0

package query

import (
	"cmp"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/drover-dev/drover/internal/core/podstate"
	"github.com/drover-dev/drover/internal/podlogs"
	"github.com/drover-dev/drover/internal/query/workload"
)

// listAttempts returns up to maxAttempts attempts, preferring failed ones, in the order of their pods' creation, and the number of all.
func listAttempts(live, deleted []*corev1.Pod) (attempts []Attempt, total int) {
	named := map[string]bool{}
	for i, p := range slices.Concat(live, deleted) {
		base := Attempt{Pod: p.Name, Created: p.CreationTimestamp.Time}
		if named[p.Name] {
			base.Pod = deletedPodName(p)
		}
		named[p.Name] = true
		if index, ok := workload.PodIndex(p); ok {
			base.Index = &index
		}
		for _, c := range slices.Concat(p.Spec.InitContainers, p.Spec.Containers) {
			base.Container = c.Name
			attempts = append(attempts, containerAttempts(base, p, i >= len(live))...)
		}
	}
	if total = len(attempts); total > maxAttempts {
		slices.SortStableFunc(attempts, func(a, b Attempt) int { return compareSeverity(a.State, b.State) })
	}
	attempts = page(attempts, 0, maxAttempts)
	slices.SortStableFunc(attempts, func(a, b Attempt) int {
		return cmp.Or(a.Created.Compare(b.Created), ptr.Deref(a.Index, 0)-ptr.Deref(b.Index, 0), cmp.Compare(a.Pod, b.Pod))
	})
	return attempts, total
}

// containerAttempts returns the last two runs of the container of a, which is all that a pod's status records.
func containerAttempts(a Attempt, p *corev1.Pod, deleted bool) (attempts []Attempt) {
	status, _ := podlogs.StatusOf(p, a.Container)
	if last := status.LastTerminationState.Terminated; last != nil {
		attempts = append(attempts, a.exited(last))
		attempts[0].Previous = status.State.Waiting == nil // until the restart, its log is still the current one
	}
	switch state := status.State; {
	case state.Terminated != nil:
		if a = a.exited(state.Terminated); a.State == Failed && isStoppedSidecar(p, a.Container) {
			a.State = Canceled
		}
		return append(attempts, a)
	case state.Running != nil:
		a.State, a.Start = Running, state.Running.StartedAt.Time
	default:
		a.State, a.Reason = Pending, workload.PendingReason(p)
	}
	if deleted || podstate.IsFinished(p) {
		a.State, a.End = Canceled, podstate.FinishTime(p)
	}
	return append(attempts, a)
}

// isStoppedSidecar reports whether a container that exited with an error was a sidecar that was stopped along with its pod.
func isStoppedSidecar(p *corev1.Pod, container string) bool {
	return slices.ContainsFunc(podstate.FailureStatuses(p), func(s corev1.ContainerStatus) bool {
		return s.Name == container && s.State.Terminated != nil && s.State.Terminated.ExitCode == 0
	})
}

func (a Attempt) exited(t *corev1.ContainerStateTerminated) Attempt {
	a.State, a.Reason, a.ExitCode, a.Start, a.End = Succeeded, t.Reason, &t.ExitCode, t.StartedAt.Time, t.FinishedAt.Time
	if t.ExitCode != 0 {
		a.State = Failed
	}
	if a.Start.Before(a.Created) { // it could not start
		a.Start = a.End
	}
	return a
}
