// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/cronjob"
)

// backfill advances the CronJob's backfill by one step: it records finished Jobs, starts the next ones, and stores the
// progress. It runs after the regular schedule, which a failing backfill therefore cannot hold up.
func (s *cronSync[C, J]) backfill(ctx context.Context) error {
	b, _ := cronjob.ReadBackfill(s.facts) // Decide reports an invalid annotation
	if b.Done() || s.facts.Deleting {
		s.state.pruned = nil
		return nil
	}
	before := b.Encode()
	for _, due := range b.Active {
		result, err := s.resultOf(ctx, b.JobName(s.facts.Name, due))
		if err != nil {
			return err
		}
		if result != cronjob.Running {
			b.Finished(due, result)
		}
	}
	starts := b.Starts(s.facts.Name, s.state.rules, s.c.kind.options)
	if len(starts) > 0 {
		// A stale cache could hide a cancellation, or progress whose Jobs have been pruned since.
		if err := s.refresh(ctx); err != nil {
			return err
		}
	}
	startErr := s.startBackfillJobs(ctx, &b, starts)
	if after := b.Encode(); after != before {
		if err := s.store(ctx, s.facts.Status, cronjob.BackfillAnnotation, after); err != nil {
			return err
		}
		s.c.invalidate(s.key, reconcile.Low) // to prune, and to start more
		if b.Done() {
			s.c.events.Event(s.cron, corev1.EventTypeNormal, "BackfillFinished", fmt.Sprintf("Backfill %d finished: %s", b.ID, b.Progress()))
		}
	}
	s.state.pruned = slices.DeleteFunc(s.state.pruned, func(j cronjob.Child) bool { return !slices.ContainsFunc(b.Active, j.Due.Equal) })
	return startErr
}

func (s *cronSync[C, J]) startBackfillJobs(ctx context.Context, b *cronjob.Backfill, starts []cronjob.Start) error {
	for _, start := range starts {
		if _, known := s.knownJob(start.Name); !known {
			if r := s.start(ctx, start); r.Job == nil || r.Err != nil && r.Job.Controller != s.state.uid {
				s.c.events.Event(s.cron, corev1.EventTypeWarning, "FailedCreate", fmt.Sprintf("Error creating job: %v", r.Err))
				return fmt.Errorf("creating backfill Job %s: %w", start.Name, r.Err)
			}
		}
		b.Started()
	}
	return nil
}

// resultOf returns the result of a Job that has been created, and Gone if it was deleted without one.
func (s *cronSync[C, J]) resultOf(ctx context.Context, name string) (cronjob.Result, error) {
	if job, known := s.knownJob(name); known {
		return job.Result, nil
	}
	job, err := s.c.api.Job(ctx, s.facts.Namespace, name)
	if apierrors.IsNotFound(err) {
		last, _ := s.knownJob(name) // its delete event may have arrived meanwhile
		return cmp.Or(last.Result, cronjob.Gone), nil
	}
	if err != nil {
		return "", fmt.Errorf("reading backfill Job %s: %w", name, err)
	}
	s.c.queue.AddAfter(s.key, unseenJobDelay)
	return s.c.kind.child(job).Result, nil
}

// knownJob finds one of the CronJob's Jobs in the cache, or among those that were deleted after finishing.
func (s *cronSync[C, J]) knownJob(name string) (cronjob.Child, bool) {
	if job, exists, _ := s.c.jobs.GetByKey(s.facts.Namespace + "/" + name); exists {
		child := s.c.kind.child(job.(J))
		return child, child.Controller == s.state.uid
	}
	for _, job := range slices.Concat(s.state.pruned, s.state.deletedJobs()) {
		if job.Name == name {
			return job, true
		}
	}
	return cronjob.Child{}, false
}
