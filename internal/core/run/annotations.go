// SPDX-License-Identifier: Apache-2.0

package run

import (
	"strconv"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
)

// The annotations and the label that a Summary reads.
const (
	// RetryOfAnnotation names the workload of the same kind whose failed work this one retries.
	RetryOfAnnotation = "drover.dev/retry-of"
	// RerunOfAnnotation names the workload of the same kind that this one reruns.
	RerunOfAnnotation = "drover.dev/rerun-of"
	// OfAnnotation names the CronJob whose scheduled time a retry or rerun repeats, as in "cronjob/extract".
	OfAnnotation = "drover.dev/run-of"
	// InstantiateAnnotation is "manual" on a Job that its CronJob's schedule did not start, as after "kubectl create job --from".
	InstantiateAnnotation = "cronjob.kubernetes.io/instantiate"
	// RespectConcurrencyAnnotation is "true" on a manual Job that counts toward the concurrency policy.
	RespectConcurrencyAnnotation = "drover.dev/respect-concurrency"
	// PrunedAnnotation has the UID of a Job that Drover is about to delete; see IsPruned.
	PrunedAnnotation = "drover.dev/pruned"
	// RetainFailedLogsAnnotation sets whether the logs of a workload's pods are kept; see RetainsLogs.
	RetainFailedLogsAnnotation = "drover.dev/retain-failed-logs"
	// BackfillLabel has the number of the backfill that started a Job.
	BackfillLabel = "drover.dev/backfill"
)

// CronJobOf returns the CronJob that a Job or Volcano Job belongs to, or the zero Ref. That is its controller or, for a retry or rerun
// of a scheduled time, the CronJob in OfAnnotation.
func CronJobOf(job metav1.Object) Ref {
	owner := OwnerOf(job)
	cronJob := owner.Ref
	// A controller outranks the annotation, which a template could have copied from another Job.
	if !owner.Exists() {
		cronJob.Kind, cronJob.Name, _ = strings.Cut(job.GetAnnotations()[OfAnnotation], "/")
	}
	if !cronJob.IsCronJob() || cronJob.Name == "" {
		return Ref{}
	}
	// A Job cannot run for a Volcano CronJob, nor the reverse. With only metadata, the kind of the Job is unknown.
	if kind := KindOf(job); kind != "" && kind != jobKindOf(cronJob) {
		return Ref{}
	}
	return cronJob
}

func jobKindOf(cronJob Ref) string {
	if cronJob.Kind == KindVolcanoCronJob {
		return KindVolcanoJob
	}
	return KindJob
}

// ScheduledTime returns the scheduled time, in UTC, that a Job or Volcano Job runs for: as a regular run, a backfill, a trigger for
// that time, or a retry or rerun of one of those. It is zero for any other object, including a plain trigger. A Job keeps it when its
// CronJob orphans it.
func ScheduledTime(job metav1.Object) time.Time {
	text := job.GetAnnotations()[scheduledKey(job)]
	if text == "" {
		return time.Time{}
	}
	t, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return time.Time{}
	}
	return t.UTC()
}

// scheduledKey returns the annotation that has the scheduled time of job.
func scheduledKey(job metav1.Object) string {
	kind := KindOf(job)
	if kind == "" { // only its metadata
		kind = jobKindOf(CronJobOf(job))
	}
	if kind == KindVolcanoJob {
		return batch.ScheduledKey
	}
	return batchv1.CronJobScheduledTimestampAnnotation
}

// KeepScheduledTime marks next, a retry or rerun of old, as an attempt for the same scheduled time, so that its success releases the
// runs that wait for that time. It does nothing if old has no CronJob or no scheduled time.
func KeepScheduledTime(old metav1.Object, next *metav1.ObjectMeta) {
	cronJob := CronJobOf(old)
	if cronJob.Name == "" || ScheduledTime(old).IsZero() {
		return
	}
	key := scheduledKey(old)
	metav1.SetMetaDataAnnotation(next, OfAnnotation, cronJob.String())
	metav1.SetMetaDataAnnotation(next, key, old.GetAnnotations()[key])
}

// RetainsLogs reports whether the logs of a workload or pod may be stored and sent. Every spelling of false that admission accepts opts
// out, such as "False" and "0". An invalid value counts as the default, which is true.
func RetainsLogs(o metav1.Object) bool {
	text := o.GetAnnotations()[RetainFailedLogsAnnotation]
	if text == "" {
		return true
	}
	retain, err := strconv.ParseBool(text)
	return retain || err != nil
}
