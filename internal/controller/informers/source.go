// SPDX-License-Identifier: Apache-2.0

package informers

import (
	"context"
	"log/slog"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/internalversion"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/util/watchlist"

	"github.com/drover-dev/drover/internal/kubeclient/droverclient"
)

// Source is the resource that an Optional caches. The namespace "" means all namespaces.
type Source struct {
	// Resource is its name in log messages.
	Resource string
	List     func(ctx context.Context, namespace string, opts metav1.ListOptions) (runtime.Object, error)
	Watch    func(ctx context.Context, namespace string, opts metav1.ListOptions) (watch.Interface, error)
	// Streams means that Watch can send the initial objects, so that a large list need not be held in memory.
	Streams bool
	// MaxFailures is after how many lists that fail for another reason than a missing CRD or permission the cache counts as settled.
	// With 0 it waits for a success, which suits a caller that would decide wrongly without the cache.
	MaxFailures int32
}

// ListWatcher is the part of a typed client that a cache needs.
type ListWatcher[L runtime.Object] interface {
	List(ctx context.Context, opts metav1.ListOptions) (L, error)
	Watch(ctx context.Context, opts metav1.ListOptions) (watch.Interface, error)
}

// SourceOf returns the Source of a typed client.
func SourceOf[L runtime.Object, C ListWatcher[L]](resource string, client func(namespace string) C) Source {
	return Source{
		Resource: resource,
		List: func(ctx context.Context, namespace string, opts metav1.ListOptions) (runtime.Object, error) {
			return client(namespace).List(ctx, opts)
		},
		Watch: func(ctx context.Context, namespace string, opts metav1.ListOptions) (watch.Interface, error) {
			return client(namespace).Watch(ctx, opts)
		},
	}
}

// Streaming returns s with Streams set, unless clientset is a fake that cannot stream.
func (s Source) Streaming(clientset any) Source {
	s.Streams = !watchlist.DoesClientNotSupportWatchListSemantics(clientset)
	return s
}

// NewDroverCache returns the Optional of a resource of drover.dev. Scheduling must not wait for one, so it settles after three failures.
func NewDroverCache[T droverclient.Object](client droverclient.Client[T], namespaces []string, changed func(cause error)) *Optional[T] {
	list := func(ctx context.Context, namespace string, opts metav1.ListOptions) (runtime.Object, error) {
		objects, meta, err := client.List(ctx, namespace, opts)
		list := &internalversion.List{ListMeta: meta, Items: make([]runtime.Object, len(objects))}
		for i, object := range objects {
			list.Items[i] = object
		}
		return list, err
	}
	return NewOptional[T](Source{Resource: client.Resource, List: list, Watch: client.Watch, MaxFailures: 3}, namespaces, changed)
}

// ResourceQuotas returns a new cache of the ResourceQuotas in the selected namespaces. effect tells the operator what it means if the
// controller's role does not cover them.
func (k *KubeCaches) ResourceQuotas(log *slog.Logger, effect string) *Optional[*corev1.ResourceQuota] {
	source := SourceOf[*corev1.ResourceQuotaList]("resourcequotas", k.client.CoreV1().ResourceQuotas)
	return NewOptional[*corev1.ResourceQuota](source.Streaming(k.client), k.namespaces, warnIfMissing(log, source, effect))
}

// LimitRanges is like ResourceQuotas.
func (k *KubeCaches) LimitRanges(log *slog.Logger, effect string) *Optional[*corev1.LimitRange] {
	source := SourceOf[*corev1.LimitRangeList]("limitranges", k.client.CoreV1().LimitRanges)
	return NewOptional[*corev1.LimitRange](source.Streaming(k.client), k.namespaces, warnIfMissing(log, source, effect))
}

// NodeCapacities is like ResourceQuotas, for the nodes' labels, taints and allocatable resources.
func (k *KubeCaches) NodeCapacities(log *slog.Logger, effect string) *Optional[*corev1.Node] {
	client := func(string) ListWatcher[*corev1.NodeList] { return k.client.CoreV1().Nodes() }
	source := SourceOf[*corev1.NodeList]("nodes", client)
	nodes := NewOptional[*corev1.Node](source.Streaming(k.client), nil, warnIfMissing(log, source, effect))
	_ = nodes.SetTransform(trimNode) // fails only for a running informer
	return nodes
}

func warnIfMissing(log *slog.Logger, source Source, effect string) func(cause error) {
	return func(cause error) {
		if cause != nil {
			log.Warn("Missing RBAC permission to list and watch a resource; apply the current roles",
				"resource", source.Resource, "effect", effect, "err", cause)
		}
	}
}
