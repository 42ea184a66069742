// SPDX-License-Identifier: Apache-2.0

// Package gone finds the deleted pods whose final status and logs the standalone node has retained.
package gone

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/drover-dev/drover/internal/cli/command"
	"github.com/drover-dev/drover/internal/node/retain"
	"github.com/drover-dev/drover/internal/query/workload"
	"github.com/drover-dev/drover/internal/standalone"
)

// Pods returns the pods of object that are gone and have not ended well, with the store that has their logs. Other clusters than the
// standalone plane keep none.
func Pods(f *command.Factory, namespace string, object runtime.Object) ([]*corev1.Pod, *retain.Store, error) {
	cluster, err := f.Cluster()
	if err != nil || cluster.DataDir == "" {
		return nil, nil, nil //nolint:nilerr // whoever asks the cluster itself is told
	}
	store := retain.In(standalone.Dir(cluster.DataDir).Node())
	kept, err := store.Pods(namespace)
	if err != nil {
		return nil, nil, err
	}
	var pods []*corev1.Pod
	for _, p := range kept {
		if workload.Owns(object, p) {
			pods = append(pods, p)
		}
	}
	return pods, store, nil
}
