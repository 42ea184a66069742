// SPDX-License-Identifier: Apache-2.0

package archive

import (
	"maps"
	"strings"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/flow"
)

// Sanitize returns a copy of a workload or pod without the fields that commonly hold credentials.
func Sanitize(obj runtime.Object) runtime.Object {
	obj = obj.DeepCopyObject()
	sanitizeMeta(obj.(metav1.Object))
	switch o := obj.(type) {
	case *corev1.Pod:
		if sanitizePodSpec(&o.Spec); !KeepsLogs(o) {
			RemoveOutput(o)
		}
	case *batchv1.Job:
		sanitizeTemplate(&o.Spec.Template)
	case *batchv1.CronJob:
		sanitizeMeta(&o.Spec.JobTemplate)
		sanitizeTemplate(&o.Spec.JobTemplate.Spec.Template)
	case *batch.Job:
		sanitizeVolcanoJobSpec(&o.Spec)
	case *batch.CronJob:
		sanitizeMeta(&o.Spec.JobTemplate)
		sanitizeVolcanoJobSpec(&o.Spec.JobTemplate.Spec)
	case *flow.JobFlow:
		for i := range o.Spec.Flows {
			step := &o.Spec.Flows[i]
			step.Patch = nil
			if step.DependsOn != nil {
				step.DependsOn.Probe = nil
			}
		}
	}
	return obj
}

// sanitizeMeta keeps only the annotations that Drover interprets. Deployment tools copy whole manifests into others.
func sanitizeMeta(meta metav1.Object) {
	meta.SetManagedFields(nil)
	maps.DeleteFunc(meta.GetAnnotations(), func(key, _ string) bool {
		switch domain, _, _ := strings.Cut(key, "/"); domain {
		case "drover.dev", "batch.kubernetes.io", "cronjob.kubernetes.io", "scheduling.k8s.io", "volcano.sh":
			return false
		default:
			return key != "kubectl.kubernetes.io/default-container"
		}
	})
}

func sanitizeVolcanoJobSpec(spec *batch.JobSpec) {
	for i := range spec.Tasks {
		sanitizeTemplate(&spec.Tasks[i].Template)
	}
	for name := range spec.Plugins {
		spec.Plugins[name] = nil // the ssh plugin takes a private key as an argument
	}
}

func sanitizeTemplate(template *corev1.PodTemplateSpec) {
	sanitizeMeta(template)
	sanitizePodSpec(&template.Spec)
}

func sanitizePodSpec(spec *corev1.PodSpec) {
	spec.Volumes, spec.EphemeralContainers = nil, nil
	for _, containers := range [][]corev1.Container{spec.InitContainers, spec.Containers} {
		for i, c := range containers {
			containers[i] = corev1.Container{
				Name: c.Name, Image: c.Image, Command: c.Command, Args: c.Args, WorkingDir: c.WorkingDir,
				Resources: c.Resources, RestartPolicy: c.RestartPolicy, RestartPolicyRules: c.RestartPolicyRules,
			}
		}
	}
}
