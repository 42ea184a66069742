// SPDX-License-Identifier: Apache-2.0

package vcjob

import (
	"cmp"

	corev1 "k8s.io/api/core/v1"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/core/gang"
)

// PodDefaults is what the API server applies to the pods of a namespace.
type PodDefaults struct {
	Priorities    map[string]int32 // by PriorityClass
	PriorityClass string           // the global default
	LimitRanges   []*corev1.LimitRange
}

// ForAdmission describes the pods of j as the API server will store them. native is as in Options.
func ForAdmission(j *batch.Job, defaults PodDefaults, native bool) gang.Job {
	j = withDefaults(j)
	t := &turn{o: Observed{Job: j, Priorities: defaults.Priorities, Options: Options{Native: native}}, job: j, spec: &j.Spec}
	atomic, _ := t.together()
	minimum := t.minimumByTask()
	var job gang.Job
	for i := range j.Spec.Tasks {
		task := &j.Spec.Tasks[i]
		spec := &task.Template.Spec
		class := cmp.Or(t.priorityOf(task), defaults.PriorityClass)
		if class != spec.PriorityClassName {
			spec = new(*spec)
			spec.PriorityClassName = class
		}
		if priority := defaults.Priorities[class]; i == 0 || priority > job.PodPriority {
			job.PodPriority = priority
		}
		atomic = atomic && (task.DependsOn == nil || len(task.DependsOn.Name) == 0)
		job.Tasks = append(job.Tasks, gang.Task{
			Name: task.Name, Min: minimum[task.Name],
			PodSet: gang.PodSet{Count: task.Replicas, Usage: gang.AmountsOf(gang.Usage(spec, defaults.LimitRanges...)), Spec: spec},
		})
	}
	job.OneByOne = !atomic && j.Spec.MinAvailable > 1
	return job
}

// minimumByTask returns how many pods of each task belong to the Job's minimum.
func (t *turn) minimumByTask() map[string]int32 {
	minimum := map[string]int32{}
	for _, s := range t.minimum() {
		minimum[s.task.Name] += s.n
	}
	return minimum
}
