// SPDX-License-Identifier: Apache-2.0

// Package annotations finds the unknown drover.dev annotations of a workload and its templates, for admission and for plan. It is pure.
package annotations

import (
	"maps"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/flow"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/job"
	"github.com/drover-dev/drover/internal/core/pipeline"
	"github.com/drover-dev/drover/internal/core/podstate"
	"github.com/drover-dev/drover/internal/core/vcjob"
)

// Known returns the keys that any workload or template can have, sorted. deploy/base/annotation-policy.yaml has the same list.
func Known() []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(job.Keys().Known, vcjob.Keys().Known, spec.Keys().Known, podKeys().Known))))
}

// Warnings describes each unknown key of o, with the nearest known one. It returns nil for an object that is not a workload.
func Warnings(o any) []string {
	const jobTemplate = "spec.jobTemplate: "
	switch o := o.(type) {
	case *batchv1.Job:
		return ofJob("", o.Annotations, &o.Spec)
	case *batchv1.CronJob:
		return append(describe("", spec.Keys(), o.Annotations), ofJob(jobTemplate, o.Spec.JobTemplate.Annotations, &o.Spec.JobTemplate.Spec)...)
	case *batch.Job:
		return ofVolcanoJob("", o.Annotations, &o.Spec)
	case *batch.CronJob:
		return append(describe("", spec.Keys(), o.Annotations), ofVolcanoJob(jobTemplate, o.Spec.JobTemplate.Annotations, &o.Spec.JobTemplate.Spec)...)
	case *flow.JobTemplate:
		return ofVolcanoJob("", o.Annotations, &o.Spec)
	}
	return nil
}

// Added returns the warnings that a request adds, so that a controller's writes do not fill its log. old is nil for a new object.
func Added(o metav1.Object, old any) []string {
	warnings := Warnings(o)
	if len(warnings) == 0 || old == nil && metav1.GetControllerOfNoCopy(o) != nil {
		return nil
	}
	before := Warnings(old)
	return slices.DeleteFunc(warnings, func(w string) bool { return slices.Contains(before, w) })
}

const podTemplate = "pod template: "

func podKeys() pipeline.Keys {
	return pipeline.Keys{Owner: "pods", Known: []string{podstate.HostFilesystemAnnotation, podstate.HostProcessAnnotation}}
}

func ofJob(where string, annotations map[string]string, spec *batchv1.JobSpec) []string {
	return append(describe(where, job.Keys(), annotations), describe(podTemplate, podKeys(), spec.Template.Annotations)...)
}

func ofVolcanoJob(where string, annotations map[string]string, spec *batch.JobSpec) []string {
	ofPods := map[string]string{}
	for i := range spec.Tasks {
		maps.Copy(ofPods, spec.Tasks[i].Template.Annotations)
	}
	return append(describe(where, vcjob.Keys(), annotations), describe(podTemplate, podKeys(), ofPods)...)
}

func describe(where string, keys pipeline.Keys, annotations map[string]string) (warnings []string) {
	for key := range annotations {
		if keys.IsMistaken(key) {
			warnings = append(warnings, where+keys.Mistake(key).Error())
		}
	}
	slices.Sort(warnings)
	for _, text := range keys.Ignored(annotations) {
		warnings = append(warnings, where+text)
	}
	return warnings
}
