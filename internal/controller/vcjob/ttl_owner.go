// SPDX-License-Identifier: Apache-2.0

package vcjob

import (
	"context"
	"slices"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/flow"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/run"
	"github.com/drover-dev/drover/internal/kubeclient/volcano/client"
)

// recordedByOwner returns the reconcile.TTL.Recorded function for Jobs of a JobFlow or a Volcano CronJob.
func recordedByOwner(vc *client.Client, histories reconcile.HistoryReader) func(context.Context, *batch.Job) (bool, error) {
	return func(ctx context.Context, j *batch.Job) (bool, error) {
		owner, cron := run.OwnerOf(j), run.CronJobOf(j)
		switch {
		case owner.Kind == run.KindJobFlow:
			f, err := vc.JobFlows(j.Namespace).Get(ctx, owner.Name, reconcile.FromWatchCache)
			if err != nil {
				return false, err
			}
			// The status of a flow that has succeeded is not written any more.
			return f.UID != owner.UID || f.Status.State.Phase == flow.Succeed || slices.ContainsFunc(f.Status.JobStatusList, func(s flow.JobStatus) bool {
				return s.Name == j.Name && s.State == j.Status.State.Phase
			}), nil
		case cron.Kind == run.KindVolcanoCronJob:
			c, err := vc.CronJobs(j.Namespace).Get(ctx, cron.Name, reconcile.FromWatchCache)
			if err != nil {
				return false, err
			}
			return reconcile.CronJobRecords(ctx, histories, spec.FromVolcano(c), spec.ChildFromVolcano(j))
		}
		return true, nil
	}
}
