// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/cronjob"
	"github.com/drover-dev/drover/internal/core/cronjob/backfill"
	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/kubeclient/droverclient"
)

// syncBackfills admits the CronJob's backfills and advances the running one. It follows the regular schedule, which a failing
// backfill therefore cannot hold up.
func (s *cronSync[C, J]) syncBackfills(ctx context.Context) error {
	backfills, histories := s.c.backfills.in(s.facts.Namespace), s.c.histories.in(s.facts.Namespace)
	switch {
	case s.facts.Deleting:
		return nil
	case backfills == informers.Missing || histories == informers.Missing:
		return s.advanceAnnotation(ctx)
	case backfills == informers.Syncing || histories == informers.Syncing:
		return nil // every CronJob is enqueued when that changes
	}
	if pending, err := s.importBackfill(ctx); pending || err != nil {
		return err
	}
	if err := s.admitBackfills(ctx); err != nil {
		return err
	}
	// Record an accepted backfill before it starts Jobs, and its Jobs right afterwards.
	if err := s.writeHistory(ctx, ""); err != nil {
		return err
	}
	advanceErr := s.advanceResource(ctx)
	if err := s.writeHistory(ctx, ""); err != nil {
		return err
	}
	return cmp.Or(s.mirrorBackfill(ctx), advanceErr)
}

// mirrorBackfill copies the progress to the CronJob's annotation, on which older clients wait and from which an older controller
// would continue after a rollback.
func (s *cronSync[C, J]) mirrorBackfill(ctx context.Context) error {
	mirror := backfill.Mirror(s.facts)
	if mirror == s.facts.Annotations[spec.BackfillAnnotation] {
		return nil
	}
	if s.role == spec.Observer {
		if !backfill.IsMirrorOwed(s.facts) {
			return nil
		}
		now := s.c.clock.Now()
		if at := cronjob.QuietAt(s.observe(now)); at.After(now) {
			s.state.wakeBackfill(at)
			return nil
		}
		s.c.invalidate(s.key, reconcile.Low) // it may be done with this CronJob
	}
	return s.store(ctx, s.facts.Status, spec.BackfillAnnotation, mirror)
}

// advanceResource advances the running Backfill.
func (s *cronSync[C, J]) advanceResource(ctx context.Context) error {
	object := backfill.Running(s.facts)
	if object == nil {
		return nil
	}
	b, err := backfill.StateOf(object)
	if err != nil {
		return s.writeBackfillStatus(ctx, object, backfill.InvalidProgress(object, err, s.c.clock.Now()))
	}
	b = backfill.CatchUpWithAnnotation(s.facts, b)
	if object.Spec.Cancel {
		if err := s.cancel(ctx, &b); err != nil {
			return err
		}
	}
	return s.advance(ctx, &b, object.CreationTimestamp.Time, func() error {
		if err := s.refreshBackfill(ctx, object); err != nil {
			return err
		}
		return s.refresh(ctx)
	}, func() (bool, error) {
		writes := s.backfillWrites
		err := s.writeBackfillStatus(ctx, object, backfill.StatusOf(object, &b, s.c.clock.Now()))
		return s.backfillWrites > writes, err
	})
}

// advanceAnnotation advances the backfill in the CronJob's annotation, on a cluster without Drover's CRDs.
func (s *cronSync[C, J]) advanceAnnotation(ctx context.Context) error {
	b, _ := backfill.FromAnnotation(s.facts) // Decide reports an invalid annotation
	switch {
	case b.Done():
		return nil
	case s.role == spec.Observer: // there is nowhere to store the progress
		if !s.state.reportedBlocked {
			s.c.events.Event(s.cron, corev1.EventTypeWarning, "BackfillBlocked", "The backfill cannot run: "+droverclient.InstallHint)
		}
		s.state.reportedBlocked = true
		return nil
	}
	before := b.Encode()
	return s.advance(ctx, &b, time.Time{}, func() error { return s.refresh(ctx) }, func() (bool, error) {
		if after := b.Encode(); after != before {
			return true, s.store(ctx, s.facts.Status, spec.BackfillAnnotation, after)
		}
		return false, nil
	})
}

// advance records the finished Jobs of b, starts the next ones, and stores the progress. refresh must fail if b is outdated:
// a stale cache could hide a cancellation, or progress whose Jobs have been pruned since.
func (s *cronSync[C, J]) advance(ctx context.Context, b *backfill.State, created time.Time, refresh func() error, store func() (changed bool, err error)) error {
	var ended []record.Attempt
	for _, due := range b.Active {
		name := b.JobName(s.facts.Name, due)
		result, err := s.resultOf(ctx, name)
		if err != nil {
			return err
		}
		if result != spec.Running {
			b.Finished(due, result)
			ended = append(ended, record.Attempt{Due: due, Job: name, Result: result})
		}
	}
	o := s.observe(s.c.clock.Now())
	o.Children = slices.Concat(o.Children, s.state.pruned, s.state.deletedJobs())
	plan := cronjob.AdvanceBackfill(o, b, created)
	s.state.wakeBackfill(plan.Wake)
	if len(plan.Start)+len(plan.Blocked) > 0 {
		if err := refresh(); err != nil {
			return err
		}
	}
	for _, due := range plan.Blocked {
		ended = append(ended, record.Attempt{Due: due, Result: spec.Unknown})
	}
	if len(ended) > 0 {
		s.state.memory = cronjob.RecordBackfill(o, ended)
		if err := s.writeIfDue(ctx); err != nil {
			return err
		}
	}
	startErr := s.startBackfillJobs(ctx, b, plan.Start)
	changed, err := store()
	if err != nil {
		return err
	}
	if changed {
		s.c.invalidate(s.key, reconcile.Low) // to prune, and to start more
		for _, e := range plan.Events {
			s.c.events.Event(s.cron, e.Type, e.Reason, e.Message)
		}
		if b.Done() {
			s.c.events.Event(s.cron, corev1.EventTypeNormal, "BackfillFinished", fmt.Sprintf("Backfill %d finished: %s", b.ID, b.Progress()))
		}
	}
	s.state.pruned = slices.DeleteFunc(s.state.pruned, func(j spec.Child) bool { return !slices.ContainsFunc(b.Active, j.Due.Equal) })
	return startErr
}

// cancel drops the pending runs of b. The cancellation itself may have made the status write after the last starts conflict,
// and the cache may not show those Jobs yet.
func (s *cronSync[C, J]) cancel(ctx context.Context, b *backfill.State) error {
	for _, due := range b.Pending[:min(len(b.Pending), b.MaxParallel)] {
		name := b.JobName(s.facts.Name, due)
		if _, known := s.knownJob(name); !known {
			job, err := s.c.api.Job(ctx, s.facts.Namespace, name)
			if apierrors.IsNotFound(err) || err == nil && s.c.kind.child(job).Controller != s.state.uid {
				continue
			}
			if err != nil {
				return fmt.Errorf("reading backfill Job %s: %w", name, err)
			}
		}
		b.Started(due)
	}
	b.Cancel(s.facts.Name, nil)
	return nil
}

func (s *cronSync[C, J]) startBackfillJobs(ctx context.Context, b *backfill.State, starts []spec.Start) error {
	for _, start := range starts {
		if _, known := s.knownJob(start.Name); !known {
			if r := s.start(ctx, start); r.Job == nil || r.Err != nil && r.Job.Controller != s.state.uid {
				s.c.events.Event(s.cron, corev1.EventTypeWarning, "FailedCreate", fmt.Sprintf("Error creating job: %v", r.Err))
				return fmt.Errorf("creating backfill Job %s: %w", start.Name, r.Err)
			}
		}
		b.Started(start.Due.UTC())
	}
	return nil
}

// resultOf returns the result of a Job that has been created, or Unknown if it disappeared unseen. See resultOfCut for one that was
// deleted while it ran.
func (s *cronSync[C, J]) resultOf(ctx context.Context, name string) (spec.Result, error) {
	if job, known := s.knownJob(name); known {
		if job.Deleting && !job.Finished() { // its finalizer waits for this result
			return s.state.addCut(name, s.c.resultOfCut(&job)), nil
		}
		return job.Result, nil
	}
	job, err := s.c.api.Job(ctx, s.facts.Namespace, name)
	if apierrors.IsNotFound(err) {
		if last, _ := s.knownJob(name); last.Finished() { // its delete event may have arrived meanwhile
			return last.Result, nil
		}
		return s.state.addCut(name, spec.Unknown), nil
	}
	if err != nil {
		return "", fmt.Errorf("reading backfill Job %s: %w", name, err)
	}
	s.c.queue.AddAfter(s.key, unseenJobDelay)
	return s.c.kind.child(job).Result, nil
}

// knownJob finds one of the CronJob's Jobs in the cache, or among those that were deleted after finishing.
func (s *cronSync[C, J]) knownJob(name string) (spec.Child, bool) {
	if job, exists, _ := s.c.jobs.GetByKey(s.facts.Namespace + "/" + name); exists {
		child := s.c.kind.child(job.(J))
		return child, child.Controller == s.state.uid
	}
	for _, job := range slices.Concat(s.state.pruned, s.state.deletedJobs()) {
		if job.Name == name {
			return job, true
		}
	}
	return spec.Child{}, false
}
