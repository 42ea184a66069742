// SPDX-License-Identifier: Apache-2.0

package job

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"k8s.io/client-go/kubernetes"
	batchlisters "k8s.io/client-go/listers/batch/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/clock"

	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/job"
)

// Config says how a Controller works. The zero value of each field means its default.
type Config struct {
	// Workers is how many Jobs are looked at at once; default 48.
	Workers int
	// BatchPeriod is the shortest time between two status writes of one Job that tell of ended pods; default 1 s. What ends
	// the Job, or changes a condition, is written at once.
	BatchPeriod time.Duration
	// PodCountUpdateDelay is how long the numbers of active, ready and terminating pods may be behind; default 250 ms. It lets a Job
	// that is done quickly be told in one write. While there are many Jobs at work it is four times as long, and in a rush
	// up to ten seconds.
	PodCountUpdateDelay time.Duration
	// OnlyMarked leaves all Jobs to the controller of the cluster whose spec.managedBy is not job.MarkedManager.
	OnlyMarked bool
	// Precedence lets starts of CronJobs go first; nil: there are none in this process.
	Precedence *reconcile.Precedence
	// Groups makes a Workload and a PodGroup for each new Job, as Kubernetes does whose gate WorkloadWithJob is on.
	Groups bool
	// Options are the bounds of single decisions; default job.DefaultOptions.
	Options job.Options
}

func (c Config) withDefaults() Config {
	if c.Workers == 0 {
		c.Workers = 48
	}
	if c.BatchPeriod == 0 {
		c.BatchPeriod = time.Second
	}
	if c.PodCountUpdateDelay == 0 {
		c.PodCountUpdateDelay = 250 * time.Millisecond
	}
	if c.Options == (job.Options{}) {
		c.Options = job.DefaultOptions()
	}
	return c
}

// Validate reports every setting that makes no sense.
func (c Config) Validate() error {
	var errs []error
	if c.Workers < 0 {
		errs = append(errs, fmt.Errorf("workers: %d is negative", c.Workers))
	}
	if c.BatchPeriod < 0 {
		errs = append(errs, fmt.Errorf("batch period: %v is negative", c.BatchPeriod))
	}
	if c.PodCountUpdateDelay < 0 {
		errs = append(errs, fmt.Errorf("gauge delay: %v is negative", c.PodCountUpdateDelay))
	}
	return errors.Join(errs...)
}

// Controller runs batch/v1 Jobs.
type Controller struct {
	cfg    Config
	api    jobAPI
	events reconcile.EventSink
	clock  clock.WithTicker
	log    *slog.Logger
	gate   reconcile.Semaphore

	jobs     batchlisters.JobLister
	jobIndex cache.Indexer
	pods     cache.Indexer
	synced   []cache.InformerSynced

	groups *jobGroups // nil: Jobs get none

	queue   reconcile.KeyQueue
	orphans reconcile.KeyQueue
	expired reconcile.KeyQueue
	states  *jobStates
	freed   freedPods
	rush    reconcile.Rush
	ready   chan struct{}
}

// New returns a controller that follows Jobs and pods through caches and writes through client. It starts nothing; caches
// must be started by the caller.
func New(cfg Config, client kubernetes.Interface, caches *informers.KubeCaches, events reconcile.EventSink, c clock.WithTicker, log *slog.Logger) (*Controller, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("configuring the Job controller: %w", err)
	}
	registerMetrics()
	jc := newController(cfg, jobClient{client}, events, c, log)
	jobs, pods := caches.Jobs(), caches.Pods()
	if err := pods.AddIndexers(informers.PodIndexers); err != nil {
		return nil, fmt.Errorf("indexing pods: %w", err)
	}
	if err := jobs.AddIndexers(jobIndexers); err != nil {
		return nil, fmt.Errorf("indexing Jobs: %w", err)
	}
	jc.jobs, jc.jobIndex, jc.pods = batchlisters.NewJobLister(jobs.GetIndexer()), jobs.GetIndexer(), pods.GetIndexer()
	var slim informers.CacheTransformer
	if err := errors.Join(jobs.SetTransform(slim.Job), pods.SetTransform(slim.Pod)); err != nil {
		return nil, fmt.Errorf("keeping the caches small: %w", err)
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

func newController(cfg Config, api jobAPI, events reconcile.EventSink, c clock.WithTicker, log *slog.Logger) *Controller {
	return &Controller{
		cfg: cfg.withDefaults(), api: api, events: events, clock: c, log: log, gate: reconcile.NewSemaphore(reconcile.MaxRequests),
		queue:   reconcile.NewLazyQueue("job", reconcile.RetryDelays(), c),
		orphans: reconcile.NewLazyQueue("job_orphan_pod", reconcile.RetryDelays(), c),
		expired: reconcile.NewLazyQueue("ttl_jobs_to_delete", reconcile.RetryDelays(), c),
		states:  newJobStates(),
		ready:   make(chan struct{}),
	}
}

// Run works until ctx ends, and returns when everything it started has ended.
func (c *Controller) Run(ctx context.Context) error {
	defer c.log.Info("Job controller stopped")
	if !cache.WaitForCacheSync(ctx.Done(), c.synced...) {
		return ctx.Err()
	}
	close(c.ready)
	c.log.Info("Job controller started", "workers", c.cfg.Workers)
	var workers sync.WaitGroup
	for _, q := range []struct {
		queue reconcile.KeyQueue
		n     int
		sync  func(ctx context.Context, key string) error
	}{
		{c.queue, c.cfg.Workers, c.syncJob},
		{c.orphans, max(1, c.cfg.Workers/2), c.syncOrphans},
		{c.expired, max(1, c.cfg.Workers/4), c.syncExpired},
	} {
		for range q.n {
			workers.Go(func() {
				reconcile.Work(ctx, q.queue, func(ctx context.Context, key string) error {
					c.cfg.Precedence.GiveWay(ctx)
					return q.sync(ctx, key)
				}, c.log)
			})
		}
	}
	<-ctx.Done()
	c.queue.ShutDown()
	c.orphans.ShutDown()
	c.expired.ShutDown()
	workers.Wait()
	return nil
}

// Ready is closed once the controller knows the cluster and works.
func (c *Controller) Ready() <-chan struct{} { return c.ready }
