// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/controller/reconciletest"
	"github.com/drover-dev/drover/internal/core/cronjob"
	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/testutil/simulate"
)

// TestCronJobInvariants subjects random CronJobs to user edits, Job transitions, watch lag, failed requests, crashes,
// system sleep and clock changes, then lets the cluster converge. A failure prints the seed, which -seed replays.
func TestCronJobInvariants(t *testing.T) {
	seeds := *reconciletest.SeedsFlag
	first := uint64(1)
	if *reconciletest.SeedFlag != 0 {
		first, seeds = *reconciletest.SeedFlag, 1
	}
	steps, turns, crashes, starts := 0, 0, 0, 0
	for seed := first; seed < first+seeds; seed++ {
		s := newRandomRun(t, seed)
		s.run(*reconciletest.StepsFlag / 2)
		steps += *reconciletest.StepsFlag / 2
		turns += s.w.turns
		crashes += s.w.crashes
		starts += s.w.cluster.Started()
		s.w.c.queue.ShutDown()
		if t.Failed() {
			t.Fatalf("seed %d: run it again with -run %s -seed %d", seed, t.Name(), seed)
		}
	}
	t.Logf("%d seeds, %d steps, %d turns, %d crashes in the middle of one, %d due times started", seeds, steps, turns, crashes, starts)
}

// randomRun is one random sequence of events.
type randomRun struct {
	t   *testing.T
	w   *cronWorld
	rng *rand.Rand

	faults float64         // probability that a request fails
	edited map[string]bool // CronJobs whose scheduled times do not all follow from the schedule they have now
	born   map[string]time.Time
}

var stormSchedules = []string{"* * * * *", "*/5 * * * *", "*/7 * * * *", "0 * * * *", "30 2 * * *", "@every 90s", "@every 7m", "@every 61m", "0 0 1 * *"}

func newRandomRun(t *testing.T, seed uint64) *randomRun {
	t.Helper()
	rng := rand.New(rand.NewPCG(seed, 43))
	s := &randomRun{t: t, rng: rng, w: newCronWorld(t, Config{}), edited: map[string]bool{}, born: map[string]time.Time{}}
	s.faults = []float64{0, 0.02, 0.15}[rng.IntN(3)]
	s.w.cluster.Fault = s.fault
	if seed%3 == 0 {
		load := rand.New(rand.NewPCG(seed, 44))
		s.w.busy = func() bool { return load.IntN(3) > 0 }
	}
	for i := range 1 + rng.IntN(3) {
		s.submit(fmt.Sprintf("c%d", i))
	}
	return s
}

func (s *randomRun) fault(request string) simulate.Fault {
	f := simulate.None
	if s.rng.Float64() < s.faults {
		f = []simulate.Fault{simulate.Refuse, simulate.Lose, simulate.Unreachable, simulate.CrashBefore, simulate.CrashAfter}[s.rng.IntN(5)]
	}
	s.trace("  %s fault=%d", request, f)
	return f
}

func (s *randomRun) trace(format string, args ...any) {
	if *reconciletest.SeedFlag != 0 {
		s.t.Logf("%s "+format, append([]any{s.w.clock.Now().Format(time.TimeOnly)}, args...)...)
	}
}

func (s *randomRun) submit(name string) {
	r := s.rng
	cron := aCronJob(name, stormSchedules[r.IntN(len(stormSchedules))], withLimits(int32(r.IntN(3)), int32(r.IntN(3))),
		withPolicy([]batchv1.ConcurrencyPolicy{batchv1.AllowConcurrent, batchv1.ForbidConcurrent, batchv1.ReplaceConcurrent}[r.IntN(3)]))
	if r.IntN(4) == 0 {
		cron.Spec.StartingDeadlineSeconds = ptr.To(int64(r.IntN(200)))
	}
	for _, note := range [][2]string{
		{spec.AnnotationCatchUp, "all"},
		{spec.AnnotationCatchUp, "none"},
		{spec.AnnotationSpread, "40s"},
		{spec.AnnotationOnEdit, "future-only"},
		{spec.AnnotationConcurrency, "Enqueue"},
	} {
		if r.IntN(6) == 0 {
			metav1.SetMetaDataAnnotation(&cron.ObjectMeta, note[0], note[1])
		}
	}
	stored := s.w.cluster.SubmitCronJob(cron)
	delete(s.edited, name)
	s.born[name] = stored.CreationTimestamp.Time
	s.trace("submit %s %q %s %v", name, cron.Spec.Schedule, cron.Spec.ConcurrencyPolicy, cron.Annotations)
}

func (s *randomRun) run(steps int) {
	for range steps {
		s.step()
		if s.t.Failed() {
			return
		}
	}
	s.rest()
}

func (s *randomRun) step() {
	r, w := s.rng, s.w
	switch n := r.IntN(100); {
	case n < 25:
		w.deliverCrons(1 + r.IntN(3))
	case n < 50:
		w.deliverJobs(1 + r.IntN(3))
	case n < 70:
		w.work(1 + r.IntN(4))
	case n < 90:
		s.advance(time.Duration(r.Int64N(int64([]time.Duration{time.Second, time.Minute, 10 * time.Minute}[r.IntN(3)]))))
	case n < 94:
		s.endJob()
	case n < 97:
		s.edit()
	case n < 98:
		s.trace("restart")
		w.start()
	default:
		s.rare()
	}
	if v := w.cluster.Violations(); len(v) > 0 {
		s.t.Errorf("violated: %v", v)
	}
}

// advance moves the clock to where something is due, or by d, whichever comes first.
func (s *randomRun) advance(d time.Duration) {
	w := s.w
	end := w.clock.Now().Add(d)
	if next := w.fireAlarms(); !next.IsZero() && next.Before(end) {
		end = next
	}
	w.setTime(end)
	w.alive = end
}

func (s *randomRun) endJob() {
	var running []*batchv1.Job
	for _, j := range s.w.cluster.Jobs() {
		if len(j.Status.Conditions) == 0 {
			running = append(running, j)
		}
	}
	if len(running) == 0 {
		return
	}
	j := running[s.rng.IntN(len(running))]
	how := batchv1.JobComplete
	if s.rng.IntN(3) == 0 {
		how = batchv1.JobFailed
	}
	s.trace("%s ends: %s", j.Name, how)
	s.w.cluster.EndJob(j.Namespace, j.Name, how)
}

func (s *randomRun) anyName() string { return fmt.Sprintf("c%d", s.rng.IntN(3)) }

func (s *randomRun) edit() {
	r, name := s.rng, s.anyName()
	s.trace("edit %s", name)
	s.w.cluster.EditCronJob("default", name, func(c *batchv1.CronJob) {
		switch r.IntN(6) {
		case 0:
			c.Spec.Schedule = stormSchedules[r.IntN(len(stormSchedules))]
			s.edited[name] = true
		case 1:
			c.Spec.Suspend = ptr.To(!*c.Spec.Suspend)
		case 2:
			c.Spec.ConcurrencyPolicy = []batchv1.ConcurrencyPolicy{batchv1.AllowConcurrent, batchv1.ForbidConcurrent, batchv1.ReplaceConcurrent}[r.IntN(3)]
		case 3:
			c.Spec.SuccessfulJobsHistoryLimit = ptr.To(int32(r.IntN(4)))
		case 4:
			c.Spec.TimeZone = ptr.To([]string{"Europe/Berlin", "Asia/Kathmandu"}[r.IntN(2)])
			s.edited[name] = true
		case 5:
			metav1.SetMetaDataAnnotation(&c.ObjectMeta, "note", fmt.Sprint(r.IntN(10)))
		}
	})
}

// rare performs one of the infrequent actions.
func (s *randomRun) rare() {
	r, w, name := s.rng, s.w, s.anyName()
	switch r.IntN(6) {
	case 0:
		s.trace("sleep")
		before := w.clock.Now()
		w.setTime(before.Add(time.Duration(r.Int64N(int64(3 * time.Hour)))))
		w.c.noticeJump(before, w.clock.Now())
		w.alive = w.clock.Now()
	case 1:
		s.trace("clock set back")
		w.setTime(w.clock.Now().Add(-time.Duration(r.Int64N(int64(10 * time.Minute)))))
		s.w.cluster.Now = w.clock.Now()
		for k := range s.born {
			s.edited[k] = true // creation may lie in the future now
		}
	case 2:
		s.remove(name)
		if r.IntN(2) == 0 {
			s.submit(name)
		}
	case 3:
		if cron := w.cluster.FindCronJob("default", name); cron != nil {
			s.trace("a Job of %s by hand", name)
			if w.cluster.FindJob("default", "by-hand-"+name) == nil {
				w.cluster.Submit(spec.JobFor(cron, spec.Start{Name: "by-hand-" + name}))
			}
		}
	case 4:
		s.deleteJob()
	case 5:
		s.trace("the watches break off")
		for range 1 + r.IntN(3) {
			w.work(1)
			s.endJob()
			s.edit()
			s.deleteJob()
		}
		w.relist()
	}
}

// remove deletes a CronJob and its Jobs. If a Job is not in the status yet, the CronJob's deletion is delivered first:
// a restarted controller could not know that the scheduled time was started.
func (s *randomRun) remove(name string) {
	s.trace("remove %s", name)
	cron := s.w.cluster.FindCronJob("default", name)
	if cron == nil {
		return
	}
	blind := slices.ContainsFunc(s.w.cluster.Jobs(), func(j *batchv1.Job) bool {
		due := spec.ChildFromBatch(j).Due
		return metav1.IsControlledBy(j, cron) && !due.IsZero() && !isStored(cron, due)
	})
	s.w.cluster.RemoveCronJob("default", name)
	if blind {
		s.w.deliverCrons(math.MaxInt)
	}
}

// isStored reports whether the status records a scheduled time as done.
func isStored(cron *batchv1.CronJob, due time.Time) bool {
	return cron.Status.LastScheduleTime != nil && !due.After(cron.Status.LastScheduleTime.Time)
}

// deleteJob deletes a Job as a user does. It skips a Job that is not in the status yet, because nothing else records
// that its scheduled time was started.
func (s *randomRun) deleteJob() {
	for _, j := range s.w.cluster.Jobs() {
		ref := metav1.GetControllerOf(j)
		cron := s.w.cluster.FindCronJob("default", ref.Name)
		due := spec.ChildFromBatch(j).Due
		if cron == nil || due.IsZero() || !isStored(cron, due) || s.rng.IntN(2) == 0 {
			continue
		}
		s.trace("user deletes %s", j.Name)
		s.w.cluster.Remove(j.Namespace, j.Name)
		return
	}
}

// rest lets the cluster converge and checks the invariants.
func (s *randomRun) rest() {
	s.faults = 0
	s.trace("rest")
	w := s.w
	w.pass(6 * time.Minute) // longer than any backoff
	s.checkAll("at once")
	w.pass(2 * time.Hour)
	for range 3 {
		for _, j := range w.cluster.Jobs() {
			w.cluster.EndJob(j.Namespace, j.Name, []batchv1.JobConditionType{batchv1.JobComplete, batchv1.JobFailed}[s.rng.IntN(2)])
		}
		w.pass(3 * time.Minute)
	}
	s.checkAll("in the end")
}

func (s *randomRun) checkAll(when string) {
	s.trace("checked %s", when)
	s.w.checkInvariants()
	for _, cron := range s.w.cluster.CronJobs() {
		s.checkAtRest(cron)
	}
}

func (s *randomRun) checkAtRest(cron *batchv1.CronJob) {
	w, t := s.w, s.t
	key := reconcile.KeyOf(cron)
	children := map[string]*batchv1.Job{}
	classes := map[batchv1.JobConditionType]int{}
	for _, j := range w.cluster.Jobs() {
		if metav1.IsControlledBy(j, cron) {
			children[j.Name] = j
			for _, c := range j.Status.Conditions {
				classes[c.Type]++
			}
		}
	}
	record := w.c.states.Get(key).memory.Record(spec.FromBatch(cron), cronjob.DefaultOptions())
	if record.Urgency == cronjob.AtOnce || record.Urgency == cronjob.Eventually && w.c.states.Get(key).writeAt.IsZero() {
		t.Errorf("%s has something to store (urgency %d) and does not mean to", key, record.Urgency)
	}
	for _, ref := range record.Status.Active {
		if j := children[ref.Name]; j == nil || j.UID != ref.UID {
			t.Errorf("%s lists %s, which does not exist", key, ref.Name)
		} else if len(j.Status.Conditions) > 0 {
			t.Errorf("%s lists %s, which has ended", key, ref.Name)
		}
	}
	if n, limit := classes[batchv1.JobComplete], int(*cron.Spec.SuccessfulJobsHistoryLimit); n > limit {
		t.Errorf("%s keeps %d successful Jobs of %d", key, n, limit)
	}
	if n, limit := classes[batchv1.JobFailed], int(*cron.Spec.FailedJobsHistoryLimit); n > limit {
		t.Errorf("%s keeps %d failed Jobs of %d", key, n, limit)
	}
	if w.c.alarms.byKey[key] == nil && !*cron.Spec.Suspend {
		t.Errorf("%s waits for nothing: it would never start again", key)
	}
	s.checkNothingLost(cron)
}

// checkNothingLost compares the run history with the past scheduled times.
func (s *randomRun) checkNothingLost(cron *batchv1.CronJob) {
	o := s.w.observed(cron.Name)
	o.Options.LedgerSize = 1 << 20
	history := cronjob.History(o)
	total := 0
	for _, tick := range history {
		total += tick.Count
		if tick.Outcome == record.Waiting && o.CronJob.Spec.Concurrency == spec.Allow && !o.CronJob.Spec.Suspend &&
			cron.Annotations[spec.AnnotationConcurrency] == "" && tick.Through.Add(o.Rules.Offset).Before(o.Now) {
			s.t.Errorf("%s has been waiting for %v", cron.Name, tick.Due)
		}
	}
	if s.edited[cron.Name] || len(history) >= cronjob.DefaultOptions().LedgerSize || o.Rules.Schedule == nil || o.Rules.Schedule.Every() > 0 {
		return // the history is truncated, or does not follow from the schedule alone
	}
	want := o.Rules.Schedule.Between(s.born[cron.Name], o.Now.Add(-o.Rules.Offset)).Count
	if total != want {
		s.t.Errorf("%s (%s): the record tells of %d due times, there were %d since %v:\n%v", cron.Name, cron.Spec.Schedule, total, want,
			s.born[cron.Name], s.w.history(cron.Name))
	}
}
