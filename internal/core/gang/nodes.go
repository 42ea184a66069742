// SPDX-License-Identifier: Apache-2.0

package gang

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"
)

// The caches of pools and shapes are dropped when they have doubled and grown by this many entries.
const spareShapes, sparePools = 4096, 256

// inventory holds the nodes, and caches which of them each kind of pod can use.
type inventory struct {
	Options
	complete bool
	byName   map[string]*node
	all      *pool
	largest  Amounts // the most that any one node has
	pools    map[string]*pool
	shapes   map[string]*shape
	minimums map[string]minimum // by the shapes and counts of their pods
	version  int                // counts changes to the nodes
	epoch    int                // counts how often the caches were dropped
	cycle    int                // counts cycles
	// The sizes of the caches when they held only what was in use.
	liveShapes, livePools int
}

// room is the capacity of a node or a pool, and its usage.
type room struct {
	allocatable Amounts
	used        Amounts // by unfinished pods, terminating ones included
	permanent   Amounts // the part of used that admission cannot expect to be freed
	placed      Amounts // for pods without a node, in the current cycle
	// These repeat allocatable less used for the usual resources. A scan of 5,000 nodes would spend most of its time in map lookups.
	unusedCPU, unusedMemory, unusedPods int64
}

// update must follow each change of allocatable or used.
func (r *room) update() {
	unused := func(name corev1.ResourceName) int64 { return r.allocatable[name] - r.used[name] }
	r.unusedCPU, r.unusedMemory, r.unusedPods = unused(corev1.ResourceCPU), unused(corev1.ResourceMemory), unused(corev1.ResourcePods)
}

func newRoom() room { return room{allocatable: Amounts{}, used: Amounts{}, permanent: Amounts{}} }

type node struct {
	room
	name   string
	object *corev1.Node // nil if only pods refer to it
	pools  []*pool
	// hasHostname is true if it has the label without which no one-per-node constraint applies to it.
	hasHostname bool
}

// pool is the nodes that one combination of node name, selector, affinity and tolerations allows.
type pool struct {
	room
	accepts  func(*corev1.Node) bool
	nodeName string  // that its pods name, or ""
	nodes    []*node // by name
	promised Amounts // to overcommitted gangs, in the current cycle
}

// shape is a pool and the requests of one pod. Pods of one shape are interchangeable to placement.
type shape struct {
	id    int
	pool  *pool
	needs []amount
	// selector is the number of the pods' one-per-node selector within their gang, or 0.
	selector int
	// placeable is true if some node could hold the pod when empty.
	placeable bool

	bounds         [numViews]bounds
	version, cycle int // for which bounds and cursor are valid
	cursor         int // the nodes before this one have no room in the current cycle
}

func newInventory(o Options) *inventory {
	v := &inventory{Options: o, byName: map[string]*node{}, pools: map[string]*pool{}, shapes: map[string]*shape{}, minimums: map[string]minimum{}}
	v.all = &pool{room: newRoom(), accepts: func(*corev1.Node) bool { return true }}
	return v
}

// limits reports whether admission checks the nodes.
func (v *inventory) limits() bool { return v.complete && v.Overcommit > 0 }

func (v *inventory) node(name string) *node {
	n := v.byName[name]
	if n == nil {
		n = &node{room: newRoom(), name: name}
		v.byName[name] = n
	}
	return n
}

func (v *inventory) account(p *pod, sign int64) {
	n, permanent := v.node(p.Spec.NodeName), isPermanent(p.Pod)
	charge := func(r *room) {
		if r.used.adjust(p.usage.onNode, sign); permanent {
			r.permanent.adjust(p.usage.onNode, sign)
		}
		r.update()
	}
	charge(&n.room)
	for _, pool := range n.pools {
		charge(&pool.room)
	}
	if n.object == nil && len(n.used) == 0 {
		delete(v.byName, n.name)
	}
}

// set replaces the nodes. It reports whether some shape has become placeable or unplaceable, which invalidates plans.
func (v *inventory) set(objects []*corev1.Node, complete bool) (invalidated bool) {
	before, present := v.version, make(map[string]bool, len(objects))
	for _, object := range objects {
		present[object.Name] = true
		if n := v.node(object.Name); n.object == nil || n.object != object && NodeChanged(n.object, object) {
			v.replace(n, object)
		} else {
			n.object = object
		}
	}
	for name, n := range v.byName {
		if n.object != nil && !present[name] {
			if v.replace(n, nil); len(n.used) == 0 {
				delete(v.byName, name)
			}
		}
	}
	if v.version == before && v.complete == complete {
		return false
	}
	v.complete, v.largest = complete, Amounts{}
	for _, n := range v.all.nodes {
		for name, amount := range n.allocatable {
			v.largest[name] = max(v.largest[name], amount)
		}
	}
	for _, s := range v.shapes {
		was := s.placeable
		s.placeable = !v.limits() || v.holds(s, whenEmpty, 1)
		invalidated = invalidated || was != s.placeable
	}
	return invalidated
}

// NodeChanged reports whether an update of a node matters to admission.
func NodeChanged(before, after *corev1.Node) bool {
	return !maps.Equal(before.Labels, after.Labels) || before.Spec.Unschedulable != after.Spec.Unschedulable ||
		!slices.EqualFunc(before.Spec.Taints, after.Spec.Taints, func(a, b corev1.Taint) bool { return a.MatchTaint(&b) && a.Value == b.Value }) ||
		!maps.Equal(AmountsOf(before.Status.Allocatable), AmountsOf(after.Status.Allocatable))
}

// replace moves n to the pools that accept object, which is nil for a deleted node.
func (v *inventory) replace(n *node, object *corev1.Node) {
	v.version++
	for _, p := range n.pools {
		i, _ := p.find(n)
		p.nodes = slices.Delete(p.nodes, i, i+1)
		p.include(n, -1)
	}
	if n.object, n.pools = object, nil; object == nil {
		return
	}
	n.allocatable = AmountsOf(object.Status.Allocatable).atMostEach(maxNodeAmount)
	_, n.hasHostname = object.Labels[corev1.LabelHostname]
	n.update()
	v.all.offer(n)
	for _, p := range v.pools {
		p.offer(n)
	}
}

func (p *pool) find(n *node) (int, bool) {
	return slices.BinarySearchFunc(p.nodes, n, func(a, b *node) int { return cmp.Compare(a.name, b.name) })
}

// offer adds n to p if p accepts it.
func (p *pool) offer(n *node) {
	if p.accepts(n.object) {
		i, _ := p.find(n)
		p.nodes, n.pools = slices.Insert(p.nodes, i, n), append(n.pools, p)
		p.include(n, 1)
	}
}

func (p *pool) include(n *node, sign int64) {
	p.allocatable.adjust(n.allocatable, sign)
	p.used.adjust(n.used, sign)
	p.permanent.adjust(n.permanent, sign)
	p.update()
}

// shapeOf returns the cached shape of a pod.
func (v *inventory) shapeOf(usage Amounts, spec *corev1.PodSpec, selector int) *shape {
	constraints := corev1.PodSpec{NodeName: spec.NodeName, NodeSelector: spec.NodeSelector, Tolerations: spec.Tolerations}
	if spec.Affinity != nil && spec.Affinity.NodeAffinity != nil {
		constraints.Affinity = &corev1.Affinity{NodeAffinity: spec.Affinity.NodeAffinity}
	}
	key, _ := json.Marshal(&constraints) // API types always have an encoding
	poolKey := string(key)
	key = strconv.AppendInt(key, int64(selector), 10)
	for _, name := range usage.names() {
		key = strconv.AppendInt(append(append(append(key, ' '), name...), '='), usage[name], 10)
	}
	if s := v.shapes[string(key)]; s != nil {
		return s
	}
	if v.pools[poolKey] == nil {
		v.pools[poolKey] = &pool{room: newRoom(), accepts: v.Filter(&constraints), nodeName: spec.NodeName}
		for _, n := range v.all.nodes {
			v.pools[poolKey].offer(n)
		}
	}
	s := &shape{id: len(v.shapes), pool: v.pools[poolKey], needs: usage.onNodes(), selector: selector, version: -1, cycle: -1}
	s.placeable = !v.limits() || v.holds(s, whenEmpty, 1)
	v.shapes[string(key)] = s
	return s
}

// requestOf returns the request for an existing pod of e.
func (v *inventory) requestOf(e *entry, p *pod) request {
	if p.shape == nil || p.shapeEpoch != v.epoch {
		p.shape, p.shapeEpoch = v.shapeOf(p.usage.all, &p.Spec, e.selectorOf(&p.Spec, p.Labels)), v.epoch
	}
	return request{PodSet: PodSet{Count: 1, Usage: p.usage.all, Spec: &p.Spec}, shape: p.shape, pod: p}
}

// dropCaches forgets all pools and shapes if most may be unused, and reports whether it did. That invalidates plans.
func (v *inventory) dropCaches() bool {
	if len(v.shapes)+len(v.minimums) <= 2*v.liveShapes+spareShapes && len(v.pools) <= 2*v.livePools+sparePools {
		return false
	}
	v.pools, v.shapes, v.minimums = map[string]*pool{}, map[string]*shape{}, map[string]minimum{}
	v.epoch++
	for _, n := range v.all.nodes {
		n.pools = []*pool{v.all}
	}
	return true
}
