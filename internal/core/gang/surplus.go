// SPDX-License-Identifier: Apache-2.0

package gang

import (
	"cmp"
	"math"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
)

const (
	// surplusDelay is how long after its admission a gang gets no scarce surplus. Otherwise the first of several Jobs that are
	// submitted together would take everything before the others arrive. It is the period of Volcano's scheduler.
	surplusDelay = time.Second
	// Surplus is not scarce, and so not delayed, if every limit has room for this many times as much.
	abundance = 10
	// A gang's surplus grows by this fraction of what the cycle has already given it, so that n pods take O(log n) steps.
	surplusStepDivisor = 16
)

// bidder is a gang that wants surplus.
type bidder struct {
	*entry
	units  []unit
	skip   int32 // repetitions of units[0] that are granted
	streak int32 // repetitions granted since the last that did not fit
	share  float64
}

// shareSurplus applies rule 3: what remains after every minimum and every hold goes to the gang with the lowest dominant share, one
// partition at a time. Surplus is decided again in each cycle until its pods exist, so it never keeps a minimum waiting.
func (c *cycle) shareSurplus() {
	bidders := heap[*bidder]{compare: func(a, b *bidder) int {
		if a.share != b.share {
			return cmp.Compare(a.share, b.share)
		}
		return compareInQueue(a.entry, b.entry)
	}}
	var delayed []*entry
	for _, e := range c.entries {
		if !e.satisfied || e.decided.PreemptedBy != "" {
			continue
		}
		c.parkSurplus(e)
		if e.stuck || !c.mayGetSurplus(e) || !slices.ContainsFunc(e.surplus, func(u unit) bool { return c.cluster.hasRoomFor(u.pods[0].shape) }) {
			continue
		}
		if b := c.bidderOf(e); len(b.units) > 0 && c.now.Before(e.decided.admittedAt.Add(surplusDelay)) && !c.isAbundant(e) {
			delayed = append(delayed, e)
		} else if len(b.units) > 0 {
			bidders.push(b)
		}
	}
	// When the delay of one gang is over, those admitted just after it bid too. Otherwise the first to be admitted would still take everything.
	scarceIsDue := len(delayed) > 0 && slices.ContainsFunc(bidders.items, func(b *bidder) bool {
		return c.now.Sub(b.decided.admittedAt) < 2*surplusDelay && !c.isAbundant(b.entry)
	})
	for _, e := range delayed {
		if scarceIsDue {
			bidders.push(e.bidder)
		} else {
			c.wake(e.decided.admittedAt.Add(surplusDelay))
		}
	}
	for len(bidders.items) > 0 {
		b := bidders.pop()
		step := b.streak / surplusStepDivisor
		if len(bidders.items) == 0 {
			step = b.streak
		}
		if c.bid(b, max(1, step)); len(b.units) > 0 {
			bidders.push(b)
		}
	}
}

// bidderOf returns e with the surplus that this cycle has not granted yet.
func (c *cycle) bidderOf(e *entry) *bidder {
	if e.bidder == nil {
		e.bidder = &bidder{entry: e, units: e.surplus, share: c.inQueues.dominantShare(e.queue, e.used, e.charged)}
	}
	return e.bidder
}

// bid grants b up to n repetitions of its next unit. If not even one fits, b gives up the units of that shape.
func (c *cycle) bid(b *bidder, n int32) {
	u := b.units[0]
	n = min(n, u.times-b.skip)
	switch {
	case c.tryGrant(b.entry, u.slice(b.skip, n)):
		b.streak, b.share = b.streak+n, c.inQueues.dominantShare(b.queue, b.used, b.charged)
		if b.skip += n; b.skip == u.times {
			b.units, b.skip = b.units[1:], 0
		}
	case n > 1:
		b.streak = 0
	default:
		for b.skip = 0; len(b.units) > 0 && b.units[0].pods[0].shape == u.pods[0].shape; {
			b.units = b.units[1:]
		}
	}
}

// tryGrant grants surplus pods if they fit every limit. Surplus never overcommits the nodes: its Pending pods would take the room
// that the next minimum waits for.
func (c *cycle) tryGrant(e *entry, pods []request) bool {
	if !c.inQueues.fits(e, usageOf(pods)) || !c.inQuotas.fits(e, pods) {
		return false
	}
	d := c.nodes.demandBeyond(e, pods)
	if c.isGuarded(e, &d) || !c.cluster.fits(&d) || c.cluster.isClaimed(&d, true, nil) {
		return false
	}
	c.grant(e, pods, nil)
	c.cluster.charge(e, &d)
	return true
}

// grantPreferred grants the surplus that comes before the waiting gangs: a driver's first executor, and after a restart the pods
// that the previous leader may be creating.
func (c *cycle) grantPreferred(e *entry) {
	limit := e.inherited
	if !c.awaitsVictims { // the driver may be the victim
		limit = max(limit, e.preferred)
	}
	for len(e.surplus) > 0 && c.mayGetSurplus(e) && e.active+countOf(e.granted) < limit {
		b := c.bidderOf(e)
		left := limit - e.active - countOf(e.granted)
		if len(b.units) == 0 || left < countOf(b.units[0].pods) {
			return
		}
		rest := *b
		if c.bid(b, min(max(1, b.streak), left/countOf(b.units[0].pods))); b.streak == 0 && rest.streak == 0 {
			*b = rest // the units that did not fit compete again as ordinary surplus
			return
		}
	}
}

func (c *cycle) isAbundant(e *entry) bool {
	var pods []request
	for _, u := range e.surplus {
		for _, r := range u.slice(0, u.times) {
			r.Count = int32(min(int64(r.Count)*abundance, math.MaxInt32))
			pods = append(pods, r)
		}
	}
	d := c.nodes.demandOf(pods, nil)
	short, _ := d.short(atPresent)
	return c.inQueues.fits(e, usageOf(pods)) && c.inQuotas.fits(e, pods) && (short == nil || !c.nodes.limits())
}

// parkMinimum lets a Volcano Job that is set aside create its pods with Gate. Another controller can then remove its own gate,
// PodPending policies apply, and admission plugins can add tolerations, while the pods count against neither queue nor nodes.
func (c *cycle) parkMinimum(e *entry) {
	if c.park(e, e.needed) {
		c.parkSurplus(e)
	}
}

func (c *cycle) parkSurplus(e *entry) {
	for _, u := range e.parked {
		// Under a quota, the surplus of a gang that cannot start would take the room of those that can.
		if e.Job != nil && (e.satisfied || !c.inQuotas.applies(e, u.pods)) && !c.park(e, u.slice(0, u.times)) {
			c.park(e, u.slice(0, 1))
		}
	}
}

// park reports whether pods may be created with Gate. Gated pods do use a ResourceQuota, so under one they are created only if
// their existence can get the gang any further.
func (c *cycle) park(e *entry, pods []request) bool {
	// The API server rejects a pod that has both a node and a gate.
	pods = slices.DeleteFunc(slices.Clone(pods), func(r request) bool { return r.Spec.NodeName != "" })
	if c.inQuotas.applies(e, pods) {
		useful := e.Job.WatchesPending || e.parksPods ||
			slices.ContainsFunc(pods, func(r request) bool { return otherGate(r.Spec) != "" || c.lacksOnlyTolerations(r) })
		if !useful || !c.inQuotas.fits(e, pods) {
			return false
		}
		c.inQuotas.charge(e, pods, nil)
	}
	e.decided.CreateGated = e.decided.CreateGated.with(pods)
	return true
}

func (c *cycle) lacksOnlyTolerations(r request) bool {
	if r.shape.placeable {
		return false
	}
	spec := *r.Spec
	spec.Tolerations = []corev1.Toleration{{Operator: corev1.TolerationOpExists}}
	return c.nodes.shapeOf(r.Usage, &spec, 0).placeable
}
