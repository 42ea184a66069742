// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"errors"
	"fmt"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	cronjobcli "github.com/drover-dev/drover/internal/cli/cronjob"
	"github.com/drover-dev/drover/internal/core/cronjob"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/job"
	"github.com/drover-dev/drover/internal/core/pipeline/start"
	"github.com/drover-dev/drover/internal/core/run"
	"github.com/drover-dev/drover/internal/core/vcjob"
	"github.com/drover-dev/drover/internal/query/workload"
)

// withCurrentTemplate returns old as if its CronJob's current template had created it: the name, the status, the scheduled time and a
// trigger's overrides stay. It fails if the template divides the work differently, so that old's status does not apply to it.
func (c *cronOrigin) withCurrentTemplate(old workload.Object) (workload.Object, error) {
	s := spec.Start{Name: old.GetName(), Date: c.runDate(old), Override: cronjobcli.OverrideOf(old)}
	current := workload.JobFor(c.cron, s)
	current.SetOwnerReferences(old.GetOwnerReferences())
	current.SetUID(old.GetUID())
	annotations := current.GetAnnotations()
	for _, key := range []string{
		batchv1.CronJobScheduledTimestampAnnotation, batch.ScheduledKey, run.OfAnnotation,
		cronjobcli.OverridesAnnotation, start.StateKey, run.PrunedAnnotation,
	} {
		if value, set := old.GetAnnotations()[key]; set {
			annotations[key] = value
		} else {
			delete(annotations, key)
		}
	}
	if old, ok := old.(*batch.Job); ok {
		return current, keepVolcanoProgress(current.(*batch.Job), old, c.ancestors)
	}
	return current, keepProgress(current.(*batchv1.Job), old.(*batchv1.Job))
}

// runDate returns the date variables of old. They are not computed again, because the schedule or its zone may have been edited. A run
// that had none gets them, because the fix may be what needs them.
func (c *cronOrigin) runDate(old workload.Object) *spec.RunDate {
	date := &spec.RunDate{Scheduled: timeVariable(old, spec.ScheduledTimeEnv), Previous: timeVariable(old, spec.PreviousScheduledTimeEnv)}
	switch {
	case date.Scheduled.IsZero() && c.due.IsZero():
		return nil
	case c.due.IsZero(), date.Scheduled.Equal(c.due): // a trigger for a future time has only the variables
		return date
	}
	date, _ = cronjob.DateFor(c.observed, c.due) // a retry does not wait for upstreams
	return date
}

// timeVariable returns the time in a variable of job's containers, or the zero time.
func timeVariable(job workload.Object, name string) time.Time {
	for _, template := range workload.PodTemplates(job) {
		for _, container := range template.Spec.Containers {
			for _, v := range container.Env {
				if t, err := time.Parse(time.RFC3339, v.Value); v.Name == name && err == nil {
					return t
				}
			}
		}
	}
	return time.Time{}
}

// keepProgress gives current the status of old.
func keepProgress(current, old *batchv1.Job) error {
	current.Status = old.Status
	// The API server defaults a Job, but not a Job template.
	if current.Spec.Completions == nil && current.Spec.Parallelism == nil {
		current.Spec.Completions = new(int32(1))
	}
	was, is := describeCompletions(old), describeCompletions(current)
	switch isRepeat := len(old.OwnerReferences) == 0; {
	case job.IsIndexed(old) != job.IsIndexed(current):
		return errors.New("completionMode has changed")
	case job.IsIndexed(old) && old.Annotations[job.ItemsAnnotation] != current.Annotations[job.ItemsAnnotation]:
		return fmt.Errorf("the annotation %s has changed", job.ItemsAnnotation)
	case !job.IsIndexed(old) && isRepeat && old.Spec.Completions != nil && current.Spec.Completions != nil:
		current.Spec.Completions = old.Spec.Completions // those that an earlier retry had left
	case was != is:
		return fmt.Errorf("completions has changed from %s to %s", was, is)
	}
	return nil
}

func describeCompletions(j *batchv1.Job) string {
	if j.Spec.Completions == nil {
		return "unset"
	}
	return fmt.Sprint(*j.Spec.Completions)
}

// keepVolcanoProgress gives current the status and the claims of old. A retry omits the tasks that have succeeded, so their status
// comes from the ancestors of old.
func keepVolcanoProgress(current, old *batch.Job, ancestors []workload.Object) error {
	named := current.DeepCopy() // admission names the tasks that a template leaves unnamed
	vcjob.Complete(named)
	for _, task := range old.Spec.Tasks {
		if taskNamed(named, task.Name) == nil {
			return fmt.Errorf("the task %q is no longer in the template", task.Name)
		}
	}
	current.Status = *old.Status.DeepCopy()
	current.Status.TaskStatusCount = map[string]batch.TaskState{}
	jobs := append([]workload.Object{old}, ancestors...)
	for _, task := range named.Spec.Tasks {
		i := slices.IndexFunc(jobs, func(j workload.Object) bool { return taskNamed(j.(*batch.Job), task.Name) != nil })
		if i < 0 {
			return fmt.Errorf("the task %q is new, or the Job that ran it was deleted", task.Name)
		}
		ran := jobs[i].(*batch.Job)
		if was := taskNamed(ran, task.Name).Replicas; was != task.Replicas {
			return fmt.Errorf("the replicas of task %q have changed from %d to %d", task.Name, was, task.Replicas)
		}
		current.Status.TaskStatusCount[task.Name] = ran.Status.TaskStatusCount[task.Name]
	}
	// The old claims hold the output of the tasks that are not repeated.
	for i := range current.Spec.Volumes {
		v := &current.Spec.Volumes[i]
		for _, had := range old.Spec.Volumes {
			if v.VolumeClaim != nil && had.MountPath == v.MountPath {
				v.VolumeClaimName = had.VolumeClaimName
			}
		}
	}
	return nil
}

func taskNamed(j *batch.Job, name string) *batch.TaskSpec {
	if i := slices.IndexFunc(j.Spec.Tasks, func(t batch.TaskSpec) bool { return t.Name == name }); i >= 0 {
		return &j.Spec.Tasks[i]
	}
	return nil
}

// isDateVariable reports whether Drover sets v from the scheduled time.
func isDateVariable(v corev1.EnvVar) bool {
	return v.Name == spec.ScheduledTimeEnv || v.Name == spec.ScheduledDateEnv || v.Name == spec.PreviousScheduledTimeEnv
}
