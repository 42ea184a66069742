// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/drover-dev/drover/internal/controller/reconciletest"
	"github.com/drover-dev/drover/internal/core/cronjob"
)

// requestBackfill does what the backfill command does, and returns how many times are skipped for each reason.
func (w *cronWorld) requestBackfill(from, to time.Duration, parallel int) map[string]int {
	b, times, err := cronjob.PlanBackfill(w.observed("c"), cronjob.BackfillRequest{
		From: reconciletest.Start.Add(from), To: reconciletest.Start.Add(to), MaxParallel: parallel,
	})
	reconciletest.Must(w.t, err)
	if !b.Done() {
		w.edit(withAnnotation(cronjob.BackfillAnnotation, b.Encode()))
	}
	skips := map[string]int{}
	for _, t := range times {
		skips[t.Skip]++
	}
	return skips
}

func (w *cronWorld) backfill() *cronjob.Backfill {
	b, err := cronjob.ReadBackfill(cronjob.FromBatch(w.cron()))
	reconciletest.Must(w.t, err)
	return &b
}

func (w *cronWorld) completeJobs() {
	for _, name := range w.jobs() {
		w.cluster.EndJob("default", name, batchv1.JobComplete)
	}
}

func TestBackfillRunsEachTimeOnceDespiteCrashesAndFailedRequests(t *testing.T) {
	for seed := range uint64(10) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := newCronWorld(t, Config{})
			s := &randomRun{t: t, w: w, rng: rand.New(rand.NewPCG(seed, 0)), faults: 0.15}
			w.cluster.SubmitCronJob(aCronJob("c", "0 3,7 * * *", withLimits(0, 0)))
			parallel := 1 + s.rng.IntN(30)
			w.requestBackfill(-100*24*time.Hour, 0, parallel)
			w.cluster.Fault = s.fault
			for i := 0; i < 20_000 && !w.backfill().Done(); i++ {
				w.deliverCrons(s.rng.IntN(4))
				w.deliverJobs(s.rng.IntN(8))
				w.work(s.rng.IntN(3))
				if active := slices.DeleteFunc(w.cluster.Jobs(), func(j *batchv1.Job) bool { return len(j.Status.Conditions) > 0 }); len(active) > parallel {
					t.Fatalf("%d active Jobs, want at most %d", len(active), parallel)
				}
				s.endJob()
				s.advance(time.Second)
			}
			s.faults = 0
			w.pass(10 * time.Minute)
			b := w.backfill()
			same(t, "started and finished", []int{200, 200}, []int{w.cluster.Started(), b.Succeeded + len(b.Failed)})
			same(t, "Jobs", nil, w.jobs())
			same(t, "lastScheduleTime", nil, w.cron().Status.LastScheduleTime)
			w.checkInvariants()
		})
	}
}

func TestBackfillAndScheduleNeverRepeatEachOther(t *testing.T) {
	w := newCronWorld(t, Config{})
	w.cluster.SubmitCronJob(aCronJob("c", "* * * * *", withLimits(0, 0)))
	w.pass(time.Hour)
	w.completeJobs()
	w.edit(func(c *batchv1.CronJob) { c.Spec.Suspend = new(true) })
	w.pass(5 * time.Minute)
	same(t, "skips", map[string]int{
		"": 3 + 4, "may have run: not in the run history": 10, "already ran": 50, "left to the schedule, which can still start it": 1,
	}, w.requestBackfill(-2*time.Minute, 65*time.Minute, 2))
	w.settle()
	b := w.backfill()
	b.Cancel("c", nil)
	w.edit(withAnnotation(cronjob.BackfillAnnotation, b.Encode()))
	w.cluster.Remove("default", w.jobs()[0])
	w.completeJobs()
	w.settle()
	same(t, "progress", "1 succeeded, 1 failed, 0 active, 0 pending, 5 canceled", w.backfill().Progress())

	for _, want := range []int{5, 0} {
		same(t, "runs of the same request", want, w.requestBackfill(-2*time.Minute, 65*time.Minute, 10)[""])
		w.settle()
		w.completeJobs()
		w.settle()
	}
	w.edit(func(c *batchv1.CronJob) { c.Spec.Suspend = new(false) })
	w.settle()
	same(t, "runs", 68, w.cluster.Started())
	w.checkInvariants()
}

func TestBackfillCountsJobsThatTheBuiltInControllerPrunes(t *testing.T) {
	w := newMarkedWorld(t, "@every 7h")
	w.optIn()
	w.requestBackfill(-20*time.Hour, -time.Hour, 1)
	for _, want := range []string{"2026-02-28T22:00:00Z", "2026-03-01T05:00:00Z"} {
		w.settle()
		job := w.cluster.Jobs()[0]
		same(t, "environment", []corev1.EnvVar{{Name: cronjob.ScheduledTimeEnv, Value: want}}, job.Spec.Template.Spec.Containers[0].Env)
		w.builtInCompletes(job.Name)
		w.cluster.Remove("default", job.Name)
	}
	w.settle()
	same(t, "progress", "2 succeeded, 0 failed, 0 active, 0 pending", w.backfill().Progress())
}
