// SPDX-License-Identifier: Apache-2.0

package vcjob

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	schedulingv1beta1 "k8s.io/api/scheduling/v1beta1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/gang"
	"github.com/drover-dev/drover/internal/core/vcjob"
)

// execute executes one plan. It reports whether anything changed, so that another decision is needed. An error aborts the sync,
// because each part of a plan depends on the earlier ones.
func (s *jobSync) execute(ctx context.Context, o vcjob.Observed, plan vcjob.Plan) (again bool, err error) {
	if s.mark(ctx, plan.Mark); len(s.errs) > 0 {
		return false, nil
	}
	if plan.Now {
		if stored, err := s.store(ctx, plan); err != nil || !stored {
			return false, err
		}
		for _, e := range plan.Events {
			s.c.events.Event(s.job, e.Type, e.Reason, e.Message)
		}
		again = true
	} else {
		s.emitOnce(plan.Events)
	}
	if len(plan.Commands) > 0 && !plan.Now {
		if current, err := s.isCurrent(ctx); err != nil || !current {
			return false, err
		}
	}
	for _, cmd := range plan.Commands {
		if err := s.c.api.DeleteCommand(ctx, cmd); err != nil && !reconcile.IsGone(err) {
			return false, fmt.Errorf("deleting Command %q: %w", cmd.Name, err)
		}
		s.state.commands.Mark(cmd.UID, reconcile.Deleted, "")
		again = true
	}
	if plan.ActedOnGroup {
		s.state.mu.Lock()
		s.state.unknownSince = time.Time{}
		s.state.mu.Unlock()
	}
	again = s.delete(ctx, plan.Delete) || again
	if g := plan.DropGroup; g != nil {
		if err := s.c.api.DeleteGroup(ctx, g); err != nil && !reconcile.IsGone(err) {
			return false, fmt.Errorf("deleting PodGroup %q: %w", g.Name, err)
		}
		s.state.hadGroup = false
		s.state.group.Reset()
		s.state.group.KeepMarks(nil, reconcile.Deleted) // of its predecessor
		s.state.group.Mark(g.UID, reconcile.Deleted, "")
		again = true
	}
	if plan.DropObjects {
		if err := s.dropObjects(ctx); err != nil {
			return false, err
		}
		again = true
	}
	if len(s.errs) > 0 {
		return false, nil
	}
	created, err := s.provision(ctx, o, plan)
	if err != nil {
		return false, err
	}
	s.forgetEvictions(o, plan)
	if again || created && len(plan.Create) == 0 {
		return true, nil // the next step has a newer status
	}
	// Also between batches of pods, so that the counters follow a long series of creations.
	return created, s.storeCoalesced(ctx, plan)
}

// isCurrent reports whether the API server still has this Job. A Command that looks obsolete may target a new Job of the same name
// that the cache does not show yet.
func (s *jobSync) isCurrent(ctx context.Context) (bool, error) {
	live, err := s.c.api.Job(ctx, s.job.Namespace, s.job.Name)
	if apierrors.IsNotFound(err) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("reading Job %s, the target of a Command: %w", s.key, err)
	}
	return live.UID == s.job.UID, nil
}

// forgetEvictions forgets evicted pods that can no longer trigger a policy: the policy has fired, the Job has restarted, or they were replaced.
func (s *jobSync) forgetEvictions(o vcjob.Observed, plan vcjob.Plan) {
	if len(s.state.gone) == 0 {
		return
	}
	status := &s.job.Status
	there := map[string]bool{}
	for _, p := range s.state.podWrites.Recorded() {
		there[p.Name] = true
	}
	for _, p := range o.Pods {
		there[p.Name] = true
	}
	replicas := map[string]int32{}
	for i := range s.job.Spec.Tasks {
		replicas[s.job.Spec.Tasks[i].Name] = s.job.Spec.Tasks[i].Replicas
	}
	s.state.gone = slices.DeleteFunc(s.state.gone, func(g vcjob.Gone) bool {
		return !vcjob.IsActive(status.State.Phase) || g.Version < status.Version || int32(g.Index) >= replicas[g.Task] ||
			there[vcjob.PodName(s.job.Name, g.Task, g.Index)] || slices.Contains(plan.ActedOn, g)
	})
}

// emitOnce emits events that do not accompany a phase change, each message once.
func (s *jobSync) emitOnce(events []vcjob.Event) {
	for _, e := range events {
		if id := e.Reason + "/" + e.Message; e.Reason == vcjob.ReasonCommandIssued || s.state.firstEmission(id) {
			s.c.events.Event(s.job, e.Type, e.Reason, e.Message)
		}
	}
}

// provision creates and updates the objects of a plan. It reports whether anything changed.
func (s *jobSync) provision(ctx context.Context, o vcjob.Observed, plan vcjob.Plan) (bool, error) {
	wanted := plan.Prepare || plan.Group != nil || plan.Native != nil || len(plan.Create) > 0
	if wait := s.state.retryAt.Sub(o.Now); wanted && wait > 0 {
		s.wake(wait) // backing off after a rejection
		return false, nil
	}
	if wanted {
		if exists, err := s.confirmExists(ctx); err != nil || !exists {
			return false, err
		}
	}
	did := false
	if plan.Prepare {
		if reason, err := s.prepare(ctx); err != nil {
			return false, s.handleRejection(reason, err)
		}
		did = true
	}
	if plan.Group != nil {
		wrote, err := s.writeGroup(ctx, o.Group, plan.Group)
		if err != nil {
			if reconcile.OutcomeOf(err) == reconcile.Rejected || errors.Is(err, errBlocked) {
				s.retract()
			}
			return did, s.handleRejection(vcjob.ReasonPodGroupError, err)
		}
		did = did || wrote
	}
	if plan.Native != nil {
		if err := s.writeNative(ctx, plan.Native); err != nil {
			return did, s.handleRejection(vcjob.ReasonPodGroupError, err)
		}
		did = true
	}
	if len(plan.Create) > 0 {
		if s.backOff(plan.Create, o.Now) {
			return did, nil
		}
		if !s.verified { // the objects that these pods mount may have been deleted
			if reason, err := s.prepare(ctx); err != nil {
				return did, s.handleRejection(reason, err)
			}
		}
		if !s.claim(o.Group, plan.Create) {
			s.wake(groupDelay) // the grant has changed; admission usually enqueues the Job sooner
			return did, nil
		}
		err := s.create(ctx, o, plan.Create)
		s.unclaimMissing(plan.Create)
		if err != nil {
			defer s.pauseAdmission()
			return false, s.handleRejection(vcjob.ReasonFailedCreate, err)
		}
		did = true
	}
	if s.state.rejection != "" && (did || !s.awaitsAdmission(o, plan)) { // the request succeeded or is no longer needed
		s.state.rejection, s.state.rejectionReason, s.state.rejections = "", "", 0
		did = true
	}
	return did, nil
}

// handleRejection reports a rejected request and backs off; it never fails the Job. It returns err if the outcome is unknown.
//
// Differs: Volcano terminates a Job after about three minutes of such errors.
func (s *jobSync) handleRejection(reason string, err error) error {
	if reconcile.OutcomeOf(err) == reconcile.Unknown && !errors.Is(err, errBlocked) {
		return err
	}
	text := strings.TrimLeft(strings.TrimPrefix(err.Error(), errBlocked.Error()), ":\n ")
	if strings.Contains(text, "exceeded quota") {
		reason = gang.ReasonQuotaExceeded
	}
	if text != s.state.rejection && !reconcile.IsNamespaceTerminating(err) {
		emitted, message := reason, text
		if reason == vcjob.ReasonFailedCreate || reason == gang.ReasonQuotaExceeded {
			emitted, message = vcjob.ReasonFailedCreate, "Error creating pods: "+text
		}
		s.c.events.Event(s.job, corev1.EventTypeWarning, emitted, message)
	}
	s.state.rejection, s.state.rejectionReason = text, reason
	wait := reconcile.MaxRejectionBackoff
	if n := s.state.rejections; n < 5 {
		wait = min(wait, time.Second<<n)
	}
	s.state.rejections++
	s.state.retryAt = s.c.clock.Now().Add(wait)
	s.c.log.Info("Request rejected, retrying", "job", s.key, "err", err, "after", wait)
	s.wake(wait)
	s.c.queue.Add(s.key) // so that the reason is stored
	return nil
}

// errBlocked marks a creation that is blocked until another object appears or is deleted.
var errBlocked = errors.New("blocked")

// groupDelay is the retry delay after a conflict on a PodGroup.
const groupDelay = time.Second

// writeGroup creates the PodGroup g, or updates it from before. It reports whether anything changed.
func (s *jobSync) writeGroup(ctx context.Context, before, g *scheduling.PodGroup) (bool, error) {
	if g.ResourceVersion == "" {
		if g = s.propose(g); g == nil {
			return false, nil
		}
		created, err := s.c.api.CreateGroup(ctx, g)
		if apierrors.IsAlreadyExists(err) {
			created, err = s.c.api.Group(ctx, g.Namespace, g.Name)
			if err == nil && (s.state.group.Has(created.UID, reconcile.Deleted) || !metav1.IsControlledBy(created, s.job)) {
				return false, fmt.Errorf("%w: the previous PodGroup %q still exists", errBlocked, g.Name)
			}
		}
		if err != nil {
			return false, fmt.Errorf("creating PodGroup %q: %w", g.Name, err)
		}
		s.state.group.RecordWrite(created)
		return true, nil
	}
	stored, err := s.c.api.UpdateGroup(ctx, before, g)
	if reconcile.IsGone(err) { // changed or deleted concurrently
		s.wake(groupDelay)
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("updating PodGroup %q: %w", g.Name, err)
	}
	s.state.group.RecordWrite(stored)
	// A webhook that reverts the change must not cause a loop.
	return stored.ResourceVersion != before.ResourceVersion, nil
}

// writeNative creates the Kubernetes PodGroup or updates its minCount.
func (s *jobSync) writeNative(ctx context.Context, g *schedulingv1beta1.PodGroup) error {
	if g.ResourceVersion != "" {
		stored, err := s.c.api.ResizeNative(ctx, g)
		if reconcile.IsGone(err) { // changed or deleted concurrently
			s.wake(groupDelay)
			return nil
		}
		if err != nil {
			return fmt.Errorf("resizing Kubernetes PodGroup %q: %w", g.Name, err)
		}
		s.state.native.RecordWrite(stored)
		return nil
	}
	created, err := s.c.api.CreateNative(ctx, g)
	if apierrors.IsAlreadyExists(err) {
		created, err = s.c.api.Native(ctx, g.Namespace, g.Name)
	}
	if err != nil {
		return fmt.Errorf("creating Kubernetes PodGroup %q: %w", g.Name, err)
	}
	s.state.native.RecordWrite(created)
	return nil
}
