// SPDX-License-Identifier: Apache-2.0

package gang

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// view selects which pods a placement assumes to be on the nodes.
type view int

const (
	whenEmpty   view = iota // none
	whenDrained             // only the permanent ones
	atPresent               // all, and those that the cycle has placed
	numViews
)

func (r *room) free(v view, name corev1.ResourceName) int64 {
	switch v {
	case whenEmpty:
		return r.allocatable[name]
	case whenDrained:
		return r.allocatable[name] - r.permanent[name]
	default:
		return r.unused(name) - r.placed[name]
	}
}

func (r *room) unused(name corev1.ResourceName) int64 {
	switch name {
	case corev1.ResourceCPU:
		return r.unusedCPU
	case corev1.ResourceMemory:
		return r.unusedMemory
	case corev1.ResourcePods:
		return r.unusedPods
	default:
		return r.allocatable[name] - r.used[name]
	}
}

// bounds is what is known about the number of pods of a shape that fit.
type bounds struct{ atLeast, atMost int64 }

// demand is pods that need nodes at the same time.
type demand struct {
	shapes []shapeCount
	// pools holds the sum for each pool. The first is that of all nodes, which includes reserved.
	pools    []poolNeed
	reserved Amounts // for pods that do not exist yet, and so have no shape
	occupied occupancy
	// drained caches clusterLimits.fitsEventually for the gangs that share this demand and have no bound pod.
	drained *cachedFit
}

type cachedFit struct {
	cycle int
	fits  bool
}

type shapeCount struct {
	*shape
	count int64
}

type poolNeed struct {
	*pool
	needs []amount
}

func (v *inventory) demandOf(requests []request, reserved Amounts) demand {
	d, position := demand{reserved: reserved, drained: &cachedFit{}}, map[*shape]int{}
	for _, r := range requests {
		if i, ok := position[r.shape]; ok {
			d.shapes[i].count += int64(r.Count)
		} else {
			position[r.shape], d.shapes = len(d.shapes), append(d.shapes, shapeCount{r.shape, int64(r.Count)})
		}
	}
	pools, sums := []*pool{v.all}, []Amounts{Amounts(nil).plus(reserved)}
	for _, s := range d.shapes {
		i := slices.Index(pools, s.pool)
		if i < 0 {
			i, pools, sums = len(pools), append(pools, s.pool), append(sums, Amounts{})
		}
		sums[0].addNeeds(s.needs, s.count)
		sums[i].addNeeds(s.needs, s.count)
	}
	for i, p := range pools {
		d.pools = append(d.pools, poolNeed{p, sums[i].onNodes()})
	}
	return d
}

// minimum is the unmet minimum of a gang, as queues and as nodes see it. It must not be modified.
type minimum struct {
	need   Amounts
	demand demand
}

// minimumOf returns the minimum of a plan. Gangs that have no pods yet share equal values, which keeps a backlog in the CPU's cache.
func (v *inventory) minimumOf(p *plan) minimum {
	var key []byte
	shared := len(p.starting)+len(p.reserve)+len(p.bound) == 0 // what fits beside its bound pods says nothing about another gang
	for i := 0; shared && i < len(p.needed); i++ {
		key, shared = fmt.Appendf(key, "%d*%d,", p.needed[i].shape.id, p.needed[i].Count), p.needed[i].pod == nil
	}
	m, known := v.minimums[string(key)]
	if shared && known {
		return m
	}
	m = minimum{usageOf(p.needed).plus(p.reserve), v.demandOf(slices.Concat(p.starting, p.needed), p.reserve)}
	if shared {
		v.minimums[string(key)] = m
	}
	return m
}

// total returns the sum of d.
func (d *demand) total() []amount {
	if len(d.pools) == 0 {
		return nil
	}
	return d.pools[0].needs
}

// short returns a pool and a resource of which it has less than d needs, if there is one.
func (d *demand) short(v view) (*pool, amount) {
	for _, p := range slices.Backward(d.pools) { // all nodes last, because a narrower pool says more
		for _, need := range p.needs {
			if need.n > p.free(v, need.name) {
				return p.pool, need
			}
		}
	}
	return nil, amount{}
}

// fit returns how many pods with these needs fit n, when extra is free in addition. extra may be negative.
func (n *node) fit(v view, needs []amount, extra Amounts) int64 {
	count := int64(math.MaxInt32)
	for _, need := range needs {
		free := n.free(v, need.name) + extra[need.name]
		if free < need.n {
			return 0
		}
		count = min(count, free/need.n)
	}
	return count
}

// fitOn returns how many pods of s fit n, when extra is free in addition and other pods take the spots in occupied.
func (s *shape) fitOn(n *node, v view, extra Amounts, occupied occupancy) int64 {
	switch {
	case s.selector == 0 || !n.hasHostname:
		return n.fit(v, s.needs, extra)
	case occupied[spot{n, s.selector}] > 0:
		return 0
	}
	return min(1, n.fit(v, s.needs, extra))
}

// holds reports whether count pods of s fit. Each node is examined at most once per shape and view after a failure, which keeps a
// cycle from costing nodes times waiting gangs.
func (v *inventory) holds(s *shape, w view, count int64) bool {
	unknown := bounds{atMost: math.MaxInt64}
	if s.version != v.version || s.cycle != v.cycle {
		s.bounds[whenDrained], s.bounds[atPresent], s.cursor = unknown, unknown, 0
		if s.version != v.version {
			s.bounds[whenEmpty] = unknown
		}
		s.version, s.cycle = v.version, v.cycle
	}
	b := &s.bounds[w]
	if count <= b.atLeast || count > b.atMost {
		return count <= b.atLeast
	}
	var sum int64
	for i := s.start(w); i < len(s.pool.nodes) && sum < count; i++ {
		if sum += s.fitOn(s.pool.nodes[i], w, nil, nil); sum == 0 && w == atPresent {
			s.cursor = i + 1
		}
	}
	switch {
	case sum < count:
		b.atMost = sum
	case w != atPresent: // the present room shrinks during a cycle
		b.atLeast = sum
	}
	return sum >= count
}

func (s *shape) start(w view) int {
	if w == atPresent {
		return s.cursor
	}
	return 0
}

// mayFit reports whether d passes the checks that need no trial. They are exact if d has one shape and no occupied spots.
func (v *inventory) mayFit(d *demand, w view) bool {
	if p, _ := d.short(w); p != nil {
		return false
	}
	return !slices.ContainsFunc(d.shapes, func(s shapeCount) bool { return !v.holds(s.shape, w, s.count) })
}

// fits reports whether every pod of d has a node.
func (v *inventory) fits(d *demand, w view) bool {
	if !v.mayFit(d, w) {
		return false
	}
	if len(d.shapes) <= 1 && len(d.occupied) == 0 {
		return true
	}
	_, ok := v.place(d, w, nil)
	return ok
}

// placement is the amounts that pods take on each node.
type placement map[*node]Amounts

// place assigns the pods of d to the first nodes that have room, those with the fewest nodes first and then the largest. It is a
// trial: kube-scheduler may choose other nodes. freed holds room that is available in addition, and may be nil.
func (v *inventory) place(d *demand, w view, freed placement) (_ placement, complete bool) {
	shapes := d.shapes
	if len(shapes) > 1 {
		shapes = slices.SortedStableFunc(slices.Values(shapes), func(a, b shapeCount) int {
			return cmp.Or(cmp.Compare(len(a.pool.nodes), len(b.pool.nodes)), cmp.Compare(v.size(b.shape), v.size(a.shape)))
		})
	}
	taken, complete := placement{}, true
	var spots occupancy // that the pods of d take
	for _, s := range shapes {
		left, first := s.count, 0
		if freed == nil {
			if !v.holds(s.shape, w, 1) { // also advances the cursor
				complete = false
				continue
			}
			first = s.start(w)
		}
		for i := first; i < len(s.pool.nodes) && left > 0; i++ {
			n := s.pool.nodes[i]
			extra := freed[n]
			if taken[n] != nil {
				extra = Amounts(nil).plus(extra)
				extra.Add(taken[n], -1)
			}
			if spots[spot{n, s.selector}] > 0 {
				continue
			}
			if count := min(left, s.fitOn(n, w, extra, d.occupied)); count > 0 {
				if s.selector > 0 && n.hasHostname && len(shapes) > 1 {
					if spots == nil {
						spots = occupancy{}
					}
					spots[spot{n, s.selector}]++
				}
				if taken[n] == nil {
					taken[n] = Amounts{}
				}
				taken[n].addNeeds(s.needs, count)
				left -= count
			}
		}
		complete = complete && left == 0
	}
	return taken, complete
}

// size is the largest fraction of a node that one pod of s needs.
func (v *inventory) size(s *shape) (size float64) {
	for _, need := range s.needs {
		size = max(size, float64(need.n)/float64(max(1, v.largest[need.name])))
	}
	return size
}
