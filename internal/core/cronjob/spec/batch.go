// SPDX-License-Identifier: Apache-2.0

package spec

import (
	"maps"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/core/pipeline"
	"github.com/drover-dev/drover/internal/core/run"
)

// This file converts batch/v1 objects. No other file of the package imports their types.

// FromBatch converts a batch/v1 CronJob. The result shares memory with it.
func FromBatch(c *batchv1.CronJob) *CronJob {
	out := &CronJob{
		Namespace: c.Namespace, Name: c.Name, UID: c.UID, Generation: c.Generation,
		Created: c.CreationTimestamp.Time, Deleting: c.DeletionTimestamp != nil, Annotations: c.Annotations,
		MistakenLabel: pipeline.MistakenLabel(c.Labels, nil, c.Annotations, c.Spec.JobTemplate.Annotations),
		Spec: Spec{
			Schedule: c.Spec.Schedule, TimeZone: c.Spec.TimeZone, Concurrency: Allow,
			Suspend:         c.Spec.Suspend != nil && *c.Spec.Suspend,
			SuccessfulLimit: c.Spec.SuccessfulJobsHistoryLimit, FailedLimit: c.Spec.FailedJobsHistoryLimit,
			JobsExpire: c.Spec.JobTemplate.Spec.TTLSecondsAfterFinished != nil,
		},
		Status: Status{
			Active:       c.Status.Active,
			LastSchedule: timeOf(c.Status.LastScheduleTime), LastSuccess: timeOf(c.Status.LastSuccessfulTime),
		},
	}
	switch c.Spec.ConcurrencyPolicy {
	case batchv1.ForbidConcurrent:
		out.Spec.Concurrency = Forbid
	case batchv1.ReplaceConcurrent:
		out.Spec.Concurrency = Replace
	default: // Allow
	}
	if IsAdopted(c) {
		// A mistyped value suspends, because the user meant to stop the runs.
		value, set := c.Annotations[AnnotationSuspend]
		out.Adopted, out.Spec.Suspend = true, set && value != "false"
	}
	out.Spec.StartingDeadline = deadlineOf(c.Spec.StartingDeadlineSeconds)
	return out
}

// IsAdopted reports whether a CronJob has been handed to Drover: spec.suspend stops the built-in controller, and
// AnnotationScheduledBy asks Drover to schedule it anyway.
func IsAdopted(c *batchv1.CronJob) bool {
	return c.Spec.Suspend != nil && *c.Spec.Suspend && c.Annotations[AnnotationScheduledBy] == ScheduledByDrover
}

func deadlineOf(seconds *int64) *time.Duration {
	if seconds == nil {
		return nil
	}
	deadline := maxDeadline
	if *seconds < int64(maxDeadline/time.Second) {
		deadline = time.Duration(*seconds) * time.Second
	}
	return &deadline
}

// maxDeadline caps startingDeadlineSeconds, which could overflow a Duration.
const maxDeadline = 100 * 365 * 24 * time.Hour

func timeOf(t *metav1.Time) time.Time {
	if t == nil {
		return time.Time{}
	}
	return t.Time
}

// ChildFromBatch converts a batch/v1 Job.
func ChildFromBatch(j *batchv1.Job) Child {
	c := childOf(j)
	c.Started = timeOf(j.Status.StartTime) // also of a Job that failed while it waited: upstream prunes in this order
	c.Held = slices.Contains(j.Finalizers, RecordFinalizer)
	c.Pruned = run.IsPruned(j)
	c.Cascading = c.Orphaning || slices.Contains(j.Finalizers, metav1.FinalizerDeleteDependents)
	return c
}

// JobFor returns the Job for a start. It shares memory with the CronJob's template and must not be modified.
//
// Source: Kubernetes v1.37 CronJob controller; for Jobs started manually, "kubectl create job --from".
func JobFor(c *batchv1.CronJob, s Start) *batchv1.Job {
	template := &c.Spec.JobTemplate
	annotations := maps.Clone(template.Annotations)
	if annotations == nil {
		annotations = map[string]string{}
	}
	owner := *metav1.NewControllerRef(c, batchv1.SchemeGroupVersion.WithKind("CronJob"))
	if s.Due.IsZero() {
		owner.BlockOwnerDeletion = nil
	}
	job := &batchv1.Job{
		ObjectMeta: metav1.ObjectMeta{
			Name: s.Name, Namespace: c.Namespace, Labels: template.Labels, Annotations: annotations,
			OwnerReferences: []metav1.OwnerReference{owner},
		},
		Spec: template.Spec,
	}
	if s.Hold {
		job.Finalizers = []string{RecordFinalizer}
	}
	s.annotate(annotations, batchv1.CronJobScheduledTimestampAnnotation)
	if s.changesPods() {
		job = job.DeepCopy()
		markBackfill(&job.ObjectMeta, job.Spec.TTLSecondsAfterFinished, s)
		s.applyTo(&job.Spec.Template.Spec)
	}
	job.CreationTimestamp = metav1.NewTime(s.Due)
	return job
}

// annotate marks a Job as manual, and sets its scheduled time under scheduledKey.
func (s *Start) annotate(annotations map[string]string, scheduledKey string) {
	if !s.Due.IsZero() {
		annotations[scheduledKey] = s.Due.Format(time.RFC3339)
		return
	}
	annotations[run.InstantiateAnnotation] = "manual"
	if s.RespectConcurrency {
		annotations[run.RespectConcurrencyAnnotation] = "true"
	}
	if s.Date != nil && !s.Date.Early {
		annotations[scheduledKey] = s.Date.Scheduled.Format(time.RFC3339)
	}
}

// ToBatch converts the status. The result shares memory with s.
func (s Status) ToBatch() batchv1.CronJobStatus {
	out := batchv1.CronJobStatus{Active: s.Active}
	if !s.LastSchedule.IsZero() {
		out.LastScheduleTime = &metav1.Time{Time: s.LastSchedule}
	}
	if !s.LastSuccess.IsZero() {
		out.LastSuccessfulTime = &metav1.Time{Time: s.LastSuccess}
	}
	return out
}
