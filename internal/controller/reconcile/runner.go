// SPDX-License-Identifier: Apache-2.0

package reconcile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/tools/cache"

	"github.com/drover-dev/drover/internal/kubeclient/limiter"
)

// maxIdleWorkers is how many goroutines of a loop are kept, with the stacks that they have grown.
const maxIdleWorkers = 64

// cacheSyncPoll is shorter than the 100 ms of cache.WaitForCacheSync, which would add to every start and failover.
const cacheSyncPoll = 10 * time.Millisecond

// Loop is a queue and the function that syncs its keys. A key whose sync fails or panics is retried with backoff.
type Loop struct {
	Queue Queue
	Sync  func(ctx context.Context, key string) error
	// Elastic lets the number of workers grow with the request limit, for a slow connection to an idle API server.
	Elastic bool
	// Cleanup gives all requests the lowest class. In other loops, a sync frees its worker when it goes on to write a status.
	Cleanup bool
}

// Spec describes a controller to a Runner. Only Loops is required.
type Spec struct {
	// Informers starts, in running, the informers that the controller runs itself.
	Informers func(ctx context.Context, running *sync.WaitGroup)
	// Synced lists the caches and handlers to wait for before the first sync.
	Synced []cache.InformerSynced
	// OnStart is called after the caches have synced and before the first sync.
	OnStart func()
	// Loops are the controller's queues.
	Loops []Loop
	// Background runs alongside the loops and must return when ctx is canceled.
	Background func(ctx context.Context)
}

// Runner runs one controller, once.
type Runner struct {
	log   *slog.Logger
	ready chan struct{}
}

// NewRunner returns a Runner. log should carry the name of the controller.
func NewRunner(log *slog.Logger) *Runner { return &Runner{log: log, ready: make(chan struct{})} }

// Ready is closed once the caches have synced.
func (r *Runner) Ready() <-chan struct{} { return r.ready }

// Run syncs keys until ctx is canceled, then shuts the queues down and waits for everything that it started. It
// returns ctx's error if the caches never synced, and nil otherwise.
func (r *Runner) Run(ctx context.Context, spec Spec) error {
	var running sync.WaitGroup
	defer func() {
		for _, l := range spec.Loops {
			l.Queue.ShutDown()
		}
		running.Wait()
		for _, l := range spec.Loops {
			if q, ok := l.Queue.(*FairQueue); ok {
				q.drain()
			}
		}
		r.log.Info("Controller stopped")
	}()
	if spec.Informers != nil {
		spec.Informers(ctx, &running)
	}
	err := wait.PollUntilContextCancel(ctx, cacheSyncPoll, true, func(context.Context) (bool, error) {
		return !slices.ContainsFunc(spec.Synced, func(synced cache.InformerSynced) bool { return !synced() }), nil
	})
	if err = cmp.Or(err, ctx.Err()); err != nil {
		return err
	}
	if spec.OnStart != nil {
		spec.OnStart()
	}
	close(r.ready)
	r.log.Info("Controller started")
	for _, l := range spec.Loops {
		running.Go(func() { r.dispatch(ctx, l, &running) })
	}
	if spec.Background != nil {
		running.Go(func() { spec.Background(ctx) })
	}
	<-ctx.Done()
	return nil
}

// dispatch hands each key to an idle worker, or to a new one. The queue limits how many are busy.
func (r *Runner) dispatch(ctx context.Context, l Loop, running *sync.WaitGroup) {
	requests := limiter.FromContext(ctx)
	ctx = limiter.NewContext(ctx, requests)
	if l.Cleanup {
		ctx = limiter.WithClass(ctx, limiter.Cleanup)
	}
	if q, ok := l.Queue.(*FairQueue); ok && l.Elastic {
		q.order.growth = requests.Growth // only Get reads it
	}
	statuses := newStatusLine(l.Queue, requests.Growth)
	var idleWorkers atomic.Int32
	idle := make(chan string)
	defer close(idle)
	for {
		key, shutdown := l.Queue.Get()
		if shutdown {
			return
		}
		select {
		case idle <- key:
		default:
			running.Go(func() {
				for more := true; more; idleWorkers.Add(-1) {
					r.process(ctx, l, statuses, key)
					if more = idleWorkers.Add(1) <= maxIdleWorkers; more {
						key, more = <-idle
					}
				}
			})
		}
	}
}

func (r *Runner) process(ctx context.Context, l Loop, statuses *statusLine, key string) {
	defer l.Queue.Done(key)
	if statuses.isPlaced(key) {
		defer statuses.Leave(key) // a resumed sync may have nothing left to write
	}
	if ctx.Err() != nil {
		return // leadership may have been lost
	}
	defer trackSync()()
	if q, ok := l.Queue.(*FairQueue); ok {
		var flow *limiter.Flow
		ctx, flow = limiter.FromContext(ctx).NewFlow(ctx, namespaceOf(key), func() {
			if !l.Cleanup {
				q.order.yield(key)
			}
		})
		q.order.begin(key, flow)
		ctx = WithStatusGate(ctx, statuses, key)
	}
	err := syncAndRecover(ctx, key, l.Sync)
	if err == nil || ctx.Err() != nil {
		l.Queue.Forget(key)
		return
	}
	l.Queue.AddRateLimited(key)
	if errors.Is(err, ErrPanic) {
		r.log.Error("Sync panicked", "key", key, "err", err)
		return
	}
	r.log.Warn("Sync failed, retrying", "key", key, "err", err, "tries", l.Queue.NumRequeues(key))
}

// ErrPanic marks the error of a sync that panicked.
var ErrPanic = errors.New("panic")

// syncAndRecover calls sync and turns a panic into an error, so that one object cannot stop the controller.
func syncAndRecover(ctx context.Context, key string, sync func(ctx context.Context, key string) error) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("%w: %v\n%s", ErrPanic, r, debug.Stack())
		}
	}()
	return sync(ctx, key)
}
