// SPDX-License-Identifier: Apache-2.0

// Package manager wires Drover's controllers and webhooks together and runs them.
//
// Start reading at NewControllers, and at Manager for the drover-controller process.
package manager

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"k8s.io/client-go/kubernetes"
	typedcorev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/record"
	"k8s.io/utils/clock"

	"github.com/drover-dev/drover/internal/controller/cronjob"
	"github.com/drover-dev/drover/internal/controller/gate"
	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/kubeclient/eventqueue"
	"github.com/drover-dev/drover/internal/kubeclient/limiter"
	"github.com/drover-dev/drover/internal/kubeclient/newfields"
	"github.com/drover-dev/drover/internal/manager/config"
)

// resync is the informer resync period. No controller depends on it.
const resync = 12 * time.Hour

// eventWriters is how many events of one namespace may be offered to the request limiter at once.
const eventWriters = 64

// component is a component with a lifecycle.
type component interface {
	Run(ctx context.Context) error
	Ready() <-chan struct{}
}

// Controllers runs the enabled controllers on one set of informers.
type Controllers struct {
	kinds      *informers.KubeCaches
	gate       *gate.Gate // shared by the Job and Volcano Job controllers
	events     record.EventBroadcaster
	sink       *eventqueue.Sink
	requests   *limiter.Limiter
	api        rest.Interface
	components map[string]component
	order      []string
	ready      chan struct{}
	log        *slog.Logger

	dependencies cronjob.Dependencies // shared, because CronJobs of one kind can depend on the other
}

// NewControllers builds the controllers that cfg enables. It starts nothing.
func NewControllers(cfg config.Controllers, rc *rest.Config, log *slog.Logger) (*Controllers, error) {
	return newControllers(cfg, rc, nil, log)
}

func newControllers(cfg config.Controllers, rc *rest.Config, standby *informers.Standby, log *slog.Logger) (*Controllers, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg.Namespaces = eachOnce(cfg.Namespaces)
	requests := limiter.New()
	if cfg.MaxRequestLimit > 0 {
		requests = limiter.NewUpTo(cfg.MaxRequestLimit)
	}
	if cfg.QPS > 0 {
		requests.LimitRate(float64(cfg.QPS))
		cfg.QPS = 0 // no client below may have a bucket of its own in front of the limiter
	}
	rc = rest.CopyConfig(rc)
	rc.Wrap(newfields.Wrap)
	rc.Wrap(requests.Wrap) // outside the leader's fence, which must be checked after the wait
	client, err := kubernetes.NewForConfig(controllerConfig(cfg, rc))
	if err != nil {
		return nil, fmt.Errorf("creating the API client: %w", err)
	}
	c := &Controllers{
		kinds:      informers.NewKubeCaches(client, resync, cfg.Namespaces),
		gate:       gate.New(client, clock.RealClock{}),
		events:     newBroadcaster(),
		sink:       eventqueue.New(&typedcorev1.EventSinkImpl{Interface: client.CoreV1().Events("")}, log),
		requests:   requests,
		api:        client.Discovery().RESTClient(),
		components: map[string]component{},
		ready:      make(chan struct{}),
		log:        log,
	}
	c.sink.Writers = eventWriters
	c.kinds.Inherit(standby)
	if installsDroverCRDs(cfg) {
		c.add(droverCRDsName, &droverCRDInstaller{kube: client, log: log, served: make(chan struct{})})
	}
	if err := c.addJob(cfg, client); err != nil {
		return nil, err
	}
	if err := c.addCronJob(cfg, client); err != nil {
		return nil, err
	}
	if err := c.newVolcano(cfg, client, rc); err != nil {
		return nil, err
	}
	if err := c.addNotifier(cfg, client, rc); err != nil {
		return nil, err
	}
	return c, nil
}

func (c *Controllers) add(name string, p component) {
	c.components[name] = p
	c.order = append(c.order, name)
}

// controllerConfig returns a copy of rc that uses protobuf and has no client-side rate limit unless cfg sets one.
func controllerConfig(cfg config.Controllers, rc *rest.Config) *rest.Config {
	rc = rest.CopyConfig(rc)
	rc.ContentType = "application/vnd.kubernetes.protobuf"
	rc.AcceptContentTypes = "application/vnd.kubernetes.protobuf,application/json"
	rc.DisableCompression = true // costs more than it saves on a local network
	rc.QPS, rc.Burst = -1, -1
	if cfg.QPS > 0 {
		rc.QPS, rc.Burst = cfg.QPS, max(1, int(2*cfg.QPS))
	}
	return rest.AddUserAgent(rc, "drover-controller")
}

// Run blocks until ctx is canceled or a controller fails, and waits for its goroutines.
func (c *Controllers) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(limiter.NewContext(ctx, c.requests))
	defer cancel()
	registerMetrics()
	defer controllersReady.Set(0)
	c.events.StartRecordingToSink(c.sink)
	defer c.events.Shutdown()
	c.kinds.Start(ctx.Done())
	defer c.kinds.Shutdown()
	defer cancel() // before the caches are waited for

	var running sync.WaitGroup
	running.Go(func() { c.sink.Run(ctx) })
	// The limiter starts from the quickest read. An overloaded API server queues the others, and would look distant.
	running.Go(func() { c.api.Get().AbsPath("/livez").Do(ctx) })
	errs := make(chan error, len(c.components))
	for _, name := range c.order {
		running.Go(func() {
			if err := c.components[name].Run(ctx); err != nil && ctx.Err() == nil {
				errs <- fmt.Errorf("running the %s controller: %w", name, err)
				cancel()
			}
		})
	}
	running.Go(func() { c.awaitReady(ctx) })
	running.Go(func() { <-ctx.Done() }) // also without controllers: the process may serve webhooks
	running.Wait()
	close(errs)
	var all []error
	for err := range errs {
		all = append(all, err)
	}
	return errors.Join(all...)
}

func (c *Controllers) awaitReady(ctx context.Context) {
	for _, name := range c.order {
		select {
		case <-c.components[name].Ready():
		case <-ctx.Done():
			return
		}
	}
	controllersReady.Set(1)
	close(c.ready)
}

// Ready is closed once every controller has synced its caches.
func (c *Controllers) Ready() <-chan struct{} { return c.ready }
