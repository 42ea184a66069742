// SPDX-License-Identifier: Apache-2.0

package informers

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/resourceversion"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/apimachinery/pkg/watch"
	batchinformers "k8s.io/client-go/informers/batch/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
)

const (
	// bookmarkWatchSeconds makes the API server send a bookmark after about a second: it does so 2 s before a watch times out.
	bookmarkWatchSeconds = 3
	// confirmTimeout bounds Confirm, and confirmPoll is how often it checks a cache.
	confirmTimeout = 10 * time.Second
	confirmPoll    = 5 * time.Millisecond
	// absentName selects no object, so that a list returns only the current resource version.
	absentName = "metadata.name=drover-absent"
)

// Standby follows pods, Jobs and CronJobs while another replica leads, so that a takeover need not list them. Its informers have no
// handlers or indexes. The controllers add those, and after Deliver receive the whole cache as at a start.
type Standby struct {
	namespaces []string
	resources  map[string]standbyResource
	stop       context.CancelFunc
	stopped    <-chan struct{}
	delivering chan struct{} // closed by Deliver
	running    sync.WaitGroup
}

type standbyResource struct {
	informer cache.SharedIndexInformer
	version  func(ctx context.Context, namespace string) (string, error)
	watch    func(ctx context.Context, namespace string, opts metav1.ListOptions) (watch.Interface, error)
}

type listObject interface {
	metav1.ListInterface
	runtime.Object
}

func standbyResourceOf[L listObject, C ListWatcher[L]](informer cache.SharedIndexInformer, client func(string) C) standbyResource {
	return standbyResource{
		informer: informer,
		version: func(ctx context.Context, namespace string) (string, error) {
			if namespace == metav1.NamespaceAll {
				namespace = metav1.NamespaceDefault // versions are not per namespace, and this reads one key
			}
			list, err := client(namespace).List(ctx, metav1.ListOptions{FieldSelector: absentName})
			if err != nil {
				return "", err
			}
			return list.GetResourceVersion(), nil
		},
		watch: func(ctx context.Context, namespace string, opts metav1.ListOptions) (watch.Interface, error) {
			return client(namespace).Watch(ctx, opts)
		},
	}
}

// StartStandby starts the caches of the Job controller, the CronJob controller or both. The caller must call Stop.
func StartStandby(ctx context.Context, client kubernetes.Interface, resync time.Duration, namespaces []string, jobs, cronJobs bool) (*Standby, error) {
	s := &Standby{namespaces: namespaces, resources: map[string]standbyResource{}, delivering: make(chan struct{})}
	var slim CacheTransformer
	var errs []error
	create := func(newInformer newInformerFunc, transform cache.TransformFunc) cache.SharedIndexInformer {
		informer := InNamespaces(namespaces, func(namespace string) cache.SharedIndexInformer {
			part := newInformer(client, namespace, resync, cache.Indexers{})
			errs = append(errs, part.SetWatchErrorHandlerWithContext(func(ctx context.Context, r *cache.Reflector, err error) {
				if part.HasSynced() { // otherwise no leader uses it, and the leader reports missing permissions with their fix
					cache.DefaultWatchErrorHandler(ctx, r, err)
				}
			}))
			return part
		})
		errs = append(errs, informer.SetTransform(transform))
		return informer
	}
	if jobs {
		s.resources["pods"] = standbyResourceOf[*corev1.PodList](create(newPodInformer, slim.Pod), client.CoreV1().Pods)
	}
	if jobs || cronJobs {
		s.resources["jobs"] = standbyResourceOf[*batchv1.JobList](create(batchinformers.NewJobInformer, slim.Job), client.BatchV1().Jobs)
	}
	if cronJobs {
		informer := create(newCronJobInformer, slim.CronJob)
		s.resources["cronjobs"] = standbyResourceOf[*batchv1.CronJobList](informer, client.BatchV1().CronJobs)
	}
	if err := errors.Join(errs...); err != nil {
		return nil, fmt.Errorf("setting cache transforms: %w", err)
	}
	ctx, s.stop = context.WithCancel(ctx)
	s.stopped = ctx.Done()
	for _, r := range s.resources {
		s.running.Go(func() { Follow(ctx, r.informer) })
	}
	return s, nil
}

// Deliver lets the handlers run. They wait for it, so that none sees a controller that is still being built. Call it once.
func (s *Standby) Deliver() { close(s.delivering) }

// awaitDelivery returns false if the informers are stopped before Deliver.
func (s *Standby) awaitDelivery() bool {
	select {
	case <-s.delivering:
		return true
	case <-s.stopped:
		return false
	}
}

// Stop stops the informers. It can be called repeatedly.
func (s *Standby) Stop() {
	s.stop()
	s.running.Wait()
}

// Size returns the number of cached objects, or 0 unless all caches have synced for exactly these namespaces.
func (s *Standby) Size(namespaces []string) (n int) {
	for _, r := range s.resources {
		if !r.informer.HasSynced() || !slices.Equal(namespaces, s.namespaces) {
			return 0
		}
		n += len(r.informer.GetStore().ListKeys())
	}
	return n
}

// Confirm returns nil once the caches show every write that was made before the call. A watch can lag or be dead without an error,
// and a leader that missed its predecessor's last writes would repeat them.
func (s *Standby) Confirm(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	group, ctx := errgroup.WithContext(ctx)
	namespaces := s.namespaces
	if len(namespaces) == 0 {
		namespaces = []string{metav1.NamespaceAll}
	}
	for name, r := range s.resources {
		for _, namespace := range namespaces {
			group.Go(func() error {
				if err := r.confirm(ctx, namespace); err != nil {
					return fmt.Errorf("%s: %w", name, err)
				}
				return nil
			})
		}
	}
	return group.Wait()
}

func (r standbyResource) confirm(ctx context.Context, namespace string) error {
	current, err := r.version(ctx, namespace)
	if err != nil {
		return fmt.Errorf("reading the current resource version: %w", err)
	}
	seen := func() string { return SeenVersion(r.informer.GetIndexer(), namespace) }
	needed, err := r.lastChange(ctx, namespace, seen(), current)
	if err != nil {
		return err
	}
	err = wait.PollUntilContextCancel(ctx, confirmPoll, true, func(context.Context) (bool, error) { return hasReached(seen(), needed), nil })
	if err != nil {
		return fmt.Errorf("the cache is at resource version %s, not %s: %w", seen(), needed, err)
	}
	return nil
}

// lastChange returns the version of the last change up to current, or from if there is none after that. A cache cannot simply be
// compared with current, which also advances with the writes to other resources.
func (r standbyResource) lastChange(ctx context.Context, namespace, from, current string) (string, error) {
	if hasReached(from, current) {
		return from, nil
	}
	events, err := r.watch(ctx, namespace, metav1.ListOptions{ResourceVersion: from, AllowWatchBookmarks: true, TimeoutSeconds: new(int64(bookmarkWatchSeconds))})
	if err != nil {
		return "", fmt.Errorf("watching from resource version %s: %w", from, err)
	}
	defer events.Stop()
	for event := range events.ResultChan() {
		o, err := meta.Accessor(event.Object)
		if err != nil { // a Status, such as for an expired version
			break
		}
		if event.Type != watch.Bookmark {
			from = o.GetResourceVersion()
		}
		if hasReached(o.GetResourceVersion(), current) {
			return from, nil
		}
	}
	return "", fmt.Errorf("a watch has not reached resource version %s", current)
}

func hasReached(version, wanted string) bool {
	n, err := resourceversion.CompareResourceVersion(version, wanted)
	return err == nil && n >= 0
}

// informer returns the running informer of a resource, or nil. s may be nil.
func (s *Standby) informer(resource string) cache.SharedIndexInformer {
	if s == nil || s.resources[resource].informer == nil {
		return nil
	}
	return runningInformer{s.resources[resource].informer, s}
}

// runningInformer is an informer that a Standby runs, with the transform that the controllers would set.
type runningInformer struct {
	cache.SharedIndexInformer

	standby *Standby
}

// AddEventHandler adds a handler that waits for Standby.Deliver.
func (i runningInformer) AddEventHandler(handler cache.ResourceEventHandler) (cache.ResourceEventHandlerRegistration, error) {
	deliver := func(call func()) {
		if i.standby.awaitDelivery() {
			call()
		}
	}
	return i.SharedIndexInformer.AddEventHandler(cache.ResourceEventHandlerDetailedFuncs{
		AddFunc:    func(obj any, initial bool) { deliver(func() { handler.OnAdd(obj, initial) }) },
		UpdateFunc: func(before, after any) { deliver(func() { handler.OnUpdate(before, after) }) },
		DeleteFunc: func(obj any) { deliver(func() { handler.OnDelete(obj) }) },
	})
}

// SetTransform does nothing.
func (runningInformer) SetTransform(cache.TransformFunc) error { return nil }

// RunWithContext waits until ctx is canceled.
func (runningInformer) RunWithContext(ctx context.Context) { <-ctx.Done() }
