// SPDX-License-Identifier: Apache-2.0

package job

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/core/pipeline/start"
	"github.com/drover-dev/drover/internal/core/run"
)

// ErrNoLabels means that the Job's template has no labels, so no selector could match its pods.
var ErrNoLabels = errors.New("unable to create pods, no labels")

// NewPod returns the pod for c. It shares memory with the Job's template and must not be modified. The only error is ErrNoLabels.
func NewPod(j *batchv1.Job, c Creation) (*corev1.Pod, error) {
	template := &j.Spec.Template
	if len(template.Labels) == 0 {
		return nil, ErrNoLabels
	}
	pod := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{
			Name:            c.Name,
			GenerateName:    generateName(j.Name, c.Index),
			Namespace:       j.Namespace,
			Labels:          template.Labels,
			Annotations:     template.Annotations,
			Finalizers:      tracked(template.Finalizers),
			OwnerReferences: []metav1.OwnerReference{*controllerRef(j)},
		},
		Spec: template.Spec,
	}
	if text := j.Annotations[run.RetainFailedLogsAnnotation]; text != "" {
		pod.Annotations = with(pod.Annotations, run.RetainFailedLogsAnnotation, text) // the node does not watch Jobs
	}
	for key, value := range start.PodLabels(j) {
		pod.Labels = with(pod.Labels, key, value)
	}
	if len(c.Memory) > 0 {
		raiseMemory(pod, c.Memory)
	}
	if len(c.AvoidNodes) > 0 {
		pod.Spec.Affinity = avoiding(pod.Spec.Affinity, c.AvoidNodes)
	}
	if c.Index == noIndex {
		return pod, nil
	}
	index := strconv.Itoa(c.Index)
	pod.Labels = with(pod.Labels, batchv1.JobCompletionIndexAnnotation, index)
	pod.Annotations = with(pod.Annotations, batchv1.JobCompletionIndexAnnotation, index)
	if j.Spec.BackoffLimitPerIndex != nil {
		pod.Annotations[batchv1.JobIndexFailureCountAnnotation] = strconv.Itoa(int(c.Failures))
		if c.Ignored > 0 {
			pod.Annotations[batchv1.JobIndexIgnoredFailureCountAnnotation] = strconv.Itoa(int(c.Ignored))
		}
	}
	pod.Spec.Hostname = j.Name + "-" + index
	pod.Spec.InitContainers = WithItem(withIndexVariable(pod.Spec.InitContainers), j, c.Index)
	pod.Spec.Containers = WithItem(withIndexVariable(pod.Spec.Containers), j, c.Index)
	return pod, nil
}

func tracked(finalizers []string) []string {
	if slices.Contains(finalizers, batchv1.JobTrackingFinalizer) {
		return finalizers
	}
	return append(slices.Clone(finalizers), batchv1.JobTrackingFinalizer)
}

func with(m map[string]string, key, value string) map[string]string {
	m = maps.Clone(m)
	if m == nil {
		m = map[string]string{}
	}
	m[key] = value
	return m
}

// withIndexVariable returns copies of the containers with envCompletionIndex added, unless they already set it.
func withIndexVariable(containers []corev1.Container) []corev1.Container {
	out := slices.Clone(containers)
	for i := range out {
		if slices.ContainsFunc(out[i].Env, func(v corev1.EnvVar) bool { return v.Name == envCompletionIndex }) {
			continue
		}
		out[i].Env = append(slices.Clone(out[i].Env), corev1.EnvVar{
			Name: envCompletionIndex,
			ValueFrom: &corev1.EnvVarSource{FieldRef: &corev1.ObjectFieldSelector{
				FieldPath: fmt.Sprintf("metadata.labels['%s']", batchv1.JobCompletionIndexAnnotation),
			}},
		})
	}
	return out
}
