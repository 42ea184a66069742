// SPDX-License-Identifier: Apache-2.0

package gang

import (
	"cmp"
	"slices"
	"sort"
)

// Limits is everything that can hold a PodGroup back.
type Limits struct {
	Queues  []Queue
	Quotas  []Quota
	Cluster Cluster
}

// Verdict is the decision on one Group. The zero value changes nothing.
type Verdict struct {
	// Grant is the group's new share. It admits a group that was not admitted.
	Grant *Share
	// Waits says why the group does not get its minimum. Reason is set where it is not ReasonNotEnoughResources.
	Waits, Reason string
	// Shortage says which resource the nodes lack for an admitted group.
	Shortage string
	// PreemptedBy names the group for which this one loses its admission and its pods.
	PreemptedBy string
	// Partial is true if the group has its minimum and wants more.
	Partial bool
}

// Admit returns a verdict for each group, at the same index. Equal inputs give equal verdicts.
//
// Groups get their minimum in the order of queue priority, priority and age. Pods beyond the minimum come after every minimum.
// A limit that is already exceeded, for example because it was lowered, admits nothing more.
func Admit(limits Limits, groups []Group) []Verdict {
	a := admission{queues: newQueueTree(limits.Queues), quotas: newQuotaUsage(limits.Quotas), cluster: newCapacity(limits.Cluster)}
	verdicts := make([]Verdict, len(groups))
	for i, g := range groups {
		a.order = append(a.order, &entry{Group: g, verdict: &verdicts[i]})
	}
	slices.SortFunc(a.order, func(x, y *entry) int { return a.queues.compare(&x.Group, &y.Group) })
	for _, e := range a.order {
		a.account(e)
	}
	// Groups that hold part of their minimum go first: what they hold is useless without the rest.
	for _, admitted := range [...]bool{true, false} {
		for _, e := range a.order {
			if e.Admitted == admitted && !e.satisfied {
				a.grantMinimum(e)
			} else if admitted && e.satisfied && e.Granted.Pods == 1 && e.Existing > 1 {
				// A driver cannot finish, and free its room for waiting groups, without one executor.
				a.grantExtra(e, min(2, e.Pods.count()))
			}
		}
	}
	for _, e := range a.order {
		switch {
		case e.satisfied:
			a.grantExtra(e, e.Pods.count())
			e.verdict.Shortage = a.cluster.shortage(e)
		case e.PreemptedBy != "":
			e.verdict.Reason = ReasonPreempted
			e.verdict.Waits = "preempted by " + e.PreemptedBy + ", which has a higher priority; " + cmp.Or(e.verdict.Waits, "its pods are being deleted")
		}
	}
	return verdicts
}

// admission is the state of one call of Admit.
type admission struct {
	queues  queueTree
	quotas  quotaUsage
	cluster *capacity
	order   []*entry
}

type entry struct {
	Group
	verdict   *Verdict
	satisfied bool // it has its minimum
}

// account charges what e already holds to the limits, after taking back what it no longer needs.
func (a *admission) account(e *entry) {
	if !e.Admitted && !e.Evicting {
		return
	}
	if all := e.share(e.Pods.count()); e.Admitted && e.Existing <= all.Pods && !all.covers(e.Granted) {
		e.Granted = Share{Pods: min(all.Pods, e.Granted.Pods), Amounts: e.Granted.Amounts.atMost(all.Amounts)}
		e.verdict.Grant = &e.Granted
	}
	a.queues.charge(e, e.Granted.Amounts)
	if e.satisfied = e.Admitted && e.Granted.covers(e.Min); e.satisfied {
		a.quotas.charge(e, e.Granted.Pods)
		a.cluster.charge(e)
	}
}

// grantMinimum gives e its minimum or records why it waits.
func (a *admission) grantMinimum(e *entry) {
	if e.Evicting || a.isBlocked(e) {
		return
	}
	v := e.verdict
	more := e.Min.Amounts.beyond(e.Granted.Amounts)
	inQueue, inQuota := a.queues.lacks(e, more), a.quotas.lacks(e, e.Min.Pods)
	switch {
	case inQueue != "":
		v.Waits = inQueue
	case inQuota != "":
		v.Waits, v.Reason = inQuota, ReasonQuotaExceeded
	default:
		v.Waits = a.cluster.lacks(e)
	}
	if v.Waits == "" {
		e.Admitted, e.satisfied = true, true
		a.grant(e, e.Min)
		a.cluster.charge(e)
		return
	}
	// Room is held for a waiting group only in its queue. Quotas and nodes are shared with pods that may never finish, so holding
	// them could block every other group for good.
	switch {
	case inQuota == "" && a.preempt(e, more):
		v.Waits = "waiting for the pods of preempted PodGroups to terminate"
		a.queues.hold(e, more)
		a.cluster.hold(e)
	case inQueue != "":
		a.queues.hold(e, more)
	case inQuota == "": // the quota may be used by gated pods that wait behind e in a strict queue
		a.queues.hold(e, nil)
	}
}

// isBlocked reports whether e would wait even if every other group finished, and records why. Such a group delays no other.
func (a *admission) isBlocked(e *entry) bool {
	v := e.verdict
	if v.Waits = cmp.Or(a.queues.rejects(e), a.cluster.rejects(e)); v.Waits != "" {
		return true
	}
	if v.Waits = a.quotas.rejects(e); v.Waits != "" {
		v.Reason = ReasonQuotaExceeded
		return true
	}
	if !e.Admitted {
		v.Waits = e.Incomplete
	}
	return v.Waits != ""
}

// grantExtra gives e as many of its pods beyond the minimum as fit, up to a total of all.
func (a *admission) grantExtra(e *entry, all int32) {
	if e.Granted.covers(e.share(all)) {
		return
	}
	n := e.Min.Pods + int32(sort.Search(int(all-e.Min.Pods), func(i int) bool {
		want := e.share(e.Min.Pods + int32(i) + 1)
		return !a.queues.fits(e, want.Amounts.beyond(e.Granted.Amounts)) || a.quotas.lacks(e, want.Pods) != "" || !a.cluster.allowsExtra(e, want)
	}))
	if want := e.share(n); !e.Granted.covers(want) {
		a.grant(e, want)
	}
	e.verdict.Partial = n < all
}

func (a *admission) grant(e *entry, want Share) {
	a.queues.charge(e, want.Amounts.beyond(e.Granted.Amounts))
	e.Granted = Share{Pods: max(want.Pods, e.Granted.Pods), Amounts: want.Amounts.atLeast(e.Granted.Amounts)}
	a.quotas.charge(e, e.Granted.Pods)
	e.verdict.Grant = &e.Granted
}
