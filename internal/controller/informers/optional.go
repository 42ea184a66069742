// SPDX-License-Identifier: Apache-2.0

package informers

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	coreinformers "k8s.io/client-go/informers/core/v1"
	"k8s.io/client-go/tools/cache"
)

// Optional caches a resource that the controller's RBAC role may not cover. A denied list logs one warning instead of blocking
// startup, and is retried, so granting the permission needs no restart.
type Optional[T metav1.Object] struct {
	resource  string
	informers []cache.SharedIndexInformer
	settled   []cache.InformerSynced
}

// ResourceQuotas returns a new cache of the ResourceQuotas in the selected namespaces.
func (k *KubeCaches) ResourceQuotas() *Optional[*corev1.ResourceQuota] {
	return newOptional[*corev1.ResourceQuota]("resourcequotas", k.namespaces, func(namespace string) cache.SharedIndexInformer {
		return coreinformers.NewResourceQuotaInformer(k.client, namespace, 0, nil)
	})
}

// LimitRanges returns a new cache of the LimitRanges in the selected namespaces.
func (k *KubeCaches) LimitRanges() *Optional[*corev1.LimitRange] {
	return newOptional[*corev1.LimitRange]("limitranges", k.namespaces, func(namespace string) cache.SharedIndexInformer {
		return coreinformers.NewLimitRangeInformer(k.client, namespace, 0, nil)
	})
}

// NodeCapacities returns a new cache of the nodes' labels, taints and allocatable resources.
func (k *KubeCaches) NodeCapacities() *Optional[*corev1.Node] {
	return newOptional[*corev1.Node]("nodes", nil, func(string) cache.SharedIndexInformer {
		return coreinformers.NewNodeInformer(k.client, 0, nil)
	})
}

func newOptional[T metav1.Object](resource string, namespaces []string, create func(namespace string) cache.SharedIndexInformer) *Optional[T] {
	if len(namespaces) == 0 {
		namespaces = []string{metav1.NamespaceAll}
	}
	o := &Optional[T]{resource: resource}
	for _, namespace := range namespaces {
		o.informers = append(o.informers, create(namespace))
	}
	return o
}

// Watch registers handler. It must be called once, before Run. effect tells the operator what a missing permission means.
func (o *Optional[T]) Watch(handler cache.ResourceEventHandler, log *slog.Logger, effect string) error {
	var errs []error
	for _, informer := range o.informers {
		var denied atomic.Bool
		o.settled = append(o.settled, func() bool { return denied.Load() || informer.HasSynced() })
		_, err := informer.AddEventHandler(handler)
		errs = append(errs, err, informer.SetTransform(trimNode), informer.SetWatchErrorHandlerWithContext(func(ctx context.Context, r *cache.Reflector, err error) {
			switch {
			case !apierrors.IsForbidden(err):
				cache.DefaultWatchErrorHandler(ctx, r, err)
			case !denied.Load():
				log.Warn("Missing RBAC permission to list and watch a resource; apply the current roles", "resource", o.resource, "effect", effect, "err", err)
				denied.Store(true)
			}
		}))
	}
	return errors.Join(errs...)
}

// Run starts the informers in running.
func (o *Optional[T]) Run(ctx context.Context, running *sync.WaitGroup) {
	for _, informer := range o.informers {
		running.Go(func() { Follow(ctx, informer) })
	}
}

// Settled reports whether every informer has synced or was denied.
func (o *Optional[T]) Settled() bool {
	return !slices.ContainsFunc(o.settled, func(settled cache.InformerSynced) bool { return !settled() })
}

// List returns the cached objects, and whether those are all there are.
func (o *Optional[T]) List() (objects []T, complete bool) {
	complete = true
	for _, informer := range o.informers {
		complete = complete && informer.HasSynced()
		for _, object := range informer.GetStore().List() {
			objects = append(objects, object.(T))
		}
	}
	return objects, complete
}
