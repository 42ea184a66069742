// SPDX-License-Identifier: Apache-2.0

package gang

import "slices"

// This file applies rule 8: room goes to the gang that it was held or freed for. A trial placement cannot ensure that. It may find
// nodes for two gangs, and kube-scheduler then binds the second to those of the first. So a gang guards its nodes from its
// release, or from the start of its preemption, until it is bound or withdrawn, and nothing that could reach them is released.

// guardReleased has e guard its nodes if they were held for it and its minimum is on its way to them. On a single node the trial
// placement is exact.
func (c *cycle) guardReleased(e *entry) {
	hasChoice := func(s shapeCount) bool { return len(s.pool.nodes) > 1 }
	if e.decided.Held && e.satisfied && !e.stuck && slices.ContainsFunc(e.minimum.shapes, hasChoice) {
		c.guards = slices.Insert(slices.DeleteFunc(c.guards, e.is), 0, e)
	}
}

// guardFreed has a preemptor guard the nodes that it frees. One that only lacks room in its queue frees none.
func (c *cycle) guardFreed(e *entry) {
	if e.decided.Held && !slices.Contains(c.guards, e) {
		c.guards = append(c.guards, e)
	}
}

func (e *entry) is(other *entry) bool { return e == other }

// isGuarded reports whether pods of e could be bound to guarded nodes. A preemptor yields only to the guards before its own, or
// two preemptors would wait for each other.
func (c *cycle) isGuarded(e *entry, d *demand) bool {
	for _, guard := range c.guards {
		if guard == e && d == &e.minimum {
			return false
		}
		if c.cluster.canReachNodesOf(d.shapes, guard) {
			return true
		}
	}
	return false
}

// canReachNodesOf reports whether kube-scheduler could bind a pod of some shapes to a node that the minimum of e can use.
func (l *clusterLimits) canReachNodesOf(shapes []shapeCount, e *entry) bool {
	for _, s := range shapes {
		for _, theirs := range e.minimum.shapes {
			if l.canReach(reach{from: s.pool, to: theirs.pool}) {
				return true
			}
		}
	}
	return false
}
