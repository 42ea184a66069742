// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/run"
)

// JobFor returns the Job that a CronJob, or the Volcano Job that a Volcano CronJob, gets for a start. The caller may modify it.
func JobFor(cron runtime.Object, s spec.Start) Object {
	if cron, ok := cron.(*batch.CronJob); ok {
		return spec.VolcanoJobFor(cron, s).DeepCopy()
	}
	return spec.JobFor(cron.(*batchv1.CronJob), s).DeepCopy()
}

// CreateJob creates a Job or Volcano Job, and returns the API server's version. Of opts, only DryRun applies to a Volcano Job.
func CreateJob(ctx context.Context, client kubernetes.Interface, job Object, opts metav1.CreateOptions) (Object, error) {
	if job, ok := job.(*batchv1.Job); ok {
		return client.BatchV1().Jobs(job.Namespace).Create(ctx, job, opts)
	}
	created := job.(*batch.Job).DeepCopy()
	created.SetGroupVersionKind(batch.GroupVersion.WithKind("Job"))
	request := jsonRequest(client.Discovery().RESTClient().Post(), batch.GroupVersion, "jobs", created.Namespace)
	for _, stage := range opts.DryRun {
		request = request.Param("dryRun", stage)
	}
	return created, create(ctx, request, created)
}

// PodTemplates returns the pod template of a Job, or those of a Volcano Job's tasks. They point into job.
func PodTemplates(job runtime.Object) (templates []*corev1.PodTemplateSpec) {
	switch job := job.(type) {
	case *batchv1.Job:
		templates = append(templates, &job.Spec.Template)
	case *batch.Job:
		for i := range job.Spec.Tasks {
			templates = append(templates, &job.Spec.Tasks[i].Template)
		}
	}
	return templates
}

// CronJobOf returns the CronJob that a Job or Volcano Job belongs to, and the scheduled time that it runs. That time is zero for a plain
// trigger. ok is false if the Job belongs to none.
func CronJobOf(job metav1.Object) (cron Ref, due time.Time, ok bool) {
	of := run.CronJobOf(job)
	if of.Name == "" {
		return Ref{}, time.Time{}, false
	}
	return StepRef(of), run.ScheduledTime(job), true
}

// isRepeatOf reports whether job is a retry or rerun of a scheduled time of cron.
func isRepeatOf(job runtime.Object, cron Ref) bool {
	object := job.(metav1.Object)
	return run.CronJobOf(object) == cron.Step() && !run.ScheduledTime(object).IsZero() && cron.Kind.Cron.Child(job).Repeat
}
