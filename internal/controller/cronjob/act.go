// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"context"
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/cronjob"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/kubeclient/limiter"
	"github.com/drover-dev/drover/internal/kubeclient/newfields"
)

// act carries out a plan, except for pruning.
func (s *cronSync[C, J]) act(ctx context.Context, p cronjob.Plan) cronjob.Outcomes {
	out := cronjob.Outcomes{Classify: classify}
	for _, ref := range p.Check {
		j, err := s.c.api.Job(ctx, s.cron.GetNamespace(), ref.Name)
		if err == nil && j.GetUID() != ref.UID {
			err = apierrors.NewNotFound(s.c.kind.jobs, ref.Name)
		}
		out.Check = append(out.Check, cronjob.CheckOutcome{Err: err})
	}
	for _, d := range p.Replace {
		err := s.delete(ctx, d)
		out.Replace = append(out.Replace, err)
		if err != nil && !reconcile.IsGone(err) {
			return out
		}
	}
	for _, start := range p.Start {
		if s.role == spec.Shared && !start.Hold && start.Backfill == 0 {
			s.state.holds.Unheld = start.Due // also if the request fails, because it may have been stored
		}
		r := s.start(ctx, start)
		out.Start = append(out.Start, r)
		if r.Err != nil && (r.Job == nil || r.Job.Controller != s.cron.GetUID()) {
			break
		}
	}
	return out
}

func (s *cronSync[C, J]) delete(ctx context.Context, d cronjob.Deletion) error {
	s.c.deletedJobs.Request(d.UID) // so that the Job controller creates no pod for it while the Job watch lags
	err := s.c.api.DeleteJobWithPods(ctx, s.cron.GetNamespace(), d.Name, d.UID)
	if err == nil {
		s.c.log.Debug("Deleted Job", "cronJob", s.key, "job", s.cron.GetNamespace()+"/"+d.Name, "uid", d.UID)
	}
	return err
}

// start creates a Job. If its name is taken, the outcome holds the existing Job.
func (s *cronSync[C, J]) start(ctx context.Context, start spec.Start) cronjob.StartOutcome {
	j, err := s.c.api.CreateJob(newfields.From(ctx, newfields.Spec(s.cron)), s.c.kind.jobFor(s.cron, start))
	now := s.c.clock.Now()
	switch {
	case err == nil:
		s.c.log.Debug("Created Job", "cronJob", s.key, "job", reconcile.KeyOf(j), "due", start.Due, "late", now.Sub(start.Due))
	case apierrors.IsAlreadyExists(err):
		var getErr error
		if j, getErr = s.c.api.Job(ctx, s.cron.GetNamespace(), start.Name); getErr != nil {
			return cronjob.StartOutcome{Err: errors.Join(err, fmt.Errorf("reading the existing Job: %w", getErr)), At: now}
		}
	default:
		return cronjob.StartOutcome{Err: err, At: now}
	}
	child := s.c.kind.child(j)
	return cronjob.StartOutcome{Err: err, At: now, Job: &child}
}

// prune deletes the Jobs beyond the history limits. After a successful start it leaves them to another sync, so that the
// status and other starts come first. After a failed start it does not, because they may be filling a quota.
func (s *cronSync[C, J]) prune(ctx context.Context, p *cronjob.Plan, out *cronjob.Outcomes) {
	if n := len(out.Start); len(p.Prune) > 0 && n > 0 && out.Start[n-1].Err == nil {
		p.Prune = nil
		s.c.invalidate(s.key, reconcile.Low)
	}
	if len(out.Start) == 0 && slices.ContainsFunc(p.Prune, s.isListedActive) {
		// The Job is the only record of its result until the status is written.
		p.Prune, p.AfterStore = slices.DeleteFunc(p.Prune, s.isListedActive), true
	}
	out.Prune = make([]error, len(p.Prune))
	class := limiter.Cleanup
	if len(out.Start)+len(s.facts.Status.Active) > 0 { // a status write follows
		class = limiter.Status
	}
	limiter.Each(ctx, class, len(p.Prune), func(i int) { out.Prune[i] = s.pruneJob(ctx, p.Prune[i]) })
}

// pruneJob deletes a Job. Next to the built-in controller it only marks it, for prunedJobs.
func (s *cronSync[C, J]) pruneJob(ctx context.Context, d cronjob.Deletion) error {
	if s.role != spec.Shared {
		return s.delete(ctx, d)
	}
	err := s.c.holds.MarkPruned(ctx, s.facts.Namespace, d.Name, d.UID, s.facts.UID)
	if !reconcile.IsDenied(err) {
		return err
	}
	// A policy or the admission plugin OwnerReferencesPermissionEnforcement denies that write. The run is stored, so a deletion without it
	// risks only a FailedDelete event.
	if err = s.delete(ctx, d); err == nil {
		s.c.reportDeleted(s.cron, d.Name)
	}
	return err
}

func (s *cronSync[C, J]) isListedActive(d cronjob.Deletion) bool {
	return slices.ContainsFunc(s.facts.Status.Active, func(ref corev1.ObjectReference) bool { return ref.UID == d.UID })
}

func classify(err error) cronjob.ErrorClass {
	return cronjob.ErrorClass{Rejected: reconcile.OutcomeOf(err) == reconcile.Rejected, Transient: reconcile.IsTransient(err), Gone: reconcile.IsGone(err)}
}
