// SPDX-License-Identifier: Apache-2.0

package gang

import (
	"cmp"
	"slices"
)

// placement is a first-fit trial of where unscheduled pods could go. It only answers whether there is room.
type placement struct {
	free   []Amounts // by node; an entry is replaced, never modified
	groups int       // how many of capacity.starting are subtracted
}

// canPlace reports whether every unscheduled pod of e's minimum has a node, after those of the groups admitted before it.
func (c *capacity) canPlace(e *entry) bool {
	if c.placement == nil {
		c.placement = &placement{}
		for _, node := range c.Nodes {
			c.placement.free = append(c.placement.free, node.Allocatable.beyond(node.Used))
		}
	}
	p := c.placement
	for ; p.groups < len(c.starting); p.groups++ {
		c.place(c.starting[p.groups].Unscheduled, p.free)
	}
	free := slices.Clone(p.free)
	for _, other := range c.elastic {
		if e.OneByOne { // their pending pods may reach the scheduler first
			c.place(other.pendingExtra(other.Granted.Pods), free)
		}
	}
	return c.place(e.Unscheduled, free)
}

// place subtracts pods from free and reports whether all of them fit. Pods with a node constraint go first, then the largest.
func (c *capacity) place(pods PodSets, free []Amounts) bool {
	all := true
	for _, s := range slices.SortedStableFunc(slices.Values(pods), func(x, y PodSet) int { return cmp.Compare(c.difficulty(y), c.difficulty(x)) }) {
		left := int64(s.Count)
		for i := 0; i < len(free) && left > 0; i++ {
			n := left
			for name, each := range s.Usage {
				if each > 0 && !isQuotaOnly(name) {
					n = min(n, free[i][name]/each)
				}
			}
			if n > 0 && c.Nodes[i].Accepts(s.Spec) {
				used := Amounts{}
				used.Add(s.Usage, n)
				free[i], left = free[i].beyond(used), left-n
			}
		}
		all = all && left == 0
	}
	return all
}

// difficulty is the largest fraction of a node that one pod of s needs, plus 1 if it cannot use every node.
func (c *capacity) difficulty(s PodSet) (d float64) {
	for name, n := range s.Usage {
		if c.largest[name] > 0 {
			d = max(d, float64(n)/float64(c.largest[name]))
		}
	}
	if len(s.Spec.NodeSelector) > 0 || s.Spec.Affinity != nil {
		d++
	}
	return d
}

// fitsEmptyNodes reports whether e's minimum could be placed if no other pod existed.
func (c *capacity) fitsEmptyNodes(e *entry) bool {
	free := make([]Amounts, len(c.Nodes))
	for i, node := range c.Nodes {
		free[i] = node.Allocatable
	}
	return c.Overcommit == 0 || c.place(e.Unscheduled, free)
}
