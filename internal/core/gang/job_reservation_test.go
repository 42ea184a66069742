// SPDX-License-Identifier: Apache-2.0

package gang

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
)

func TestExtraWorkersDoNotReleaseTheNodeOfADependentMaster(t *testing.T) {
	master := &corev1.PodSpec{}
	job := Job{OneByOne: true, Tasks: []Task{
		{Name: "worker", PodSet: PodSet{Count: 2, Spec: &corev1.PodSpec{}}, Min: 1},
		{Name: "master", PodSet: PodSet{Count: 1, Spec: master}, Min: 1},
	}}
	worker := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{batch.TaskKey: "worker"}}, Spec: corev1.PodSpec{NodeName: "a"}}
	reserved := ForJob(&scheduling.PodGroup{}, job, []*corev1.Pod{worker, worker}).Unscheduled
	if reserved.count() != 1 || reserved[0].Spec != master {
		t.Errorf("reserved %+v, want only the master", reserved)
	}
}
