// SPDX-License-Identifier: Apache-2.0

package vcjob

import (
	"cmp"
	"context"
	"fmt"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/backoff"
	"github.com/drover-dev/drover/internal/core/vcjob"
)

// store writes the status of a plan. After a conflict it returns false and requeues the Job.
func (s *jobSync) store(ctx context.Context, plan vcjob.Plan) (stored bool, err error) {
	next := &batch.Job{ObjectMeta: s.job.ObjectMeta, Spec: s.job.Spec, Status: *plan.Status}
	version, err := s.c.api.StoreStatus(ctx, s.job, plan.Status)
	switch {
	case apierrors.IsNotFound(err):
		return false, nil // a delete event follows
	case apierrors.IsConflict(err):
		live, getErr := s.c.api.Job(ctx, s.job.Namespace, s.job.Name)
		if getErr != nil || live.UID != s.job.UID || live.ResourceVersion == s.job.ResourceVersion { // a webhook may also deny with 409
			return false, fmt.Errorf("storing the status of Job %s: %w", s.key, err)
		}
		s.adopt(live)
		s.c.queue.Add(s.key)
		return false, nil
	case err != nil:
		s.state.statusUnknown = reconcile.OutcomeOf(err) == reconcile.Unknown
		return false, fmt.Errorf("storing the status of Job %s: %w", s.key, err)
	}
	before := cmp.Or(s.job.Status.State.Phase, batch.Pending)
	next.ResourceVersion = version
	s.job, s.state.dirtySince = next, time.Time{}
	s.state.job.RecordWrite(next)
	measurePhase(next, before)
	if phase := next.Status.State.Phase; phase != before {
		s.c.log.Info("Job phase changed", "job", s.key, "phase", phase, "from", before, "why", next.Status.State.Message)
		s.state.rejection, s.state.rejectionReason, s.state.retryAt = "", "", time.Time{}
		if phase == batch.Restarting && before == batch.Aborted {
			s.state.replacements = backoff.Replacements{} // the pods were deleted to suspend the Job
		}
	}
	return true, nil
}

// storeCoalesced writes a status without a phase change, once it has been out of date for statusDelay.
func (s *jobSync) storeCoalesced(ctx context.Context, plan vcjob.Plan) error {
	if plan.Status == nil {
		s.state.dirtySince = time.Time{}
		return nil
	}
	now := s.c.clock.Now()
	if s.state.dirtySince.IsZero() {
		s.state.dirtySince = now
	}
	if wait := s.state.dirtySince.Add(statusDelay).Sub(now); wait > 0 && !plan.AllStarted {
		s.wake(wait)
		return nil
	}
	_, err := s.store(ctx, plan)
	return err
}
