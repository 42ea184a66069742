// SPDX-License-Identifier: Apache-2.0

package gang

import (
	"fmt"
	"math"

	corev1 "k8s.io/api/core/v1"
)

// exclusive is the priority of a promise that no group may overcommit.
const exclusive = math.MaxInt32

// maxDetailedMessages is how many waiting groups are told the current figures for one resource. The others get a constant message,
// so that a finished pod does not rewrite the status of thousands of PodGroups.
const maxDetailedMessages = 10

// Cluster is the capacity of the nodes. The zero value limits nothing.
type Cluster struct {
	// Overcommit is the multiple of the capacity that may be admitted; 0 disables the check.
	Overcommit float64
	Nodes      []Node
	// Terminating is the part of the nodes' usage that belongs to terminating pods.
	Terminating Amounts
	// Holders returns a new map with the usage of a resource by owner, for messages.
	Holders func(corev1.ResourceName) map[string]int64
}

// Node is a node and the usage of the pods on it.
type Node struct {
	Allocatable, Used Amounts
	// Accepts reports whether the node's labels and taints allow a pod.
	Accepts func(*corev1.PodSpec) bool
}

// capacity tracks the cluster during one call of Admit.
type capacity struct {
	Cluster
	total, largest, used Amounts
	promised             Amounts // to the groups in starting
	starting             []*entry
	elastic              []*entry   // admitted groups with unscheduled pods beyond their minimum
	placement            *placement // built on first use
	// By resource: the lowest pod priority of the groups that use it, and the highest of those that still wait for nodes.
	lowest, highest map[corev1.ResourceName]int32
	details         map[corev1.ResourceName]int
}

func newCapacity(cluster Cluster) *capacity {
	c := &capacity{
		Cluster: cluster, total: Amounts{}, largest: Amounts{}, used: Amounts{}, promised: Amounts{},
		lowest: map[corev1.ResourceName]int32{}, highest: map[corev1.ResourceName]int32{}, details: map[corev1.ResourceName]int{},
	}
	for _, node := range cluster.Nodes {
		c.total.Add(node.Allocatable, 1)
		c.used.Add(node.Used, 1)
		for name, n := range node.Allocatable {
			c.largest[name] = max(c.largest[name], n)
		}
	}
	return c
}

// charge accounts for an admitted group.
func (c *capacity) charge(e *entry) {
	for name := range e.Granted.Amounts {
		if lowest, ok := c.lowest[name]; !ok || e.PodPriority < lowest {
			c.lowest[name] = e.PodPriority
		}
	}
	if len(e.Extra) > 0 {
		c.elastic = append(c.elastic, e)
	}
	if e.needsExactFit() {
		c.hold(e)
	} else {
		c.promise(e, e.PodPriority)
	}
}

// hold promises e capacity that no other group may overcommit.
func (c *capacity) hold(e *entry) { c.promise(e, exclusive) }

func (c *capacity) promise(e *entry, priority int32) {
	need := e.pending()
	if len(need) == 0 {
		return
	}
	c.promised.Add(need, 1)
	c.starting = append(c.starting, e)
	for name := range need {
		if highest, ok := c.highest[name]; !ok || priority > highest {
			c.highest[name] = priority
		}
	}
}

// needsExactFit reports whether a lack of capacity would leave e with part of its minimum.
func (e *entry) needsExactFit() bool { return e.OneByOne || len(e.Bound) > 0 }

func (c *capacity) outranks(e *entry, name corev1.ResourceName) bool {
	lowest, ok := c.lowest[name]
	return ok && e.PodPriority > lowest
}

// limit returns how much of a resource may be in use or promised once e is admitted. Overcommitted pods compete for nodes. That is
// harmless only if the loser is bound all-or-nothing, and if it cannot make kube-scheduler preempt the winner.
func (c *capacity) limit(e *entry, name corev1.ResourceName) int64 {
	highest, contested := c.highest[name]
	if e.needsExactFit() || e.Priority > 0 || e.PodPriority > 0 || c.outranks(e, name) || contested && highest > e.PodPriority {
		return c.total[name]
	}
	if e.PreemptedBy != "" { // it would get new pods at once, only to leave them Pending
		return c.total[name]
	}
	return int64(min(float64(c.total[name])*c.Overcommit, 1<<62))
}

func (c *capacity) taken(name corev1.ResourceName) int64 {
	return saturated(c.used[name], c.promised[name])
}

// rejects says why e's minimum would not fit even on empty nodes.
func (c *capacity) rejects(e *entry) string {
	if c.Overcommit == 0 {
		return ""
	}
	for _, name := range e.Min.Amounts.names() {
		if isQuotaOnly(name) {
			continue
		}
		if need := e.Min.Amounts[name]; need > c.total[name] {
			return fmt.Sprintf("needs %s at once and can never fit: %s %s in total; add capacity or request less", words(name, need), c.nodesHave(), number(name, c.total[name]))
		}
		for _, s := range e.Unscheduled {
			if need := s.Usage[name]; need > c.largest[name] {
				return fmt.Sprintf("needs %s for one pod and can never fit: the largest node has %s; add a larger node or request less", words(name, need), number(name, c.largest[name]))
			}
		}
	}
	return ""
}

// deficit returns how much of each resource must be freed before e's minimum fits.
func (c *capacity) deficit(e *entry) Amounts {
	if c.Overcommit == 0 {
		return nil
	}
	deficit := Amounts{}
	for name, need := range e.pending() {
		if n := saturated(c.taken(name), need) - c.limit(e, name); n > 0 {
			deficit[name] = n
		}
	}
	return deficit
}

// lacks says why e's minimum does not fit the nodes now.
func (c *capacity) lacks(e *entry) string {
	if short := c.deficit(e).names(); len(short) > 0 {
		return c.describe(e, short[0], c.taken(short[0]), c.starting)
	}
	// Free capacity may be fragmented, or on nodes that the pods cannot use. kube-scheduler would then bind a part, or preempt.
	if c.Overcommit > 0 && (e.OneByOne || e.PodPriority > 0) && !c.canPlace(e) {
		return fmt.Sprintf("needs nodes for %s at once, and too few nodes that match the node selectors, node affinity and tolerations have room",
			words(corev1.ResourcePods, int64(e.Unscheduled.count())))
	}
	return ""
}

// allowsExtra reports whether e may have pods beyond its minimum. As in Volcano they may stay Pending, unless they would preempt
// or take capacity that another gang depends on.
func (c *capacity) allowsExtra(e *entry, want Share) bool {
	if c.Overcommit == 0 {
		return true
	}
	for name, n := range e.pendingExtra(want.Pods).total().Amounts {
		held := c.highest[name] == exclusive
		// Pod slots are exempt: every gang uses them, so one waiting gang would cap every elastic Job.
		if isQuotaOnly(name) || name == corev1.ResourcePods || n == 0 || !held && !c.outranks(e, name) {
			continue
		}
		for _, other := range c.elastic {
			if held && other != e {
				n = saturated(n, other.pendingExtra(other.Granted.Pods).total().Amounts[name])
			}
		}
		if saturated(c.taken(name), n) > c.total[name] {
			return false
		}
	}
	return true
}

// shortage says which resource the nodes lack for an admitted group that has no pod bound.
func (c *capacity) shortage(e *entry) string {
	if len(c.Nodes) == 0 || len(e.Bound) > 0 {
		return ""
	}
	if short := e.pending().beyond(c.total.beyond(c.used)).names(); len(short) > 0 {
		return c.describe(e, short[0], c.used[short[0]], nil)
	}
	return ""
}

func (c *capacity) describe(e *entry, name corev1.ResourceName, taken int64, starting []*entry) string {
	text := "needs " + words(name, e.pending()[name]) + " at once, " + c.nodesHave()
	if c.details[name]++; c.details[name] > maxDetailedMessages {
		return text + " too little free"
	}
	holders := c.Holders(name)
	for _, other := range starting {
		holders[other.Name] += other.pending()[name]
	}
	return text + " " + number(name, max(0, c.total[name]-taken)) + " free" + waitingFor(e, holders)
}

func (c *capacity) nodesHave() string {
	if len(c.Nodes) == 1 {
		return "the node has"
	}
	return fmt.Sprintf("the %d nodes have", len(c.Nodes))
}
