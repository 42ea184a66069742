// SPDX-License-Identifier: Apache-2.0

package job

import (
	"context"
	"math"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/utils/ptr"

	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/job"
	"github.com/drover-dev/drover/internal/kubeclient/limiter"
)

// mayStopPods reports whether a change of a Job may require its pods to stop. Other edits do not interrupt a sync, so that frequent
// ones cannot keep a Job from making progress.
func mayStopPods(before, after *batchv1.Job) bool {
	return !job.IsSuspended(before) && job.IsSuspended(after) ||
		before.DeletionTimestamp == nil && after.DeletionTimestamp != nil ||
		ptr.Deref(after.Spec.Parallelism, 1) < ptr.Deref(before.Spec.Parallelism, 1) ||
		ptr.Deref(after.Spec.ActiveDeadlineSeconds, math.MaxInt64) < ptr.Deref(before.Spec.ActiveDeadlineSeconds, math.MaxInt64)
}

// interruptible returns a context whose batches end early if the Job is stopped or reaches its deadline. A Job is not synced again
// before its sync has returned, so it would otherwise ignore that for hundreds of requests.
func (s *jobSync) interruptible(ctx context.Context) context.Context {
	return limiter.Until(ctx, func() bool {
		if !s.interrupted && s.isOvertaken() {
			s.interrupted = true
			s.c.queue.AddWithPriority(s.key, reconcile.Urgent, 0)
		}
		return s.interrupted
	})
}

func (s *jobSync) isOvertaken() bool {
	if !s.deadline.IsZero() && !s.c.clock.Now().Before(s.deadline) {
		return true
	}
	cached := s.c.jobByUID(s.job.UID)
	// A cache that is behind s.job may show a suspension that has ended.
	return cached == nil || reconcile.IsAsNew(cached, s.job) && mayStopPods(s.job, cached)
}
