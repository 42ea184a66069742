// SPDX-License-Identifier: Apache-2.0

package job

import (
	"slices"
	"strings"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
)

const (
	// ItemsAnnotation on an Indexed Job lists one item per line. The pods of index N get line N, counted from 0, in ItemVariable.
	ItemsAnnotation = "drover.dev/items"
	// ItemVariable is the environment variable that holds a pod's item.
	ItemVariable = "ITEM"
)

// WithItem returns copies of containers in which ItemVariable is the item of index, or containers itself if j has no such item.
func WithItem(containers []corev1.Container, j *batchv1.Job, index int) []corev1.Container {
	item, ok := ItemAt(j, index)
	if !ok {
		return containers
	}
	variable := corev1.EnvVar{Name: ItemVariable, Value: strings.ReplaceAll(item, "$", "$$")} // the kubelet would expand $(NAME)
	out := slices.Clone(containers)
	for i := range out {
		others := slices.DeleteFunc(slices.Clone(out[i].Env), func(v corev1.EnvVar) bool { return v.Name == ItemVariable })
		out[i].Env = slices.Insert(others, 0, variable) // first, so that other variables can refer to it
	}
	return out
}

// ItemAt returns the item of an index, and false if j has none.
func ItemAt(j *batchv1.Job, index int) (string, bool) {
	for line := range strings.Lines(j.Annotations[ItemsAnnotation]) {
		if index == 0 {
			return strings.TrimSuffix(line, "\n"), true
		}
		index--
	}
	return "", false
}
