// SPDX-License-Identifier: Apache-2.0

package vcjob

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/clock"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/bus"
	"github.com/drover-dev/drover/internal/controller/gate"
	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/vcjob"
	"github.com/drover-dev/drover/internal/core/vcjob/plugin"
	"github.com/drover-dev/drover/internal/kubeclient/droverclient"
	"github.com/drover-dev/drover/internal/kubeclient/volcano/client"
)

const (
	defaultWorkers = 48
	// A sync reads all pods of its Job, so pod events sync a Job of more than wideJobPods at most once per wideSyncPeriod.
	wideJobPods    = 32
	wideSyncPeriod = 100 * time.Millisecond
	// statusDelay is how long changes of counters and messages are coalesced. They are at most one second late.
	statusDelay = time.Second - wideSyncPeriod
)

// Config configures a Controller. The zero value of each field means its default.
type Config struct {
	// Workers is the number of Jobs to reconcile concurrently; default 48, growing with the request limit.
	Workers int
	elastic bool // Workers has its default
	// Options are passed to every decision; default vcjob.DefaultOptions.
	Options vcjob.Options
	// Admission is required with Options.Own.
	Admission Admission
	// Gate checks start conditions, and is shared with the Job controller; default: one for Volcano Jobs alone.
	Gate *gate.Gate
}

// Validate returns an error for invalid settings.
func (c Config) Validate() error {
	if c.Workers < 0 {
		return fmt.Errorf("workers: %d is negative", c.Workers)
	}
	if c.Options.Own && c.Admission == nil {
		return errors.New("admission: required unless Volcano's scheduler admits PodGroups")
	}
	return nil
}

// Controller reconciles Volcano Jobs.
type Controller struct {
	cfg    Config
	api    apiServer
	events reconcile.EventSink
	clock  clock.WithTicker
	log    *slog.Logger
	// generateKeys generates the key pair of the ssh plugin.
	generateKeys func() (plugin.Keys, error)

	jobs       cache.Indexer // by namespace and name
	pods       cache.Indexer // with informers.PodIndexers
	groups     cache.Indexer // by namespace and name
	commands   cache.Indexer // with informers.CommandIndexers
	queues     cache.Indexer // by name
	priorities cache.Indexer // by name
	natives    cache.Indexer // Kubernetes PodGroups by namespace and name; nil without native gang scheduling
	synced     []cache.InformerSynced
	caches     *informers.VolcanoCaches

	queue   reconcile.Queue
	ttl     *reconcile.TTL[*batch.Job]
	states  reconcile.States[types.UID, jobState]
	deleted *informers.DeletedJobs
	runner  *reconcile.Runner
}

// New returns a Controller. It starts nothing; the caller starts the informers of kubeCaches.
func New(cfg Config, kube kubernetes.Interface, vc *client.Client, kubeCaches *informers.KubeCaches, caches *informers.VolcanoCaches, events reconcile.EventSink, c clock.WithTicker, log *slog.Logger) (*Controller, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("configuring the Volcano Job controller: %w", err)
	}
	registerMetrics()
	if cfg.Gate == nil {
		cfg.Gate = gate.New(kube, c)
	}
	vj := newController(cfg, apiClient{kube, vc}, events, c, log)
	vj.ttl.Recorded = gate.AndByDependents(recordedByOwner(vc, droverclient.Histories(kube).Get), cfg.Gate)
	pods := kubeCaches.Pods()
	if _, exists := pods.GetIndexer().GetIndexers()[informers.PodsOfJob]; !exists {
		if err := pods.AddIndexers(informers.PodIndexers); err != nil {
			return nil, fmt.Errorf("indexing pods: %w", err)
		}
	}
	var slim informers.CacheTransformer
	jobs, groups, commands, queues := caches.Jobs, caches.Groups, caches.Commands, caches.Queues
	priorities := kubeCaches.PriorityClasses()
	vj.caches, vj.deleted = caches, caches.DeletedJobs
	if cfg.Options.Native {
		natives := kubeCaches.PodGroups()
		vj.natives = natives.GetIndexer()
		vj.synced = append(vj.synced, natives.HasSynced)
	}
	vj.jobs, vj.pods, vj.groups, vj.commands = jobs.GetIndexer(), pods.GetIndexer(), groups.GetIndexer(), commands.GetIndexer()
	vj.queues, vj.priorities = queues.GetIndexer(), priorities.GetIndexer()
	vj.attachGate(vc, jobs.HasSynced)
	errs := []error{pods.SetTransform(slim.Pod), jobs.AddIndexers(gate.Indexers())}
	watch := func(informer cache.SharedIndexInformer, handler cache.ResourceEventHandler) {
		registration, err := informer.AddEventHandler(handler)
		if err == nil {
			vj.synced = append(vj.synced, registration.HasSynced)
		}
		errs = append(errs, err)
	}
	watch(jobs, reconcile.HandlerOf(vj.jobAdded, vj.jobUpdated, vj.jobDeleted))
	watch(pods, reconcile.HandlerOf(vj.podAdded, vj.podUpdated, vj.podDeleted))
	watch(groups, reconcile.HandlerOf(vj.groupChanged, vj.groupUpdated, vj.groupDeleted))
	watch(commands, reconcile.HandlerOf(vj.commandAdded, func(_, c *bus.Command) { vj.commandAdded(c) }, vj.commandAdded))
	watch(queues, reconcile.HandlerOf(vj.queueChanged, vj.queueUpdated, vj.queueChanged))
	vj.synced = append(vj.synced, priorities.HasSynced)
	if err := errors.Join(errs...); err != nil {
		return nil, fmt.Errorf("watching for the Volcano Job controller: %w", err)
	}
	return vj, nil
}

func newController(cfg Config, api apiServer, events reconcile.EventSink, clk clock.WithTicker, log *slog.Logger) *Controller {
	cfg.Workers, cfg.elastic = cmp.Or(cfg.Workers, defaultWorkers), cfg.Workers == 0
	cfg.Options.MaxPerStep = cmp.Or(cfg.Options.MaxPerStep, vcjob.DefaultOptions().MaxPerStep)
	c := &Controller{
		cfg: cfg, api: api, events: events, clock: clk, log: log, generateKeys: newSSHKeys,
		queue:   reconcile.NewFairQueue("vcjob", cfg.Workers, clk),
		runner:  reconcile.NewRunner(log),
		deleted: informers.NewDeletedJobs(),
	}
	if cfg.Admission != nil {
		cfg.Admission.OnDecision(c.queue.Add)
	}
	c.ttl = &reconcile.TTL[*batch.Job]{
		Queue: reconcile.NewFairQueue("vcjob_ttl", max(1, cfg.Workers/4), clk), Clock: clk, Log: log,
		Expiry: vcjob.Expiry, Cached: c.cachedJob, Get: api.Job, Delete: api.DeleteJob,
	}
	return c
}

// Run reconciles Jobs until ctx is canceled, and returns when all its goroutines have exited.
func (c *Controller) Run(ctx context.Context) error {
	return c.runner.Run(ctx, reconcile.Spec{
		Informers: c.caches.Run,
		Synced:    c.synced,
		Loops:     []reconcile.Loop{{Queue: c.queue, Sync: c.syncJob, Elastic: c.cfg.elastic}, c.ttl.Loop()},
	})
}

// Ready is closed once the caches have synced.
func (c *Controller) Ready() <-chan struct{} { return c.runner.Ready() }

// cachedJob returns the Job with that key, or nil.
func (c *Controller) cachedJob(key string) (*batch.Job, error) {
	o, exists, err := c.jobs.GetByKey(key)
	if err != nil || !exists {
		return nil, err
	}
	return o.(*batch.Job), nil
}
