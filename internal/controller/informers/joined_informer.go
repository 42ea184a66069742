// SPDX-License-Identifier: Apache-2.0

package informers

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/tools/cache"
)

// joinedInformer combines the informers of several namespaces. Handlers are called in order within a namespace, and concurrently
// across namespaces, and so are transforms.
type joinedInformer struct {
	parts   []cache.SharedIndexInformer
	indexer *joinedIndexer
}

var _ cache.SharedIndexInformer = (*joinedInformer)(nil)

func (j *joinedInformer) AddEventHandler(handler cache.ResourceEventHandler) (cache.ResourceEventHandlerRegistration, error) {
	return j.register(func(part cache.SharedIndexInformer) (cache.ResourceEventHandlerRegistration, error) {
		return part.AddEventHandler(handler)
	})
}

func (j *joinedInformer) AddEventHandlerWithResyncPeriod(
	handler cache.ResourceEventHandler, period time.Duration,
) (cache.ResourceEventHandlerRegistration, error) {
	return j.AddEventHandlerWithOptions(handler, cache.HandlerOptions{ResyncPeriod: &period})
}

func (j *joinedInformer) AddEventHandlerWithOptions(
	handler cache.ResourceEventHandler, options cache.HandlerOptions,
) (cache.ResourceEventHandlerRegistration, error) {
	return j.register(func(part cache.SharedIndexInformer) (cache.ResourceEventHandlerRegistration, error) {
		return part.AddEventHandlerWithOptions(handler, options)
	})
}

func (j *joinedInformer) register(
	add func(part cache.SharedIndexInformer) (cache.ResourceEventHandlerRegistration, error),
) (cache.ResourceEventHandlerRegistration, error) {
	all := &joinedRegistration{informer: j}
	for _, part := range j.parts {
		one, err := add(part)
		if err != nil {
			return nil, err
		}
		all.parts = append(all.parts, one)
	}
	return all, nil
}

func (j *joinedInformer) RemoveEventHandler(registration cache.ResourceEventHandlerRegistration) error {
	all, ok := registration.(*joinedRegistration)
	if !ok || all.informer != j {
		return errors.New("removing an event handler: it belongs to another informer")
	}
	errs := make([]error, len(j.parts))
	for i, part := range j.parts {
		errs[i] = part.RemoveEventHandler(all.parts[i])
	}
	return errors.Join(errs...)
}

func (j *joinedInformer) AddIndexers(indexers cache.Indexers) error {
	return each(j.parts, func(part cache.SharedIndexInformer) error { return part.AddIndexers(indexers) })
}

func (j *joinedInformer) SetTransform(f cache.TransformFunc) error {
	return each(j.parts, func(part cache.SharedIndexInformer) error { return part.SetTransform(f) })
}

func (j *joinedInformer) SetWatchErrorHandler(handler cache.WatchErrorHandler) error {
	return j.SetWatchErrorHandlerWithContext(func(_ context.Context, r *cache.Reflector, err error) { handler(r, err) })
}

func (j *joinedInformer) SetWatchErrorHandlerWithContext(handler cache.WatchErrorHandlerWithContext) error {
	return each(j.parts, func(part cache.SharedIndexInformer) error { return part.SetWatchErrorHandlerWithContext(handler) })
}

func (j *joinedInformer) GetStore() cache.Store           { return j.indexer }
func (j *joinedInformer) GetIndexer() cache.Indexer       { return j.indexer }
func (j *joinedInformer) GetController() cache.Controller { return j }

func (j *joinedInformer) HasSynced() bool { return allSynced(j.parts) }

func (j *joinedInformer) HasSyncedChecker() cache.DoneChecker { return joinCheckers(j.parts) }

// LastSyncResourceVersion returns "", because each namespace has its own.
func (*joinedInformer) LastSyncResourceVersion() string { return "" }

func (j *joinedInformer) IsStopped() bool {
	return slices.ContainsFunc(j.parts, cache.SharedIndexInformer.IsStopped)
}

func (j *joinedInformer) Run(stop <-chan struct{}) { j.RunWithContext(wait.ContextForChannel(stop)) }

func (j *joinedInformer) RunWithContext(ctx context.Context) {
	var running sync.WaitGroup
	for _, part := range j.parts {
		running.Go(func() { part.RunWithContext(ctx) })
	}
	running.Wait()
}

// joinedRegistration is a handler's registration with a joinedInformer.
type joinedRegistration struct {
	informer *joinedInformer
	parts    []cache.ResourceEventHandlerRegistration
}

func (r *joinedRegistration) HasSynced() bool { return allSynced(r.parts) }

func (r *joinedRegistration) HasSyncedChecker() cache.DoneChecker { return joinCheckers(r.parts) }

// syncer is an informer or a registration.
type syncer interface {
	HasSynced() bool
	HasSyncedChecker() cache.DoneChecker
}

func allSynced[S syncer](parts []S) bool {
	return !slices.ContainsFunc(parts, func(part S) bool { return !part.HasSynced() })
}

// joinedChecker is done once all its parts are.
type joinedChecker struct {
	name string
	done chan struct{}
}

// joinCheckers starts a goroutine that exits once all parts have synced. The controllers poll HasSynced instead.
func joinCheckers[S syncer](parts []S) cache.DoneChecker {
	c := joinedChecker{name: parts[0].HasSyncedChecker().Name(), done: make(chan struct{})}
	go func() {
		for _, part := range parts {
			<-part.HasSyncedChecker().Done()
		}
		close(c.done)
	}()
	return c
}

func (c joinedChecker) Name() string          { return c.name }
func (c joinedChecker) Done() <-chan struct{} { return c.done }

func each[P any](parts []P, f func(part P) error) error {
	errs := make([]error, len(parts))
	for i, part := range parts {
		errs[i] = f(part)
	}
	return errors.Join(errs...)
}
