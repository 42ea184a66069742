// SPDX-License-Identifier: Apache-2.0

package informers

import (
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
	appsinformers "k8s.io/client-go/informers/apps/v1"
	batchinformers "k8s.io/client-go/informers/batch/v1"
	coreinformers "k8s.io/client-go/informers/core/v1"
	priorityinformers "k8s.io/client-go/informers/scheduling/v1"
	schedulinginformers "k8s.io/client-go/informers/scheduling/v1beta1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
)

// KubeCaches provides the shared informers for built-in resources, restricted to the selected namespaces. It is safe for
// concurrent use.
//
// It does not use client-go's SharedInformerFactory, which links an informer and a lister for every Kubernetes resource.
type KubeCaches struct {
	DeletedJobs *DeletedJobs

	client     kubernetes.Interface
	resync     time.Duration
	namespaces []string // empty: all
	running    sync.WaitGroup
	standby    *Standby // may be nil

	mu        sync.Mutex
	informers map[string]cache.SharedIndexInformer // by resource
	unstarted []cache.SharedIndexInformer
}

// NewKubeCaches returns caches for the given namespaces, or for all if there are none. Only informers that are
// requested before Start run.
func NewKubeCaches(client kubernetes.Interface, resync time.Duration, namespaces []string) *KubeCaches {
	return &KubeCaches{
		DeletedJobs: NewDeletedJobs(),
		client:      client, resync: resync, namespaces: slices.Clone(namespaces), informers: map[string]cache.SharedIndexInformer{},
	}
}

// Unshared returns caches of the same namespaces that share nothing with k.
func (k *KubeCaches) Unshared() *KubeCaches { return NewKubeCaches(k.client, k.resync, k.namespaces) }

// Inherit makes k use the running informers of s, which may be nil. It must be called before any informer is requested.
func (k *KubeCaches) Inherit(s *Standby) { k.standby = s }

// Start runs the requested informers until stop is closed. It does not block.
func (k *KubeCaches) Start(stop <-chan struct{}) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, informer := range k.unstarted {
		k.running.Go(func() { Follow(wait.ContextForChannel(stop), informer) })
	}
	k.unstarted = nil
}

// Shutdown waits up to informerStopTimeout for the informers to exit. Close stop first.
func (k *KubeCaches) Shutdown() { k.running.Wait() }

// shared returns the informer of a resource, which it creates on first use.
func (k *KubeCaches) shared(resource string, create func() cache.SharedIndexInformer) cache.SharedIndexInformer {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.informers[resource] == nil {
		k.informers[resource] = create()
		k.unstarted = append(k.unstarted, k.informers[resource])
	}
	return k.informers[resource]
}

type newInformerFunc func(client kubernetes.Interface, namespace string, resync time.Duration, indexers cache.Indexers) cache.SharedIndexInformer

func (k *KubeCaches) namespaced(resource string, create newInformerFunc) cache.SharedIndexInformer {
	return k.shared(resource, func() cache.SharedIndexInformer {
		return k.create(resource, create)
	})
}

func (k *KubeCaches) create(resource string, create newInformerFunc) cache.SharedIndexInformer {
	if informer := k.standby.informer(resource); informer != nil {
		return informer
	}
	return InNamespaces(k.namespaces, func(namespace string) cache.SharedIndexInformer {
		return create(k.client, namespace, k.resync, cache.Indexers{})
	})
}

// Pods returns the shared informer for Pods.
func (k *KubeCaches) Pods() cache.SharedIndexInformer {
	return k.namespaced("pods", newPodInformer)
}

func newPodInformer(client kubernetes.Interface, namespace string, resync time.Duration, indexers cache.Indexers) cache.SharedIndexInformer {
	return packingInformer{coreinformers.NewPodInformer(client, namespace, resync, indexers)}
}

// Jobs returns the shared informer for Jobs.
func (k *KubeCaches) Jobs() cache.SharedIndexInformer {
	return k.namespaced("jobs", batchinformers.NewJobInformer)
}

// CronJobs returns an informer for CronJobs, which the caller must run.
func (k *KubeCaches) CronJobs() cache.SharedIndexInformer {
	return k.create("cronjobs", newCronJobInformer)
}

func newCronJobInformer(client kubernetes.Interface, namespace string, resync time.Duration, indexers cache.Indexers) cache.SharedIndexInformer {
	return packingInformer{batchinformers.NewCronJobInformer(client, namespace, resync, indexers)}
}

// Workloads returns the shared informer for Workloads.
func (k *KubeCaches) Workloads() cache.SharedIndexInformer {
	return k.namespaced("workloads", schedulinginformers.NewWorkloadInformer)
}

// PodGroups returns the shared informer for PodGroups.
func (k *KubeCaches) PodGroups() cache.SharedIndexInformer {
	return k.namespaced("podgroups", schedulinginformers.NewPodGroupInformer)
}

// ReplicaSets returns the shared informer for ReplicaSets.
func (k *KubeCaches) ReplicaSets() cache.SharedIndexInformer {
	return k.namespaced("replicasets", appsinformers.NewReplicaSetInformer)
}

// StatefulSets returns the shared informer for StatefulSets.
func (k *KubeCaches) StatefulSets() cache.SharedIndexInformer {
	return k.namespaced("statefulsets", appsinformers.NewStatefulSetInformer)
}

// PriorityClasses returns the shared informer for PriorityClasses.
func (k *KubeCaches) PriorityClasses() cache.SharedIndexInformer {
	return k.shared("priorityclasses", func() cache.SharedIndexInformer {
		return priorityinformers.NewPriorityClassInformer(k.client, k.resync, nil)
	})
}
