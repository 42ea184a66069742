// SPDX-License-Identifier: Apache-2.0

package jobflow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/clock"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/flow"
	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/jobflow"
	"github.com/drover-dev/drover/internal/core/run"
	"github.com/drover-dev/drover/internal/kubeclient/volcano/client"
)

const (
	defaultWorkers = 8
	// statusDelay is how long changes of a Job other than its phase are coalesced.
	statusDelay = time.Second
)

// Config configures a Controller.
type Config struct {
	// Workers is the number of JobFlows to reconcile concurrently; 0 means 8.
	Workers int
}

// Validate returns an error for invalid settings.
func (c Config) Validate() error {
	if c.Workers < 0 {
		return fmt.Errorf("workers: %d is negative", c.Workers)
	}
	return nil
}

// Controller reconciles JobFlows and the status of JobTemplates.
type Controller struct {
	api    flowAPI
	prober prober
	events reconcile.EventSink
	clock  clock.WithTicker
	log    *slog.Logger

	flows     cache.Indexer // with flowIndexers
	templates cache.Indexer // by namespace and name
	jobs      cache.Indexer // with templateIndexers
	pods      cache.Indexer // with informers.PodIndexers
	synced    []cache.InformerSynced
	informers []cache.SharedIndexInformer // that this controller runs itself
	caches    *informers.VolcanoCaches

	queue  reconcile.Queue // JobFlows
	status reconcile.Queue // JobTemplates
	states reconcile.States[types.UID, flowState]
	runner *reconcile.Runner
}

// New returns a Controller. It starts nothing; the caller starts the informers of kubeCaches.
func New(cfg Config, vc *client.Client, kubeCaches *informers.KubeCaches, caches *informers.VolcanoCaches, events reconcile.EventSink, c clock.WithTicker, log *slog.Logger) (*Controller, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("configuring the JobFlow controller: %w", err)
	}
	registerFlowMetrics()
	fc := newController(cfg, flowClient{vc}, newHTTPProber(), events, c, log)
	pods := kubeCaches.Pods()
	if _, exists := pods.GetIndexer().GetIndexers()[informers.PodsOfJob]; !exists {
		if err := pods.AddIndexers(informers.PodIndexers); err != nil {
			return nil, fmt.Errorf("indexing pods: %w", err)
		}
	}
	var slim informers.CacheTransformer
	flows := informers.InNamespaces(caches.Namespaces, func(namespace string) cache.SharedIndexInformer {
		return client.NewInformer(vc.JobFlows(namespace), &flow.JobFlow{}, informers.VolcanoResync, flowIndexers)
	})
	templates := informers.InNamespaces(caches.Namespaces, func(namespace string) cache.SharedIndexInformer {
		return client.NewInformer(vc.JobTemplates(namespace), &flow.JobTemplate{}, informers.VolcanoResync, cache.Indexers{})
	})
	fc.informers, fc.caches = []cache.SharedIndexInformer{flows, templates}, caches
	fc.flows, fc.templates, fc.jobs, fc.pods = flows.GetIndexer(), templates.GetIndexer(), caches.Jobs.GetIndexer(), pods.GetIndexer()
	errs := []error{
		caches.Jobs.AddIndexers(templateIndexers), pods.SetTransform(slim.Pod), flows.SetTransform(slim.DropManagedFields), templates.SetTransform(slim.DropManagedFields),
	}
	watch := func(informer cache.SharedIndexInformer, handler cache.ResourceEventHandler) {
		registration, err := informer.AddEventHandler(handler)
		if err == nil {
			fc.synced = append(fc.synced, registration.HasSynced)
		}
		errs = append(errs, err)
	}
	watch(flows, reconcile.HandlerOf(fc.flowAdded, fc.flowUpdated, fc.flowDeleted))
	watch(templates, reconcile.HandlerOf(fc.templateAdded, func(_, t *flow.JobTemplate) { fc.templateAdded(t) }, func(*flow.JobTemplate) {}))
	watch(caches.Jobs, reconcile.HandlerOf(fc.jobAdded, fc.jobUpdated, fc.jobDeleted))
	fc.synced = append(fc.synced, pods.HasSynced)
	if err := errors.Join(errs...); err != nil {
		return nil, fmt.Errorf("watching for the JobFlow controller: %w", err)
	}
	return fc, nil
}

func newController(cfg Config, api flowAPI, p prober, events reconcile.EventSink, c clock.WithTicker, log *slog.Logger) *Controller {
	return &Controller{
		api: api, prober: p, events: events, clock: c, log: log,
		queue:  reconcile.NewFairQueue("jobflow", cmp.Or(cfg.Workers, defaultWorkers), c),
		status: reconcile.NewFairQueue("jobtemplate", 1, c),
		runner: reconcile.NewRunner(log),
	}
}

// Run reconciles JobFlows until ctx is canceled, and returns when all its goroutines have exited.
func (c *Controller) Run(ctx context.Context) error {
	return c.runner.Run(ctx, reconcile.Spec{
		Informers: c.runInformers,
		Synced:    c.synced,
		Loops:     []reconcile.Loop{{Queue: c.queue, Sync: c.syncFlow}, {Queue: c.status, Sync: c.syncTemplate}},
	})
}

func (c *Controller) runInformers(ctx context.Context, running *sync.WaitGroup) {
	c.caches.Run(ctx, running)
	for _, informer := range c.informers {
		running.Go(func() { informers.Follow(ctx, informer) })
	}
}

// Ready is closed once the caches have synced.
func (c *Controller) Ready() <-chan struct{} { return c.runner.Ready() }

// Index names. JobFlows are indexed by the "namespace/name" of each step's JobTemplate and Job, and Jobs by the "namespace.name" of
// their JobTemplate.
const (
	flowsOfTemplate = "template"
	flowsOfJob      = "job"
	jobsOfTemplate  = "template"
)

var flowIndexers = cache.Indexers{
	flowsOfTemplate: func(o any) ([]string, error) {
		f := o.(*flow.JobFlow)
		return entryKeys(f, func(entry string) string { return entry }), nil
	},
	flowsOfJob: func(o any) ([]string, error) {
		f := o.(*flow.JobFlow)
		return entryKeys(f, func(entry string) string { return jobflow.JobName(f.Name, entry) }), nil
	},
}

func entryKeys(f *flow.JobFlow, name func(entry string) string) []string {
	keys := make([]string, len(f.Spec.Flows))
	for i := range f.Spec.Flows {
		keys[i] = f.Namespace + "/" + name(f.Spec.Flows[i].Name)
	}
	return keys
}

var templateIndexers = cache.Indexers{
	jobsOfTemplate: func(o any) ([]string, error) {
		if key := jobflow.TemplateOf(o.(*batch.Job)); key != "" {
			return []string{key}, nil
		}
		return nil, nil
	},
}

// The event handlers only enqueue keys and record the last state of deleted Jobs.

func (c *Controller) flowAdded(f *flow.JobFlow) { c.queue.Add(reconcile.KeyOf(f)) }

func (c *Controller) flowUpdated(before, after *flow.JobFlow) {
	if reconcile.SameVersion(before, after) {
		return
	}
	if state := c.states.Get(after.UID); state == nil || !state.flow.IsOwnWrite(after) {
		c.queue.Add(reconcile.KeyOf(after))
	}
}

func (c *Controller) flowDeleted(f *flow.JobFlow) { c.states.Delete(f.UID) }

func (c *Controller) templateAdded(t *flow.JobTemplate) {
	c.status.Add(reconcile.KeyOf(t))
	for _, f := range c.flowsByIndex(flowsOfTemplate, reconcile.KeyOf(t)) {
		c.queue.Add(reconcile.KeyOf(f))
	}
}

func (c *Controller) flowsByIndex(index, key string) []*flow.JobFlow {
	found, err := c.flows.ByIndex(index, key)
	if err != nil {
		c.log.Error("Listing JobFlows from the cache failed", "index", index, "err", err)
	}
	flows := make([]*flow.JobFlow, len(found))
	for i, o := range found {
		flows[i] = o.(*flow.JobFlow)
	}
	return flows
}

// flowOf returns the key of the JobFlow that controls j, or "".
func flowOf(j *batch.Job) string {
	if ref := run.OwnerOf(j); ref.Kind == run.KindJobFlow {
		return j.Namespace + "/" + ref.Name
	}
	return ""
}

func (c *Controller) jobAdded(j *batch.Job) {
	if key := flowOf(j); key != "" {
		c.queue.Add(key)
	}
	c.enqueueTemplate(j)
}

func (c *Controller) jobUpdated(before, after *batch.Job) {
	key := flowOf(after)
	if key == "" || reconcile.SameVersion(before, after) {
		return
	}
	if before.Status.State.Phase != after.Status.State.Phase || (before.DeletionTimestamp == nil) != (after.DeletionTimestamp == nil) {
		c.queue.Add(key)
		return
	}
	c.queue.AddAfter(key, statusDelay)
}

func (c *Controller) jobDeleted(j *batch.Job) {
	// All flows with a step of this name, not only the owner: the Job may have been orphaned, or have blocked another flow's Job.
	for _, f := range c.flowsByIndex(flowsOfJob, reconcile.KeyOf(j)) {
		if state := c.states.Get(f.UID); state != nil {
			state.noteGone(j, c.clock.Now())
		}
		c.queue.Add(reconcile.KeyOf(f))
	}
	c.enqueueTemplate(j)
}

// enqueueTemplate enqueues the JobTemplate from which j was created.
func (c *Controller) enqueueTemplate(j *batch.Job) {
	namespace := j.Namespace + "."
	if of := jobflow.TemplateOf(j); len(of) > len(namespace) && of[:len(namespace)] == namespace {
		c.status.Add(j.Namespace + "/" + of[len(namespace):])
	}
}
