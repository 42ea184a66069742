// SPDX-License-Identifier: Apache-2.0

package job

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/clock"

	"github.com/drover-dev/drover/internal/controller/gate"
	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/job"
)

// Config configures a Controller. A zero field selects its default.
type Config struct {
	// Workers is the number of Jobs to sync concurrently; default 48, growing with the request limit. See reconcile.NewFairQueue.
	Workers int
	// BatchPeriod is the longest time that changes to a Job's pod counters are coalesced; default 1 s. The first
	// status, condition changes and "all pods ready" are written immediately.
	BatchPeriod time.Duration
	// PodCountUpdateDelay is how long a change to only the active, ready or terminating count waits for further
	// changes; default a quarter of BatchPeriod, at most 250 ms.
	PodCountUpdateDelay time.Duration
	// OnlyMarked restricts the controller to Jobs whose spec.managedBy is job.MarkedManager.
	OnlyMarked bool
	// Groups creates a Workload and a PodGroup for each new Job, like the WorkloadWithJob feature gate.
	Groups bool
	// Options are the limits of each decision; default job.DefaultOptions.
	Options job.Options
	// Gate checks start conditions, and is shared with the Volcano Job controller; default: one for Jobs alone.
	Gate *gate.Gate

	elastic bool // Workers has its default
}

func (c Config) withDefaults() Config {
	if c.Workers == 0 {
		c.Workers, c.elastic = 48, true
	}
	if c.BatchPeriod == 0 {
		c.BatchPeriod = time.Second
	}
	if c.PodCountUpdateDelay == 0 {
		c.PodCountUpdateDelay = min(c.BatchPeriod/4, 250*time.Millisecond)
	}
	if c.Options == (job.Options{}) {
		c.Options = job.DefaultOptions()
	}
	return c
}

// Validate reports every invalid setting.
func (c Config) Validate() error {
	var errs []error
	if c.Workers < 0 {
		errs = append(errs, fmt.Errorf("workers: %d is negative", c.Workers))
	}
	if c.BatchPeriod < 0 {
		errs = append(errs, fmt.Errorf("batch period: %v is negative", c.BatchPeriod))
	}
	if c.PodCountUpdateDelay < 0 {
		errs = append(errs, fmt.Errorf("pod count update delay: %v is negative", c.PodCountUpdateDelay))
	}
	return errors.Join(errs...)
}

// Controller reconciles batch/v1 Jobs.
type Controller struct {
	cfg    Config
	api    jobAPI
	events reconcile.EventSink
	clock  clock.WithTicker
	log    *slog.Logger
	runner *reconcile.Runner

	jobs       cache.Indexer
	pods       cache.Indexer
	synced     []cache.InformerSynced
	background func(context.Context)

	groups *jobGroups // nil unless Config.Groups is set

	queue   reconcile.Queue
	orphans reconcile.Queue
	ttl     *reconcile.TTL[*batchv1.Job]
	states  reconcile.States[types.UID, jobState] // of unfinished Jobs
	deleted *informers.DeletedJobs
	freed   reconcile.Overlay[*corev1.Pod] // of finished Jobs, with the mark untracked
	counts  eventCounts
}

// New returns a controller that reads from caches and writes through client. The caller must start caches.
func New(cfg Config, client kubernetes.Interface, caches *informers.KubeCaches, events reconcile.EventSink, c clock.WithTicker, log *slog.Logger) (*Controller, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("configuring the Job controller: %w", err)
	}
	registerMetrics()
	api := newJobClient(client)
	if cfg.Gate == nil {
		cfg.Gate = gate.New(client, c)
	}
	jc := newController(cfg, api, events, c, log, func(name string, workers int) reconcile.Queue {
		return reconcile.NewFairQueue(name, workers, c)
	})
	jc.background = api.status.WatchServerVersion
	jc.ttl.Recorded = gate.AndByDependents(recordedByCronJob(client), cfg.Gate)
	jobs, pods := caches.Jobs(), caches.Pods()
	if err := pods.AddIndexers(informers.PodIndexers); err != nil {
		return nil, fmt.Errorf("indexing pods: %w", err)
	}
	if err := errors.Join(jobs.AddIndexers(jobIndexers), jobs.AddIndexers(gate.Indexers())); err != nil {
		return nil, fmt.Errorf("indexing Jobs: %w", err)
	}
	jc.jobs, jc.pods, jc.deleted = jobs.GetIndexer(), pods.GetIndexer(), caches.DeletedJobs
	jc.attachGate(client, jobs.HasSynced)
	var slim informers.CacheTransformer
	if err := errors.Join(jobs.SetTransform(slim.Job), pods.SetTransform(slim.Pod)); err != nil {
		return nil, fmt.Errorf("setting cache transforms: %w", err)
	}
	jobsSynced, err := jobs.AddEventHandler(reconcile.HandlerOf(jc.jobAdded, jc.jobUpdated, jc.jobDeleted))
	if err != nil {
		return nil, fmt.Errorf("watching Jobs: %w", err)
	}
	podsSynced, err := pods.AddEventHandler(reconcile.HandlerOf(jc.podAdded, jc.podUpdated, jc.podDeleted))
	if err != nil {
		return nil, fmt.Errorf("watching pods: %w", err)
	}
	jc.synced = []cache.InformerSynced{jobsSynced.HasSynced, podsSynced.HasSynced}
	if cfg.Groups {
		groups, synced, err := newJobGroups(client, caches)
		if err != nil {
			return nil, err
		}
		jc.groups, jc.synced = groups, append(jc.synced, synced...)
	}
	return jc, nil
}

func newController(cfg Config, api jobAPI, events reconcile.EventSink, c clock.WithTicker, log *slog.Logger, newQueue func(name string, workers int) reconcile.Queue) *Controller {
	cfg = cfg.withDefaults()
	jc := &Controller{
		cfg: cfg, api: api, events: events, clock: c, log: log,
		runner:  reconcile.NewRunner(log),
		queue:   newQueue("job", cfg.Workers),
		orphans: newQueue("job_orphan_pod", cfg.Workers/2),
		deleted: informers.NewDeletedJobs(),
	}
	jc.ttl = jc.newTTL(newQueue("ttl_jobs_to_delete", cfg.Workers/4))
	return jc
}

// Run reconciles Jobs until ctx is canceled, and waits for its workers.
func (c *Controller) Run(ctx context.Context) error {
	return c.runner.Run(ctx, reconcile.Spec{Synced: c.synced, OnStart: c.counts.publish, Loops: c.loops(), Background: c.background})
}

func (c *Controller) loops() []reconcile.Loop {
	return []reconcile.Loop{
		{Queue: c.queue, Sync: c.syncJob, Elastic: c.cfg.elastic}, {Queue: c.orphans, Sync: c.syncOrphans, Cleanup: true}, c.ttl.Loop(),
	}
}

// Ready is closed once the caches have synced.
func (c *Controller) Ready() <-chan struct{} { return c.runner.Ready() }
