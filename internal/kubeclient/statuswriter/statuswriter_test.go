// SPDX-License-Identifier: Apache-2.0

package statuswriter

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	typedbatchv1 "k8s.io/client-go/kubernetes/typed/batch/v1"
	"k8s.io/client-go/rest"
)

func TestUpdateIsUsedOnlyWhereItLosesNothingOrPatchIsForbidden(t *testing.T) {
	const patch = `PATCH {"metadata":{"annotations":{"added":"b"},"resourceVersion":"7"},"status":{"active":null}}`
	for name, tc := range map[string]struct {
		server string
		code   int
		want   []string
	}{
		"older server":    {"v1.32.3-eks-1", http.StatusConflict, []string{"PUT"}},
		"newer server":    {"v1.99.0", http.StatusConflict, []string{patch}},
		"unknown version": {"", http.StatusConflict, []string{patch}},
		"patch forbidden": {"v1.99.0", http.StatusForbidden, []string{patch, "PUT"}},
	} {
		t.Run(name, func(t *testing.T) {
			var got []string
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				switch body, _ := io.ReadAll(r.Body); r.Method {
				case http.MethodGet:
					fmt.Fprintf(w, `{"gitVersion":%q}`, tc.server)
					return
				case http.MethodPatch:
					got = append(got, "PATCH "+string(body))
				default:
					got = append(got, r.Method)
				}
				w.WriteHeader(tc.code)
			}))
			w := New(typedbatchv1.NewForConfigOrDie(&rest.Config{Host: server.URL}).RESTClient(), "cronjobs")
			w.checkServerVersion(t.Context())
			before := &batchv1.CronJob{
				ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: "c", ResourceVersion: "7", Annotations: map[string]string{"kept": "a"}},
				Status:     batchv1.CronJobStatus{Active: []corev1.ObjectReference{{Name: "j"}}},
			}
			after := before.DeepCopy()
			after.Annotations["added"], after.Status.Active = "b", nil
			_, err := w.Write(t.Context(), before, after)
			server.Close()
			if err == nil || !slices.Equal(got, tc.want) {
				t.Errorf("requests %q and error %v, want %q and the server's error", got, err, tc.want)
			}
		})
	}
}
