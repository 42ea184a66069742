// SPDX-License-Identifier: Apache-2.0

package gang

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
)

// Queue is a Volcano queue as admission sees it.
type Queue struct {
	Name, Parent     string
	Closed           bool
	Priority, Weight int32
	// Strict lets no PodGroup overtake an earlier one (dequeueStrategy: fifo).
	Strict bool
	// Preempts lets a PodGroup evict pods of lower priority in the same queue.
	Preempts bool
	// Capability limits the queue together with its descendants. Resources that it does not name are unlimited.
	Capability Amounts
	// MinWaitingTime is the value of MinWaitingTimeKey, or 0.
	MinWaitingTime time.Duration
}

// queueTree maps a queue's name to the queue followed by its ancestors.
type queueTree map[string][]*queueNode

type queueNode struct {
	Queue
	limited []corev1.ResourceName
	members []string // the queue and its descendants
	behind  string   // the message for gangs that wait behind others
	// path leads from the top of the hierarchy to the queue. It omits root, which is the parent of a queue that names none.
	path []*queueNode
	tier *tier
}

// tier is the priority of a queue within the hierarchy. Siblings of equal priority without children share one.
type tier struct {
	above    []*queueNode // the path to the parent
	priority int32
}

// compare is positive if t is the higher priority. The first level at which two queues differ decides, so that a child cannot
// raise itself above the siblings of its parent. The tier of a queue that does not exist is nil.
func (t *tier) compare(other *tier) int {
	if t == other || t == nil || other == nil {
		return 0
	}
	level := 0
	for level < len(t.above) && level < len(other.above) && t.above[level] == other.above[level] {
		level++
	}
	return cmp.Compare(t.priorityAt(level), other.priorityAt(level))
}

func (t *tier) priorityAt(level int) int32 {
	if level < len(t.above) {
		return t.above[level].Priority
	}
	return t.priority
}

func newQueueTree(queues []Queue) queueTree {
	byName := make(map[string]*queueNode, len(queues))
	for _, q := range queues {
		// No position is given: it would change the status of every waiting PodGroup with each admission.
		behind := fmt.Sprintf("waiting in queue %q behind PodGroups that came earlier or have a higher priority", q.Name)
		byName[q.Name] = &queueNode{Queue: q, limited: q.Capability.names(), behind: behind}
	}
	tree := make(queueTree, len(queues))
	for name, q := range byName {
		for ; q != nil && !slices.Contains(tree[name], q); q = byName[q.Parent] { // parents may form a cycle
			tree[name], q.members = append(tree[name], q), append(q.members, name)
		}
	}
	tree.arrange()
	return tree
}

// arrange sets the path and the tier of every queue.
func (t queueTree) arrange() {
	type place struct {
		parent   *queueNode
		priority int32
	}
	tiers := map[place]*tier{}
	for _, chain := range t {
		q := chain[0]
		for _, ancestor := range slices.Backward(chain) {
			if ancestor.Name != batch.RootQueue {
				q.path = append(q.path, ancestor)
			}
		}
		if len(chain) > 1 && chain[len(chain)-1].Parent != "" && slices.Contains(chain[len(chain)-1].members, chain[len(chain)-1].Parent) {
			q.path = q.path[max(0, len(q.path)-1):] // parents that form a cycle have no top
		}
		own := &tier{above: q.path} // the gangs of a parent rank like a child of priority 0
		if n := len(q.path); n > 0 && len(q.members) == 1 {
			own = &tier{above: q.path[:n-1], priority: q.Priority}
		}
		at := place{priority: own.priority}
		if n := len(own.above); n > 0 {
			at.parent = own.above[n-1]
		}
		tiers[at] = cmp.Or(tiers[at], own)
		q.tier = tiers[at]
	}
}

// queueLimits tracks the queues during one cycle.
type queueLimits struct {
	state  *State
	chains map[string][]*queueUsage // built on first use
	usage  map[*queueNode]*queueUsage
}

type queueUsage struct {
	*queueNode
	used, held Amounts  // of the limited resources, with the descendants
	promised   Amounts  // the part of held that is for preemptors
	permanent  Amounts  // the part of used that admission cannot expect to be freed
	suspended  Amounts  // the part of used that recheckLimits has not confirmed
	holders    ranks    // of the other gangs for which room is held
	granted    []*entry // in this cycle, with the descendants
	rankings   rankings

	// These cover only the queue itself.
	charged  Amounts // in this cycle
	evicting Amounts // usage of preempted pods
	// waiting is true once a gang waits, and full once room is held for one.
	waiting, full bool
	described     int // gangs whose message has the current figures
	// queued counts the gangs that wait. position is that of the last, rounded.
	queued, position Position
}

func newQueueLimits(s *State) *queueLimits {
	return &queueLimits{state: s, chains: map[string][]*queueUsage{}, usage: map[*queueNode]*queueUsage{}}
}

// chain returns the usage of a queue and its ancestors, or nil if it does not exist.
func (l *queueLimits) chain(name string) []*queueUsage {
	chain, ok := l.chains[name]
	if ok {
		return chain
	}
	for _, q := range l.state.queues[name] {
		if l.usage[q] == nil {
			l.usage[q] = &queueUsage{queueNode: q, used: Amounts{}, held: Amounts{}, permanent: Amounts{}, suspended: Amounts{}}
			for _, resource := range q.limited {
				for _, member := range q.members {
					if ledger := l.state.byQueue[member]; ledger != nil {
						l.usage[q].used[resource] = saturated(l.usage[q].used[resource], ledger.used[resource])
						l.usage[q].permanent[resource] = saturated(l.usage[q].permanent[resource], ledger.permanent[resource])
					}
				}
			}
		}
		chain = append(chain, l.usage[q])
	}
	l.chains[name] = chain
	return chain
}

// of returns the chain of e's queue.
func (l *queueLimits) of(e *entry) []*queueUsage {
	if e.chain == nil {
		e.chain = l.chain(e.queue)
	}
	return e.chain
}

// expect records the room that the preempted pods of e are about to free.
func (l *queueLimits) expect(e *entry) {
	if len(e.evicting) > 0 {
		l.free(e, e.evicting)
	}
}

func (l *queueLimits) free(e *entry, amounts Amounts) {
	if chain := l.of(e); chain != nil {
		chain[0].evicting = chain[0].evicting.plus(amounts)
	}
}

func (l *queueLimits) charge(e *entry, amounts Amounts) {
	for i, q := range l.of(e) {
		if i == 0 {
			q.charged = q.charged.plus(amounts)
		}
		if len(q.limited) > 0 && e.charged == nil {
			q.granted = append(q.granted, e)
		}
		for _, name := range q.limited {
			q.used[name] = saturated(q.used[name], amounts[name])
		}
	}
	e.charged = e.charged.plus(amounts)
}

// suspend takes released pods out of the usage that exceeded sees, or puts them back if sign is -1.
func (l *queueLimits) suspend(e *entry, usage Amounts, sign int64) {
	for _, q := range l.of(e) {
		for _, name := range q.limited {
			q.suspended[name] = saturated(q.suspended[name], sign*usage[name])
		}
	}
}

// exceeded says why suspended pods are beyond a capability.
func (l *queueLimits) exceeded(e *entry, usage Amounts) string {
	for _, q := range l.of(e) {
		for _, name := range q.limited {
			if used, limit := q.used[name]-q.suspended[name], q.Capability[name]; usage[name] > 0 && saturated(used, usage[name]) > limit {
				return fmt.Sprintf("needs %s at once, and queue %q has %s of %s left", words(name, usage[name]), q.Name,
					number(name, max(0, limit-used)), number(name, limit))
			}
		}
	}
	return ""
}

// hold keeps room for the minimum of a waiting gang, so that later gangs pass only if they cannot delay it. If the gang is the first
// to wait for a capability, it leads among the queues that share that, and only there: a queue that is at its own capability, or
// has one that it never reaches, would otherwise take every freed node from queues of higher weight.
func (l *queueLimits) hold(e *entry) (leads lead) {
	for i, q := range l.of(e) {
		if q.full = q.full || i == 0; len(q.limited) == 0 {
			continue
		}
		if len(q.holders) == 0 && !q.fits(e.need) {
			leads = lead(len(q.path) + 1)
		}
		for _, name := range q.limited {
			q.held[name] = saturated(q.held[name], e.need[name])
		}
		if e.decided.Preempting {
			q.promised = q.promised.plus(e.need)
		} else {
			q.holders.add(e.rank)
		}
	}
	return leads
}

// isHeldAgainst reports whether e lacks room that is held for a gang of higher priority.
func (l *queueLimits) isHeldAgainst(e *entry) bool {
	return slices.ContainsFunc(l.of(e), func(q *queueUsage) bool {
		return slices.ContainsFunc(q.holders, func(r rank) bool { return r.stopsPreemption(e.rank) }) && !q.fits(e.need)
	})
}

func (l *queueLimits) noteWaiting(e *entry) {
	if chain := l.of(e); chain != nil {
		chain[0].waiting = true
	}
}

func (l *queueLimits) isLimited(e *entry) bool {
	return slices.ContainsFunc(l.of(e), func(q *queueUsage) bool { return len(q.limited) > 0 })
}

// rejects says why e's queue would not admit it even when empty.
func (l *queueLimits) rejects(e *entry) string {
	chain := l.of(e)
	if !e.admitted {
		switch i := slices.IndexFunc(chain, func(q *queueUsage) bool { return q.Closed }); {
		case chain == nil:
			return fmt.Sprintf("queue %q does not exist", e.queue)
		case i == 0:
			return fmt.Sprintf("queue %q is closed", e.queue)
		case i > 0:
			return fmt.Sprintf("queue %q is closed because its ancestor %q is", e.queue, chain[i].Name)
		}
	}
	for _, q := range chain {
		for _, name := range q.limited {
			if need, limit := e.need[name], q.Capability[name]; need > limit {
				return fmt.Sprintf("needs %s at once and can never fit, because queue %q is limited to %s: raise its capability or request less",
					words(name, need), q.Name, words(name, limit))
			}
		}
	}
	return ""
}

// fitsEventually reports whether the rest of e's minimum fits its queue together with e's own pods and those of services.
func (l *queueLimits) fitsEventually(e *entry) bool {
	for _, q := range l.of(e) {
		for _, name := range q.limited {
			stays := saturated(q.permanent[name]-e.permanent[name], e.used[name]-e.evicting[name]-e.withdrawing[name])
			if need := e.need[name]; need > 0 && saturated(stays, need) > q.Capability[name] {
				return false
			}
		}
	}
	return true
}

// deficit returns how much of each resource a preemptor must free in its queue. Room that is held for gangs that do not preempt is
// left out, or it would evict pods on their behalf.
func (l *queueLimits) deficit(e *entry) Amounts {
	deficit := Amounts{}
	for _, q := range l.of(e) {
		for _, name := range q.limited {
			if need := e.need[name]; need > 0 {
				deficit[name] = max(deficit[name], saturated(saturated(q.used[name], q.promised[name]), need)-q.Capability[name])
			}
		}
	}
	return deficit
}

func (l *queueLimits) fits(e *entry, more Amounts) bool {
	return !slices.ContainsFunc(l.of(e), func(q *queueUsage) bool { return !q.fits(more) })
}

func (q *queueUsage) fits(more Amounts) bool {
	return !slices.ContainsFunc(q.limited, func(name corev1.ResourceName) bool { return q.excess(name, more[name]) > 0 })
}

func (q *queueUsage) excess(name corev1.ResourceName, need int64) int64 {
	if need <= 0 {
		return 0
	}
	return saturated(saturated(q.used[name], q.held[name]), need) - q.Capability[name]
}

// mustQueue reports whether a strict queue keeps e behind an earlier gang.
func (l *queueLimits) mustQueue(e *entry) bool {
	chain := l.of(e)
	return !e.decided.Admitted && chain != nil && chain[0].Strict && chain[0].waiting
}

// lacks says why more does not fit e's queue now.
func (l *queueLimits) lacks(e *entry, more Amounts) string {
	chain := l.of(e)
	if l.mustQueue(e) {
		return chain[0].behind
	}
	for _, q := range chain {
		for _, name := range q.limited {
			need, limit := more[name], q.Capability[name]
			switch {
			case q.excess(name, need) <= 0:
				continue
			case chain[0].full || chain[0].described >= maxDetailedMessages:
				return chain[0].behind
			case saturated(q.used[name], need) <= limit:
				return fmt.Sprintf("needs %s at once, and the rest of queue %q is reserved for PodGroups that came earlier or have a higher priority",
					words(name, need), q.Name)
			}
			chain[0].described++
			return fmt.Sprintf("needs %s at once, and queue %q has %s of %s left", words(name, need), q.Name,
				number(name, max(0, limit-q.used[name])), number(name, limit)) + l.describeHolders(e, q, baseName(name))
		}
	}
	return ""
}

func (l *queueLimits) describeHolders(e *entry, q *queueUsage, name corev1.ResourceName) string {
	key := rankingKey{e.namespace, name}
	if q.rankings[key] == nil {
		var sources []map[string]int64
		for _, member := range q.members {
			if ledger := l.state.byQueue[member]; ledger != nil {
				sources = append(sources, ledger.holders[name])
			}
		}
		if q.rankings == nil {
			q.rankings = rankings{}
		}
		q.rankings[key] = newRanking(e.namespace, sources...)
	}
	granted := make(map[string]int64, len(q.granted))
	for _, other := range q.granted {
		granted[other.name] += other.charged[name]
	}
	return q.rankings[key].describe(e.name, granted)
}

// dominantShare returns the largest fraction of any resource of the cluster that used and charged take together. If the nodes are
// unknown, the topmost capability above the queue stands in for the cluster.
func (l *queueLimits) dominantShare(queue string, used, charged Amounts) (share float64) {
	totals := l.state.nodes.all.allocatable
	if len(totals) == 0 {
		for _, q := range l.chain(queue) {
			if len(q.limited) > 0 {
				totals = q.Capability
			}
		}
	}
	for name, total := range totals {
		if total > 0 {
			share = max(share, (float64(used[name])+float64(charged[name]))/float64(total))
		}
	}
	return share
}
