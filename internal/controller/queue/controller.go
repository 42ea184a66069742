// SPDX-License-Identifier: Apache-2.0

package queue

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/clock"

	"github.com/drover-dev/drover/internal/apis/volcano/bus"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/kubeclient/volcano/client"
)

const workers = 5

// Controller reconciles Volcano queues.
type Controller struct {
	api    api
	events reconcile.EventSink
	log    *slog.Logger
	runner *reconcile.Runner
	spec   reconcile.Spec

	queues, groups, commands cache.Indexer
	pods                     cache.Indexer // with informers.PodsOfGroup; nil if Volcano's scheduler writes status.allocated
	queue                    reconcile.Queue
	states                   reconcile.States[string, queueState]
}

type queueState struct {
	overlay  reconcile.Overlay[*scheduling.Queue]
	commands reconcile.Overlay[*bus.Command]
}

// New returns a Controller. The caller starts kubeCaches, which is nil if Volcano's scheduler writes status.allocated.
func New(vc *client.Client, kubeCaches *informers.KubeCaches, caches *informers.VolcanoCaches, events reconcile.EventSink,
	clk clock.WithTicker, log *slog.Logger,
) (*Controller, error) {
	registerQueueMetrics()
	c := &Controller{
		api: apiClient{vc}, events: events, log: log, runner: reconcile.NewRunner(log), queue: reconcile.NewFairQueue("volcano_queue", workers, clk),
		queues: caches.Queues.GetIndexer(), groups: caches.Groups.GetIndexer(), commands: caches.Commands.GetIndexer(),
	}
	c.spec = reconcile.Spec{Informers: caches.Run, Loops: []reconcile.Loop{{Queue: c.queue, Sync: c.sync}}}
	err := errors.Join(
		c.spec.Watch(caches.Queues, reconcile.HandlerOf(c.queueAdded, c.queueUpdated, c.queueDeleted)),
		c.spec.Watch(caches.Groups, reconcile.HandlerOf(c.groupChanged, c.groupUpdated, c.groupDeleted)),
		c.spec.Watch(caches.Commands, reconcile.HandlerOf(c.commandChanged, func(_, cmd *bus.Command) { c.commandChanged(cmd) }, c.commandChanged)))
	if kubeCaches != nil {
		var transformer informers.CacheTransformer
		pods := kubeCaches.Pods()
		c.pods = pods.GetIndexer()
		err = errors.Join(err, informers.IndexByGroup(pods), pods.SetTransform(transformer.Pod),
			c.spec.Watch(pods, reconcile.HandlerOf(c.podChanged, c.podUpdated, c.podChanged)))
	}
	if err != nil {
		return nil, fmt.Errorf("setting up the queue controller's informers: %w", err)
	}
	return c, nil
}

// Run reconciles until ctx is canceled.
func (c *Controller) Run(ctx context.Context) error { return c.runner.Run(ctx, c.spec) }

// Ready is closed once the caches have synced.
func (c *Controller) Ready() <-chan struct{} { return c.runner.Ready() }

// cached returns a queue as the cache has it, or nil.
func (c *Controller) cached(name string) *scheduling.Queue {
	o, _, _ := c.queues.GetByKey(name) // informer stores return no errors
	q, _ := o.(*scheduling.Queue)
	return q
}

// newest returns a queue with the controller's own writes, or nil.
func (c *Controller) newest(name string) *scheduling.Queue {
	q := c.cached(name)
	if state := c.states.Get(name); q != nil && state != nil {
		return state.overlay.Newest(q)
	}
	return q
}
