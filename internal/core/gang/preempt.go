// SPDX-License-Identifier: Apache-2.0

package gang

import (
	"cmp"
	"iter"
	"math"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/drover-dev/drover/internal/core/podstate"
)

// PreemptionKey is the Queue annotation that, when "true", lets its PodGroups preempt those of lower priority.
const PreemptionKey = "drover.dev/preemption"

const (
	// terminationMargin is how long after the end of its grace period a terminating pod is still expected to free its node.
	terminationMargin = 30 * time.Second
	// maxFailedPreemptions bounds the attempts per queue and cycle, because each examines all pods of lower priority.
	maxFailedPreemptions = 4
	// rejectionPause is how long a Job whose pods are rejected repeatedly does not preempt. It would evict again at every retry.
	rejectionPause = 10 * time.Minute
)

// preemption is the state of rule 4 during one cycle.
type preemption struct {
	// future is the room on each node that terminating and preempted pods will free, less what earlier preemptors will take.
	future        placement
	awaitsVictims bool             // some gang has preempted, and is not admitted yet
	failures      map[string]int   // by queue
	lowest        map[string]int32 // by queue, the lowest priority of a gang that may be preempted
}

// victim is pods that are evicted together: one surplus partition of a gang, or the rest of the gang.
type victim struct {
	*entry
	pods  []*pod
	whole bool
}

// preempt applies rule 4: it evicts pods of lower priority in e's queue so that e's minimum will fit, and reports whether e now
// waits for them. Surplus pods go first, then whole gangs. It evicts nothing unless that is enough, and nothing that is not needed.
// The freed room is held for e, or the victims would take it back.
func (c *cycle) preempt(e *entry) bool {
	chain := c.inQueues.chain(e.queue)
	if chain == nil || !chain[0].Preempts || e.NeverPreempts || c.inQueues.mustQueue(e) || c.failures[e.queue] >= maxFailedPreemptions {
		return false
	}
	if until := e.pausedUntil.Add(rejectionPause); e.rejections > 1 && c.now.Before(until) {
		c.wake(until)
		return false
	}
	// kube-scheduler has rejected a withdrawn gang where admission expected it to fit, and would do so again.
	if !e.previous.Preempting && e.Priority <= c.lowestPriority(e.queue) || e.decided.Withdrawal.Count > 0 {
		return false
	}
	if e.unknown = e.unevaluated(); e.unknown != "" {
		return false
	}
	// The room would go to a waiting gang of higher priority, and e would have to preempt again.
	mayPass := func(owner *entry) bool { return owner.decided.Preempting || !owner.rank.stopsPreemption(e.rank) }
	if c.inQueues.isHeldAgainst(e) || c.cluster.isClaimed(&e.minimum, false, mayPass) || c.awaitsReleasedGuard(e) {
		return e.previous.Preempting && c.keepPreempting(e)
	}
	if e.unknown = c.unevaluatedVolume(e); e.unknown != "" { // this comes last, because it can take a scan of the nodes
		return false
	}
	t := c.newTrial(e)
	victims, ok := c.chooseVictims(t, c.gangsBelow(e))
	if !ok {
		c.failures[e.queue]++
		return false
	}
	if len(victims) == 0 && !e.previous.Preempting && !c.isBehindOverdue(e) {
		// Terminating pods free enough. Their room belongs to the next gang in the order, which need not be e.
		c.reserveFuture(t)
		return false
	}
	c.keepPreempting(e)
	// Until the other pods without a node are bound or gone, it is not known which victims are needed, or who would get their room.
	if c.withdrawCompetitors(e, victims) && !c.hasExpired(e.decided.preemptingSince, c.settlingPeriod()) {
		for _, v := range victims {
			t.free(v, -1)
		}
		return true
	}
	for _, v := range victims {
		c.evict(v, e)
	}
	e.recordVictims(victims)
	c.reserveFuture(t)
	return true
}

// keepPreempting holds the room of a preemptor against every other gang. It returns true.
func (c *cycle) keepPreempting(e *entry) bool {
	d := &e.decided
	d.Preempting, d.preemptingSince = true, cmp.Or(e.previous.preemptingSince, c.now)
	d.Held = d.Held || !c.cluster.fits(&e.minimum)
	if !e.previous.Preempting {
		c.wake(c.now) // it comes first in the next cycle
	}
	c.guardFreed(e)
	c.inQueues.noteWaiting(e)
	c.apply(hold{e: e, queue: !e.satisfied, quota: !e.satisfied, nodes: true})
	return true
}

// awaitsReleasedGuard reports whether a gang that is about to be bound could take the room that e would free.
func (c *cycle) awaitsReleasedGuard(e *entry) bool {
	return slices.ContainsFunc(c.guards, func(guard *entry) bool {
		return guard.satisfied && !guard.stuck && c.cluster.canReachNodesOf(e.minimum.shapes, guard)
	})
}

// isBehindOverdue reports whether e needs no victim because room is held for an overdue gang that e may pass. Otherwise e would
// start if the nodes were full, and wait because they are not.
func (c *cycle) isBehindOverdue(e *entry) bool {
	passes := func(r rank) bool { return r.overdue && r.tier.compare(e.rank.tier) < 0 }
	return c.cluster.isClaimed(&e.minimum, false, func(owner *entry) bool { return !passes(owner.rank) }) ||
		slices.ContainsFunc(c.inQueues.of(e), func(q *queueUsage) bool { return slices.ContainsFunc(q.holders, passes) && !q.fits(e.need) })
}

// recordVictims keeps e from evicting the same gangs again. It also records one pod of each, for mayEvict.
func (e *entry) recordVictims(victims []victim) {
	if len(victims) == 0 {
		return
	}
	ids := slices.Clone(e.decided.Victims)
	witnesses := map[*entry]types.UID{}
	for _, v := range victims {
		ids = append(ids, victimID(v.key))
		for _, p := range v.pods {
			witnesses[v.entry] = max(witnesses[v.entry], p.UID)
		}
	}
	for _, uid := range witnesses {
		ids = append(ids, victimID(string(uid)))
	}
	slices.Sort(ids)
	e.decided.Victims = slices.Compact(ids)
}

// mayEvict reports whether e has not evicted other yet. The record is stored first, so a leader that was killed in between has
// left a victim that is recorded and still has its pods. Sparing that would make the eviction of the others useless.
func (e *entry) mayEvict(other *entry) bool {
	if !e.decided.HasEvicted(other.key) {
		return true
	}
	for uid, p := range other.pods {
		if p.counts() && !p.evicted && e.decided.HasEvicted(string(uid)) {
			return true
		}
	}
	return false
}

// isPreemptable reports whether a gang of higher priority may evict e.
func (e *entry) isPreemptable() bool {
	return e.PodGroup != nil && !e.Orphaned && !e.protected && e.previous.PreemptedBy == "" && e.decided.PreemptedBy == ""
}

// candidates yields the gangs of a queue that hold anything and may be preempted.
func (c *cycle) candidates(queue string) iter.Seq[*entry] {
	return func(yield func(*entry) bool) {
		if ledger := c.byQueue[queue]; ledger != nil {
			for e := range ledger.groups {
				if e.isPreemptable() && !yield(e) {
					return
				}
			}
		}
		for _, e := range c.entries {
			if len(e.used) == 0 && len(e.charged) > 0 && e.queue == queue && e.isPreemptable() && !yield(e) {
				return
			}
		}
	}
}

func (c *cycle) lowestPriority(queue string) int32 {
	lowest, known := c.lowest[queue]
	if !known {
		lowest = math.MaxInt32
		for e := range c.candidates(queue) {
			lowest = min(lowest, e.Priority)
		}
		c.lowest[queue] = lowest
	}
	return lowest
}

// gangsBelow returns the gangs that e may preempt, the lowest priority and newest first.
func (c *cycle) gangsBelow(e *entry) (gangs []*entry) {
	for other := range c.candidates(e.queue) {
		if other.Priority < e.Priority && e.mayEvict(other) {
			gangs = append(gangs, other)
		}
	}
	slices.SortFunc(gangs, func(a, b *entry) int { return compareInQueue(b, a) })
	return gangs
}

// chooseVictims adds victims to t until they are enough, and then spares every one that is not needed.
func (c *cycle) chooseVictims(t *trial, gangs []*entry) (victims []victim, ok bool) {
	spare := map[*pod]bool{}
	for _, gang := range gangs {
		if t.isEnough() {
			break
		}
		for _, pods := range c.spareOf(gang) {
			if t.isEnough() {
				break
			}
			victims = append(victims, victim{entry: gang, pods: pods})
			t.free(victims[len(victims)-1], 1)
			for _, p := range pods {
				spare[p] = true
			}
		}
	}
	for _, gang := range gangs {
		if t.isEnough() {
			break
		}
		v := victim{entry: gang, whole: true}
		for _, p := range gang.pods {
			if p.counts() && !p.evicted && !spare[p] {
				v.pods = append(v.pods, p)
			}
		}
		victims = append(victims, v)
		t.free(v, 1)
	}
	enough, doomed := t.isEnough(), map[*entry]bool{}
	var needed []victim
	for _, v := range slices.Backward(victims) {
		t.free(v, -1)
		if !enough || !doomed[v.entry] && t.isEnough() {
			continue
		}
		t.free(v, 1)
		doomed[v.entry], needed = doomed[v.entry] || v.whole, append(needed, v)
	}
	return needed, enough
}

func (c *cycle) spareOf(e *entry) [][]*pod {
	switch {
	case e.active <= 1:
		return nil
	case e.Job != nil:
		return c.spareOfJob(e)
	}
	return c.spareOfPods(e)
}

// trial tracks whether the room that victims free is enough for a preemptor.
type trial struct {
	*cycle
	preemptor        *entry
	demand           *demand
	deficit, inQueue Amounts // needed and freed in the queue
	onNodes          Amounts // freed on all nodes
	room             []int64 // for each shape of demand, how many pods will fit
}

func (c *cycle) newTrial(e *entry) *trial {
	if c.future == nil {
		c.expectTerminations()
	}
	t := &trial{cycle: c, preemptor: e, demand: new(e.minimum), onNodes: Amounts{}}
	t.inQueue = Amounts{}.plus(c.inQueues.chain(e.queue)[0].evicting)
	if !e.satisfied {
		t.deficit = c.inQueues.deficit(e)
	}
	if !c.nodes.limits() {
		t.demand = &demand{}
	}
	if t.demand.occupied = (occupancy{}); len(e.selectors) > 0 {
		for _, p := range c.pods { // the selector may match the pods of other gangs, too
			if p.Spec.NodeName != "" && podstate.IsActive(p.Pod) && !p.evicted {
				t.occupy(p, c.nodes.byName[p.Spec.NodeName], 1)
			}
		}
	}
	for _, amounts := range c.future {
		t.onNodes.Add(amounts, 1)
	}
	for _, s := range t.demand.shapes {
		var room int64
		for _, n := range s.pool.nodes {
			room += s.fitOn(n, atPresent, c.future[n], t.demand.occupied)
		}
		t.room = append(t.room, room)
	}
	return t
}

func (t *trial) occupy(p *pod, n *node, sign int) {
	if p != nil && p.Namespace == t.preemptor.namespace {
		t.demand.occupied.add(t.preemptor.selectors, p, n, sign)
	}
}

// expectTerminations credits each node with the pods that are leaving it. A cluster-wide sum would not do: a pod that is stuck on
// a lost node frees nothing for the preemptor, and would keep it waiting instead of preempting.
func (c *cycle) expectTerminations() {
	c.future = placement{}
	credit := func(p *pod) {
		if n := c.nodes.byName[p.Spec.NodeName]; n != nil && n.object != nil {
			c.future[n] = c.future[n].plus(p.usage.onNode)
		}
	}
	for p := range c.terminating {
		if limit := p.DeletionTimestamp.Add(terminationMargin); c.now.Before(limit) {
			credit(p)
			c.wake(limit)
		}
	}
	for _, e := range c.entries {
		if len(e.evicting) == 0 {
			continue
		}
		for _, p := range e.pods {
			if p.evicted && p.counts() {
				credit(p)
			}
		}
	}
}

// free adds the room of v to the trial, or takes it back if sign is -1.
func (t *trial) free(v victim, sign int64) {
	for _, p := range v.pods {
		t.inQueue.Add(p.usage.all, sign)
		if n := t.nodes.byName[p.Spec.NodeName]; n != nil && n.object != nil {
			t.freeNode(n, p, p.usage.onNode, sign)
		}
	}
	if v.whole {
		t.inQueue.Add(v.charged, sign)
		for n, amounts := range v.placed {
			t.freeNode(n, nil, amounts, sign)
		}
	}
}

// freeNode frees amounts on n. p is the pod that uses them, or nil.
func (t *trial) freeNode(n *node, p *pod, amounts Amounts, sign int64) {
	count := func(sign int64) {
		for i, s := range t.demand.shapes {
			if slices.Contains(n.pools, s.pool) {
				t.room[i] += sign * s.fitOn(n, atPresent, t.future[n], t.demand.occupied)
			}
		}
	}
	count(-1)
	t.future[n] = t.future[n].plus(nil)
	t.future[n].Add(amounts, sign)
	t.onNodes.Add(amounts, sign)
	t.occupy(p, n, -int(sign))
	count(1)
}

func (t *trial) isEnough() bool {
	for name, n := range t.deficit {
		if n > t.inQueue[name] {
			return false
		}
	}
	for _, need := range t.demand.total() {
		if need.n > t.nodes.all.free(atPresent, need.name)+t.onNodes[need.name] {
			return false
		}
	}
	for i, s := range t.demand.shapes {
		if t.room[i] < s.count {
			return false
		}
	}
	if len(t.demand.shapes) <= 1 {
		return true
	}
	_, complete := t.nodes.place(t.demand, atPresent, t.future)
	return complete
}

// reserveFuture keeps later preemptors from counting on the room that the gang of t will take.
func (c *cycle) reserveFuture(t *trial) {
	taken, _ := c.nodes.place(t.demand, atPresent, c.future)
	for n, amounts := range taken {
		t.freeNode(n, nil, amounts, -1)
	}
}

func (c *cycle) evict(v victim, preemptor *entry) {
	if !v.inCycle {
		c.open.Insert(v.entry)
		c.enter(v.entry)
	}
	v.evictedBy, v.evictorKey = nameFor(v.namespace, preemptor.name), preemptor.key
	v.inherited = max(0, v.inherited-int32(len(v.pods))) // or it would replace them ahead of the preemptor
	for _, p := range v.pods {
		p.evicted = true
		c.inQueues.free(v.entry, p.usage.all)
	}
	if v.whole {
		c.inQueues.free(v.entry, v.charged)
		c.evictGang(v.entry, v.evictedBy)
		c.wake(c.now) // what it was granted is free at once
	}
	v.surplus = nil // until its plan is derived again
}

// evictGang takes the admission and every released pod of e.
func (c *cycle) evictGang(e *entry, preemptor string) {
	e.decided.Verdict = Verdict{PreemptedBy: preemptor, Waits: e.decided.Waits}
	e.decided.CreateGated, e.decided.reserved, e.decided.Held, e.decided.Preempting = nil, nil, false, false
	e.granted, e.satisfied, e.evictedBy, e.excluded = nil, false, preemptor, true
	for _, p := range e.pods {
		p.evicted = p.evicted || p.counts()
	}
	c.dirty.Insert(e)
}

// withdrawCompetitors takes back the Pending pods that kube-scheduler would bind to the room that e frees, whatever their queue. It
// reports whether such pods still exist, or others that are about to be bound there.
func (c *cycle) withdrawCompetitors(e *entry, victims []victim) (contested bool) {
	// Pods that are being created cannot be evicted as surplus yet. The cycle after their arrival may spare the rest of their gang.
	contested = slices.ContainsFunc(victims, func(v victim) bool { return len(v.claims) > 0 })
	if !e.decided.Held {
		return contested
	}
	for _, other := range c.entries {
		if len(other.starting)+len(other.extra)+len(other.granted)+len(other.withdrawing) == 0 || other == e || other.decided.Preempting ||
			slices.ContainsFunc(victims, func(v victim) bool { return v.whole && v.entry == other }) {
			continue
		}
		pods := slices.DeleteFunc(slices.Concat(other.starting, other.extra, other.granted), request.isAbandoned)
		switch {
		case len(pods) == 0:
			contested = contested || len(other.withdrawing) > 0
			continue
		case !c.cluster.canReachNodesOf(c.nodes.demandOf(pods, nil).shapes, e):
			continue
		}
		if contested = true; !other.stuck && summarize(pods).message == "" {
			continue // kube-scheduler is about to bind them
		}
		other.withdrawUnscheduled()
		for _, r := range other.starting {
			if len(other.bound) > 0 && other.hasStarted() {
				other.takeBack(r)
			}
		}
		if len(other.bound) == 0 && !other.excluded {
			other.granted, other.stuck, other.satisfied, other.excluded = nil, false, false, true
			other.decided.Waits, other.decided.Held = behindOnNodes, false
		}
	}
	return contested
}
