// SPDX-License-Identifier: Apache-2.0

package job

import (
	"context"
	"slices"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/job"
	"github.com/drover-dev/drover/internal/core/run"
	"github.com/drover-dev/drover/internal/kubeclient/limiter"
)

// This file decides which of a Job's writes wait for others when the API server is busy.

// storeInTurn is store, but may postpone the first write of a sync.
func (s *jobSync) storeInTurn(ctx context.Context, a job.Accounting, round int) (stored, postponed bool, err error) {
	if round == 0 && mayPostpone(s.job, a.Status) {
		end, ok := reconcile.BeginStatus(ctx)
		if !ok {
			return false, true, nil
		}
		defer end()
	}
	stored, err = s.store(ctx, a)
	return stored, false, err
}

// mayPostpone reports whether a status may be computed again later. Under a deadline it may not: a Job that has succeeded in time would
// then fail. A suspension or a failure does not wait either, because Kueue and users act on it.
func mayPostpone(j *batchv1.Job, next *batchv1.JobStatus) bool {
	return j.Spec.ActiveDeadlineSeconds == nil && !slices.ContainsFunc(next.Conditions, func(c batchv1.JobCondition) bool {
		stored := slices.ContainsFunc(j.Status.Conditions, func(old batchv1.JobCondition) bool {
			return old.Type == c.Type && old.Status == c.Status
		})
		return !stored && c.Type != batchv1.JobSuccessCriteriaMet && c.Type != batchv1.JobComplete
	})
}

// statusContext hurries the first status of a Job that no CronJob has created: the client that has submitted it waits to see it start.
// The status that shows it as ready takes turns with the starts.
func (s *jobSync) statusContext(ctx context.Context, a job.Accounting) context.Context {
	switch {
	case s.job.Status.StartTime == nil && run.ScheduledTime(s.job).IsZero():
		return limiter.Ahead(limiter.WithClass(ctx, limiter.Start))
	case a.BecameReady && isReadinessAwaited(s.job):
		return limiter.WithClass(ctx, limiter.Start)
	}
	return ctx
}

// finish removes the last finalizers of a finished Job. While other statuses wait, that would keep the sync in memory until all of
// them are written, so it is left to the orphan queue. That queue does not count the rulings of a pod failure policy. Next
// to the built-in controller, it also leaves alone the pods of a Job that has been deleted meanwhile.
func (s *jobSync) finish(ctx context.Context, pods []job.Untracking) {
	if reconcile.IsBusy(ctx) && !s.c.cfg.OnlyMarked && !slices.ContainsFunc(pods, func(p job.Untracking) bool { return p.Ruling != "" }) {
		s.close()
		s.reopen()
		return
	}
	s.untrack(ctx, pods, true)
	s.close()
}
