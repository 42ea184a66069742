// SPDX-License-Identifier: Apache-2.0

package spec

import (
	"encoding/json"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// deploymentTools are the prefixes, in lower case, of the field managers of tools that deploy without server-side apply.
var deploymentTools = []string{"helm", "argocd", "kustomize-controller", "kapp", "fleet", "terraform", "hashicorp", "pulumi"}

// SuspendOwner returns the deployment tool whose next sync may overwrite an object's spec.suspend, or "" if there is none.
//
// Owning the field is not enough: a client that creates an object owns its defaulted fields too, and "kubectl create" never syncs.
// It is not necessary either: client-side tools restore their manifest's value after another manager has taken the field.
func SuspendOwner(o metav1.Object) string {
	helmApplies := false
	for _, entry := range o.GetManagedFields() {
		applies, name := entry.Operation == metav1.ManagedFieldsOperationApply, strings.ToLower(entry.Manager)
		isTool := slices.ContainsFunc(deploymentTools, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
		if (applies || isTool) && entry.FieldsV1 != nil && hasField(entry.FieldsV1.GetRawBytes(), "f:spec", "f:suspend") {
			return entry.Manager
		}
		helmApplies = helmApplies || applies && strings.HasPrefix(name, "helm")
	}
	switch annotations := o.GetAnnotations(); {
	case hasField([]byte(annotations[corev1.LastAppliedConfigAnnotation]), "spec", "suspend"):
		return "kubectl apply"
	case annotations["meta.helm.sh/release-name"] != "" && !helmApplies:
		return "helm" // the object does not show which fields a Helm 3 chart sets
	}
	return ""
}

// hasField reports whether a JSON object has the nested field parent.child.
func hasField(text []byte, parent, child string) bool {
	var object map[string]any
	if json.Unmarshal(text, &object) != nil {
		return false
	}
	fields, _ := object[parent].(map[string]any)
	_, found := fields[child]
	return found
}

// Role is how Drover divides the work on a CronJob with the built-in controller.
type Role int

// The roles.
const (
	// Sole means that no other controller runs.
	Sole Role = iota
	// Shared means that Drover starts the Jobs of an adopted CronJob. The built-in controller sees it as suspended, but
	// still prunes its Jobs and removes finished ones from the status.
	Shared
	// Observer means that the built-in controller does everything, and Drover only records the runs.
	Observer
)
