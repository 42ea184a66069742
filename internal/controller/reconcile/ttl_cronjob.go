// SPDX-License-Identifier: Apache-2.0

package reconcile

import (
	"context"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/drover-dev/drover/internal/apis/drover/v1alpha1"
	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
)

// HistoryReader reads a CronJobHistory from the API server.
type HistoryReader func(ctx context.Context, namespace, name string) (*v1alpha1.CronJobHistory, error)

// CronJobRecords is TTL.Recorded for a finished Job of a CronJob, or a retry of one. The status must have reached the Job's scheduled
// time and no longer list it as active. If the CronJob has a record of runs, that must have the result too.
func CronJobRecords(ctx context.Context, read HistoryReader, cron *spec.CronJob, job spec.Child) (bool, error) {
	if job.Controller == cron.UID {
		// Manual and backfill Jobs do not move lastScheduleTime.
		due, isBackfill := spec.ParseJobName(cron.Name, job.Name)
		if !isBackfill && due.After(cron.Status.LastSchedule) || spec.Lists(cron.Status.Active, job.UID) {
			return false, nil
		}
	}
	isRepair := !job.Due.IsZero() && (job.Manual || job.Repeat)
	if !isRepair && !record.Load(cron).Results.Kept {
		return true, nil
	}
	switch history, err := read(ctx, cron.Namespace, cron.HistoryName()); {
	case err == nil:
		cron.Attach(history, nil)
	case !apierrors.IsNotFound(err) && !apierrors.IsForbidden(err):
		return false, fmt.Errorf("reading the CronJobHistory: %w", err)
	}
	// The first repair makes the CronJob begin a record, so it waits for that too.
	stored := record.Load(cron)
	return stored.Results.Kept && !stored.Lacks(cron.Name, &job), nil
}
