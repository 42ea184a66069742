// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"encoding/json"
	"maps"
	"regexp"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/drover-dev/drover/internal/query/workload"
)

var (
	// adjustedField matches the fields that users, queues and Drover change on a Job, and that do not affect its result.
	adjustedField = regexp.MustCompile(`^(suspend|parallelism|ttlSecondsAfterFinished|managedBy|selector|manualSelector|volumes)\b`)
	// extendedField matches the fields to which controllers such as Kueue add after admission.
	extendedField = regexp.MustCompile(`template\.(metadata|spec\.(nodeSelector|tolerations|affinity|schedulingGates))\b`)
)

// changedFields returns the sorted paths of the spec fields that an edit of a Job template has changed. old is a Job from the earlier
// template, and current one from the edited template. admitted is current after the API server's defaults and admission, or nil if
// that is not known.
//
// Where admission could explain a difference, it is not reported.
func changedFields(old, current, admitted workload.Object) (paths []string) {
	was, is, becomes := specFields(old), specFields(current), specFields(admitted)
	for path, value := range is {
		// A webhook may rewrite a value, such as the registry of an image.
		if was[path] != value && (admitted == nil || was[path] != becomes[path]) {
			paths = append(paths, path)
		}
	}
	for path := range was {
		// A field that the template lacks was removed only if admission does not add it either. The value that admission adds is not
		// compared, because it can differ for each Job.
		if admitted != nil && is[path] == "" && becomes[path] == "" && !extendedField.MatchString(path) {
			paths = append(paths, path)
		}
	}
	slices.Sort(paths)
	return paths
}

// specFields returns the JSON of each value in the spec of job, which may be nil, by its path.
func specFields(job workload.Object) map[string]string {
	fields := map[string]string{}
	if job == nil {
		return fields
	}
	copied := job.DeepCopyObject()
	for _, template := range workload.PodTemplates(copied) {
		for _, containers := range [][]corev1.Container{template.Spec.InitContainers, template.Spec.Containers} {
			for i := range containers {
				containers[i].Env = slices.DeleteFunc(containers[i].Env, isDateVariable)
			}
		}
	}
	content, _ := runtime.DefaultUnstructuredConverter.ToUnstructured(copied) // cannot fail for API types
	spec, _ := content["spec"].(map[string]any)
	for key, value := range spec {
		addFields(fields, key, value)
	}
	maps.DeleteFunc(fields, func(path, _ string) bool { return adjustedField.MatchString(path) })
	return fields
}

// addFields names list items by their name if they have one, because an injected container or variable shifts the positions.
func addFields(fields map[string]string, path string, value any) {
	switch value := value.(type) {
	case nil:
		return
	case map[string]any:
		for key, item := range value {
			addFields(fields, path+"."+key, item)
		}
		return
	case []any:
		if !slices.ContainsFunc(value, func(item any) bool { return nameOf(item) == "" }) {
			for _, item := range value {
				addFields(fields, path+"["+nameOf(item)+"]", item)
			}
			return
		}
	}
	text, _ := json.Marshal(value) // it was decoded from JSON types
	fields[path] = string(text)
}

// nameOf returns the key of a list item, or "". A volume can be mounted twice, so a mount is known by its path.
func nameOf(item any) string {
	object, _ := item.(map[string]any)
	if path, ok := object["mountPath"].(string); ok {
		return path
	}
	name, _ := object["name"].(string)
	return name
}
