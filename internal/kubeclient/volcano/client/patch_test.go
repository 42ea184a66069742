// SPDX-License-Identifier: Apache-2.0

package client

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/google/go-cmp/cmp"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
)

func TestPatchesNameOnlyChangedFields(t *testing.T) {
	var got []string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		got = append(got, r.Method+" "+r.URL.Path, string(body))
		w.WriteHeader(http.StatusConflict)
	}))
	defer server.Close()
	c, err := New(&rest.Config{Host: server.URL})
	if err != nil {
		t.Fatal(err)
	}
	meta := metav1.ObjectMeta{Namespace: "n", Name: "x", ResourceVersion: "7", Annotations: map[string]string{"a": "1", "b": "2"}}
	job := &batch.Job{ObjectMeta: meta, Status: batch.JobStatus{Pending: 1, MinAvailable: 1}}
	_, jobErr := c.PatchJobStatus(t.Context(), job, &batch.JobStatus{Running: 1, MinAvailable: 1})
	group := &scheduling.PodGroup{ObjectMeta: meta, Spec: scheduling.PodGroupSpec{MinMember: 1, Queue: "q"}}
	next := group.DeepCopy()
	next.Spec.MinMember = 2
	delete(next.Annotations, "a")
	_, groupErr := c.PodGroups("n").PatchChanges(t.Context(), group, next)
	if !apierrors.IsConflict(jobErr) || !apierrors.IsConflict(groupErr) {
		t.Errorf("errors %v and %v, want conflicts", jobErr, groupErr)
	}
	want := []string{
		"PATCH /apis/batch.volcano.sh/v1alpha1/namespaces/n/jobs/x/status",
		`{"metadata":{"resourceVersion":"7"},"status":{"pending":null,"running":1}}`,
		"PATCH /apis/scheduling.volcano.sh/v1beta1/namespaces/n/podgroups/x",
		`{"metadata":{"annotations":{"a":null},"resourceVersion":"7"},"spec":{"minMember":2}}`,
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("requests (-want +got):\n%s", diff)
	}
}
