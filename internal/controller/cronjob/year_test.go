// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/drover-dev/drover/internal/controller/reconciletest"
	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
)

var yearsFlag = flag.Uint64("years", 1, "number of seeds for TestAYearOfAPipelineMatchesTheModel")

// yearSteps returns a pipeline in two time zones whose clocks change on different days, upstreams first. Each schedule lies in an
// hour that a clock change skips or repeats.
func yearSteps(catchUp bool) []*modelStep {
	const berlin, newYork = "Europe/Berlin", "America/New_York"
	extract := &modelStep{name: "extract", zone: berlin, hour: 2, minute: 30, dstOnce: true, catchUpAll: catchUp}
	extract.skipDays = []string{"05-01", "12-24", "12-25", "12-26", "01-01"}
	prices := &modelStep{name: "prices", zone: newYork, hour: 1, minute: 30, catchUpAll: true, skipDays: []string{"07-04", "11-26"}}
	transform := &modelStep{name: "transform", zone: berlin, hour: 2, minute: 30, dstOnce: true, catchUpAll: catchUp}
	transform.after = []modelNeed{{step: extract}, {step: prices}}
	merge := &modelStep{name: "merge", zone: berlin, hour: 2, minute: 30, dstOnce: true, deadline: 12 * time.Hour, after: []modelNeed{{step: transform}}}
	report := &modelStep{name: "report", zone: newYork, hour: 2, catchUpAll: true, after: []modelNeed{{step: merge, finished: true}}}
	return []*modelStep{extract, prices, transform, merge, report}
}

func (s *modelStep) cronJob() *batchv1.CronJob {
	c := aCronJob(s.name, fmt.Sprintf("%d %d * * *", s.minute, s.hour), inZone(s.zone), withLimits(0, 0))
	var upstreams []string
	for _, need := range s.after {
		upstreams = append(upstreams, "cronjob/"+need.step.name+map[bool]string{true: ":finished"}[need.finished])
	}
	for _, option := range []struct {
		set   bool
		apply func(*batchv1.CronJob)
	}{
		{len(upstreams) > 0, after(strings.Join(upstreams, ","))},
		{len(s.skipDays) > 0, skipping(strings.Join(s.skipDays, ","))},
		{s.dstOnce, withAnnotation(spec.AnnotationDST, "once")},
		{s.catchUpAll, catchUpAll},
		{s.deadline > 0, withDeadline(int64(s.deadline.Seconds()))},
	} {
		if option.set {
			option.apply(c)
		}
	}
	return c
}

// year drives the controller and the model with the same events.
type year struct {
	*cronWorld

	rng       *rand.Rand
	steps     []*modelStep
	timers    map[int64][]func() // by Unix time
	downUntil time.Time
	stories   map[string]int // how often each kind of event occurred
}

func TestAYearOfAPipelineMatchesTheModel(t *testing.T) {
	for seed := range *yearsFlag {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			y := &year{
				cronWorld: newCronWorld(t, Config{}), rng: rand.New(rand.NewPCG(seed, 1)), steps: yearSteps(seed%2 == 0),
				timers: map[int64][]func(){}, stories: map[string]int{},
			}
			first, last := reconciletest.Start.Add(modelTick), reconciletest.Start.AddDate(1, 0, 0)
			for _, s := range y.steps {
				zone, err := time.LoadLocation(s.zone)
				reconciletest.Must(t, err)
				s.schedule(first, last.AddDate(0, 0, 3), zone)
				y.cluster.SubmitCronJob(s.cronJob())
			}
			y.settle()
			for now := first; now.Before(last) && !t.Failed(); now = now.Add(modelTick) {
				y.advanceTo(now)
			}
			y.checkInvariants()
			for _, s := range y.steps {
				for _, r := range s.runs {
					y.stories[r.outcome]++
				}
			}
			t.Log(y.stories)
			for _, story := range []string{modelStarted, modelMissed, modelCalendar, modelDependency, "retry", "outage", "clock set back"} {
				if y.stories[story] == 0 {
					t.Errorf("the year had no %q", story)
				}
			}
		})
	}
}

func (y *year) after(minTicks, maxTicks int, do func()) {
	at := y.clock.Now().Add(time.Duration(minTicks+y.rng.IntN(maxTicks-minTicks+1)) * modelTick).Unix()
	y.timers[at] = append(y.timers[at], do)
}

func (y *year) advanceTo(now time.Time) {
	y.setTime(now)
	for _, do := range y.timers[now.Unix()] {
		do()
	}
	switch {
	case now.Before(y.downUntil):
		return
	case now.Equal(y.downUntil):
		y.clock = clocktesting.NewFakeClock(now) // without the timers of stopped controllers
		y.start()
	}
	version := y.cluster.Version()
	y.settle()
	y.checkStarts(version)
	if y.cluster.Version() != version {
		y.checkHistories()
	}
	switch y.rng.IntN(1000) {
	case 0, 1: // for up to three days
		y.downUntil = now.Add(time.Duration(1+y.rng.IntN(144)) * modelTick)
		y.stories["outage"]++
	case 2, 3, 4, 5, 6:
		y.downUntil = now.Add(modelTick) // a restart
	case 7, 8:
		version = y.cluster.Version()
		y.setTime(now.Add(-time.Duration(1+y.rng.IntN(96)) * modelTick))
		y.settle()
		y.setTime(now)
		y.settle()
		y.checkStarts(version)
		y.stories["clock set back"]++
	}
}

// checkStarts compares the Jobs that were created since a version with the model's, and decides how they end.
func (y *year) checkStarts(version int64) {
	var want, got []string
	for _, change := range y.cluster.Changes(version) {
		if change.Job != nil && !change.Deleted {
			got = append(got, change.Job.Name)
		}
	}
	for _, s := range y.steps {
		for _, r := range s.decide(y.clock.Now()) {
			name := fmt.Sprint(s.name, "-", r.due.Unix()/60)
			want = append(want, name)
			if job := y.cluster.FindJob("default", name); job != nil {
				y.planEnd(r, job)
			}
		}
	}
	slices.Sort(want)
	slices.Sort(got)
	same(y.t, fmt.Sprint("Jobs started at ", y.clock.Now()), want, got)
}

// planEnd lets a Job run for up to three hours, or rarely for days. Most failures are retried, some too late.
func (y *year) planEnd(r *modelRun, job *batchv1.Job) {
	longest := 6
	if y.rng.IntN(40) == 0 {
		longest = 120
	}
	y.after(1, longest, func() {
		r.active--
		if y.rng.IntN(12) > 0 {
			r.succeeded = true
			y.cluster.EndJob("default", job.Name, batchv1.JobComplete)
		} else {
			r.failed = true
			y.cluster.EndJob("default", job.Name, batchv1.JobFailed)
			y.planRetry(r, job)
		}
		if len(job.OwnerReferences) == 0 {
			y.planExpiry(job.Name)
		}
	})
}

func (y *year) planRetry(r *modelRun, job *batchv1.Job) {
	if y.rng.IntN(4) > 0 {
		y.after(1, 50, func() {
			r.active++
			y.stories["retry"]++
			y.planEnd(r, y.cluster.FindJob("default", y.retry(job)))
		})
	}
}

// planExpiry deletes a finished retry as its TTL does: once the CronJob has stored its result.
func (y *year) planExpiry(name string) {
	y.after(1, 1, func() {
		step, _, _ := strings.Cut(name, "-")
		if record.ResultStored(y.cluster.FindCronJob("default", step), y.cluster.FindJob("default", name)) {
			y.cluster.Remove("default", name)
		} else {
			y.planExpiry(name)
		}
	})
}

// checkHistories compares the stored outcomes of the last ten days with the model's.
func (y *year) checkHistories() {
	now := y.clock.Now()
	for _, s := range y.steps {
		cron := y.cluster.FindCronJob("default", s.name)
		ledger, err := record.DecodeLedger(cron.Annotations[spec.LedgerAnnotation], cron.UID)
		reconciletest.Must(y.t, err)
		for _, r := range s.runs {
			if r.due.After(now) || now.Sub(r.due) > 240*time.Hour {
				continue
			}
			got := "no entry"
			if i := slices.IndexFunc(ledger.Ticks, func(t record.Tick) bool { return !r.due.Before(t.Due) && !r.due.After(t.Through) }); i >= 0 {
				got = ledger.Ticks[i].String()
			}
			if !strings.HasPrefix(got, r.outcome) {
				y.t.Errorf("at %v, the run of %s for %v is %q, want %q", now, s.name, r.due, got, r.outcome)
			}
		}
	}
}
