// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/clock"

	"github.com/drover-dev/drover/internal/apis/drover/v1alpha1"
	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/kubeclient/jobhold"
	"github.com/drover-dev/drover/internal/kubeclient/statuswriter"
)

const defaultWorkers = 16

// Config configures a Controller. The zero value of each field selects its default.
type Config struct {
	// Workers is the number of CronJobs to reconcile concurrently; default 16, growing with the request limit.
	Workers int
	// Local is the time zone of schedules that set none; default UTC.
	Local *time.Location
	// NoObjectMetrics disables the metrics that have one series per CronJob.
	NoObjectMetrics bool
	// Marked means that the built-in controller runs too. Drover then schedules only adopted CronJobs, and records the
	// runs of the others in opted-in namespaces. It applies to batch/v1 only.
	Marked bool
	// BuiltInTTL means that the built-in Job and TTL controllers run the Jobs. It applies to batch/v1 only.
	BuiltInTTL bool
	// CRDsPending means that this process is about to install Drover's CRDs, so that their absence needs no warning.
	CRDsPending bool
	// Namespaces must match those of the caches; empty means all.
	Namespaces []string
	// Dependencies is shared by the controllers whose CronJobs may depend on each other; default: one of its own.
	Dependencies *Dependencies

	elastic bool // Workers has its default
}

// Validate reports invalid settings.
func (c Config) Validate() error {
	if c.Workers < 0 {
		return fmt.Errorf("workers: %d is negative", c.Workers)
	}
	return nil
}

// Controller reconciles CronJobs of type C, whose Jobs have type J.
type Controller[C, J apiObject] struct {
	kind         cronKind[C, J]
	cfg          Config
	api          cronAPI[C, J]
	holds        holdAPI // nil for Volcano
	events       reconcile.EventSink
	namespaceUID func(ctx context.Context, name string) (types.UID, error)
	clock        clock.WithTicker
	log          *slog.Logger

	crons        cache.Indexer
	jobs         cache.Indexer // has the indexes jobsOfCronJob and heldJobs
	deletedJobs  *informers.DeletedJobs
	pruned       *prunedJobs // nil without cfg.Marked
	histories    resource[*v1alpha1.CronJobHistory]
	backfills    resource[*v1alpha1.Backfill] // has the index backfillsOfCronJob
	synced       []cache.InformerSynced
	runResources []func(context.Context, *sync.WaitGroup)
	runInformers func(context.Context, *sync.WaitGroup)

	runner *reconcile.Runner
	queue  *reconcile.FairQueue
	alarms *alarms
	states reconcile.States[string, cronState[C]]
	zones  zones
	steps  stepCache

	awake     atomic.Pointer[time.Time]        // since when the clock has been followed without a gap
	optedIn   atomic.Pointer[sets.Set[string]] // namespaces; only with cfg.Marked
	forbidden atomic.Bool                      // CronJobs could not be listed at startup; only with cfg.Marked
}

// New returns a controller for batch/v1 CronJobs. It starts nothing; the caller starts caches.
func New(cfg Config, client kubernetes.Interface, caches *informers.KubeCaches, events reconcile.EventSink, clk clock.WithTicker, log *slog.Logger) (*Controller[*batchv1.CronJob, *batchv1.Job], error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("configuring the CronJob controller: %w", err)
	}
	status := statuswriter.New(client.BatchV1().RESTClient(), "cronjobs")
	c := newController(batchCronKind(), cfg, cronClient{client, status}, events, clk, log)
	c.deletedJobs = caches.DeletedJobs
	c.kind.options.BuiltInTTL = cfg.BuiltInTTL
	c.holds = jobhold.Client{Kube: client}
	crons, jobs := caches.CronJobs(), caches.Jobs()
	var slim informers.CacheTransformer // the Job controller sets the same transform
	if err := errors.Join(jobs.SetTransform(slim.Job), crons.SetTransform(slim.CronJob)); err != nil {
		return nil, fmt.Errorf("setting cache transforms: %w", err)
	}
	c.runInformers = func(ctx context.Context, running *sync.WaitGroup) {
		running.Go(func() { status.WatchServerVersion(ctx) })
		running.Go(func() {
			if cfg.Marked {
				c.awaitPermission(ctx, client)
				running.Go(func() { c.followOptIn(ctx, client) })
			}
			informers.Follow(ctx, crons)
		})
	}
	if err := c.addHandlers(crons, jobs); err != nil {
		return nil, err
	}
	if cfg.Marked {
		if err := c.watchPruned(client, caches); err != nil {
			return nil, err
		}
	}
	return c, c.watchResources(client)
}

func newController[C, J apiObject](kind cronKind[C, J], cfg Config, api cronAPI[C, J], events reconcile.EventSink, clk clock.WithTicker, log *slog.Logger) *Controller[C, J] {
	cfg.elastic = cfg.Workers == 0
	cfg.Workers, cfg.Local = cmp.Or(cfg.Workers, defaultWorkers), cmp.Or(cfg.Local, time.UTC)
	cfg.Dependencies = cmp.Or(cfg.Dependencies, &Dependencies{})
	c := &Controller[C, J]{
		kind: kind, cfg: cfg, api: api, events: events, clock: clk, log: log,
		runner: reconcile.NewRunner(log), queue: reconcile.NewFairQueue(kind.name, cfg.Workers, clk), alarms: newAlarms(),
		histories: missingResource[*v1alpha1.CronJobHistory](nil), backfills: missingResource[*v1alpha1.Backfill](kind.backfillIndexers()),
		deletedJobs: informers.NewDeletedJobs(), steps: newStepCache(),
	}
	c.awake.Store(new(clk.Now()))
	c.optedIn.Store(&sets.Set[string]{})
	return c
}

// Run reconciles until ctx is canceled, and returns when everything that it started has stopped.
func (c *Controller[C, J]) Run(ctx context.Context) error {
	registerMetrics()
	if !c.cfg.NoObjectMetrics {
		objectMetrics.sources.Store(c, c.collect)
		defer objectMetrics.sources.Delete(c)
	}
	defer c.cfg.Dependencies.leave(c.kind.name)
	defer c.flush(ctx)
	loops := []reconcile.Loop{{Queue: c.queue, Sync: c.sync, Elastic: c.cfg.elastic}}
	if c.pruned != nil {
		loops = append(loops, reconcile.Loop{Queue: c.pruned.queue, Sync: c.pruned.sync, Cleanup: true})
	}
	return c.runner.Run(ctx, reconcile.Spec{
		Informers: func(ctx context.Context, running *sync.WaitGroup) {
			for _, run := range c.runResources {
				run(ctx, running)
			}
			if c.runInformers != nil {
				c.runInformers(ctx, running)
			}
		},
		Synced:     c.synced,
		OnStart:    c.onStart,
		Loops:      loops,
		Background: c.runAlarms,
	})
}

// onStart runs once the caches have synced, before the first sync.
func (c *Controller[C, J]) onStart() {
	c.awake.Store(new(c.clock.Now()))
	c.cfg.Dependencies.join(c.kind.name, c)
}

// Ready is closed once the caches have synced.
func (c *Controller[C, J]) Ready() <-chan struct{} { return c.runner.Ready() }

// cached returns the CronJob with that key from the informer cache.
func (c *Controller[C, J]) cached(key string) (cron C, exists bool) {
	o, _, _ := c.crons.GetByKey(key) // fails only for malformed keys, which name no CronJob
	cron, exists = o.(C)
	return cron, exists
}
