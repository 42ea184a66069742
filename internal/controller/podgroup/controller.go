// SPDX-License-Identifier: Apache-2.0

package podgroup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/clock"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/kubeclient/volcano/client"
)

const workers = 5

// Config configures a Controller.
type Config struct {
	// SchedulerName selects the pods. The default is "volcano".
	SchedulerName string
}

// Controller creates the PodGroups of plain pods.
type Controller struct {
	schedulerName string
	api           api
	events        reconcile.EventSink
	log           *slog.Logger
	runner        *reconcile.Runner
	spec          reconcile.Spec

	pods   cache.Indexer // with informers.PodsOfGroup
	groups cache.Indexer
	sets   []cache.Indexer // ReplicaSets and StatefulSets
	// setCaches is not shared, so that sets are watched only where Volcano's CRDs exist.
	setCaches *informers.KubeCaches

	queue     reconcile.Queue // pods
	emptySets reconcile.Queue
}

// New returns a Controller. The caller starts kubeCaches.
func New(cfg Config, kube kubernetes.Interface, vc *client.Client, kubeCaches *informers.KubeCaches, caches *informers.VolcanoCaches,
	events reconcile.EventSink, clk clock.WithTicker, log *slog.Logger,
) (*Controller, error) {
	pods := kubeCaches.Pods()
	c := &Controller{
		schedulerName: cmp.Or(cfg.SchedulerName, batch.DefaultSchedulerName), api: apiClient{kube, vc}, events: events, log: log,
		runner: reconcile.NewRunner(log), pods: pods.GetIndexer(), groups: caches.Groups.GetIndexer(), setCaches: kubeCaches.Unshared(),
		queue: reconcile.NewFairQueue("podgroup", workers, clk), emptySets: reconcile.NewFairQueue("podgroup_sets", 1, clk),
	}
	c.spec = reconcile.Spec{Informers: caches.Run, Loops: []reconcile.Loop{{Queue: c.queue, Sync: c.syncPod}, {Queue: c.emptySets, Sync: c.syncEmptySet}}}
	var transformer informers.CacheTransformer
	err := errors.Join(informers.IndexByGroup(pods), pods.SetTransform(transformer.Pod),
		c.spec.Watch(caches.Groups, reconcile.HandlerOf(c.groupAdded, func(_, _ *scheduling.PodGroup) {}, c.groupDeleted)),
		c.spec.Watch(pods, reconcile.HandlerOf(c.podChanged, func(_, p *corev1.Pod) { c.podChanged(p) }, func(*corev1.Pod) {})))
	for _, sets := range []cache.SharedIndexInformer{c.setCaches.ReplicaSets(), c.setCaches.StatefulSets()} {
		c.sets = append(c.sets, sets.GetIndexer())
		err = errors.Join(err, sets.SetTransform(trimSet),
			c.spec.Watch(sets, reconcile.HandlerOf(c.setChanged, func(_, s metav1.Object) { c.setChanged(s) }, func(metav1.Object) {})))
	}
	if err != nil {
		return nil, fmt.Errorf("setting up the podgroup controller's informers: %w", err)
	}
	return c, nil
}

// Run reconciles until ctx is canceled.
func (c *Controller) Run(ctx context.Context) error {
	c.setCaches.Start(ctx.Done())
	defer c.setCaches.Shutdown()
	return c.runner.Run(ctx, c.spec)
}

// Ready is closed once the caches have synced.
func (c *Controller) Ready() <-chan struct{} { return c.runner.Ready() }

// group returns a cached PodGroup, or nil.
func (c *Controller) group(key string) *scheduling.PodGroup {
	o, _, _ := c.groups.GetByKey(key) // informer stores return no errors
	g, _ := o.(*scheduling.PodGroup)
	return g
}
