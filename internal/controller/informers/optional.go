// SPDX-License-Identifier: Apache-2.0

package informers

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"

	"github.com/drover-dev/drover/internal/kubeclient/droverclient"
)

// A missing CRD or permission is checked again after firstRetry, then at intervals that grow to lastRetry. The reflector's own backoff
// would grow to a minute.
const (
	firstRetry = 50 * time.Millisecond
	lastRetry  = 10 * time.Second
)

// Availability is whether a resource can be used in a namespace.
type Availability int32

// The availabilities.
const (
	Syncing   Availability = iota // not known yet
	Available                     // the cache follows the resource
	Missing                       // the CRD or the permission to list and watch is missing
)

// Optional caches a resource whose CRD or RBAC permission may be missing. That does not block startup, and needs no restart once it is
// added. T is the cached type, after any transform. It is safe for concurrent use.
type Optional[T any] struct {
	cache.SharedIndexInformer

	parts       map[string]*optionalPart // by namespace; "" stands for all
	maxFailures int32
}

// NewOptional returns a cache for the given namespaces, or for all if there are none. changed, which may be nil, is called with the
// cause when the resource becomes Missing in a namespace, and with nil when it can be watched. Unless the source streams, the cache has
// synced by then.
func NewOptional[T any](source Source, namespaces []string, changed func(cause error)) *Optional[T] {
	o := &Optional[T]{parts: map[string]*optionalPart{}, maxFailures: source.MaxFailures}
	o.SharedIndexInformer = InNamespaces(namespaces, func(namespace string) cache.SharedIndexInformer {
		o.parts[namespace] = newOptionalPart(source, namespace, changed)
		return o.parts[namespace].informer
	})
	return o
}

// Watch adds a handler for which Settled waits. It must be called before Start.
func (o *Optional[T]) Watch(handler cache.ResourceEventHandler) error {
	for _, p := range o.parts {
		registration, err := p.informer.AddEventHandler(handler)
		if err != nil {
			return err
		}
		p.synced = append(p.synced, registration.HasSynced)
	}
	return nil
}

// Start runs the informers in running.
func (o *Optional[T]) Start(ctx context.Context, running *sync.WaitGroup) {
	running.Go(func() { Follow(ctx, o.SharedIndexInformer) })
}

// Settled reports whether each namespace has synced, or is known not to sync soon.
func (o *Optional[T]) Settled() bool {
	for _, p := range o.parts {
		gaveUp := o.maxFailures > 0 && p.failures.Load() >= o.maxFailures
		if !p.hasSynced() && p.availability() != Missing && !gaveUp {
			return false
		}
	}
	return true
}

// In returns the availability in a namespace.
func (o *Optional[T]) In(namespace string) Availability {
	if p := o.partOf(namespace); p != nil {
		return p.availability()
	}
	return Missing
}

// Err returns the error of the last list or watch request for a namespace. It is nil before the first one.
func (o *Optional[T]) Err(namespace string) error {
	if p := o.partOf(namespace); p != nil {
		if err := p.lastErr.Load(); err != nil {
			return *err
		}
	}
	return nil
}

// Get returns a cached object, or the zero T.
func (o *Optional[T]) Get(namespace, name string) T {
	item, _, _ := o.GetIndexer().GetByKey(cache.NewObjectName(namespace, name).String()) // fails only for malformed keys
	object, _ := item.(T)
	return object
}

// List returns the cached objects, and whether those are all there are.
func (o *Optional[T]) List() (objects []T, complete bool) {
	complete = o.HasSynced() // first, so that a list that was read before the sync does not count as complete
	for _, item := range o.GetStore().List() {
		if object, ok := item.(T); ok {
			objects = append(objects, object)
		}
	}
	return objects, complete
}

func (o *Optional[T]) partOf(namespace string) *optionalPart {
	return cmp.Or(o.parts[namespace], o.parts[metav1.NamespaceAll])
}

// optionalPart lists and watches one namespace, and tracks the availability there.
type optionalPart struct {
	source    Source
	namespace string
	changed   func(cause error)
	informer  cache.SharedIndexInformer
	synced    []cache.InformerSynced // the informer and its handlers

	state    atomic.Int32 // an Availability
	failures atomic.Int32
	lastErr  atomic.Pointer[error]
}

func newOptionalPart(source Source, namespace string, changed func(cause error)) *optionalPart {
	p := &optionalPart{source: source, namespace: namespace, changed: changed}
	requests := cache.ToListWatcherWithWatchListSemantics(&cache.ListWatch{ListWithContextFunc: p.list, WatchFuncWithContext: p.watch}, p)
	options := cache.SharedIndexInformerOptions{Indexers: cache.Indexers{}, ObjectDescription: source.Resource}
	p.informer = cache.NewSharedIndexInformerWithOptions(requests, nil, options)
	p.synced = []cache.InformerSynced{p.informer.HasSynced}
	// This fails only for a running informer.
	_ = p.informer.SetWatchErrorHandlerWithContext(func(ctx context.Context, _ *cache.Reflector, err error) {
		routine := isMissing(err) || apierrors.IsResourceExpired(err) || ctx.Err() != nil
		if !routine {
			klog.FromContext(ctx).Error(err, "Failed to watch", "resource", source.Resource)
		}
	})
	return p
}

// IsWatchListSemanticsUnSupported tells the reflector whether to start with a list. It also falls back to one if a stream is rejected.
func (p *optionalPart) IsWatchListSemanticsUnSupported() bool { return !p.source.Streams }

func (p *optionalPart) hasSynced() bool {
	return !slices.ContainsFunc(p.synced, func(synced cache.InformerSynced) bool { return !synced() })
}

func (p *optionalPart) availability() Availability {
	state := Availability(p.state.Load())
	if state == Available && !p.informer.HasSynced() { // a stream is still sending its initial objects
		return Syncing
	}
	return state
}

func (p *optionalPart) set(state Availability, cause error) {
	if Availability(p.state.Swap(int32(state))) != state && p.changed != nil {
		p.changed(cause)
	}
}

// record notes the result of a request.
func (p *optionalPart) record(err error) {
	p.lastErr.Store(&err)
	if isMissing(err) {
		p.set(Missing, err)
	}
}

// list returns only once the CRD and the permission exist.
func (p *optionalPart) list(ctx context.Context, opts metav1.ListOptions) (list runtime.Object, err error) {
	err = ctx.Err()
	retry(ctx, func() bool {
		list, err = p.source.List(ctx, p.namespace, opts)
		p.record(err)
		return isMissing(err)
	})
	if err != nil {
		p.failures.Add(1)
		return nil, err
	}
	return list, nil
}

func (p *optionalPart) watch(ctx context.Context, opts metav1.ListOptions) (events watch.Interface, err error) {
	err = ctx.Err()
	retry(ctx, func() bool { // the API server responds with 429 while it initializes its watch cache
		events, err = p.source.Watch(ctx, p.namespace, opts)
		return apierrors.IsTooManyRequests(err)
	})
	if p.record(err); err != nil {
		return nil, err
	}
	// Only now, because the permission to list does not imply the one to watch. A stream cannot sync before it is returned.
	if opts.SendInitialEvents != nil || cache.WaitForCacheSync(ctx.Done(), p.informer.HasSynced) {
		p.set(Available, nil)
	}
	return events, nil
}

func isMissing(err error) bool { return droverclient.IsUnavailable(err) }

// retry calls request until it returns false or ctx is canceled.
func retry(ctx context.Context, request func() (again bool)) {
	backoff := wait.Backoff{Duration: firstRetry, Factor: 1.5, Steps: 100, Cap: lastRetry}
	_ = backoff.DelayFunc().Until(ctx, true, true, func(context.Context) (bool, error) { return !request(), nil })
}
