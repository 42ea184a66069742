// SPDX-License-Identifier: Apache-2.0

package informers

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/core/job"
)

// Names of indexes over the pods in the cache.
const (
	PodsOfJob     = "job"       // by the UID of the Job that controls them
	PodsMeantFor  = "meantFor"  // ownerless, by the UID of the Job that their labels name
	PodsOwnerless = "ownerless" // ownerless, by namespace
)

var PodIndexers = cache.Indexers{
	PodsOfJob: func(o any) ([]string, error) {
		if ref := metav1.GetControllerOfNoCopy(o.(*corev1.Pod)); ref != nil && ref.Kind == "Job" {
			return []string{string(ref.UID)}, nil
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
	PodsOfGroup    = "podGroup"     // pods by "namespace/name" of their PodGroup of Volcano
	NativesOfGroup = "volcanoGroup" // PodGroups of Kubernetes by the UID of that of Volcano
)

func PodsByGroup(o any) ([]string, error) {
	if key := GroupOfPod(o.(*corev1.Pod)); key != "" {
		return []string{key}, nil
	}
	return nil, nil
}

// IndexByGroup adds the index podsOfGroup, if nobody has.
func IndexByGroup(pods cache.SharedIndexInformer) error {
	if _, there := pods.GetIndexer().GetIndexers()[PodsOfGroup]; there {
		return nil
	}
	return pods.AddIndexers(cache.Indexers{PodsOfGroup: PodsByGroup})
}

// GroupOfPod returns "namespace/name" of the PodGroup of Volcano that p belongs to; "": it belongs to none.
func GroupOfPod(p *corev1.Pod) string {
	if name := p.Annotations[batch.GroupNameKey]; name != "" {
		return p.Namespace + "/" + name
	}
	return ""
}
