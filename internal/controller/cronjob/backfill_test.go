// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/apis/drover/v1alpha1"
	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/controller/reconciletest"
	"github.com/drover-dev/drover/internal/core/cronjob"
	"github.com/drover-dev/drover/internal/core/cronjob/backfill"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
)

const day = 24 * time.Hour

// requestBackfill does what the backfill command does, and returns how many times are skipped for each reason.
func (w *cronWorld) requestBackfill(from, to time.Duration, parallel int) map[string]int {
	o := w.observed("c")
	b, times, err := cronjob.PlanBackfill(o, backfill.Request{From: reconciletest.Start.Add(from), To: reconciletest.Start.Add(to), MaxParallel: parallel})
	reconciletest.Must(w.t, err)
	if !b.Done() {
		w.backfills.Put(backfill.NewObject(o.CronJob, &b, false))
	}
	skips := map[string]int{}
	for _, t := range times {
		skips[t.Skip]++
	}
	return skips
}

// requestByAnnotation does what an older backfill command does, which sees only the CronJob and its Jobs.
func (w *cronWorld) requestByAnnotation(from, to time.Duration, parallel int) {
	o := w.observed("c")
	o.CronJob.Attach(nil, nil)
	b, _, err := cronjob.PlanBackfill(o, backfill.Request{From: reconciletest.Start.Add(from), To: reconciletest.Start.Add(to), MaxParallel: parallel})
	reconciletest.Must(w.t, err)
	w.edit(withAnnotation(spec.BackfillAnnotation, b.Encode()))
}

// apply creates a Backfill as a deployment tool does. The default range has six runs of a daily schedule.
func (w *cronWorld) apply(name string, options ...func(*v1alpha1.BackfillSpec)) {
	b := &v1alpha1.Backfill{
		ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name},
		Spec:       v1alpha1.BackfillSpec{CronJobRef: v1alpha1.CronJobReference{Name: "c"}, From: "2025-01-01", To: "2025-01-06T23:59:00Z"},
	}
	for _, option := range options {
		option(&b.Spec)
	}
	w.backfills.Put(b)
}

func (w *cronWorld) editBackfill(change func(*v1alpha1.Backfill)) {
	b := w.backfills.All()[0]
	change(b)
	w.backfills.Put(b)
}

// phases returns the phase and the Accepted message of each Backfill.
func (w *cronWorld) phases() (phases []string) {
	for _, b := range w.backfills.All() {
		phases = append(phases, strings.TrimSpace(string(b.Status.Phase)+" "+backfill.Rejection(&b.Status)))
	}
	return phases
}

func (w *cronWorld) backfill() *backfill.State {
	b, err := cronjob.LatestBackfill(w.observed("c"))
	reconciletest.Must(w.t, err)
	return &b
}

func (w *cronWorld) annotatedBackfill() *backfill.State {
	b, err := backfill.FromAnnotation(spec.FromBatch(w.cron()))
	reconciletest.Must(w.t, err)
	return &b
}

// completeJobs completes the active Jobs n times, and lets the controller react each time.
func (w *cronWorld) completeJobs(n int) {
	w.settle()
	for range n {
		for _, name := range w.jobs() {
			w.cluster.EndJob("default", name, batchv1.JobComplete)
		}
		w.settle()
	}
}

func newDailyWorld(t *testing.T) *cronWorld {
	t.Helper()
	w := newCronWorld(t, Config{})
	w.cluster.SubmitCronJob(aCronJob("c", "0 6 * * *", withLimits(0, 0)))
	return w
}

// replaced is what "kubectl replace" does to a CronJob.
func replaced(c *batchv1.CronJob) { c.Annotations = nil }

func TestBackfillRunsEachTimeOnceDespiteCrashesAndFailedRequests(t *testing.T) {
	const runs = 60
	for seed := range uint64(60) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := newCronWorld(t, Config{})
			s := &randomRun{t: t, w: w, rng: rand.New(rand.NewPCG(seed, 0)), faults: 0.15}
			w.cluster.SubmitCronJob(aCronJob("c", "0 3,7 * * *", withLimits(0, 0)))
			parallel, installAt := 1+s.rng.IntN(30), -1
			switch seed % 3 {
			case 0:
				w.requestBackfill(-runs/2*day, 0, parallel)
			case 1: // an upgrade in the middle of a backfill
				w.crds, installAt = informers.Missing, s.rng.IntN(80)
				fallthrough
			default:
				w.requestByAnnotation(-runs/2*day, 0, parallel)
			}
			w.cluster.Fault = s.fault
			for i := 0; i < 5000 && (i <= installAt || !w.backfill().Done()); i++ {
				if i == installAt {
					w.crds = informers.Available
					w.c.enqueue(w.cron())
				}
				if len(w.backfills.All()) > 0 && s.rng.IntN(20) == 0 {
					w.edit(replaced)
				}
				w.deliverCrons(s.rng.IntN(4))
				w.deliverJobs(s.rng.IntN(8))
				w.deliverResources(s.rng.IntN(3))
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
			same(t, "started and finished", []int{runs, runs}, []int{w.cluster.Started(), b.Succeeded + len(b.Failed)})
			same(t, "Backfills", 1, len(w.backfills.All()))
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
	w.completeJobs(1)
	w.edit(func(c *batchv1.CronJob) { c.Spec.Suspend = new(true) })
	w.pass(5 * time.Minute)
	same(t, "skips", map[string]int{
		"": 3 + 4, "may have run: not in the run history": 10, "already ran": 50, "left to the schedule, which can still start it": 1,
	}, w.requestBackfill(-2*time.Minute, 65*time.Minute, 2))
	w.settle()
	w.editBackfill(func(b *v1alpha1.Backfill) { b.Spec.Cancel = true })
	w.cluster.Remove("default", w.jobs()[0])
	w.completeJobs(1)
	same(t, "progress", "1 succeeded, 1 failed, 0 active, 0 pending, 5 canceled", w.backfill().Progress())

	for _, want := range []int{5, 0} {
		same(t, "runs of the same request", want, w.requestBackfill(-2*time.Minute, 65*time.Minute, 10)[""])
		w.completeJobs(1)
	}
	w.edit(func(c *batchv1.CronJob) { c.Spec.Suspend = new(false) })
	w.settle()
	same(t, "runs", 68, w.cluster.Started())
	w.checkInvariants()
}

func TestBackfillCountsJobsThatTheBuiltInControllerPrunes(t *testing.T) {
	for name, request := range map[string]func(*cronWorld){
		"resource":   func(w *cronWorld) { w.requestBackfill(-20*time.Hour, -time.Hour, 1) },
		"annotation": func(w *cronWorld) { w.requestByAnnotation(-20*time.Hour, -time.Hour, 1) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newMarkedWorld(t, "@every 7h")
			w.optIn()
			request(w)
			for _, want := range []string{"2026-02-28T22:00:00Z", "2026-03-01T05:00:00Z"} {
				w.settle()
				job := w.cluster.Jobs()[0]
				same(t, "environment", []corev1.EnvVar{{Name: spec.ScheduledTimeEnv, Value: want}}, job.Spec.Template.Spec.Containers[0].Env[:1])
				w.builtInCompletes(job.Name)
				w.cluster.Remove("default", job.Name)
			}
			w.settle()
			same(t, "progress", "2 succeeded, 0 failed, 0 active, 0 pending", w.backfill().Progress())
			w.backfills.Delete("default", w.backfills.All()[0].Name)
			w.start()
			w.settle()
			same(t, "Backfills after a deletion", nil, w.phases())
		})
	}
}

func TestRecreatedBackfillContinuesWithoutRepeatingRuns(t *testing.T) {
	for _, rerun := range []bool{false, true} {
		t.Run(fmt.Sprint("rerun ", rerun), func(t *testing.T) {
			w := newDailyWorld(t)
			for _, step := range []struct {
				rounds int
				want   string
			}{{2, "Running"}, {4, "Succeeded"}, {1, "Skipped"}} {
				w.apply("january", func(s *v1alpha1.BackfillSpec) { s.Rerun = rerun })
				w.completeJobs(step.rounds)
				same(t, "phase", []string{step.want}, w.phases())
				same(t, "owner", w.cron().UID, w.backfills.All()[0].OwnerReferences[0].UID)
				w.stopped(0, func() { w.backfills.Delete("default", "january") })
			}
			same(t, "runs", 6, w.cluster.Started())
			w.checkInvariants()
		})
	}
}

func TestBackfillsOfOneCronJobRunInTurn(t *testing.T) {
	w := newDailyWorld(t)
	w.apply("a")
	w.apply("b", func(s *v1alpha1.BackfillSpec) { s.To = "2025-01-09" })
	w.completeJobs(1)
	same(t, "phases", []string{"Running", "Pending waiting for Backfill a to finish"}, w.phases())
	w.completeJobs(7)
	same(t, "phases", []string{"Succeeded", "Succeeded"}, w.phases())
	same(t, "runs", 8, w.cluster.Started())
	w.checkInvariants()
}

func TestBackfillThatCannotStartNamesTheField(t *testing.T) {
	for want, change := range map[string]func(*v1alpha1.BackfillSpec){
		`Invalid spec.from: "yesterday" is not a time`:            func(s *v1alpha1.BackfillSpec) { s.From = "yesterday" },
		"Invalid spec.to: must not be before spec.from":           func(s *v1alpha1.BackfillSpec) { s.To = "2024-01-01" },
		"Invalid spec.to: the range has more than 10000":          func(s *v1alpha1.BackfillSpec) { s.From = "1980-01-01" },
		"Pending spec.to: is in the future":                       func(s *v1alpha1.BackfillSpec) { s.To = "2062-01-01" },
		`Pending spec.cronJobRef: CronJob "other" does not exist`: func(s *v1alpha1.BackfillSpec) { s.CronJobRef.Name = "other" },
	} {
		t.Run(want, func(t *testing.T) {
			w := newDailyWorld(t)
			w.apply("a", change)
			w.settle()
			if got := w.phases()[0]; !strings.HasPrefix(got, want) {
				t.Errorf("got %q", got)
			}
			w.editBackfill(func(b *v1alpha1.Backfill) {
				b.Spec = v1alpha1.BackfillSpec{CronJobRef: v1alpha1.CronJobReference{Name: "c"}, From: "2025-01-01", To: "2025-01-02"}
			})
			w.completeJobs(1)
			same(t, "phase after a correction", []string{"Succeeded"}, w.phases())
		})
	}
}

func TestBackfillStartsWhenItsRangeHasPassed(t *testing.T) {
	w := newDailyWorld(t)
	w.apply("a", func(s *v1alpha1.BackfillSpec) { s.From, s.To = "2026-03-01", "2026-03-01T12:00:30Z" })
	w.pass(30 * time.Second)
	same(t, "phase", []string{"Running"}, w.phases())
}

func TestBackfillWithAForgedStatusStops(t *testing.T) {
	w := newDailyWorld(t)
	w.apply("a")
	w.settle()
	w.editBackfill(func(b *v1alpha1.Backfill) { b.Status.PendingTimes = "1*2000000000" })
	w.completeJobs(2)
	same(t, "phase", []string{`Invalid status.pendingTimes: invalid times "1*2000000000"; delete the Backfill and create it again`}, w.phases())
	same(t, "runs", 1, w.cluster.Started())
}

func TestBackfillDoesNotContinueOnARecreatedCronJob(t *testing.T) {
	w := newDailyWorld(t)
	w.apply("a")
	w.settle()
	w.cluster.RemoveCronJob("default", "c")
	w.cluster.SubmitCronJob(aCronJob("c", "0 6 * * *"))
	w.settle()
	same(t, "phase", []string{`Invalid spec.cronJobRef: CronJob "c" was deleted`}, w.phases())
	same(t, "Jobs", nil, w.jobs())
}

func TestCancellationCountsAJobThatIsNotRecordedYet(t *testing.T) {
	w := newDailyWorld(t)
	w.apply("a")
	w.backfills.Intercept = func(request string) (func() error, error) {
		if request == "PUT backfill status" && len(w.jobs()) > 0 && !w.backfills.All()[0].Spec.Cancel {
			w.editBackfill(func(b *v1alpha1.Backfill) { b.Spec.Cancel = true })
		}
		return nil, nil
	}
	w.deliverCrons(1)
	w.deliverResources(1)
	w.work(5) // the cache does not show the Job
	same(t, "progress", "0 succeeded, 0 failed, 1 active, 0 pending, 5 canceled", w.backfill().Progress())
}

func TestOlderClientFollowsAndCancelsItsBackfillInTheAnnotation(t *testing.T) {
	w := newDailyWorld(t)
	w.requestByAnnotation(-6*day, 0, 1)
	w.completeJobs(1)
	w.edit(replaced)
	w.completeJobs(1)
	b := w.annotatedBackfill()
	same(t, "progress", "2 succeeded, 0 failed, 1 active, 3 pending", b.Progress())
	b.Cancel("c", nil)
	w.edit(withAnnotation(spec.BackfillAnnotation, b.Encode()))
	w.completeJobs(1)
	same(t, "progress after the cancellation", "3 succeeded, 0 failed, 0 active, 0 pending, 3 canceled", w.annotatedBackfill().Progress())

	w.requestByAnnotation(-6*day, 0, 3)
	w.completeJobs(1)
	same(t, "progress of the same request", "3 succeeded, 0 failed, 0 active, 0 pending", w.annotatedBackfill().Progress())
	same(t, "phases", []string{"Canceled", "Succeeded"}, w.phases())
	w.checkInvariants()
}

func TestOlderClientDoesNotRepeatABackfillThatItCannotSee(t *testing.T) {
	w := newDailyWorld(t)
	w.requestBackfill(-3*day, 0, 3)
	w.completeJobs(1)
	w.requestByAnnotation(-5*day, 0, 5)
	w.completeJobs(1)
	same(t, "progress", "2 succeeded, 0 failed, 0 active, 0 pending, 3 canceled", w.annotatedBackfill().Progress())
	w.checkInvariants()
}

func TestRangesOfEarlierBackfillsOutliveTheAnnotation(t *testing.T) {
	w := newDailyWorld(t)
	w.crds = informers.Missing
	for _, from := range []time.Duration{-9 * day, -3 * day} {
		w.requestByAnnotation(from, from+2*day, 2)
		w.completeJobs(1)
	}
	w.crds = informers.Available
	w.start()
	w.settle()
	w.edit(replaced)
	w.backfills.Delete("default", w.backfills.All()[0].Name)
	same(t, "skips", map[string]int{"": 5, "covered by an earlier backfill": 4}, w.requestBackfill(-9*day, 0, 1))
}

func TestObservedBackfillWithoutTheCRDsNamesTheFix(t *testing.T) {
	w := newMarkedWorld(t, "0 6 * * *")
	w.crds = informers.Missing
	w.requestByAnnotation(-2*day, 0, 1)
	w.pass(day)
	same(t, "requests", "", w.takeRequests())
	same(t, "events", 1, len(w.eventsOf("BackfillBlocked")))
}
