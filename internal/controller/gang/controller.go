// SPDX-License-Identifier: Apache-2.0

package gang

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	schedulingv1beta1 "k8s.io/api/scheduling/v1beta1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/clock"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/kubeclient/volcano/client"
)

const (
	workers = 16
	// passKey is the only key of the admission queue.
	passKey = "queues"
)

// Config configures a Controller.
type Config struct {
	// Native is true if kube-scheduler binds the gangs of Volcano Jobs through Kubernetes PodGroups.
	Native bool
	// Overcommit is the multiple of the cluster's capacity that may be admitted; 0 disables the capacity check.
	Overcommit float64
}

// lister is a cache that may lack the permission to read its resource.
type lister[T any] interface {
	List() (objects []T, complete bool)
}

// Controller admits PodGroups and writes their status.
type Controller struct {
	cfg    Config
	api    api
	events reconcile.EventSink
	clock  clock.WithTicker
	log    *slog.Logger
	slots  *reconcile.Slots
	runner *reconcile.Runner
	spec   reconcile.Spec

	groups, queues, jobs, priorities cache.Indexer
	pods                             cache.Indexer // with informers.PodsOfGroup
	natives                          cache.Indexer // Kubernetes PodGroups; nil unless cfg.Native
	nodes                            lister[*corev1.Node]
	quotas                           lister[*corev1.ResourceQuota]
	limitRanges                      lister[*corev1.LimitRange]

	passes reconcile.Queue
	queue  reconcile.Queue // PodGroups by "namespace/name"
	states reconcile.States[types.UID, groupState]
	// contended is true while a PodGroup could use freed resources. Otherwise freeing them needs no pass.
	contended atomic.Bool
	// defaultsVersion counts changes to PriorityClasses and LimitRanges.
	defaultsVersion atomic.Int64
	nextPass        time.Time // used only by the admission pass
}

// New returns a Controller. The caller starts kubeCaches.
func New(cfg Config, kube kubernetes.Interface, vc *client.Client, kubeCaches *informers.KubeCaches, caches *informers.VolcanoCaches,
	events reconcile.EventSink, clk clock.WithTicker, log *slog.Logger,
) (*Controller, error) {
	pods, priorities := kubeCaches.Pods(), kubeCaches.PriorityClasses()
	nodes, quotas, limitRanges := kubeCaches.NodeCapacities(), kubeCaches.ResourceQuotas(), kubeCaches.LimitRanges()
	c := &Controller{
		cfg: cfg, api: apiClient{kube, vc}, events: events, clock: clk, log: log,
		slots: reconcile.NewSlots(reconcile.MaxRequests), runner: reconcile.NewRunner(log),
		groups: caches.Groups.GetIndexer(), queues: caches.Queues.GetIndexer(), jobs: caches.Jobs.GetIndexer(),
		pods: pods.GetIndexer(), priorities: priorities.GetIndexer(), nodes: nodes, quotas: quotas, limitRanges: limitRanges,
		passes: reconcile.NewFairQueue("gang_admission", 1, clk), queue: reconcile.NewFairQueue("gang", workers, clk),
	}
	c.spec = reconcile.Spec{
		Informers: func(ctx context.Context, running *sync.WaitGroup) {
			caches.Run(ctx, running)
			nodes.Run(ctx, running)
			quotas.Run(ctx, running)
			limitRanges.Run(ctx, running)
		},
		Synced: []cache.InformerSynced{nodes.Settled, quotas.Settled, limitRanges.Settled},
		Loops:  []reconcile.Loop{{Queue: c.passes, Sync: c.admit}, {Queue: c.queue, Sync: c.sync}},
	}
	var transformer informers.CacheTransformer
	err := errors.Join(
		informers.IndexByGroup(pods), pods.SetTransform(transformer.Pod),
		c.spec.Watch(caches.Groups, reconcile.HandlerOf(c.groupAdded, c.groupUpdated, func(*scheduling.PodGroup) { c.requestPass() })),
		c.spec.Watch(caches.Queues, onChange(c.requestPass, queueChanged)),
		c.spec.Watch(caches.Jobs, reconcile.HandlerOf(c.jobAdded, c.jobUpdated, func(*batch.Job) { c.resourcesFreed() })),
		c.spec.Watch(pods, reconcile.HandlerOf(c.podChanged, c.podUpdated, c.podChanged)),
		c.spec.Watch(priorities, onChange(c.defaultsChanged, versionChanged)),
		nodes.Watch(onChange(c.requestPass, nodeChanged), log, "gangs are admitted without checking the cluster's capacity"),
		quotas.Watch(onChange(c.resourcesFreed, versionChanged), log, "gangs are admitted without checking ResourceQuotas"),
		limitRanges.Watch(onChange(c.defaultsChanged, versionChanged), log, "gang admission ignores default requests from LimitRanges"),
	)
	if cfg.Native {
		natives := kubeCaches.PodGroups()
		c.natives = natives.GetIndexer()
		err = errors.Join(err, natives.AddIndexers(cache.Indexers{informers.NativesOfGroup: nativesByGroup}),
			c.spec.Watch(natives, reconcile.HandlerOf(c.nativeChanged, func(_, n *schedulingv1beta1.PodGroup) { c.nativeChanged(n) }, c.nativeChanged)))
	}
	if err != nil {
		return nil, fmt.Errorf("setting up the gang controller's informers: %w", err)
	}
	return c, nil
}

// Run reconciles until ctx is canceled.
func (c *Controller) Run(ctx context.Context) error { return c.runner.Run(ctx, c.spec) }

// Ready is closed once the caches have synced.
func (c *Controller) Ready() <-chan struct{} { return c.runner.Ready() }

// cached returns the object with that key, or nil.
func cached[T any](store cache.Store, key string) *T {
	o, _, _ := store.GetByKey(key) // informer stores return no errors
	object, _ := o.(*T)
	return object
}

// indexed returns the objects with that value in an index that New has added.
func indexed[T any](indexer cache.Indexer, index, value string) []*T {
	found, _ := indexer.ByIndex(index, value) // fails only for an unknown index
	objects := make([]*T, len(found))
	for i, o := range found {
		objects[i] = o.(*T)
	}
	return objects
}
