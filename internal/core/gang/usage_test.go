// SPDX-License-Identifier: Apache-2.0

package gang

import (
	"encoding/json"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
)

func TestUsageOfManyPods(t *testing.T) {
	for one, want := range map[string]string{"1Gi": "4Gi", "1.5Gi": "6Gi", "0.1Gi": "429496729600m", "100Ti": "400Ti", "4Ei": "9223372036854775807"} {
		requests := corev1.ResourceList{corev1.ResourceMemory: resource.MustParse(one)}
		spec := &corev1.PodSpec{Containers: []corev1.Container{{Resources: corev1.ResourceRequirements{Requests: requests, Limits: requests}}}}
		sum := corev1.ResourceList{}
		AddTimes(sum, Usage(spec), 4)
		text, err := json.Marshal(sum)
		if err != nil {
			t.Fatal(err)
		}
		var got map[string]string // as it is stored
		if err := json.Unmarshal(text, &got); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(map[string]string{"pods": "4", "count/pods": "4", "memory": want, "requests.memory": want, "limits.memory": want}, got); diff != "" {
			t.Errorf("4 pods of %s (-want +got):\n%s", one, diff)
		}
	}
}
