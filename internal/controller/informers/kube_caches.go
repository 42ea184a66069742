// SPDX-License-Identifier: Apache-2.0

package informers

import (
	"slices"
	"time"

	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
)

// KubeCaches provides the shared informers for built-in resources, restricted to the selected namespaces.
type KubeCaches struct {
	client     kubernetes.Interface
	resync     time.Duration
	namespaces []string // empty: all
	whole      informers.SharedInformerFactory
	each       map[string]informers.SharedInformerFactory // by namespace
}

// NewKubeCaches returns caches for the given namespaces, or for all if there are none. Only informers that are
// requested before Start run.
func NewKubeCaches(client kubernetes.Interface, resync time.Duration, namespaces []string) *KubeCaches {
	k := &KubeCaches{
		client: client, resync: resync, namespaces: slices.Clone(namespaces),
		whole: informers.NewSharedInformerFactory(client, resync), each: map[string]informers.SharedInformerFactory{},
	}
	for _, namespace := range namespaces {
		k.each[namespace] = informers.NewSharedInformerFactoryWithOptions(client, resync, informers.WithNamespace(namespace))
	}
	return k
}

// Unshared returns caches of the same namespaces that share nothing with k.
func (k *KubeCaches) Unshared() *KubeCaches { return NewKubeCaches(k.client, k.resync, k.namespaces) }

// Start runs the requested informers until stop is closed. It does not block.
func (k *KubeCaches) Start(stop <-chan struct{}) {
	k.whole.Start(stop)
	for _, factory := range k.each {
		factory.Start(stop)
	}
}

// Shutdown waits up to informerStopTimeout for the informers to exit. Close stop first.
func (k *KubeCaches) Shutdown() {
	stopped := make(chan struct{})
	close(stopped)
	waitWithStopTimeout(stopped, func() {
		k.whole.Shutdown()
		for _, factory := range k.each {
			factory.Shutdown()
		}
	})
}

// follow returns the informer of one resource for the selected namespaces.
func (k *KubeCaches) follow(kind func(informers.SharedInformerFactory) cache.SharedIndexInformer) cache.SharedIndexInformer {
	return InNamespaces(k.namespaces, func(namespace string) cache.SharedIndexInformer {
		if factory := k.each[namespace]; factory != nil {
			return kind(factory)
		}
		return kind(k.whole)
	})
}

// Pods returns the shared informer for Pods.
func (k *KubeCaches) Pods() cache.SharedIndexInformer {
	return k.follow(func(f informers.SharedInformerFactory) cache.SharedIndexInformer {
		return f.Core().V1().Pods().Informer()
	})
}

// Jobs returns the shared informer for Jobs.
func (k *KubeCaches) Jobs() cache.SharedIndexInformer {
	return k.follow(func(f informers.SharedInformerFactory) cache.SharedIndexInformer {
		return f.Batch().V1().Jobs().Informer()
	})
}

// CronJobs returns the shared informer for CronJobs.
func (k *KubeCaches) CronJobs() cache.SharedIndexInformer {
	return k.follow(func(f informers.SharedInformerFactory) cache.SharedIndexInformer {
		return f.Batch().V1().CronJobs().Informer()
	})
}

// Workloads returns the shared informer for Workloads.
func (k *KubeCaches) Workloads() cache.SharedIndexInformer {
	return k.follow(func(f informers.SharedInformerFactory) cache.SharedIndexInformer {
		return f.Scheduling().V1beta1().Workloads().Informer()
	})
}

// PodGroups returns the shared informer for PodGroups.
func (k *KubeCaches) PodGroups() cache.SharedIndexInformer {
	return k.follow(func(f informers.SharedInformerFactory) cache.SharedIndexInformer {
		return f.Scheduling().V1beta1().PodGroups().Informer()
	})
}

// ReplicaSets returns the shared informer for ReplicaSets.
func (k *KubeCaches) ReplicaSets() cache.SharedIndexInformer {
	return k.follow(func(f informers.SharedInformerFactory) cache.SharedIndexInformer {
		return f.Apps().V1().ReplicaSets().Informer()
	})
}

// StatefulSets returns the shared informer for StatefulSets.
func (k *KubeCaches) StatefulSets() cache.SharedIndexInformer {
	return k.follow(func(f informers.SharedInformerFactory) cache.SharedIndexInformer {
		return f.Apps().V1().StatefulSets().Informer()
	})
}

// PriorityClasses returns the shared informer for PriorityClasses.
func (k *KubeCaches) PriorityClasses() cache.SharedIndexInformer {
	return k.whole.Scheduling().V1().PriorityClasses().Informer()
}
