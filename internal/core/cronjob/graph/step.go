// SPDX-License-Identifier: Apache-2.0

package graph

import (
	"cmp"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/drover-dev/drover/internal/apis/drover/v1alpha1"
	"github.com/drover-dev/drover/internal/core/cronjob/backfill"
	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/pipeline"
)

// Step is a CronJob as other CronJobs see it. It is built from API objects alone, so the controller and the commands agree on
// it. It is immutable.
type Step struct {
	Ref     pipeline.Ref
	After   []pipeline.Dependency
	Problem error // an invalid start condition, which holds every run

	CronJob *spec.CronJob // nil only in the result of UnseenStep
	Rules   *spec.Rules

	Ledger    record.Ledger
	jobs      map[int64][]spec.Child // by scheduled time, oldest first
	backfills []stepBackfill
}

// stepBackfill holds the times of a backfill, by state.
type stepBackfill struct {
	id                               int
	started, pending, active, failed record.TimeSet
	unknown                          record.TimeSet    // a subset of failed
	exact                            bool              // started is complete, so a failed time that it lacks had no Job
	requested                        *backfill.Request // of a Backfill that has not been accepted yet
}

// NewStep returns the Step of a CronJob whose resources are attached. jobs are its own Jobs and their retries, in any order.
func NewStep(c *spec.CronJob, r *spec.Rules, jobs []spec.Child) *Step {
	s := &Step{Ref: c.Ref(), After: r.After, Problem: r.InvalidCondition, CronJob: c, Rules: r, jobs: make(map[int64][]spec.Child, len(jobs))}
	s.Ledger, _ = record.DecodeLedger(record.Stored(c), c.UID) // an invalid one proves nothing
	for _, job := range jobs {
		if !job.Due.IsZero() {
			s.jobs[job.Due.Unix()] = append(s.jobs[job.Due.Unix()], job)
		}
	}
	for _, attempts := range s.jobs {
		slices.SortFunc(attempts, func(a, b spec.Child) int { return cmp.Or(a.Created.Compare(b.Created), cmp.Compare(a.Name, b.Name)) })
	}
	for _, object := range c.Backfills {
		if b, ok := readStepBackfill(c, object); ok {
			s.backfills = append(s.backfills, b)
		}
	}
	if b, _ := backfill.FromAnnotation(c); b.ID > 0 && !backfill.WasImported(c, &b) {
		parse := func(t record.Times) record.TimeSet {
			set, _ := record.ParseTimeSet(t.String())
			return set
		}
		s.backfills = append(s.backfills, stepBackfill{id: b.ID, pending: parse(b.Pending), active: parse(b.Active), failed: parse(b.Failed)})
	}
	return s
}

// UnseenStep stands for a CronJob that may exist but cannot be read yet. Runs wait for it.
func UnseenStep(ref pipeline.Ref) *Step { return &Step{Ref: ref} }

func readStepBackfill(c *spec.CronJob, object *v1alpha1.Backfill) (b stepBackfill, ok bool) {
	status, live := &object.Status, !backfill.IsSettled(object) && object.DeletionTimestamp == nil
	if !c.HasAccepted(object) {
		req, err := backfill.RequestOf(object)
		return stepBackfill{requested: &req}, err == nil && live && c.Owns(object) && !object.Spec.Cancel
	}
	ok = true
	parse := func(text string) record.TimeSet {
		set, err := record.ParseTimeSet(text)
		ok = ok && err == nil
		return set
	}
	b = stepBackfill{
		id: int(status.ID), exact: backfill.HasExactTimes(status),
		started: parse(status.StartedTimes), pending: parse(status.PendingTimes), active: parse(status.ActiveTimes), failed: parse(status.FailedTimes),
	}
	b.unknown = parse(status.UnknownTimes)
	if !live {
		b.pending = nil
	}
	return b, ok && status.Phase != v1alpha1.BackfillInvalid
}

// Jobs returns the Jobs that have a scheduled time, in no order.
func (s *Step) Jobs() []spec.Child { return slices.Concat(slices.Collect(maps.Values(s.jobs))...) }

// Times returns the last n scheduled times through until, oldest first. It includes skipped dates.
func (s *Step) Times(until time.Time, n int) (times []time.Time) {
	for at := s.Latest(until); len(times) < n && !at.IsZero(); at = s.Latest(at.Add(-time.Second)) {
		times = append(times, at)
	}
	slices.Reverse(times)
	return times
}

// Latest returns the latest scheduled time at or before t, or the zero time. s may be nil.
func (s *Step) Latest(t time.Time) time.Time {
	if s == nil || s.CronJob == nil {
		return time.Time{}
	}
	return s.Rules.LatestTime(s.CronJob, t)
}

// Run returns the most favorable of the records of a scheduled time. It trusts only stored outcomes: a run counts as open until
// its own controller has closed it, so a stale cache can delay a downstream run but not skip it.
func (s *Step) Run(due time.Time) record.Run {
	ranking := []record.RunState{record.RunUnknown, record.RunMissed, record.RunSkipped, record.RunFailed, record.RunPending, record.RunWaiting, record.RunRunning, record.RunSucceeded}
	best := record.Run{State: record.RunUnknown}
	consider := func(r record.Run) {
		failed := best.Failed || r.State == record.RunFailed
		if slices.Index(ranking, r.State) >= slices.Index(ranking, best.State) {
			if r.State == best.State {
				r.Job = cmp.Or(r.Job, best.Job)
			}
			best = r
		}
		best.Failed = failed
	}
	scheduled, attempts := s.scheduledRecord(due), s.jobs[due.Unix()]
	if !slices.ContainsFunc(attempts, func(j spec.Child) bool { return j.ScheduledBy(s.Ref.Name) }) { // the Job is more recent
		consider(scheduled)
	}
	if s.Ledger.Results.Failed.Has(due) {
		consider(record.Run{State: record.RunFailed})
	}
	if s.Ledger.Results.Succeeded.Has(due) {
		consider(record.Run{State: record.RunSucceeded})
	}
	for i := range s.backfills {
		if r, covered := s.backfills[i].record(s.Ref.Name, due); covered {
			consider(r)
		}
	}
	for _, job := range attempts {
		consider(record.Run{State: record.StateOf(job.Result), Job: job.Name})
	}
	return best
}

// scheduledRecord returns the state of the regular run.
func (s *Step) scheduledRecord(due time.Time) record.Run {
	c, l := s.CronJob, &s.Ledger
	name, t := spec.JobName(c.Name, due), l.Find(due)
	switch {
	case t != nil && t.Outcome == record.Started && t.Inferred && t.Result != spec.Running:
		return record.Run{State: record.RunUnknown, Job: name, Tick: *t} // a manual run may have set lastSuccessfulTime
	case t != nil && t.Outcome == record.Started:
		return record.Run{State: record.StateOf(t.Result), Job: name, Tick: *t}
	case due.Equal(c.Status.LastSchedule) && slices.ContainsFunc(c.Status.Active, func(ref corev1.ObjectReference) bool { return ref.Name == name }):
		return record.Run{State: record.RunRunning, Job: name}
	case t != nil && t.Outcome == record.Waiting && c.Spec.Suspend:
		return record.Run{State: record.RunSkipped, Tick: record.Tick{Outcome: record.SkippedSuspended}}
	case t != nil:
		return record.Run{State: l.StateOf(t, s.Rules, due), Tick: *t}
	case !due.After(cmp.Or(l.Until, spec.Later(c.Created, c.Status.LastSchedule))), c.Deleting:
		return record.Run{State: record.RunUnknown}
	case c.Spec.Suspend:
		return record.Run{State: record.RunSkipped, Tick: record.Tick{Outcome: record.SkippedSuspended}}
	}
	return record.Run{State: record.RunPending}
}

func (b *stepBackfill) record(cronJob string, due time.Time) (r record.Run, covered bool) {
	switch {
	case b.requested != nil:
		return record.Run{State: record.RunWaiting}, b.requested.Covers(due)
	case b.pending.Has(due):
		return record.Run{State: record.RunWaiting}, true
	case b.active.Has(due):
		r.State = record.RunRunning
	case b.unknown.Has(due):
		r.State = record.RunUnknown
	case b.failed.Has(due) && b.exact && !b.started.Has(due):
		return record.Run{State: record.RunSkipped, Tick: record.Tick{Outcome: record.SkippedDependency}}, true
	case b.failed.Has(due):
		r.State = record.RunFailed
	case b.started.Has(due):
		r.State = record.RunSucceeded
	default:
		return r, false
	}
	r.Job = spec.BackfillJobName(cronJob, b.id, due)
	return r, true
}

// FailedTimes returns the times at which a Job or a backfill has failed and nothing has succeeded since, oldest first.
func (s *Step) FailedTimes() record.Times {
	times := s.Ledger.Results.Failed.Newest(backfill.MaxRuns)
	for _, t := range s.Ledger.Ticks {
		if t.Result == spec.Failed {
			times = append(times, t.Due)
		}
	}
	for i := range s.backfills {
		b := &s.backfills[i]
		times = append(times, slices.DeleteFunc(b.failed.Newest(backfill.MaxRuns), b.unknown.Has)...)
	}
	for _, attempts := range s.jobs {
		if slices.ContainsFunc(attempts, func(j spec.Child) bool { return j.Result == spec.Failed }) {
			times = append(times, attempts[0].Due)
		}
	}
	return slices.DeleteFunc(times.Sorted(), func(due time.Time) bool { return s.Run(due).State == record.RunSucceeded })
}

// BlockedTimes returns the times of the step's backfills that an upstream may hold or have failed, oldest first. Of each backfill,
// it has the newest limit times of either sort.
func (s *Step) BlockedTimes(limit int) record.Times {
	var times record.Times
	for _, object := range s.CronJob.Backfills {
		if b, ok := readStepBackfill(s.CronJob, object); ok && !object.Spec.IgnoreAfter {
			times = slices.Concat(times, b.pending.Newest(limit), b.failed.Newest(limit))
		}
	}
	return times.Sorted()
}

// StateAt returns the state of the step for a scheduled time, over all its Jobs and their retries.
func (s *Step) StateAt(due time.Time) record.RunState { return s.Run(due).State }

// Earliest returns the first scheduled time at or after t, or the zero time.
func (s *Step) Earliest(t time.Time) time.Time {
	at := s.Latest(t)
	if at.IsZero() || !at.Before(t) {
		return at
	}
	return s.Rules.Schedule.Next(at).UTC()
}
