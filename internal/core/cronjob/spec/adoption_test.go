// SPDX-License-Identifier: Apache-2.0

package spec

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestSuspendOwner(t *testing.T) {
	const apply, update = metav1.ManagedFieldsOperationApply, metav1.ManagedFieldsOperationUpdate
	const release, lastApplied = "meta.helm.sh/release-name", corev1.LastAppliedConfigAnnotation
	for name, tc := range map[string]struct {
		manager           string
		operation         metav1.ManagedFieldsOperationType
		field             string
		annotation, value string
		want              string
	}{
		"server-side apply sets it":    {"gitops", apply, "suspend", "", "", "gitops"},
		"server-side apply omits it":   {"gitops", apply, "schedule", "", "", ""},
		"kubectl create defaults it":   {"kubectl-create", update, "suspend", "", "", ""},
		"kubectl apply defaults it":    {"kubectl-client-side-apply", update, "suspend", lastApplied, `{"spec":{"jobTemplate":{"spec":{"suspend":true}}}}`, ""},
		"kubectl apply lost it":        {"drover", update, "suspend", lastApplied, `{"spec":{"suspend":false}}`, "kubectl apply"},
		"malformed last configuration": {"drover", update, "suspend", lastApplied, `{"spec":`, ""},
		"Argo CD":                      {"argocd-controller", update, "suspend", "", "", "argocd-controller"},
		"Helm 3 lost it":               {"drover", update, "suspend", release, "app", "helm"},
		"Helm 4 omits it":              {"helm", apply, "schedule", release, "app", ""},
	} {
		o := &metav1.ObjectMeta{Annotations: map[string]string{tc.annotation: tc.value}, ManagedFields: []metav1.ManagedFieldsEntry{
			{Manager: tc.manager, Operation: tc.operation, FieldsV1: metav1.NewFieldsV1(`{"f:spec":{"f:` + tc.field + `":{}}}`)},
		}}
		if got := SuspendOwner(o); got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}
