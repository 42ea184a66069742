// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"slices"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/drover-dev/drover/internal/controller/reconciletest"
	"github.com/drover-dev/drover/internal/core/cronjob"
	"github.com/drover-dev/drover/internal/core/cronjob/backfill"
)

// These tests repair and redeploy a nightly pipeline. The simulated clock starts on 1 March 2026 at 12:00 UTC.

// night returns the scheduled time of a day in March. Days below 1 lie in February.
func night(dayOfMarch int) time.Time {
	return time.Date(2026, time.March, dayOfMarch, 2, 0, 0, 0, time.UTC)
}

// nightly returns a step whose Jobs are pruned as soon as they finish.
func nightly(name string, options ...func(*batchv1.CronJob)) *batchv1.CronJob {
	return aCronJob(name, "0 2 * * *", append([]func(*batchv1.CronJob){inZone("UTC"), withLimits(0, 0)}, options...)...)
}

func nightlyLoad() *batchv1.CronJob { return nightly("load", after("cronjob/extract")) }

// newNightlyWorld returns the pipeline extract, load.
func newNightlyWorld(t *testing.T) *cronWorld {
	t.Helper()
	w := newCronWorld(t, Config{})
	w.cluster.SubmitCronJob(nightly("extract"))
	w.cluster.SubmitCronJob(nightlyLoad())
	w.settle()
	return w
}

func (w *cronWorld) passUntil(t time.Time) { w.pass(t.Sub(w.clock.Now())) }

// active returns the step and the date of each unfinished Job.
func (w *cronWorld) active() (runs []string) {
	for _, j := range w.cluster.Jobs() {
		if step, _, _ := strings.Cut(j.Name, "-"); len(j.Status.Conditions) == 0 {
			runs = append(runs, step+dueOf(j).Format(" 01-02 15:04"))
		}
	}
	slices.Sort(runs)
	return runs
}

// finish ends the unfinished Job of a run after a minute, and returns it.
func (w *cronWorld) finish(step string, due time.Time, how batchv1.JobConditionType) *batchv1.Job {
	w.t.Helper()
	w.pass(time.Minute)
	for _, j := range w.cluster.Jobs() {
		if strings.HasPrefix(j.Name, step+"-") && dueOf(j).Equal(due) && len(j.Status.Conditions) == 0 {
			w.end(j.Name, how)
			return j
		}
	}
	w.t.Fatalf("%s has no active Job for %v; the active runs are %q", step, due, w.active())
	return nil
}

// mustBackfill runs the backfill command for a range, and lets the controller react.
func (w *cronWorld) mustBackfill(step string, from, to time.Time, req backfill.Request) {
	w.t.Helper()
	req.From, req.To, req.MaxParallel = from, to, max(1, req.MaxParallel)
	_, err := w.runBackfill(step, req, false)
	reconciletest.Must(w.t, err)
	w.pass(time.Minute)
}

// stateOf returns the state that "tree" shows for a run.
func (w *cronWorld) stateOf(step string, due time.Time) string {
	return string(w.look().pipelines.Run(stepRef(step), due).State)
}

func (w *cronWorld) failedTimes(step string) []time.Time {
	return append([]time.Time(nil), cronjob.FailedTimes(w.look().observe(step))...)
}

func TestARerunWaitsForTheRerunOfItsUpstream(t *testing.T) {
	w, due := newNightlyWorld(t), night(1)
	w.mustBackfill("load", due, due, backfill.Request{WithUpstream: true})
	w.finish("extract", due, batchv1.JobComplete)
	w.finish("load", due, batchv1.JobComplete)

	w.mustBackfill("extract", due, due, backfill.Request{Rerun: true})
	w.mustBackfill("load", due, due, backfill.Request{Rerun: true})
	w.stopped(time.Minute, nil)
	same(t, "active runs", []string{"extract 03-01 02:00"}, w.active())
	same(t, "states", []string{"running", "waiting"}, []string{w.stateOf("extract", due), w.stateOf("load", due)})
	w.finish("extract", due, batchv1.JobComplete)
	same(t, "active runs", []string{"load 03-01 02:00"}, w.active())
}

func TestAFailedRerunIsNotGreen(t *testing.T) {
	due := night(2)
	for name, again := range map[string]func(*cronWorld, *batchv1.Job) error{
		"rerun": func(w *cronWorld, old *batchv1.Job) error {
			_, err := w.repeat(old, true)
			return err
		},
		"trigger": func(w *cronWorld, _ *batchv1.Job) error {
			_, err := w.triggerFor("extract", due, false)
			return err
		},
		"backfill": func(w *cronWorld, _ *batchv1.Job) error {
			_, err := w.runBackfill("extract", backfill.Request{From: due, To: due, MaxParallel: 1, Rerun: true}, false)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newNightlyWorld(t)
			w.passUntil(due)
			first := w.finish("extract", due, batchv1.JobComplete)
			w.finish("load", due, batchv1.JobComplete)
			reconciletest.Must(t, again(w, first))
			second := w.finish("extract", due, batchv1.JobFailed)
			same(t, "state", "failed", w.stateOf("extract", due))

			// Only the record remains.
			w.cluster.Remove("default", second.Name)
			for _, b := range w.backfills.All() {
				w.backfills.Delete("default", b.Name)
			}
			w.stopped(time.Hour, nil)
			same(t, "Jobs", nil, w.jobs())
			same(t, "state after a restart", "failed", w.stateOf("extract", due))
			same(t, "attempts", []string{first.Name + " succeeded", second.Name + " failed"}, w.look().attempts("extract", due))
			same(t, "failed times", []time.Time{due}, w.failedTimes("extract"))
			if _, err := w.triggerFor("load", due, false); err == nil {
				t.Error("load starts on the output of a failed rerun")
			}
		})
	}
}

func TestASecondAttemptIsRefusedAndNamesTheFirst(t *testing.T) {
	w, due := newNightlyWorld(t), night(2)
	w.passUntil(due)
	failed := w.finish("extract", due, batchv1.JobFailed)
	retry, err := w.repeat(failed, false)
	reconciletest.Must(t, err)
	_, retryErr := w.repeat(failed, false)
	_, rerunErr := w.repeat(failed, true)
	_, triggerErr := w.triggerFor("extract", due, false)
	for _, err := range []error{retryErr, rerunErr, triggerErr} {
		if err == nil || !strings.Contains(err.Error(), retry.Name) {
			t.Errorf("got %v, want an error that names %s", err, retry.Name)
		}
	}
	w.mustBackfill("extract", due, due, backfill.Request{Rerun: true})
	same(t, "active runs", []string{"extract 03-02 02:00"}, w.active())

	w.finish("extract", due, batchv1.JobComplete)
	if _, err := w.repeat(failed, false); err == nil {
		t.Error("a retry repeats a run that has succeeded")
	}
}

func TestABackfillOfAWaitingStepRunsItOnce(t *testing.T) {
	w, due := newNightlyWorld(t), night(2)
	w.passUntil(due)
	w.finish("extract", due, batchv1.JobFailed)
	w.mustBackfill("load", due, due, backfill.Request{Rerun: true, WithUpstream: true})
	w.finish("extract", due, batchv1.JobComplete)
	same(t, "active runs", []string{"load 03-02 02:00"}, w.active())
	w.finish("load", due, batchv1.JobComplete)
	w.pass(time.Hour)
	same(t, "active runs afterwards", nil, w.active())
}

func TestAWaitingRunKeepsItsTimeThroughAScheduleEdit(t *testing.T) {
	for name, tc := range map[string]struct {
		schedule string
		next     string
		down     bool
	}{
		"to an earlier hour":           {"0 1 * * *", "extract 03-03 01:00", false},
		"to a later hour":              {"0 23 * * *", "extract 03-02 23:00", false},
		"while the controller is down": {"0 1 * * *", "extract 03-03 01:00", true},
	} {
		t.Run(name, func(t *testing.T) {
			w, due := newNightlyWorld(t), night(2)
			w.passUntil(due.Add(10 * time.Minute))
			for _, step := range []string{"extract", "load"} {
				w.cluster.EditCronJob("default", step, func(c *batchv1.CronJob) { c.Spec.Schedule = tc.schedule })
			}
			if tc.down {
				w.start()
			}
			w.finish("extract", due, batchv1.JobComplete)
			same(t, "active runs", []string{"load 03-02 02:00"}, w.active())
			w.finish("load", due, batchv1.JobComplete)
			w.stopped(time.Minute, nil)
			same(t, "states", []string{"succeeded", "succeeded"}, []string{w.stateOf("extract", due), w.stateOf("load", due)})

			w.mustBackfill("load", due.Add(-2*time.Hour), w.clock.Now(), backfill.Request{WithUpstream: true})
			same(t, "active runs after a backfill of that date", nil, w.active())
			w.passUntil(night(3))
			same(t, "active runs of the new schedule", []string{tc.next}, w.active())
		})
	}
}

func TestBackfilledDatesKeepTheirTimeThroughAScheduleEdit(t *testing.T) {
	w := newNightlyWorld(t)
	w.mustBackfill("extract", night(0), night(1), backfill.Request{MaxParallel: 2})
	w.finish("extract", night(0), batchv1.JobComplete)
	w.finish("extract", night(1), batchv1.JobComplete)
	w.cluster.EditCronJob("default", "extract", func(c *batchv1.CronJob) { c.Spec.Schedule = "0 1 * * *" })
	w.pass(time.Minute)
	w.mustBackfill("extract", night(-1).Add(-2*time.Hour), night(1).Add(time.Hour), backfill.Request{MaxParallel: 3})
	same(t, "active runs", []string{"extract 02-27 01:00"}, w.active())
}

func TestABackfillOfAPipelineContinuesThroughAScheduleEdit(t *testing.T) {
	w := newNightlyWorld(t)
	w.cluster.SubmitCronJob(nightly("report", after("cronjob/load")))
	w.mustBackfill("report", night(0), night(1), backfill.Request{WithUpstream: true})
	steps := []string{"extract", "load", "report"}
	for _, step := range steps {
		w.cluster.EditCronJob("default", step, func(c *batchv1.CronJob) { c.Spec.Schedule = "0 1 * * *" })
	}
	for _, step := range steps {
		w.finish(step, night(0), batchv1.JobComplete)
		w.finish(step, night(1), batchv1.JobComplete)
	}
	same(t, "phases", []string{"Succeeded", "Succeeded", "Succeeded"}, w.phases())
}

func TestRecreatedStepsKeepTheirNight(t *testing.T) {
	w, due := newCronWorld(t, Config{}), night(2)
	recreated := []*batchv1.CronJob{nightly("extract"), nightly("report", after("cronjob/slow"))}
	for _, c := range append(recreated, nightly("slow"), nightly("load", after("cronjob/extract, cronjob/slow"))) {
		w.cluster.SubmitCronJob(c)
	}
	w.passUntil(due)
	w.finish("extract", due, batchv1.JobComplete)
	w.deleteCronJob("extract")
	w.deleteCronJob("report")
	w.stopped(time.Minute, nil)
	for _, c := range recreated {
		w.cluster.SubmitCronJob(c)
	}
	w.finish("slow", due, batchv1.JobComplete)
	same(t, "active runs", []string{"load 03-02 02:00", "report 03-02 02:00"}, w.active())
}

func TestTheRecordOfADeletedStepIsKeptForSevenDays(t *testing.T) {
	for name, tc := range map[string]struct {
		absent time.Duration
		want   string
	}{
		"within seven days": {7*day - time.Hour, "succeeded"},
		"beyond seven days": {7*day + time.Hour, "unknown"},
	} {
		t.Run(name, func(t *testing.T) {
			w, due := newNightlyWorld(t), night(2)
			w.passUntil(due.Add(2 * time.Hour))
			w.finish("extract", due, batchv1.JobComplete)
			w.deleteCronJob("extract")
			w.pass(3 * day)
			w.stopped(0, nil) // a restart must not restart the seven days
			w.pass(tc.absent - 3*day)
			kept := false
			for _, h := range w.histories.All() {
				kept = kept || h.Name == "extract"
			}
			same(t, "the CronJobHistory exists", tc.want == "succeeded", kept)

			w.cluster.SubmitCronJob(nightly("extract", catchUpAll))
			w.pass(time.Hour)
			same(t, "state", tc.want, w.stateOf("extract", due))
			same(t, "active runs", []string{"load 03-02 02:00"}, w.active()) // extract does not catch up
		})
	}
}

func TestADeploymentOfTheUpstreamDoesNotFailABackfill(t *testing.T) {
	for name, deploy := range map[string]func(*cronWorld){
		"replace": func(w *cronWorld) { w.replaceCronJob(nightly("extract")) },
		"replace while the controller is down": func(w *cronWorld) {
			w.replaceCronJob(nightly("extract"))
			w.start()
		},
		"delete and create": func(w *cronWorld) {
			w.deleteCronJob("extract")
			w.pass(time.Minute)
			w.cluster.SubmitCronJob(nightly("extract"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newNightlyWorld(t)
			for d := -4; d <= 1; d++ {
				_, err := w.triggerFor("extract", night(d), false)
				reconciletest.Must(t, err)
				w.finish("extract", night(d), batchv1.JobComplete)
			}
			w.mustBackfill("load", night(-4), night(1), backfill.Request{})
			deploy(w)
			for d := -4; d <= 1; d++ {
				w.finish("load", night(d), batchv1.JobComplete)
			}
			same(t, "phases", []string{"Succeeded"}, w.phases())
		})
	}
}

func TestThePreviousDayDoesNotStandInForATimeThatTheClockDropped(t *testing.T) {
	w := newCronWorld(t, Config{})
	w.setTime(night(27).Add(12 * time.Hour))
	w.start()
	w.cluster.SubmitCronJob(aCronJob("extract", "0 2 * * *", inZone("Europe/Berlin")))
	w.cluster.SubmitCronJob(aCronJob("load", "0 3 * * *", inZone("Europe/Berlin"), after("cronjob/extract")))
	saturday, sunday := night(28), night(29).Add(-time.Hour) // 03:00 in Berlin
	w.passUntil(saturday)
	w.finish("extract", saturday.Add(-time.Hour), batchv1.JobComplete)
	w.finish("load", saturday, batchv1.JobComplete)
	w.passUntil(sunday.Add(time.Minute))
	same(t, "active runs", nil, w.active())
	if outcome, why := w.look().entry("load", sunday); !strings.HasPrefix(outcome, "skipped") || !strings.Contains(why, "clock") {
		t.Errorf("the run is %q because %q, want it skipped because of the clock change", outcome, why)
	}
	same(t, "reports", 1, len(w.takeEventsWith("DependencySkipped")))

	// The command may refuse, or leave the date out.
	_, _ = w.runBackfill("load", backfill.Request{From: sunday, To: sunday, MaxParallel: 1, WithUpstream: true}, false)
	w.pass(time.Minute)
	same(t, "active runs after a backfill", nil, w.active())
}

func TestASlowDateDoesNotHoldTheOthersOfABackfill(t *testing.T) {
	w := newNightlyWorld(t)
	w.mustBackfill("load", night(-1), night(1), backfill.Request{WithUpstream: true, MaxParallel: 3})
	w.finish("extract", night(1), batchv1.JobComplete)
	w.finish("extract", night(0), batchv1.JobComplete)
	same(t, "active runs", []string{"extract 02-27 02:00", "load 02-28 02:00", "load 03-01 02:00"}, w.active())
	w.finish("load", night(1), batchv1.JobFailed)
	w.stopped(time.Minute, nil)
	w.finish("extract", night(-1), batchv1.JobComplete)
	w.completeJobs(1)
	same(t, "phases", []string{"Succeeded", "Failed"}, w.phases())
	same(t, "failed times", []time.Time{night(1)}, w.failedTimes("load"))
	w.checkInvariants()
}

func TestAnUnknownResultIsNeitherFailedNorSucceeded(t *testing.T) {
	due := night(2)
	rerun := backfill.Request{Rerun: true}
	for name, start := range map[string]func(*cronWorld){
		"scheduled run": func(*cronWorld) {},
		"backfill after a failure": func(w *cronWorld) {
			w.finish("extract", due, batchv1.JobFailed)
			w.mustBackfill("extract", due, due, rerun)
		},
		"backfill after a success": func(w *cronWorld) {
			w.finish("extract", due, batchv1.JobComplete)
			w.finish("load", due, batchv1.JobComplete)
			w.mustBackfill("extract", due, due, rerun)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newNightlyWorld(t)
			w.passUntil(due)
			start(w)
			w.stopped(time.Hour, func() { w.vanish(w.jobs()[0]) })
			w.pass(time.Minute)
			same(t, "state", "unknown", w.stateOf("extract", due))
			same(t, "failed times", nil, w.failedTimes("extract"))
			same(t, "active runs", nil, w.active())
			same(t, "a Backfill has succeeded", false, slices.Contains(w.phases(), "Succeeded"))
			if _, err := w.triggerFor("load", due, false); err == nil {
				t.Error("an unknown result releases load")
			}
		})
	}
}
