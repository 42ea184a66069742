// SPDX-License-Identifier: Apache-2.0

package gang

import (
	"cmp"
	"context"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/gang"
	"github.com/drover-dev/drover/internal/core/vcjob"
)

// A pass reads every pod and PodGroup. The pause after it is proportional to its duration, which limits its share of a core.
const (
	passPauseFactor = 20
	minPassPause    = 10 * time.Millisecond
	maxPassPause    = 500 * time.Millisecond
)

// candidate is a PodGroup in one admission pass.
type candidate struct {
	state    *groupState
	podGroup *scheduling.PodGroup // with the previous decision applied
	pods     []*corev1.Pod        // plain pods, in release order
	orphaned bool                 // its Job is finished or gone, so its pods only count
}

// admit decides on all PodGroups and enqueues those whose decision changed. It sends no requests.
func (c *Controller) admit(context.Context, string) error {
	start := c.clock.Now()
	if start.Before(c.nextPass) {
		c.passes.AddAfter(passKey, c.nextPass.Sub(start))
		return nil
	}
	c.contended.Store(true) // events during the pass must trigger another
	contended := false
	var candidates []candidate
	var groups []gang.Group
	snapshot, present := c.snapshot(), sets.New[types.UID]()
	for _, o := range c.groups.List() {
		pg := o.(*scheduling.PodGroup)
		present.Insert(pg.UID)
		if cand, group, ok := c.observe(pg, snapshot); ok {
			candidates, groups = append(candidates, cand), append(groups, group)
		} else {
			contended = contended || !gang.IsAdmitted(pg)
		}
	}
	for _, uid := range c.states.Keys() {
		if !present.Has(uid) {
			c.states.Delete(uid)
		}
	}
	for i, v := range gang.Admit(snapshot.limits, groups) {
		contended = contended || v.Waits != "" || v.Shortage != "" || v.Partial
		if !candidates[i].orphaned {
			c.record(candidates[i], &groups[i], v)
		}
	}
	c.contended.Store(contended)
	c.nextPass = c.clock.Now().Add(min(max(passPauseFactor*c.clock.Since(start), minPassPause), maxPassPause))
	return nil
}

// observe describes pg for admission. It returns false if pg neither holds nor wants anything.
func (c *Controller) observe(pg *scheduling.PodGroup, s *snapshot) (cand candidate, group gang.Group, ok bool) {
	state, _ := c.states.Ensure(pg.UID, nil)
	previous := state.decision.Load()
	pg = previous.applyTo(state.overlay.Newest(pg))
	pods, job := s.members[reconcile.KeyOf(pg)], c.jobOf(pg)
	cand = candidate{state: state, podGroup: pg, orphaned: isOrphaned(pg, job)}
	if job != nil && !cand.orphaned {
		if version := (jobVersion{job.UID, job.Generation, s.defaultsVersion}); version != state.jobVersion {
			state.job, state.jobVersion = vcjob.ForAdmission(job, s.podDefaults(job.Namespace), c.cfg.Native), version
		}
		group = gang.ForJob(pg, state.job, pods)
	} else {
		if cand.orphaned && !slices.ContainsFunc(pods, gang.IsActive) {
			return cand, group, false
		}
		group, cand.pods = gang.ForPods(pg, pods, cmp.Or(previous, &decision{}).released, s.usage)
	}
	group.PriorityClass = cmp.Or(group.PriorityClass, s.defaultClass)
	group.Priority, group.NeverPreempts = s.priorities[group.PriorityClass], s.neverPreempts.Has(group.PriorityClass)
	return cand, group, true
}

// jobOf returns the unfinished Volcano Job that controls pg, or nil.
func (c *Controller) jobOf(pg *scheduling.PodGroup) *batch.Job {
	ref := gang.JobOf(pg)
	if ref == nil {
		return nil
	}
	job := cached[batch.Job](c.jobs, pg.Namespace+"/"+ref.Name)
	if job == nil || job.UID != ref.UID || vcjob.IsFinal(job.Status.State.Phase) || vcjob.TooLarge(job) {
		return nil
	}
	return job
}

// isOrphaned reports whether pg is being deleted or is about to be. job is the result of jobOf.
func isOrphaned(pg *scheduling.PodGroup, job *batch.Job) bool {
	return pg.DeletionTimestamp != nil || job == nil && gang.JobOf(pg) != nil
}

// record stores the decision that follows from v, and enqueues the PodGroup if it is new.
func (c *Controller) record(cand candidate, group *gang.Group, v gang.Verdict) {
	d := &decision{outcome: outcome{
		admitted: (group.Admitted || v.Grant != nil) && v.PreemptedBy == "", evicting: group.Evicting || v.PreemptedBy != "",
		waits: v.Waits, reason: v.Reason, shortage: v.Shortage, incomplete: group.Incomplete,
	}}
	if !d.admitted {
		d.preemptedBy = cmp.Or(v.PreemptedBy, group.PreemptedBy)
	}
	if d.admitted || d.evicting {
		share := *cmp.Or(v.Grant, &group.Granted)
		if d.granted = cand.podGroup.Annotations[gang.GrantedKey]; d.granted == "" || v.Grant != nil {
			d.granted = gang.GrantText(cand.podGroup, share)
		}
		for _, p := range cand.pods[:min(len(cand.pods), int(share.Pods))] {
			if gang.IsGated(p) {
				if d.released == nil {
					d.released = sets.New[types.UID]()
				}
				d.released.Insert(p.UID)
			}
		}
	}
	previous := cand.state.decision.Swap(d)
	switch {
	case v.Grant != nil || v.PreemptedBy != "":
		c.queue.AddWithPriority(group.Key, reconcile.Urgent, 0)
	case previous == nil || previous.outcome != d.outcome:
		c.queue.Add(group.Key)
	}
}
