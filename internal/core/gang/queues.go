// SPDX-License-Identifier: Apache-2.0

package gang

import (
	"cmp"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// Queue is a Volcano queue as admission sees it.
type Queue struct {
	Name, Parent string
	Closed       bool
	Priority     int32
	// Strict lets no PodGroup overtake an earlier one (dequeueStrategy: fifo).
	Strict bool
	// Preempts lets a PodGroup evict PodGroups of lower priority in the same queue.
	Preempts bool
	// Capability limits the queue together with its descendants. Resources that it does not name are unlimited.
	Capability Amounts
}

// queueTree maps a queue's name to the queue followed by its ancestors.
type queueTree map[string][]*queueUsage

type queueUsage struct {
	Queue
	limited []corev1.ResourceName
	used    Amounts // by admitted groups
	held    Amounts // for waiting groups that come first
	users   map[*entry]bool
	// waiting is true once a group of this very queue waits, and full once one waits for the queue's capability.
	waiting, full bool
}

func newQueueTree(queues []Queue) queueTree {
	byName := make(map[string]*queueUsage, len(queues))
	for _, q := range queues {
		byName[q.Name] = &queueUsage{Queue: q, limited: q.Capability.names(), used: Amounts{}, held: Amounts{}, users: map[*entry]bool{}}
	}
	tree := make(queueTree, len(queues))
	for name, q := range byName {
		for ; q != nil && !slices.Contains(tree[name], q); q = byName[q.Parent] { // parents may form a cycle
			tree[name] = append(tree[name], q)
		}
	}
	return tree
}

// compare orders groups for admission.
func (t queueTree) compare(x, y *Group) int {
	return cmp.Or(cmp.Compare(t.priority(y.Queue), t.priority(x.Queue)), cmp.Compare(y.Priority, x.Priority),
		x.Created.Compare(y.Created), cmp.Compare(x.Key, y.Key))
}

func (t queueTree) priority(name string) int32 {
	if chain := t[name]; chain != nil {
		return chain[0].Priority
	}
	return 0
}

func (t queueTree) charge(e *entry, amounts Amounts) {
	for _, q := range t[e.Queue] {
		if len(q.limited) > 0 {
			q.used.Add(amounts, 1)
			q.users[e] = true
		}
	}
}

// hold keeps the place of a waiting group, so that smaller groups cannot starve it.
func (t queueTree) hold(e *entry, amounts Amounts) {
	for i, q := range t[e.Queue] {
		q.held.Add(amounts, 1)
		if i == 0 {
			q.waiting, q.full = true, q.full || amounts != nil
		}
	}
}

// rejects says why e's queue would not admit it even when empty.
func (t queueTree) rejects(e *entry) string {
	chain := t[e.Queue]
	if !e.Admitted {
		switch i := slices.IndexFunc(chain, func(q *queueUsage) bool { return q.Closed }); {
		case chain == nil:
			return fmt.Sprintf("queue %q does not exist", e.Queue)
		case i == 0:
			return fmt.Sprintf("queue %q is closed", e.Queue)
		case i > 0:
			return fmt.Sprintf("queue %q is closed because its ancestor %q is", e.Queue, chain[i].Name)
		}
	}
	for _, q := range chain {
		for _, name := range q.limited {
			if need, limit := e.Min.Amounts[name], q.Capability[name]; need > limit {
				return fmt.Sprintf("needs %s at once and can never fit, because queue %q is limited to %s: raise its capability or request less",
					words(name, need), q.Name, words(name, limit))
			}
		}
	}
	return ""
}

// deficit returns how much of each resource must be freed in e's queue before more fits.
func (t queueTree) deficit(e *entry, more Amounts) Amounts {
	deficit := Amounts{}
	for _, q := range t[e.Queue] {
		for _, name := range q.limited {
			if n := q.excess(name, more[name]); n > deficit[name] {
				deficit[name] = n
			}
		}
	}
	return deficit
}

func (t queueTree) fits(e *entry, more Amounts) bool { return len(t.deficit(e, more)) == 0 }

func (q *queueUsage) excess(name corev1.ResourceName, need int64) int64 {
	if need <= 0 {
		return 0
	}
	return saturated(saturated(q.used[name], q.held[name]), need) - q.Capability[name]
}

// mustQueue reports whether a strict queue keeps e behind an earlier group.
func (t queueTree) mustQueue(e *entry) bool {
	return !e.Admitted && t[e.Queue][0].Strict && t[e.Queue][0].waiting
}

// lacks says why more does not fit e's queue now.
func (t queueTree) lacks(e *entry, more Amounts) string {
	// No position is given: it would change the status of every waiting PodGroup with each admission.
	const behind = "waiting in queue %q behind PodGroups that came earlier or have a higher priority"
	if t.mustQueue(e) {
		return fmt.Sprintf(behind, e.Queue)
	}
	for _, q := range t[e.Queue] {
		for _, name := range q.limited {
			need, limit := more[name], q.Capability[name]
			switch {
			case q.excess(name, need) <= 0:
				continue
			case t[e.Queue][0].full:
				return fmt.Sprintf(behind, e.Queue)
			case saturated(q.used[name], need) <= limit:
				return fmt.Sprintf("needs %s at once, and the rest of queue %q is reserved for PodGroups that came earlier or have a higher priority", words(name, need), q.Name)
			}
			holders := map[string]int64{}
			for user := range q.users {
				holders[user.Name] += user.Granted.Amounts[name]
			}
			return fmt.Sprintf("needs %s at once, and queue %q has %s of %s left", words(name, need), q.Name,
				number(name, max(0, limit-q.used[name])), number(name, limit)) + waitingFor(e, holders)
		}
	}
	return ""
}

// waitingFor names the largest holders of a resource other than e: "; waiting for a/x, a/y and 3 others".
func waitingFor(e *entry, holders map[string]int64) string {
	var names []string
	for name, n := range holders {
		if n > 0 && name != e.Name {
			names = append(names, name)
		}
	}
	slices.SortFunc(names, func(x, y string) int { return cmp.Or(cmp.Compare(holders[y], holders[x]), cmp.Compare(x, y)) })
	switch n := len(names); n {
	case 0:
		return ""
	case 1:
		return "; waiting for " + names[0]
	case 2:
		return "; waiting for " + names[0] + " and " + names[1]
	case 3:
		return "; waiting for " + names[0] + ", " + names[1] + " and another"
	default:
		return fmt.Sprintf("; waiting for %s, %s and %d others", names[0], names[1], n-2)
	}
}
