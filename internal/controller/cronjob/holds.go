// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/cronjob"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
)

// heldJobs indexes the Jobs that have spec.RecordFinalizer by holderKey.
const heldJobs = "held"

// finalizerRemoved marks a Job that has lost the finalizer, which the cache still shows.
const finalizerRemoved reconcile.Mark = "finalizerRemoved"

// holderKey returns the key whose sync removes the finalizer of j. For an orphan that is a key without a name, which no CronJob has.
func (k *cronKind[C, J]) holderKey(j J) string {
	if ref := k.cronJobOf(j); ref != nil {
		return j.GetNamespace() + "/" + ref.Name
	}
	return cmp.Or(k.repeatOf(j), j.GetNamespace()+"/")
}

// isHeld reports whether j has the finalizer. Only batch/v1 Jobs get it, because no other controller deletes Volcano Jobs.
func (k *cronKind[C, J]) isHeld(j J) bool {
	return !k.volcano && slices.Contains(j.GetFinalizers(), spec.RecordFinalizer)
}

func (c *Controller[C, J]) heldBy(key string) []any {
	jobs, _ := c.jobs.ByIndex(heldJobs, key) // fails only for an unknown index
	return jobs
}

func (c *Controller[C, J]) hasInterruptedStart(cron *spec.CronJob, m cronjob.HoldMemory) bool {
	now := c.clock.Now()
	return slices.ContainsFunc(c.cachedJobs(cron), func(job spec.Child) bool { return m.Interrupted(cron, &job, now) })
}

// syncHolds removes the finalizer from the CronJob's Jobs whose evidence is stored.
func (s *cronSync[C, J]) syncHolds(ctx context.Context) error {
	held := reconcile.Typed[metav1.Object](s.c.heldBy(s.key))
	s.state.jobs.KeepMarks(held, finalizerRemoved)
	if len(held) == 0 && (s.role != spec.Observer || !s.c.hasInterruptedStart(s.facts, s.state.holds)) {
		s.state.holds = cronjob.HoldMemory{Unheld: s.state.holds.Unheld}
		return nil
	}
	// Without the Backfills, a Job that one of them waits for would look unneeded. Every CronJob is enqueued once they are cached.
	if s.c.backfills.in(s.facts.Namespace) == informers.Syncing {
		return nil
	}
	holds := cronjob.ReviewHolds(s.observe(s.c.clock.Now()), s.state.holds)
	s.state.holds = holds.Memory
	s.state.wakeBackfill(holds.Wake)
	var errs []error
	if holds.Status != nil {
		errs = append(errs, s.store(ctx, *holds.Status, spec.LedgerAnnotation, s.facts.Annotations[spec.LedgerAnnotation]))
		if errs[0] == nil {
			s.c.invalidate(s.key, reconcile.Normal) // to review them again
		}
	}
	for _, job := range holds.Stop {
		if err := s.c.holds.StopJob(ctx, s.facts.Namespace, job.Name, job.UID); err != nil && !reconcile.IsGone(err) {
			errs = append(errs, fmt.Errorf("stopping the pods of deleted Job %s: %w", job.Name, err))
		}
	}
	for _, job := range holds.Release {
		if s.state.jobs.Has(job.UID, finalizerRemoved) {
			continue
		}
		if err := s.c.release(ctx, s.facts.Namespace, job.Name, job.UID); err != nil {
			errs = append(errs, err)
			continue
		}
		s.state.jobs.Mark(job.UID, finalizerRemoved, "")
	}
	return errors.Join(errs...)
}

// releaseOrphans removes the finalizer from the Jobs under key whose CronJob no longer exists, as in a namespace that is being deleted.
func (c *Controller[C, J]) releaseOrphans(ctx context.Context, key string) error {
	namespace, name, _ := strings.Cut(key, "/")
	belongsTo := func(cron C, job *spec.Child) bool { return job.Repeat || job.Controller == cron.GetUID() }
	for _, item := range c.heldBy(key) {
		job := c.kind.child(item.(J))
		if cron, exists := c.cached(key); exists && belongsTo(cron, &job) {
			continue
		}
		if name != "" { // the cache may lack a new CronJob
			cron, err := c.api.CronJob(ctx, namespace, name)
			if err == nil && belongsTo(cron, &job) {
				continue
			}
			if err != nil && !apierrors.IsNotFound(err) {
				return fmt.Errorf("reading the CronJob of Job %s: %w", job.Name, err)
			}
		}
		if err := c.release(ctx, namespace, job.Name, job.UID); err != nil {
			return err
		}
	}
	return nil
}

func (c *Controller[C, J]) release(ctx context.Context, namespace, name string, uid types.UID) error {
	if err := c.holds.ReleaseJob(ctx, namespace, name, uid); err != nil && !reconcile.IsGone(err) {
		return fmt.Errorf("removing the finalizer of Job %s: %w", name, err)
	}
	return nil
}
