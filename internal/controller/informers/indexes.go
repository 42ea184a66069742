// SPDX-License-Identifier: Apache-2.0

package informers

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/core/job"
	"github.com/drover-dev/drover/internal/core/run"
)

// Names of indexes over the pods in the cache.
const (
	PodsOfJob     = "job"       // by the UID of the Job that controls them
	PodsMeantFor  = "meantFor"  // ownerless, by the UID of the Job that their labels name
	PodsOwnerless = "ownerless" // ownerless, by namespace
)

// PodIndexers index pods by the Job that controls them or may adopt them.
var PodIndexers = cache.Indexers{
	PodsOfJob: func(o any) ([]string, error) {
		if owner := run.OwnerOf(o.(*corev1.Pod)); owner.IsJob() {
			return []string{string(owner.UID)}, nil
		}
		return nil, nil
	},
	PodsMeantFor: func(o any) ([]string, error) {
		if p := o.(*corev1.Pod); metav1.GetControllerOfNoCopy(p) == nil {
			if uid := job.NamedJob(p); uid != "" {
				return []string{string(uid)}, nil
			}
		}
		return nil, nil
	},
	PodsOwnerless: func(o any) ([]string, error) {
		if p := o.(*corev1.Pod); metav1.GetControllerOfNoCopy(p) == nil {
			return []string{p.Namespace}, nil
		}
		return nil, nil
	},
}

// Names of indexes.
const (
	PodsOfGroup    = "podGroup"     // pods by the "namespace/name" of their Volcano PodGroup
	NativesOfGroup = "volcanoGroup" // Kubernetes PodGroups by the UID of their Volcano PodGroup
)

// PodsByGroup is the index function of PodsOfGroup.
func PodsByGroup(o any) ([]string, error) {
	if key := GroupOfPod(o.(*corev1.Pod)); key != "" {
		return []string{key}, nil
	}
	return nil, nil
}

// IndexByGroup adds the PodsOfGroup index if it is missing.
func IndexByGroup(pods cache.SharedIndexInformer) error {
	if _, exists := pods.GetIndexer().GetIndexers()[PodsOfGroup]; exists {
		return nil
	}
	return pods.AddIndexers(cache.Indexers{PodsOfGroup: PodsByGroup})
}

// GroupOfPod returns the "namespace/name" of p's Volcano PodGroup, or "".
func GroupOfPod(p *corev1.Pod) string {
	if name := p.Annotations[batch.GroupNameKey]; name != "" {
		return p.Namespace + "/" + name
	}
	return ""
}
