// SPDX-License-Identifier: Apache-2.0

package gang

import "slices"

// PreemptionKey is the Queue annotation that, when "true", lets its PodGroups preempt those of lower priority.
const PreemptionKey = "drover.dev/preemption"

// preempt evicts whole groups so that e's minimum will fit, and reports whether it will. It evicts nothing unless that is enough.
// more is what e needs of its queue.
func (a *admission) preempt(e *entry, more Amounts) bool {
	if chain := a.queues[e.Queue]; chain == nil || !chain[0].Preempts || e.NeverPreempts || a.queues.mustQueue(e) {
		return false
	}
	inQueue, onNodes := a.queues.deficit(e, more), a.cluster.deficit(e)
	if len(inQueue)+len(onNodes) == 0 {
		return false
	}
	freedInQueue, freedOnNodes := Amounts{}, a.cluster.Terminating.atLeast(nil)
	free := func(victim *entry, sign int64) {
		freedInQueue.Add(victim.Granted.Amounts, sign)
		freedOnNodes.Add(victim.Bound, sign)
		if victim.satisfied || victim.verdict.PreemptedBy != "" {
			freedOnNodes.Add(victim.pending(), sign)
		}
	}
	enough := func() bool { return inQueue.beyond(freedInQueue) == nil && onNodes.beyond(freedOnNodes) == nil }

	var candidates []*entry
	outranks := false
	for _, other := range slices.Backward(a.order) {
		if other.Queue != e.Queue {
			continue
		}
		if other.Priority >= e.Priority {
			break
		}
		outranks = true
		switch {
		case other.Evicting:
			free(other, 1)
		case other.Admitted && !other.Protected:
			free(other, 1)
			candidates = append(candidates, other)
		}
	}
	if !outranks || !enough() || !a.cluster.fitsEmptyNodes(e) {
		return false
	}
	// Spare every candidate that is not needed, the highest priority and oldest first.
	for _, victim := range slices.Backward(candidates) {
		if free(victim, -1); enough() {
			continue
		}
		free(victim, 1)
		victim.Admitted, victim.satisfied, victim.Evicting, victim.PreemptedBy = false, false, true, e.Name
		*victim.verdict = Verdict{PreemptedBy: e.Name}
	}
	return true
}
