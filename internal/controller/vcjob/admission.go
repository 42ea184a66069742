// SPDX-License-Identifier: Apache-2.0

package vcjob

import (
	"time"

	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/gang"
	"github.com/drover-dev/drover/internal/core/vcjob"
)

// Admission is the gang controller of the same process. Its methods send no requests. A key is the "namespace/name" of a PodGroup.
type Admission interface {
	// OnDecision registers the function that enqueues a Job whose decision has changed.
	OnDecision(enqueue func(jobKey string))
	// Propose returns a new PodGroup with the decision on it, or nil if there is none yet. Retract withdraws the proposal.
	Propose(g *scheduling.PodGroup) *scheduling.PodGroup
	Retract(key string)
	// Grant returns the pods that the Job of g may create.
	Grant(g *scheduling.PodGroup) *vcjob.Grant
	// Claim reports whether these pods are still granted, and if so counts them until they appear or are passed to Unclaim.
	Claim(g *scheduling.PodGroup, pods []gang.PodID) bool
	Unclaim(key string, podNames ...string)
	// Pause reports that the Job creates no pod before that time.
	Pause(key string, until time.Time)
}

// propose returns the PodGroup to create for g, or nil until admission has decided.
func (s *jobSync) propose(g *scheduling.PodGroup) *scheduling.PodGroup {
	if s.c.cfg.Admission == nil {
		return g
	}
	s.state.proposed = reconcile.KeyOf(g)
	return s.c.cfg.Admission.Propose(g)
}

// retractProposal frees the room of a proposed PodGroup that the Job no longer wants to create.
func (s *jobSync) retractProposal(o vcjob.Observed, plan vcjob.Plan) {
	switch {
	case o.Group != nil:
		s.state.proposed = ""
	case plan.Group == nil:
		s.retract()
	}
}

func (s *jobSync) retract() {
	if s.state.proposed != "" {
		s.c.cfg.Admission.Retract(s.state.proposed)
		s.state.proposed = ""
	}
}

// awaitsAdmission reports whether a rejected request cannot be retried yet, so that its rejection still stands.
func (s *jobSync) awaitsAdmission(o vcjob.Observed, plan vcjob.Plan) bool {
	return plan.Withheld && o.Grant.Waits == "" || o.Group == nil && plan.Group != nil
}

// claim reports whether the pods may still be created.
func (s *jobSync) claim(g *scheduling.PodGroup, creations []vcjob.Creation) bool {
	if s.c.cfg.Admission == nil {
		return true
	}
	var pods []gang.PodID
	for _, c := range creations {
		if !c.Gated {
			pods = append(pods, gang.PodID{Name: c.Name, Task: s.job.Spec.Tasks[c.Task].Name, Index: c.Index})
		}
	}
	s.state.claimedFor = reconcile.KeyOf(g)
	return s.c.cfg.Admission.Claim(g, pods)
}

// unclaimMissing releases the claims of the pods that certainly were not created.
func (s *jobSync) unclaimMissing(creations []vcjob.Creation) {
	created := map[string]bool{}
	for _, p := range s.state.podWrites.Recorded() {
		created[p.Name] = true
	}
	var names []string
	for _, c := range creations {
		if !created[c.Name] && !s.state.unresolved[c.Name] {
			names = append(names, c.Name)
		}
	}
	s.unclaim(names...)
}

func (s *jobSync) unclaim(names ...string) {
	if s.state.claimedFor != "" && len(names) > 0 {
		s.c.cfg.Admission.Unclaim(s.state.claimedFor, names...)
	}
}

// pauseAdmission lets other gangs use the Job's room while it backs off after a rejected pod.
func (s *jobSync) pauseAdmission() {
	if s.state.claimedFor != "" {
		s.c.cfg.Admission.Pause(s.state.claimedFor, s.state.retryAt)
	}
}
