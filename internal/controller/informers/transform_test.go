// SPDX-License-Identifier: Apache-2.0

package informers

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
)

func TestPodKeepsItsGPUsWhenTransformedTwice(t *testing.T) {
	const gpu = "example.com/gpu"
	pod := &corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{{
		Resources: corev1.ResourceRequirements{Requests: corev1.ResourceList{gpu: resource.MustParse("2")}},
	}}}}
	var transformer CacheTransformer
	transformer.Pod(pod)
	transformer.Pod(pod)
	if got := pod.Spec.Resources.Requests[gpu]; got.Value() != 2 {
		t.Errorf("the cached pod requests %d GPUs, want 2", got.Value())
	}
}
