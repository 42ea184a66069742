// SPDX-License-Identifier: Apache-2.0

package reconciletest

import (
	"fmt"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/testutil/simulate"
)

// Driver takes the place of a reconcile.Runner. It runs a controller on a simulated cluster, one sync at a time and in the
// test's goroutine, and is the controller's reconcile.EventSink.
type Driver struct {
	Clock *clocktesting.FakeClock
	// Loops are served in order. Their queues must come from NewQueue.
	Loops []reconcile.Loop
	// Busy, if set, decides whether a status is postponed.
	Busy func() bool

	Events         []string // "name type reason: message"
	Errors         []error  // of failed syncs
	Syncs, Crashes int

	t       *testing.T
	cluster *simulate.Cluster
	restart func()
	deliver func()
}

// NewDriver returns a Driver at the time Start. It calls restart after a simulated crash, to build a new controller and set
// Loops, and deliver to pass on all pending watch events.
func NewDriver(t *testing.T, cluster *simulate.Cluster, restart, deliver func()) *Driver {
	t.Helper()
	return &Driver{Clock: clocktesting.NewFakeClock(Start), t: t, cluster: cluster, restart: restart, deliver: deliver}
}

// NewQueue returns a queue for Loops.
func (d *Driver) NewQueue() reconcile.Queue { return NewManualQueue(d.Clock) }

// Event implements reconcile.EventSink.
func (d *Driver) Event(o runtime.Object, eventType, reason, message string) {
	d.Events = append(d.Events, fmt.Sprintf("%s %s %s: %s", o.(metav1.Object).GetName(), eventType, reason, message))
}

// Work syncs up to n due keys without delivering events, and reports whether there was one.
func (d *Driver) Work(n int) bool {
	done := 0
	for done < n && d.syncNext() {
		done++
	}
	return done > 0
}

func (d *Driver) syncNext() bool {
	for _, l := range d.Loops {
		if key, ok := l.Queue.(*ManualQueue).Pop(); ok {
			d.Sync(l, key)
			return true
		}
	}
	return false
}

// Sync syncs one key. If the controller crashes, a new one takes over.
func (d *Driver) Sync(l reconcile.Loop, key string) {
	defer func() {
		if r := recover(); r == (simulate.Crash{}) {
			d.Crashes++
			d.restart()
		} else if r != nil {
			panic(r)
		}
	}()
	d.Syncs++
	if err := l.Sync(SyncContext(l.Queue, key, d.Busy), key); err != nil {
		d.Errors = append(d.Errors, err)
		l.Queue.AddRateLimited(key)
	} else {
		l.Queue.Forget(key)
	}
}

// Settle delivers watch events and syncs due keys until the controller is idle.
func (d *Driver) Settle() {
	d.t.Helper()
	for range 10_000 {
		if d.deliver(); !d.Work(1) {
			return
		}
	}
	d.t.Fatalf("the controller does not become idle; last errors: %v", d.Errors[max(0, len(d.Errors)-3):])
}

// Pass advances the clock, and syncs keys as they become due.
func (d *Driver) Pass(duration time.Duration) {
	d.t.Helper()
	end := d.Clock.Now().Add(duration)
	for d.Settle(); ; d.Settle() {
		next, ok := d.NextTimer()
		if !ok || next.After(end) {
			break
		}
		d.SetTime(next)
	}
	d.SetTime(end)
	d.Settle()
}

// SetTime moves the clocks forward without a sync.
func (d *Driver) SetTime(t time.Time) {
	if t.After(d.Clock.Now()) {
		d.Clock.SetTime(t)
		d.cluster.Now = t
	}
}

// NextTimer returns when the next key is due.
func (d *Driver) NextTimer() (next time.Time, ok bool) {
	for _, l := range d.Loops {
		for _, due := range l.Queue.(*ManualQueue).Due {
			if !ok || due.Before(next) {
				next, ok = due, true
			}
		}
	}
	return next, ok
}

// CheckInvariants fails the test if the cluster has recorded a violation.
func (d *Driver) CheckInvariants() {
	d.t.Helper()
	for _, violation := range d.cluster.Violations() {
		d.t.Error("violated:", violation)
	}
}
