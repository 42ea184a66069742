// SPDX-License-Identifier: Apache-2.0

package gang

import (
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/gang"
	"github.com/drover-dev/drover/internal/core/vcjob"
)

// The methods in this file are for the Volcano Job controller of the same process. They send no requests, and are safe for
// concurrent use. A key is the "namespace/name" of a PodGroup.

// OnDecision registers the function that enqueues a Volcano Job. It must be called before Run, and enqueue must not block.
func (c *Controller) OnDecision(enqueue func(jobKey string)) { c.enqueueJob = enqueue }

// Propose asks for a decision on a PodGroup that does not exist yet, so that creating and admitting it is one write. It returns g
// with that decision, or nil until the Job is enqueued.
func (c *Controller) Propose(g *scheduling.PodGroup) *scheduling.PodGroup {
	c.mu.Lock()
	defer c.mu.Unlock()
	key, now := reconcile.KeyOf(g), c.clock.Now()
	if old := c.proposals[key]; old == nil || old.Annotations[vcjob.RoundKey] != g.Annotations[vcjob.RoundKey] || !equality.Semantic.DeepEqual(old.Spec, g.Spec) {
		proposal := *g
		proposal.CreationTimestamp = metav1.NewTime(now.Truncate(time.Second))
		c.proposals[key] = &proposal
		c.groupChangedLocked(key)
		return nil
	}
	d := c.admission.Decision(key, "")
	if d == nil {
		return nil
	}
	decided := withDecision(g, d)
	decided.Status = statusOf(decided, d, c.members(decided, d, nil), now)
	return decided
}

// Retract withdraws a proposal whose PodGroup will not be created.
func (c *Controller) Retract(key string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.proposals[key] != nil {
		delete(c.proposals, key)
		c.groupChangedLocked(key)
	}
}

// Grant returns the pods that the Job of g may create. It is empty until g shows the latest decision.
func (c *Controller) Grant(g *scheduling.PodGroup) *vcjob.Grant {
	d := c.decision(g)
	if d == nil || !isStored(g, d) {
		return &vcjob.Grant{Undecided: true}
	}
	return &vcjob.Grant{Create: d.Create, CreateGated: d.CreateGated, Ungated: d.Ungated, Waits: d.Waits, Reason: d.Reason}
}

// Claim reports whether the Job of g may still create all of these pods. If so, they count against every limit until they appear in
// the cache or are passed to Unclaim.
func (c *Controller) Claim(g *scheduling.PodGroup, pods []gang.PodID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.admission.Claim(reconcile.KeyOf(g), g.UID, pods, c.clock.Now())
}

// Unclaim reports claimed pods that do not exist.
func (c *Controller) Unclaim(key string, podNames ...string) {
	c.update(func() bool { return c.admission.Unclaim(key, podNames...) })
}

// Pause reports that the Job creates no pod before that time.
func (c *Controller) Pause(key string, until time.Time) {
	c.update(func() bool {
		c.admission.Pause(key, until)
		return true
	})
}

// decision returns the latest decision on g, or nil.
func (c *Controller) decision(g *scheduling.PodGroup) *gang.Decision {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.admission.Decision(reconcile.KeyOf(g), g.UID)
}
