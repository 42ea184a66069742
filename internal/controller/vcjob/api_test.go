// SPDX-License-Identifier: Apache-2.0

package vcjob

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	jsonpatch "gopkg.in/evanphx/json-patch.v4"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/controller/reconciletest"
)

// The API server reports a patch with a stale resource version as a conflict, and a failed test operation as invalid.
func TestNamingClaimsInAJobThatHasChangedIsAConflict(t *testing.T) {
	claim := &corev1.PersistentVolumeClaimSpec{AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce}}
	seen := &batch.Job{ObjectMeta: metav1.ObjectMeta{Name: "j", ResourceVersion: "7"}, Spec: batch.JobSpec{
		MinAvailable: 1, Volumes: []batch.VolumeSpec{{MountPath: "/a", VolumeClaimName: "a"}, {MountPath: "/b", VolumeClaim: claim}},
	}}
	stored := seen.DeepCopy()
	stored.ResourceVersion, stored.Spec.MinAvailable = "8", 2
	named := seen.DeepCopy()
	named.Spec.Volumes[1].VolumeClaimName = "b"

	text, err := claimNames(named)
	if err != nil {
		t.Fatal(err)
	}
	patch, err := jsonpatch.DecodePatch(text)
	if err != nil {
		t.Fatal(err)
	}
	before, err := json.Marshal(stored)
	if err != nil {
		t.Fatal(err)
	}
	after, err := patch.Apply(before)
	if err != nil {
		t.Fatalf("it cannot be applied, which is an invalid request: %v", err)
	}
	got, want := &batch.Job{}, stored.DeepCopy()
	if err := json.Unmarshal(after, got); err != nil {
		t.Fatal(err)
	}
	want.ResourceVersion, want.Spec.Volumes[1].VolumeClaimName = "7", "b"
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("patched (-want +got):\n%s", diff)
	}
}

func TestUpdatePreservesUnknownFields(t *testing.T) {
	var written []byte
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		written, _ = io.ReadAll(r.Body)
		w.Header().Set("Content-Type", "application/json")
		io.WriteString(w, `{"apiVersion":"v1","kind":"Secret","metadata":{"resourceVersion":"8"},"data":{"old":""},"future":1}`)
	}))
	defer server.Close()
	c := apiClient{kube: kubernetes.NewForConfigOrDie(&rest.Config{Host: server.URL})}
	secret := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: "n", Name: "s", ResourceVersion: "7"}, Data: map[string][]byte{"k": []byte("v")}}
	reconciletest.Must(t, c.Update(t.Context(), secret))
	if want := `{"apiVersion":"v1","data":{"k":"dg=="},"future":1,"kind":"Secret","metadata":{"resourceVersion":"7"}}`; strings.TrimSpace(string(written)) != want {
		t.Errorf("wrote %s, want %s", written, want)
	}
}
