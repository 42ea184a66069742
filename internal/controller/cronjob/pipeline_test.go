// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/apis/drover/v1alpha1"
	"github.com/drover-dev/drover/internal/controller/reconciletest"
	"github.com/drover-dev/drover/internal/core/cronjob"
	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/cronjob/view"
	"github.com/drover-dev/drover/internal/core/pipeline"
	"github.com/drover-dev/drover/internal/core/run"
)

// The simulated clock starts on 1 March 2026 at 12:00 UTC.

func after(upstreams string) func(*batchv1.CronJob) {
	return withAnnotation(pipeline.AfterAnnotation, upstreams)
}

func skipping(dates string) func(*batchv1.CronJob) {
	return withAnnotation(pipeline.SkipDatesAnnotation, dates)
}

func inZone(zone string) func(*batchv1.CronJob) {
	return func(c *batchv1.CronJob) { c.Spec.TimeZone = &zone }
}

var catchUpAll = withAnnotation(spec.AnnotationCatchUp, "all")

// newChainWorld returns the hourly pipeline a, b, c, in which every Job is pruned as soon as it finishes. options apply to all three.
func newChainWorld(t *testing.T, options ...func(*batchv1.CronJob)) *cronWorld {
	t.Helper()
	w := newCronWorld(t, Config{})
	options = slices.Clip(append(options, withLimits(0, 0), inZone("UTC")))
	w.cluster.SubmitCronJob(aCronJob("a", "0 * * * *", options...))
	w.cluster.SubmitCronJob(aCronJob("b", "0 * * * *", append(options, after("cronjob/a"))...))
	w.cluster.SubmitCronJob(aCronJob("c", "0 * * * *", append(options, after("cronjob/b"))...))
	return w
}

// end finishes a Job that must exist.
func (w *cronWorld) end(job string, how batchv1.JobConditionType) {
	w.t.Helper()
	if w.cluster.FindJob("default", job) == nil {
		w.t.Fatalf("%s does not exist; the Jobs are %v", job, w.jobs())
	}
	w.cluster.EndJob("default", job, how)
	w.settle()
}

// retry creates what "drover retry" does.
func (w *cronWorld) retry(old *batchv1.Job) string {
	next := &batchv1.Job{ObjectMeta: metav1.ObjectMeta{Namespace: old.Namespace, Name: old.Name + "-retry-1"}}
	run.KeepScheduledTime(old, &next.ObjectMeta)
	return w.cluster.Submit(next).Name
}

// trigger creates what "drover trigger" does, for a time unless that is zero.
func (w *cronWorld) trigger(cron string, due time.Time) string {
	start := spec.Start{Name: fmt.Sprint(cron, "-m", w.cluster.Version())}
	if !due.IsZero() {
		start.Date = &spec.RunDate{Scheduled: due}
	}
	return w.cluster.Submit(spec.JobFor(w.cluster.FindCronJob("default", cron), start)).Name
}

// causes returns the stored history of a CronJob, one line per entry.
func (w *cronWorld) causes(name string) (lines []string) {
	for _, t := range cronjob.History(w.observed(name)) {
		lines = append(lines, strings.TrimSuffix(fmt.Sprintf("%s %s, %s", t.Through.Format("15:04"), t, view.TrustedWhy(t)), ", "))
	}
	return lines
}

func (w *cronWorld) env(job string) (values []string) {
	for _, v := range w.cluster.FindJob("default", job).Spec.Template.Spec.Containers[0].Env {
		values = append(values, v.Value)
	}
	return values
}

func (w *cronWorld) takeEventsWith(reason string) []string {
	return slices.DeleteFunc(w.takeEvents(), func(e string) bool { return !strings.Contains(e, " "+reason+":") })
}

var oneOClock = reconciletest.Start.Add(time.Hour)

func TestEachStepStartsWhenItsUpstreamSucceeds(t *testing.T) {
	w := newChainWorld(t)
	w.pass(70 * time.Minute)
	same(t, "Jobs", []string{jobAt("a", "13:00:00")}, w.jobs())
	same(t, "history", []string{"13:00 waiting: dependency, cronjob/b has not finished"}, w.causes("c"))
	same(t, "environment of the first step", nil, w.env(jobAt("a", "13:00:00")))
	w.end(jobAt("a", "13:00:00"), batchv1.JobComplete)
	same(t, "Jobs", []string{jobAt("b", "13:00:00")}, w.jobs())
	same(t, "environment", []string{"2026-03-01T13:00:00Z", "2026-03-01", "2026-03-01T12:00:00Z"}, w.env(jobAt("b", "13:00:00")))
	w.end(jobAt("b", "13:00:00"), batchv1.JobComplete)
	w.end(jobAt("c", "13:00:00"), batchv1.JobComplete)
	same(t, "history", []string{"13:00 started, waited for its upstreams"}, w.causes("c"))

	w.pass(time.Hour) // an older success does not count
	same(t, "Jobs", []string{jobAt("a", "14:00:00")}, w.jobs())
	w.checkInvariants()
}

func TestOnlyASuccessForTheSameTimeReleasesARun(t *testing.T) {
	for name, tc := range map[string]struct {
		repeat   func(*cronWorld, *batchv1.Job) string
		released bool
	}{
		"retry":                  {(*cronWorld).retry, true},
		"trigger for the time":   {func(w *cronWorld, _ *batchv1.Job) string { return w.trigger("a", oneOClock) }, true},
		"trigger for an earlier": {func(w *cronWorld, _ *batchv1.Job) string { return w.trigger("a", reconciletest.Start) }, false},
		"plain trigger":          {func(w *cronWorld, _ *batchv1.Job) string { return w.trigger("a", time.Time{}) }, false},
		"backfill": {func(w *cronWorld, _ *batchv1.Job) string {
			w.apply("again", func(s *v1alpha1.BackfillSpec) {
				s.CronJobRef.Name, s.To, s.Times = "a", "2026-03-01T13:00:00Z", record.Times{oneOClock}.String()
			})
			return jobAt("a-b1", "13:00:00")
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			w := newChainWorld(t)
			w.pass(time.Hour)
			failed := w.cluster.FindJob("default", jobAt("a", "13:00:00"))
			w.end(failed.Name, batchv1.JobFailed)
			same(t, "history", []string{"13:00 waiting: dependency, cronjob/a failed"}, w.causes("c"))

			// The result must survive its Job and the controller.
			w.cluster.EditCronJob("default", "b", func(c *batchv1.CronJob) { c.Spec.Suspend = new(true) })
			repeat := tc.repeat(w, failed)
			w.settle()
			w.end(repeat, batchv1.JobComplete)
			w.cluster.Remove("default", repeat)
			w.cluster.EditCronJob("default", "b", func(c *batchv1.CronJob) { c.Spec.Suspend = new(false) })
			w.start()
			w.settle()
			same(t, "released", tc.released, slices.Contains(w.jobs(), jobAt("b", "13:00:00")))
		})
	}
}

func TestASkipNamesTheFirstCauseOnceAndPropagates(t *testing.T) {
	w := newChainWorld(t)
	w.cluster.EditCronJob("default", "b", withDeadline(600))
	w.pass(time.Hour)
	failed := w.cluster.FindJob("default", jobAt("a", "13:00:00"))
	w.end(failed.Name, batchv1.JobFailed)
	w.pass(601 * time.Second)
	w.start()
	w.end(w.retry(failed), batchv1.JobComplete) // too late
	for _, name := range []string{"b", "c"} {
		same(t, "history of "+name, []string{"13:00 skipped: dependency, cronjob/a failed"}, w.causes(name))
	}
	same(t, "events", []string{
		"b Warning DependencySkipped: Skipped the run of 2026-03-01T13:00:00Z: cronjob/a failed",
		"c Warning DependencySkipped: Skipped the run of 2026-03-01T13:00:00Z: cronjob/a failed",
	}, w.takeEventsWith("DependencySkipped"))
	same(t, "Jobs", []string{failed.Name + "-retry-1"}, w.jobs())
}

func TestCaughtUpRunsWaitInOrderWhileTheirUpstreamCanFinish(t *testing.T) {
	w := newChainWorld(t, catchUpAll)
	w.sleep(3 * time.Hour)
	same(t, "environment", []string{"2026-03-01T14:00:00Z", "2026-03-01", "2026-03-01T13:00:00Z"}, w.env(jobAt("a", "14:00:00")))
	w.end(jobAt("a", "14:00:00"), batchv1.JobComplete)
	w.end(jobAt("a", "15:00:00"), batchv1.JobFailed)
	same(t, "Jobs", []string{jobAt("a", "13:00:00")}, w.jobs())
	w.end(jobAt("a", "13:00:00"), batchv1.JobFailed)
	same(t, "history", []string{
		"13:00 skipped: dependency, cronjob/a failed", "14:00 started, waited for its upstreams", "15:00 waiting: dependency, cronjob/a failed",
	}, w.causes("b"))
	w.checkInvariants()
}

func TestStartConditionsFailClosed(t *testing.T) {
	const invalid = "cronjob/b has an invalid schedule or start condition"
	for name, tc := range map[string]struct {
		edit func(*batchv1.CronJob)
		want string
	}{
		"invalid list":             {after("a"), invalid},
		"empty list":               {after(""), invalid},
		"invalid date":             {skipping("tomorrow"), invalid},
		"dates without a zone":     {func(c *batchv1.CronJob) { skipping("12-24")(c); c.Spec.TimeZone = nil }, invalid},
		"missing upstream":         {after("cronjob/a, cronjob/x"), "cronjob/x does not exist"},
		"no controller for a kind": {after("cronvcjob/a"), "cronvcjob/a has not finished"},
		"cycle":                    {after("cronjob/a, cronjob/c"), "cronjob/b is in a dependency cycle"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newChainWorld(t)
			w.cluster.EditCronJob("default", "b", tc.edit)
			w.pass(time.Hour)
			w.completeJobs(1)
			same(t, "Jobs", nil, w.jobs())
			same(t, "history", []string{"13:00 waiting: dependency, " + tc.want}, w.causes("b"))
			w.cluster.EditCronJob("default", "b", func(c *batchv1.CronJob) {
				delete(c.Annotations, pipeline.SkipDatesAnnotation)
				after("cronjob/a")(c)
			})
			w.settle()
			w.cluster.EditCronJob("default", "b", withLimits(1, 1)) // after a change of zone, the next sync starts the run
			w.settle()
			same(t, "Jobs after the fix", []string{jobAt("b", "13:00:00")}, w.jobs())
		})
	}
}

func TestEveryMemberOfACycleReportsItOnce(t *testing.T) {
	w := newChainWorld(t)
	w.settle()
	w.cluster.EditCronJob("default", "a", after("cronjob/c"))
	w.pass(3 * time.Hour)
	const text = " Warning DependencyCycle: No run starts, because the dependencies form a cycle: "
	same(t, "events", []string{
		"a" + text + "cronjob/a -> cronjob/c -> cronjob/b -> cronjob/a",
		"b" + text + "cronjob/b -> cronjob/a -> cronjob/c -> cronjob/b",
		"c" + text + "cronjob/c -> cronjob/b -> cronjob/a -> cronjob/c",
	}, slices.Sorted(slices.Values(w.takeEventsWith("DependencyCycle"))))
	same(t, "Jobs", nil, w.jobs())
}

func TestATriggerForAWaitingTimeReplacesItsRun(t *testing.T) {
	w := newChainWorld(t)
	w.pass(time.Hour)
	w.end(w.trigger("b", oneOClock), batchv1.JobComplete)
	w.end(jobAt("a", "13:00:00"), batchv1.JobComplete)
	same(t, "Jobs", []string{jobAt("c", "13:00:00")}, w.jobs())
	same(t, "history", []string{"13:00 skipped: done elsewhere, a trigger or a backfill ran this time"}, w.causes("b"))
}

func TestSkippedDatesAreNeitherMissedNorCaughtUp(t *testing.T) {
	w := newCronWorld(t, Config{})
	tokyo := inZone("Asia/Tokyo")
	w.cluster.SubmitCronJob(aCronJob("a", "0 0 * * *", tokyo, catchUpAll, skipping("03-03..03-04")))
	w.cluster.SubmitCronJob(aCronJob("b", "0 0 * * *", tokyo, after("cronjob/a")))
	w.cluster.SubmitCronJob(aCronJob("later", "0 6 * * *", tokyo, after("cronjob/a")))
	w.sleep(60 * time.Hour) // until 4 March, 09:00 in Tokyo
	w.completeJobs(1)
	same(t, "history", []string{"15:00:00 missed: controller away", "15:00:00-15:00:00 (2) skipped: calendar"}, w.history("b"))
	later := spec.JobName("later", time.Date(2026, 3, 3, 21, 0, 0, 0, time.UTC)) // it needs the last run before the skipped dates
	same(t, "Jobs", []string{jobAt("a", "15:00:00"), later}, w.jobs())
	next := time.Date(2026, 3, 4, 15, 0, 0, 0, time.UTC)
	w.pass(next.Sub(w.clock.Now()))
	w.completeJobs(1)
	same(t, "environment", []string{"2026-03-05T00:00:00+09:00", "2026-03-05", "2026-03-02T00:00:00+09:00"}, w.env(spec.JobName("b", next)))
}

func TestAnUpstreamOfTheBuiltInControllerIsRecorded(t *testing.T) {
	w := newMarkedWorld(t, "0 * * * *")
	w.optIn()
	w.cluster.SubmitCronJob(aCronJob("d", "5 * * * *", adopted, after("cronjob/c")))
	w.pass(time.Hour)
	name := w.builtInStarts()
	w.builtInCompletes(name)
	w.settle()
	w.cluster.Remove("default", name)
	w.start()
	w.pass(5 * time.Minute)
	same(t, "Jobs", []string{jobAt("d", "13:05:00")}, w.jobs())

	// lastSuccessfulTime alone is no proof, because a manual Job sets it too.
	w.setTime(w.clock.Now().Add(55 * time.Minute))
	name = w.builtInStarts()
	w.builtInCompletes(name)
	w.cluster.Remove("default", name)
	w.start()
	w.pass(5 * time.Minute)
	same(t, "latest run", "14:05 waiting: dependency, cronjob/c has no recorded result", w.causes("d")[2])
}

func TestBackfillsObeyStartConditions(t *testing.T) {
	w := newChainWorld(t, skipping("2025-01-02"), func(c *batchv1.CronJob) { c.Spec.Schedule = "0 6 * * *" })
	request := func(cron, name string, options ...func(*v1alpha1.BackfillSpec)) {
		w.apply(name, append(options, func(s *v1alpha1.BackfillSpec) { s.CronJobRef.Name, s.To = cron, "2025-01-03T06:00:00Z" })...)
		w.settle()
	}
	day := func(n int) time.Time { return time.Date(2025, 1, n, 6, 0, 0, 0, time.UTC) }
	request("b", "b")
	same(t, "phases", []string{"Pending the dependencies of 2 scheduled times are not met:" +
		" 2025-01-01T06:00:00Z  cronjob/a has no recorded result" +
		" 2025-01-03T06:00:00Z  cronjob/a has no recorded result; backfill the upstream, or set spec.ignoreAfter"}, w.phases())
	request("a", "a")
	w.end(spec.JobName("a-b1", day(1)), batchv1.JobFailed)
	same(t, "Jobs", []string{spec.JobName("a-b1", day(3))}, w.jobs())
	w.pass(time.Minute)
	w.completeJobs(2)
	same(t, "failed times of b", record.Times{day(1)}, cronjob.FailedTimes(w.observed("b")))
	same(t, "starts", 3, w.cluster.Started())

	// The times that got no Job are not covered by the first backfill.
	request("b", "b-forced", func(s *v1alpha1.BackfillSpec) { s.IgnoreAfter, s.IgnoreCalendar, s.MaxParallel = true, true, 3 })
	same(t, "Jobs", []string{spec.JobName("b-b2", day(1)), spec.JobName("b-b2", day(2))}, w.jobs())
	w.completeJobs(1)
	same(t, "failed times of b", record.Times{}, cronjob.FailedTimes(w.observed("b")))
	w.checkInvariants()
}

// costOfOneRun returns the syncs and requests that one run of a pipeline causes, next to other pipelines that are not due.
func costOfOneRun(t *testing.T, others int) (syncs int, requests string) {
	t.Helper()
	w := newChainWorld(t)
	for i := range others {
		w.cluster.SubmitCronJob(aCronJob(fmt.Sprint("up", i), "@yearly"))
		w.cluster.SubmitCronJob(aCronJob(fmt.Sprint("down", i), "@yearly", after(fmt.Sprint("cronjob/up", i))))
	}
	w.pass(time.Minute)
	before, _ := w.turns, w.takeRequests()
	w.pass(time.Hour)
	w.completeJobs(3)
	return w.turns - before, w.takeRequests()
}

func TestTheCostOfARunDoesNotGrowWithOtherPipelines(t *testing.T) {
	syncs, requests := costOfOneRun(t, 0)
	syncsAmongMany, requestsAmongMany := costOfOneRun(t, 100)
	same(t, "syncs", syncs, syncsAmongMany)
	same(t, "requests", requests, requestsAmongMany)
	// Each step stores its start and its result, and each dependent step its wait.
	same(t, "status writes", 3*2+2, strings.Count(requests, "PUT cronjob status"))
}

func TestOnlyARepairBeginsARecordOutsidePipelines(t *testing.T) {
	w := newCronWorld(t, Config{})
	w.cluster.SubmitCronJob(aCronJob("c", "0 * * * *"))
	w.pass(time.Hour)
	w.end(jobAt("c", "13:00:00"), batchv1.JobFailed)
	w.pass(10 * time.Minute)
	same(t, "CronJobHistories", 0, len(w.histories.All()))
	w.end(w.retry(w.cluster.Jobs()[0]), batchv1.JobComplete)
	same(t, "state", "succeeded", w.stateOf("c", reconciletest.Start.Add(time.Hour)))
	same(t, "CronJobHistories after a retry", 1, len(w.histories.All()))

	// Clients from before pipelines reject a ledger that has results.
	header, _, _ := strings.Cut(w.cron().Annotations[spec.LedgerAnnotation], ";")
	if words := strings.Fields(header); slices.ContainsFunc(words[2:], func(word string) bool { return strings.ContainsAny(word[:1], "RSX") }) {
		t.Errorf("the ledger has results: %s", header)
	}
}

func TestAMisspelledStartConditionHoldsTheRuns(t *testing.T) {
	for _, key := range []string{"drover.dev/afer", "drover.dev/skipDates", "drover.dev/group"} {
		t.Run(key, func(t *testing.T) {
			w := newCronWorld(t, Config{})
			w.cluster.SubmitCronJob(aCronJob("a", "0 * * * *", withAnnotation(key, "x")))
			w.pass(70 * time.Minute)
			same(t, "Jobs", nil, w.jobs())
			if events := w.takeEventsWith("InvalidAnnotation"); len(events) != 1 || !strings.Contains(events[0], key) {
				t.Errorf("events: %q", events)
			}
		})
	}
}
