// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/drover-dev/drover/internal/apis/drover/v1alpha1"
	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/controller/reconciletest"
	"github.com/drover-dev/drover/internal/core/cronjob"
	"github.com/drover-dev/drover/internal/testutil/simulate"
)

// builtInPrunes lets every Job succeed and deletes it, as under a history limit of 0.
func (w *cronWorld) builtInPrunes() {
	for _, name := range w.jobs() {
		w.cluster.EndJob("default", name, batchv1.JobComplete)
		w.cluster.Remove("default", name)
	}
}

// startWithoutStatus lets the run of 12:01 start while every status write fails.
func (w *cronWorld) startWithoutStatus() {
	w.pass(59 * time.Second)
	w.cluster.Fault = func(request string) simulate.Fault {
		if request == "PUT cronjob status" {
			return simulate.Refuse
		}
		return simulate.None
	}
	w.pass(2 * time.Second)
	same(w.t, "Jobs", []string{jobAt("c", "12:01:00")}, w.jobs())
	w.cluster.Fault = nil
}

func TestPrunedRunIsNotRepeatedAfterAFailover(t *testing.T) {
	expiring := func(c *batchv1.CronJob) { c.Spec.JobTemplate.Spec.TTLSecondsAfterFinished = new(int32(0)) }
	for name, option := range map[string]func(*batchv1.CronJob){"history limit": withLimits(0, 1), "TTL": expiring} {
		t.Run(name, func(t *testing.T) {
			w := newMarkedWorld(t, "* * * * *", adopted, option)
			w.startWithoutStatus()
			w.stopped(0, w.builtInPrunes)
			w.pass(20 * time.Second)
			same(t, "history", []string{"12:01:00 started"}, w.history("c"))
			same(t, "Jobs", nil, w.jobs())
			w.checkInvariants()
		})
	}
}

func TestJobThatCannotBePrunedCostsNoExtraWrite(t *testing.T) {
	w := newMarkedWorld(t, "* * * * *", adopted, withLimits(3, 1))
	w.settle()
	w.takeRequests()
	w.pass(time.Minute)
	same(t, "requests", "GET cronjob, POST job, PUT cronjob status", w.takeRequests())
}

// The built-in controller of Kubernetes 1.34 never records a Job whose name it finds taken.
func TestStartThatAReleaseInterruptsIsRecordedByDrover(t *testing.T) {
	for name, suspend := range map[string]bool{"running": false, "suspended": true} {
		t.Run(name, func(t *testing.T) {
			w := newMarkedWorld(t, "1 * * * *", adopted, withLimits(0, 0))
			w.optIn()
			w.startWithoutStatus()
			w.edit(released)
			w.edit(func(c *batchv1.CronJob) { c.Spec.Suspend = &suspend })
			w.pass(time.Second)
			same(t, "recorded", true, isStored(w.cron(), reconciletest.Start.Add(time.Minute)))
			same(t, "active", 1, len(w.cron().Status.Active))

			w.builtInPrunes()
			w.pass(50 * time.Second)
			same(t, "Jobs while a create may be in flight", []string{jobAt("c", "12:01:00")}, w.jobs())
			w.pass(10 * time.Second)
			same(t, "Jobs afterwards", nil, w.jobs())
			w.checkInvariants()
		})
	}
}

func TestStartWithoutTheFinalizerIsRecordedAfterARelease(t *testing.T) {
	for name, restart := range map[string]bool{"at once": false, "after a failover": true} {
		t.Run(name, func(t *testing.T) {
			w := newMarkedWorld(t, "1 * * * *", adopted, withLimits(3, 1))
			w.startWithoutStatus()
			if restart {
				w.stopped(15*time.Second, func() { w.edit(released) })
			} else {
				w.edit(released)
			}
			w.pass(time.Second)
			same(t, "recorded", true, isStored(w.cron(), reconciletest.Start.Add(time.Minute)))
			same(t, "active", 1, len(w.cron().Status.Active))
		})
	}
}

func TestFinalizerDoesNotOutliveTheCronJob(t *testing.T) {
	for name, recreate := range map[string]bool{"deleted": false, "created again": true} {
		t.Run(name, func(t *testing.T) {
			w := newMarkedWorld(t, "* * * * *", adopted, withLimits(0, 0))
			w.startWithoutStatus()
			w.stopped(0, func() {
				w.cluster.RemoveCronJob("default", "c")
				if recreate {
					w.cluster.SubmitCronJob(aCronJob("c", "0 0 * * *"))
				}
			})
			w.settle()
			same(t, "Jobs", nil, w.jobs())
		})
	}
}

func TestBackfillResultsSurviveAFailoverNextToTheBuiltInController(t *testing.T) {
	w := newMarkedWorld(t, "0 6 * * *")
	w.apply("b", func(s *v1alpha1.BackfillSpec) { s.MaxParallel = 8 })
	w.settle()
	w.stopped(0, w.builtInPrunes)
	w.pass(10 * time.Second)
	same(t, "progress", "6 succeeded, 0 failed, 0 active, 0 pending", w.backfill().Progress())
	same(t, "Jobs", nil, w.jobs())
}

func TestBackfillResultThatDroverDidNotSeeIsUnknown(t *testing.T) {
	w := newDailyWorld(t)
	w.apply("b", func(s *v1alpha1.BackfillSpec) { s.MaxParallel = 8 })
	w.settle()
	w.stopped(0, w.builtInPrunes)
	w.pass(10 * time.Second)
	same(t, "progress", "0 succeeded, 0 failed, 0 active, 0 pending, 6 unknown", w.backfill().Progress())
	same(t, "phases", []string{"Unknown"}, w.phases())
	same(t, "times of --failed", 0, len(cronjob.FailedTimes(w.observed("c"))))
}

func TestADeletedBackfillJobHasFailedOnlyIfItsPodsWereStopped(t *testing.T) {
	const failed, unknown = "0 succeeded, 1 failed, 0 active, 0 pending", "0 succeeded, 0 failed, 0 active, 0 pending, 1 unknown"
	for name, tc := range map[string]struct {
		remove func(w *cronWorld, job string)
		want   string
	}{
		"while Drover runs": {func(w *cronWorld, job string) { w.cluster.Remove("default", job) }, failed},
		"while Drover is down": {func(w *cronWorld, job string) {
			w.stopped(time.Minute, func() { w.cluster.Remove("default", job) })
		}, unknown},
		"with orphaned pods": {func(w *cronWorld, job string) {
			w.cluster.Edit("default", job, func(j *batchv1.Job) { j.Finalizers = append(j.Finalizers, "orphan") })
			w.cluster.Remove("default", job)
			w.cluster.Edit("default", job, func(j *batchv1.Job) { j.Finalizers = j.Finalizers[:1] })
		}, unknown},
	} {
		t.Run(name, func(t *testing.T) {
			w := newMarkedWorld(t, "0 6 * * *")
			w.apply("b", func(s *v1alpha1.BackfillSpec) { s.To = "2025-01-01T23:59:00Z" })
			w.pass(time.Minute)
			tc.remove(w, w.jobs()[0])
			w.pass(10 * time.Second)
			same(t, "progress", tc.want, w.backfill().Progress())
			same(t, "selected by --failed", tc.want == failed, len(cronjob.FailedTimes(w.observed("c"))) > 0)
		})
	}
}

func TestOlderClientsRequestIsMarkedFinishedWhenTheBuiltInControllerIsIdle(t *testing.T) {
	w := newMarkedWorld(t, "* * * * *")
	w.optIn()
	w.requestByAnnotation(-3*time.Minute, -2*time.Minute, 2)
	w.pass(55 * time.Second)
	w.builtInPrunes()
	w.pass(7 * time.Second)
	same(t, "finished while a run is due", false, w.annotatedBackfill().Done())
	w.builtInStarts()
	w.settle()
	same(t, "progress", "2 succeeded, 0 failed, 0 active, 0 pending", w.annotatedBackfill().Progress())
}

func TestBackfillJobsAreKeptUntilTheBackfillsAreCached(t *testing.T) {
	w := newMarkedWorld(t, "0 6 * * *")
	w.apply("b", func(s *v1alpha1.BackfillSpec) { s.MaxParallel = 8 })
	w.settle()
	w.builtInPrunes()
	w.start()
	w.crds = informers.Syncing
	cached := w.c.backfills.cache.List()
	reconciletest.Must(t, w.c.backfills.cache.Replace(nil, ""))
	w.pass(10 * time.Second)
	same(t, "Jobs", 6, len(w.jobs()))

	w.crds = informers.Available
	reconciletest.Must(t, w.c.backfills.cache.Replace(cached, ""))
	w.c.enqueue(w.cron())
	w.pass(10 * time.Second)
	same(t, "progress", "6 succeeded, 0 failed, 0 active, 0 pending", w.backfill().Progress())
}
