// SPDX-License-Identifier: Apache-2.0

package job

import (
	"context"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/job"
	"github.com/drover-dev/drover/internal/core/run"
	"github.com/drover-dev/drover/internal/kubeclient/droverclient"
)

func (c *Controller) newTTL(queue reconcile.Queue) *reconcile.TTL[*batchv1.Job] {
	return &reconcile.TTL[*batchv1.Job]{
		Queue: queue, Clock: c.clock, Log: c.log,
		Expiry: c.expiry, Cached: c.cachedJob, Get: c.api.Job, Delete: c.api.DeleteJob,
		OnDeleted: func(_ *batchv1.Job, late time.Duration) { ttlDeletionDuration.Observe(late.Seconds()) },
	}
}

// recordedByCronJob returns the reconcile.TTL.Recorded function for Jobs of a CronJob.
func recordedByCronJob(client kubernetes.Interface) func(context.Context, *batchv1.Job) (bool, error) {
	return func(ctx context.Context, j *batchv1.Job) (bool, error) {
		ref := run.CronJobOf(j)
		if ref.Kind != run.KindCronJob {
			return true, nil
		}
		cron, err := client.BatchV1().CronJobs(j.Namespace).Get(ctx, ref.Name, reconcile.FromWatchCache)
		if err != nil {
			return false, err
		}
		return reconcile.CronJobRecords(ctx, droverclient.Histories(client).Get, spec.FromBatch(cron), spec.ChildFromBatch(j))
	}
}

// expiry returns when j is to be deleted. With --manage=all, Drover replaces the TTL controller, which ignores
// spec.managedBy. With --manage=marked, it deletes only its own Jobs.
func (c *Controller) expiry(j *batchv1.Job) (at time.Time, ok bool) {
	if c.cfg.OnlyMarked && c.managedElsewhere(j) {
		return time.Time{}, false
	}
	at, ok, err := job.Expiry(j)
	if err != nil {
		c.log.Warn("Ignoring ttlSecondsAfterFinished", "job", reconcile.KeyOf(j), "err", err)
	}
	return at, ok
}
