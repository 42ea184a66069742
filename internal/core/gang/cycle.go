// SPDX-License-Identifier: Apache-2.0

package gang

import (
	"cmp"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
)

// passingPeriod is how long gangs of equal priority may pass one that waits for a ResourceQuota or for nodes.
const passingPeriod = time.Minute

// Cycle decides on every PodGroup that wants pods. It returns the keys of those whose Decision has changed, and the time at which
// it must run again even if nothing changes, or the zero time. Its cost does not depend on the gangs that only run.
func (s *State) Cycle(now time.Time) (changed []string, next time.Time) {
	c := s.newCycle(now)
	defer c.cluster.reset()
	c.recheckLimits()
	waiting := c.chargeUsage()
	for e := range c.inOrder(waiting) {
		c.admitMinimum(e)
		c.assignPosition(e)
	}
	c.applyHolds(func(*entry) bool { return true })
	minimumWaits := slices.ContainsFunc(waiting, func(e *entry) bool { return e.stuck || !e.satisfied && !e.parking })
	for _, e := range c.entries {
		if len(e.extra) > 0 {
			c.watchSurplus(e, minimumWaits)
		}
	}
	c.shareSurplus()
	return c.commit(), c.next
}

// cycle is the state of one call of Cycle.
type cycle struct {
	*State
	now, next time.Time
	timeout   time.Duration // as in Options
	entries   []*entry

	// The three limits.
	inQueues *queueLimits
	inQuotas *quotaLimits
	cluster  *clusterLimits

	deferred      []hold // holds that do not yet apply to gangs of equal priority
	deferredRanks ranks
	guards        []*entry        // released gangs first, then preemptors
	sharedQuotas  map[string]bool // by namespace, whether gangs of several queues are in the cycle; built on first use
	preemption
}

// progress is what a cycle has found out about one group.
type progress struct {
	decided    Decision
	rank       rank
	admitted   bool      // before this cycle
	satisfied  bool      // it has its minimum
	stuck      bool      // its minimum is released or granted, and does not fit the nodes
	parking    bool      // it is set aside, and only wants to create its pods with Gate
	granted    []request // in this cycle
	charged    Amounts   // to the queue, in this cycle
	placed     placement
	promised   bool // it counts towards the overcommit
	bidder     *bidder
	chain      []*queueUsage
	quotaCosts []Amounts
	inCycle    bool
	excluded   bool      // it has lost its minimum in this cycle
	deadline   time.Time // from which it is overdue
	unknown    string    // names the constraint for which it does not preempt
}

func (s *State) newCycle(now time.Time) *cycle {
	c := &cycle{State: s, now: now, timeout: s.timeout()}
	c.failures, c.lowest = map[string]int{}, map[string]int32{}
	s.nodes.cycle++
	open := s.refresh(now)
	c.inQueues, c.inQuotas, c.cluster = newQueueLimits(s), newQuotaLimits(s), newClusterLimits(s)
	for _, e := range open {
		for _, claim := range e.claims {
			c.wake(claim.expires)
		}
		if e.PodGroup != nil && !e.Orphaned {
			c.enter(e)
		} else if e.isSettled() {
			s.open.Delete(e)
		}
	}
	slices.SortFunc(c.entries, compareInQueue)
	return c
}

// enter adds e to the cycle.
func (c *cycle) enter(e *entry) {
	if e.protected && e.active > 0 && e.Job == nil {
		e.previous.PreemptedBy = ""
	}
	e.progress = progress{inCycle: true, admitted: e.previous.Admitted || e.active > 0 && e.previous.PreemptedBy == ""}
	// A group that starts over queues from now. With its own age, one that has endless pods would pass the waiting gangs with each.
	if e.progressed && e.active == 0 && !e.replacing && e.previous.PreemptedBy == "" {
		if e.decided.waitingSince = e.previous.waitingSince; e.decided.waitingSince.IsZero() {
			e.decided.waitingSince = c.now
		}
		e.created = e.decided.waitingSince
	}
	e.carryOverAttempts()
	// A withdrawn gang queues from its next attempt. With its own age, it would have the cluster drained for it at once.
	if at := e.decided.Withdrawal.RetryAt; at.After(e.created) {
		e.created = at
	}
	for _, p := range e.misplaced {
		e.withdrawPod(p)
	}
	e.rank = c.rankOf(e)
	// A group that has started stays admitted, so that closing its queue lets it finish.
	e.decided.Admitted = e.completed || e.admitted && (e.active > 0 || e.finished || e.replacing)
	e.decided.PreemptedBy, e.decided.Incomplete, e.decided.admittedAt = e.previous.PreemptedBy, e.incomplete, e.previous.admittedAt
	if e.active > 0 {
		e.decided.reserved = e.previous.reserved
	}
	if e.inherited > 0 && (e.active >= e.inherited || c.now.Sub(c.started) >= inheritancePeriod) {
		e.inherited = 0
	}
	c.entries, c.awaitsVictims = append(c.entries, e), c.awaitsVictims || e.previous.Preempting
}

// carryOverAttempts starts the decision on e with the attempts that have not led to bound pods yet.
func (e *entry) carryOverAttempts() {
	d := &e.decided
	d.attempts, d.Preempting = e.previous.attempts, false
	if e.isWhole() || e.completed || e.awaitsDependency && len(e.starting) == 0 && e.active > 0 {
		d.Withdrawal, d.Held = withdrawal{}, false
		if len(e.extra)+len(e.surplus)+len(e.parked)+len(e.withdrawing) == 0 {
			d.SurplusWithdrawal, d.Ungated = withdrawal{}, nil
		}
	}
}

func (c *cycle) wake(at time.Time) {
	if c.next.IsZero() || at.Before(c.next) {
		c.next = at
	}
}

// chargeUsage applies rule 1: usage is the active pods, which the totals already hold, plus the unmet minimum of admitted gangs
// that can be placed. Nothing else carries over from the previous cycle; a share that is kept after its pods have finished lets two
// Jobs deadlock with no pod running. It returns the groups that must queue.
func (c *cycle) chargeUsage() (waiting []*entry) {
	var resuming []*entry
	for _, e := range c.entries {
		c.inQueues.expect(e)
		c.inQuotas.charge(e, slices.Concat(e.starting, e.extra), nil) // pods that are being created
		switch {
		case e.completed:
			e.satisfied = true
		case e.excluded:
		case c.setAside(e):
			e.decided.Held = false
			c.cluster.chargePending(e, e.starting)
		case e.isCommitted() && c.isStillAllowed(e):
			c.grantMinimum(e)
		case e.isResuming():
			resuming = append(resuming, e)
		}
		c.cluster.chargePending(e, e.extra)
	}
	for _, e := range c.entries {
		if e.previous.Preempting && !e.excluded && e.decided.Waits == "" {
			c.guardFreed(e)
		}
	}
	for _, e := range resuming {
		c.resume(e)
	}
	for _, e := range c.entries {
		if e.satisfied && !e.stuck {
			c.grantPreferred(e)
		}
		if e.parking || e.stuck || !e.satisfied && e.decided.Waits == "" && !c.isPaused(e) {
			waiting = append(waiting, e)
		}
	}
	return waiting
}

// isCommitted reports whether the previous cycle granted the whole unmet minimum.
func (e *entry) isCommitted() bool {
	return e.admitted && (len(e.reserve) == 0 || e.declared.beyond(e.previous.reserved) == nil && e.inherited == 0) &&
		!slices.ContainsFunc(e.needed, func(r request) bool { return r.pod != nil || !e.previous.Create.covers(r.task, Span{r.first, r.Count}) })
}

// isStillAllowed reports whether a committed minimum fits its queue. Once a pod is released, a capability that was lowered would
// leave the gang with half of its pods, so recheckLimits decides on all of them when they exist.
func (c *cycle) isStillAllowed(e *entry) bool {
	return e.active > 0 || c.inQueues.fits(e, e.need)
}

// isResuming reports whether e already has part of its minimum, or a reservation for it. What it has is useless without the rest.
// Pods beyond a reservation must queue, or reserving next to nothing would be a way to pass every other gang.
func (e *entry) isResuming() bool {
	if e.admitted && e.Job == nil && e.active == 0 && !e.replacing && e.inherited == 0 {
		return e.previous.reserved != nil && !slices.ContainsFunc(e.need.onNodes(), func(need amount) bool { return need.n > e.previous.reserved[need.name] })
	}
	return e.admitted && (e.active > 0 || e.replacing || e.inherited > 0)
}

func (c *cycle) isPaused(e *entry) bool { return e.active == 0 && c.now.Before(e.pausedUntil) }

// resume completes the minimum of e ahead of the waiting gangs, if the limits have room.
func (c *cycle) resume(e *entry) {
	started := e.active > 0 || e.replacing
	why, reason := c.inQueues.lacks(e, e.need), ""
	if why == "" {
		why, reason = c.inQuotas.lacks(e), ReasonQuotaExceeded
	}
	// The replacement of a Job's pod does not wait for a node: its predecessor may still occupy that, and policies expect to see it.
	mayPend := started && (e.Job != nil || len(e.needed) == 0) || !started && c.mayOvercommit(e) && c.cluster.toleratesPendingPods(e)
	if why == "" && !mayPend && !c.cluster.fits(&e.minimum) {
		why, reason = c.cluster.lacks(e), ""
	}
	if why == "" && len(e.needed) > 0 && c.isGuarded(e, &e.minimum) {
		why, reason = behindOnNodes, ""
	}
	switch {
	case why == "":
		c.grantMinimum(e)
	case e.active > 0:
		e.decided.Waits, e.decided.Reason = why, reason
		if e.decided.Held = false; c.fitsEventually(e) {
			c.apply(hold{e: e, queue: true, quota: true, nodes: reason == ""})
		}
		c.cluster.chargePending(e, e.starting)
	}
}

// fitsEventually reports whether the minimum of e would fit every limit if all other gangs finished.
func (c *cycle) fitsEventually(e *entry) bool {
	return c.inQueues.fitsEventually(e) && c.inQuotas.fitsEventually(e) && c.cluster.fitsEventually(e)
}

// setAside applies rule 5: a gang that could not start even if every other gang finished holds nothing and delays no other. It
// reports whether e is such a gang, and records why.
func (c *cycle) setAside(e *entry) bool {
	d := &e.decided
	switch {
	case d.PreemptedBy != "" && len(e.used) > 0:
		d.Waits = "its pods are being deleted"
		c.evictGang(e, d.PreemptedBy) // also pods that were being created at the time
		return true
	case c.isPaused(e):
		d.Admitted = e.admitted
		c.wake(e.pausedUntil)
		return true
	}
	committed := e.isCommitted()
	if !committed {
		if d.Waits = c.inQueues.rejects(e); d.Waits != "" {
			return true
		}
	}
	if d.Waits = c.cluster.rejectsSize(e); d.Waits != "" {
		e.withdrawUnscheduled()
		return true
	}
	if !committed {
		if d.Waits = c.inQuotas.rejects(e); d.Waits != "" {
			d.Reason = ReasonQuotaExceeded
			return true
		}
	}
	switch {
	case e.gated != "":
		d.Waits, d.Reason, e.parking = e.gated, ReasonSchedulingGated, e.Job != nil
		c.awaitOtherGates(e)
		return true
	case !c.cluster.fitsEmptyNodes(e):
		d.Waits, d.Reason = c.cluster.describeMismatch(e), ReasonNoMatchingNodes
	case c.isWithdrawn(e):
		c.withdrawMinimum(e)
		d.Waits, d.Reason = c.describeWithdrawal(e), ReasonWithdrawn
		e.parking = e.Job != nil && (e.Job.WatchesPending || e.parksPods)
		return true
	case e.incomplete != "" && e.active == 0 && isGenerated(e.PodGroup): // operators wait for Inqueue before they create the pods of their own PodGroups
		d.Waits = e.incomplete
		return true
	default:
		return false
	}
	e.withdrawUnscheduled()
	e.parking = e.Job != nil
	return true
}

// awaitOtherGates handles the released pods of a gang whose other pods are gated. A user who clears all gates does that pod by pod,
// so these get the timeout before they are withdrawn.
func (c *cycle) awaitOtherGates(e *entry) {
	d := &e.decided
	if len(e.bound) == 0 && e.Job != nil {
		d.Admitted = e.admitted && e.finished
	}
	if len(e.starting)+len(e.extra) == 0 {
		return
	}
	d.unboundSince = cmp.Or(e.previous.unboundSince, c.now)
	if c.hasExpired(d.unboundSince, c.timeout) {
		e.withdrawUnscheduled()
	}
}

// admitMinimum applies rule 2 to the next gang in the order: it gets its minimum if that fits every limit together with what is
// held for the gangs before it. Otherwise it preempts or waits, and room is held for it in turn.
func (c *cycle) admitMinimum(e *entry) {
	d := &e.decided
	if e.excluded {
		return
	}
	if c.deferredRanks.outranks(e.rank) {
		c.applyHolds(func(waiting *entry) bool { return waiting.rank.compare(e.rank) > 0 })
	}
	switch {
	case e.parking:
		c.parkMinimum(e)
		return
	case e.stuck:
		c.waitForNodes(e)
		return
	}
	inQueue, inQuota := c.inQueues.lacks(e, e.need), c.inQuotas.lacks(e)
	overcommitted := false
	if inQueue == "" && inQuota == "" {
		fits := c.cluster.fits(&e.minimum)
		claimed := c.isGuarded(e, &e.minimum) || c.cluster.isClaimed(&e.minimum, fits, nil)
		if fits && !claimed {
			c.grantMinimum(e)
			return
		}
		overcommitted = !claimed && c.mayOvercommit(e)
	}
	switch {
	case inQuota == "" && c.preempt(e):
		d.Waits, d.Admitted = "waiting for the pods of preempted PodGroups to terminate", d.Admitted || overcommitted
	case overcommitted && c.cluster.toleratesPendingPods(e):
		c.grantMinimum(e)
		c.waitForNodes(e)
	case overcommitted:
		// It is admitted like a gang of lower priority would be, or a PriorityClass would make it wait longer. Only its pods wait.
		d.Waits, d.Admitted = c.cluster.lacks(e), true
		c.cluster.promise(e)
		if d.Held = false; c.cluster.fitsEventually(e) {
			c.apply(hold{e: e, queue: true, quota: true, nodes: true})
		}
	default:
		c.wait(e, inQueue, inQuota)
	}
}

// mayOvercommit reports whether e may be admitted although its minimum does not fit the nodes now. That is harmless only if it is
// bound all-or-nothing. A victim or a withdrawn gang would get new pods at once, only to leave them Pending. A gang that waits for
// permanent pods would keep its share of a limited queue indefinitely.
func (c *cycle) mayOvercommit(e *entry) bool {
	return !e.oneByOne && e.decided.PreemptedBy == "" && e.decided.Withdrawal.Count == 0 && c.cluster.withinOvercommit(e) &&
		(!c.inQueues.isLimited(e) || c.cluster.fitsEventually(e))
}

// grantMinimum charges the unmet minimum of e to every limit.
func (c *cycle) grantMinimum(e *entry) {
	d := &e.decided
	if !e.admitted {
		d.admittedAt = c.now
	}
	e.satisfied, d.Admitted, d.PreemptedBy, d.reserved = true, true, "", e.declared
	if slices.ContainsFunc(e.needed, func(r request) bool { return r.pod != nil }) {
		d.waitingSince = time.Time{} // these pods are released now, and may finish before the next cycle
	}
	c.grant(e, e.needed, e.reserve)
	e.stuck = !c.cluster.charge(e, &e.minimum)
	c.watchMinimum(e)
	c.guardReleased(e)
}

func (c *cycle) grant(e *entry, pods []request, reserve Amounts) {
	if len(pods)+len(reserve) > 0 {
		e.granted = append(e.granted, pods...)
		c.inQueues.charge(e, usageOf(pods).plus(reserve))
		c.inQuotas.charge(e, pods, reserve)
	}
}

// wait records why e waits, and holds room for it. Room is held only where it can be used: not for a gang that would still be
// blocked by permanent pods, and not on the nodes for one whose own queue is full.
func (c *cycle) wait(e *entry, inQueue, inQuota string) {
	d := &e.decided
	switch {
	case inQueue != "":
		d.Waits = inQueue
	case inQuota != "":
		d.Waits, d.Reason = inQuota, ReasonQuotaExceeded
	default:
		d.Waits = c.cluster.lacks(e)
	}
	// Nothing is held for it behind a service. Its quota may be used by gated pods that wait behind it, so a hold would deadlock.
	if d.Held = false; !c.fitsEventually(e) {
		return
	}
	if inQuota == "" || inQueue != "" {
		c.inQueues.noteWaiting(e)
	}
	switch {
	case inQuota != "":
		// Only the next gang of a namespace holds its queue too, or a backlog over quota would block the other namespaces.
		first := c.inQuotas.noteWaiting(e)
		c.apply(hold{e: e, queue: first && inQueue != ""})
		c.applyLater(hold{e: e, quota: true, queue: first && inQueue == "", firstInQuota: first})
	case inQueue != "":
		c.apply(hold{e: e, queue: true})
	default:
		c.applyLater(hold{e: e, queue: true, quota: true, nodes: true})
	}
}

// waitForNodes handles a gang whose pods are Pending. Without a hold, smaller gangs would take each node as soon as it has room.
func (c *cycle) waitForNodes(e *entry) {
	if len(e.bound) == 0 {
		e.decided.Shortage = c.cluster.shortage(e)
	}
	if c.preempt(e) {
		return
	}
	if e.decided.Held = false; c.cluster.fitsEventually(e) {
		c.applyLater(hold{e: e, nodes: true})
	}
}

// hold keeps room for a waiting gang in some of the limits.
type hold struct {
	e                   *entry
	queue, quota, nodes bool
	firstInQuota        bool
}

func (c *cycle) apply(h hold) {
	e, leads := h.e, lead(0)
	if h.queue {
		leads = c.inQueues.hold(e)
	}
	if h.quota {
		c.inQuotas.hold(e)
	}
	if h.firstInQuota && (e.previous.lead == leadsAll || c.sharesQuota(e)) {
		leads = leadsAll
	}
	switch {
	case !h.nodes:
	case !e.decided.Preempting && c.isGuarded(e, &e.minimum):
		// It is behind the guard. The next gang is chosen when that is bound, by the shares of that time.
		if e.previous.Held {
			e.decided.Held, leads = true, leadsAll
		}
	case c.cluster.claim(e):
		e.decided.Held, leads = e.decided.Held || e.previous.Held || !c.cluster.fits(&e.minimum) || e.stuck, leadsAll
	}
	if leads > 0 && c.now.Sub(e.created) >= passingPeriod && (e.decided.lead == 0 || leads < e.decided.lead) {
		e.decided.lead = leads
	}
}

// sharesQuota reports whether gangs of another queue want the quota of e. If none does, e needs no lead to get it.
func (c *cycle) sharesQuota(e *entry) bool {
	if c.sharedQuotas == nil {
		c.sharedQuotas = map[string]bool{}
		queues := map[string]string{}
		for _, other := range c.entries {
			if queue, seen := queues[other.namespace]; !seen {
				queues[other.namespace] = other.queue
			} else if queue != other.queue {
				c.sharedQuotas[other.namespace] = true
			}
		}
	}
	return c.sharedQuotas[e.namespace]
}

// applyLater lets gangs of equal priority pass for passingPeriod, so that room does not stay idle while a large gang waits.
func (c *cycle) applyLater(h hold) {
	if h.e.rank.overdue || c.now.Sub(h.e.created) >= passingPeriod {
		c.apply(h)
		return
	}
	c.deferredRanks.add(h.e.rank)
	c.deferred = append(c.deferred, h)
}

// applyHolds applies the deferred holds of the selected gangs.
func (c *cycle) applyHolds(selected func(*entry) bool) {
	deferred := c.deferred
	c.deferred, c.deferredRanks = nil, nil
	for _, h := range deferred {
		if selected(h.e) {
			c.apply(h)
		} else {
			c.applyLater(h)
		}
	}
}

// commit publishes the decisions and returns the keys of those that have changed.
func (c *cycle) commit() (changed []string) {
	c.contended = false
	for _, e := range c.entries {
		d := &e.decided
		if d.PreemptedBy != "" {
			d.Reason = ReasonPreempted
			d.Waits = "preempted by " + d.PreemptedBy + ", which has a higher priority; " + cmp.Or(d.Waits, "its pods are being deleted")
		}
		if e.unknown != "" {
			why := &d.Shortage
			if d.Waits != "" {
				why = &d.Waits
			}
			*why += "; it does not preempt, because admission cannot evaluate its " + e.unknown
		}
		if d.Attempts = d.text(); e.previous.Preempting && !d.Preempting {
			c.wake(c.now) // its guard ends
		}
		if d.Admitted {
			d.Share = e.share()
		}
		d.Create = d.Create.with(e.granted)
		for _, r := range e.granted {
			if r.pod != nil {
				r.pod.released = true
				c.dirty.Insert(e)
			}
		}
		e.listPods()
		if d.Attempts != e.previous.Attempts && len(d.Ungated)+len(e.previous.Ungated) > 0 {
			c.dirty.Insert(e)
		}
		if !slices.Equal(d.Evict, e.previous.Evict) || !slices.Equal(d.Withdraw, e.previous.Withdraw) {
			c.dirty.Insert(e)
			c.wake(c.now)
		}
		c.contended = c.contended || d.Waits != "" || e.stuck || len(e.surplus)+len(e.parked)+len(e.starting)+len(e.extra) > 0
		if e.previous = *d; e.decision == nil || !d.equal(e.decision) {
			e.decision, changed = new(*d), append(changed, e.key)
		}
		if e.progress = (progress{}); e.isSettled() {
			c.open.Delete(e)
		}
	}
	return changed
}

// share returns what the next leader lets e have ahead of the waiting gangs. Preempted pods are left out, or e would replace them in the
// room of their preemptor. While pods are being created they stay in, because the next leader counts only those that exist.
func (e *entry) share() Share {
	s := Share{Pods: int32(e.used[corev1.ResourcePods]) + countOf(e.granted), Amounts: Amounts(nil).plus(e.used).plus(e.charged)}
	if e.evictedBy == "" || len(e.claims)+len(e.granted) > 0 {
		return s
	}
	for _, p := range e.pods {
		if p.evicted && p.counts() {
			s.Pods--
			s.Amounts.Add(p.usage.all, -1)
		}
	}
	return s
}

// listPods lists the pods on which a decision is not yet visible in the cache.
func (e *entry) listPods() {
	d := &e.decided
	for uid, p := range e.pods {
		switch {
		case !p.released && !p.evicted && !p.withdrawn, !p.counts():
		case p.evicted:
			d.Evict, d.EvictedBy, d.Evictor = append(d.Evict, uid), e.evictedBy, e.evictorKey
			// A pod without a node has lost no work. As an eviction, it would end or restart a Job that only waited.
			if e.Job != nil && p.Spec.NodeName == "" && e.isReplaceable(p) {
				d.Withdraw = append(d.Withdraw, uid)
			}
		case p.withdrawn:
			d.Withdraw, d.WithdrawsBound = append(d.Withdraw, uid), d.WithdrawsBound || p.Spec.NodeName != ""
		case IsGated(p.Pod):
			d.Release = append(d.Release, uid)
		}
	}
	for _, list := range [...][]types.UID{d.Evict, d.Withdraw, d.Release} {
		slices.Sort(list)
	}
}
