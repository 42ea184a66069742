// SPDX-License-Identifier: Apache-2.0

package job

import (
	"context"
	"log/slog"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/component-base/metrics/legacyregistry"
	"k8s.io/utils/clock"

	"github.com/drover-dev/drover/internal/controller/gate"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/controller/reconciletest"
)

// A new leader builds a controller on its standby's caches. If it cannot confirm those, it discards that one and builds another.
func TestADiscardedControllerCountsNothing(t *testing.T) {
	registerMetrics()
	const manager = "example.com/other"
	values := func() (v [2]float64) {
		families, err := legacyregistry.DefaultGatherer.Gather()
		reconciletest.Must(t, err)
		for _, family := range families {
			for _, m := range family.GetMetric() {
				switch name := family.GetName(); {
				case name == "job_controller_jobs_by_external_controller_total" && m.GetLabel()[0].GetValue() == manager:
					v[0] = m.GetCounter().GetValue()
				case name == "job_controller_terminated_pods_tracking_finalizer_total" && m.GetLabel()[0].GetValue() == "add":
					v[1] = m.GetCounter().GetValue()
				}
			}
		}
		return v
	}
	deliver := func(c *Controller) {
		c.jobAdded(&batchv1.Job{Spec: batchv1.JobSpec{ManagedBy: new(manager)}})
		c.podAdded(&corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{
				Finalizers: []string{batchv1.JobTrackingFinalizer}, OwnerReferences: []metav1.OwnerReference{{Controller: new(true)}},
			},
			Status: corev1.PodStatus{Phase: corev1.PodSucceeded},
		})
	}
	build := func() *Controller {
		newQueue := func(name string, workers int) reconcile.Queue {
			return reconcile.NewFairQueue(name, workers, clock.RealClock{})
		}
		c := newController(Config{Gate: gate.New(nil, nil)}, simulatedAPI{}, nil, clock.RealClock{}, slog.New(slog.DiscardHandler), newQueue)
		c.jobs = cache.NewIndexer(cache.MetaNamespaceKeyFunc, jobIndexers)
		deliver(c)
		return c
	}
	before := values()
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	_ = build().Run(canceled)

	ctx, stop := context.WithCancel(t.Context())
	c := build()
	go func() {
		<-c.Ready()
		deliver(c)
		stop()
	}()
	reconciletest.Must(t, c.Run(ctx))
	if got, want := values(), [2]float64{before[0] + 2, before[1] + 2}; got != want {
		t.Errorf("the counters are %v, want %v: one object from before the start, and one from after it", got, want)
	}
}
