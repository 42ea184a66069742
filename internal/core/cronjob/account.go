// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
)

// Outcomes holds the results of a Plan's actions. Each list follows the plan's; a missing element was not attempted.
type Outcomes struct {
	Check   []CheckOutcome
	Replace []error // nil: deleted
	Start   []StartOutcome
	Prune   []error // nil: deleted
	At      time.Time
	// Classify interprets the errors above. It is not called for nil errors.
	Classify func(error) ErrorClass
}

// ErrorClass is what an API error reveals about its request. The zero value means that the outcome is unknown.
type ErrorClass struct {
	Rejected  bool // nothing was stored
	Transient bool // the same request may succeed shortly
	Gone      bool // the object no longer exists under that UID
}

// CheckOutcome is the result of looking up an active Job.
type CheckOutcome struct {
	// Err is nil if the Job exists with the expected UID. Another UID counts as not found.
	Err error
}

// StartOutcome is the result of creating a Job.
type StartOutcome struct {
	Err error
	// Job is the created Job or, after AlreadyExists, the existing one. It is nil if that could not be read.
	Job *spec.Child
	At  time.Time // when the response arrived, by the controller's clock
}

// Accounting is what follows from a Plan and its outcomes.
type Accounting struct {
	Memory Memory          // for the next decision, and for Record
	Events []Event         // of the actions
	Skew   []time.Duration // from scheduled time to creation, one for each Job created: observe SkewMetric
	Wake   time.Time       // replaces Plan.Wake

	Summary Summary
	// Missed and Skipped count the scheduled times that this plan dropped because of a fault, and because of the concurrency
	// policy or a dependency.
	Missed, Skipped int
}

// Account returns the consequences of a plan and its outcomes. Call it for every plan, even one without actions.
func Account(o Observed, p Plan, out Outcomes) Accounting {
	a := account{o: o, p: p, m: p.next, ledger: p.ledger.Clone(), at: out.At, classify: out.Classify}
	a.out.Wake = p.Wake
	if a.at.IsZero() {
		a.at = o.Now
	}
	a.checked(out.Check)
	a.pruned(out.Prune)
	if a.replaced(out.Replace) {
		a.started(out)
	}
	lost := a.ledger.Losses(o.Rules)
	a.out.Missed, a.out.Skipped = max(0, lost.Missed-p.lost.Missed), max(0, lost.Skipped-p.lost.Skipped)
	a.out.Summary = summarize(o, a.m.pending.Apply(o.CronJob.Status), &a.ledger)
	a.m.remember(&a.ledger, o)
	a.out.Memory = a.m
	return a.out
}

// minLedger is the fewest entries that decisions need.
const minLedger = 10

// account builds an Accounting.
type account struct {
	o      Observed
	p      Plan
	m      Memory
	ledger record.Ledger
	at     time.Time
	out    Accounting

	classify func(error) ErrorClass
}

func (a *account) emit(t Topic, args ...any) {
	a.out.Events = a.o.Options.Wording.add(a.out.Events, t, args...)
}

func (a *account) wake(at time.Time) {
	if a.out.Wake.IsZero() || at.Before(a.out.Wake) {
		a.out.Wake = at
	}
}

func (a *account) checked(results []CheckOutcome) {
	for i, ref := range a.p.Check {
		if i >= len(results) {
			a.wake(a.at.Add(a.o.Options.CacheLag))
			return
		}
		if err := results[i].Err; apierrors.IsNotFound(err) {
			a.m.pending.remove(ref.UID)
			a.emit(MissingJob, ref.Name)
			a.ledger.RecordGone(a.o.CronJob.Name, ref.Name)
			a.wake(a.at)
			continue
		}
		a.m.unseen = append(slices.Clip(a.m.unseen), sighting{ref.UID, a.at})
		a.wake(a.at.Add(a.o.Options.CacheLag))
	}
}

// pruned accounts for pruned Jobs. A failed deletion gets its own retry, because the CronJob may be suspended or run once a
// year.
func (a *account) pruned(results []error) {
	for i, del := range a.p.Prune {
		if i >= len(results) {
			a.wake(a.at)
			return
		}
		if results[i] == nil && a.o.Rules.Role == spec.Shared { // SuccessfulDelete follows with the deletion
			a.m.deleted = with(a.m.deleted, del.UID)
			continue
		}
		if a.deleted(del, results[i]) {
			continue
		}
		r := a.m.pruneRetries[del.UID]
		r.at = a.at.Add(backoff(a.o.Options.RetryBase, r.failures, a.o.Options.RetryMax))
		r.failures++
		a.m.pruneRetries = put(a.m.pruneRetries, del.UID, r)
		a.wake(r.at)
	}
}

// backoff returns base, doubled for each earlier consecutive failure, and at most bound.
func backoff(base time.Duration, before int, bound time.Duration) time.Duration {
	if before >= 30 {
		return bound
	}
	return min(base<<before, bound)
}

// deleted accounts for one deletion and reports whether the Job is gone.
//
// Differs: upstream reports a Job that is gone already as FailedDelete.
func (a *account) deleted(del Deletion, err error) bool {
	switch {
	case err == nil:
		a.emit(Deleted, del.Name)
	case !a.classify(err).Gone:
		a.emit(FailedDelete, err)
		return false
	}
	a.m.pending.remove(del.UID)
	a.m.deleted = with(a.m.deleted, del.UID)
	return true
}

// replaced accounts for the deletions under Replace, and reports whether the starts may continue.
func (a *account) replaced(results []error) bool {
	for i, del := range a.p.Replace {
		if i >= len(results) || !a.deleted(del, results[i]) {
			var err error
			if i < len(results) {
				err = results[i]
			}
			a.failed(a.p.Start[0].Due, "could not delete "+del.Name, err)
			return false
		}
		if t := a.ledger.Find(del.due); t != nil && t.Outcome == record.Started && t.Result == spec.Running {
			t.Result, t.Took = spec.Replaced, max(0, a.at.Sub(del.created)).Truncate(time.Second)
		}
	}
	return true
}

func (a *account) started(out Outcomes) {
	for i, s := range a.p.Start {
		if i >= len(out.Start) {
			a.wake(a.at)
			return
		}
		if !a.start(s, out.Start[i], out.Prune) {
			return
		}
	}
}

// start accounts for one creation and reports whether the next may follow.
func (a *account) start(s spec.Start, r StartOutcome, pruned []error) bool {
	switch {
	case r.Err == nil:
		a.emit(Created, s.Name)
		if !s.Due.IsZero() {
			a.out.Skew = append(a.out.Skew, r.Job.Created.Sub(s.Due))
		}
		a.recordJob(s, r.Job, r.At)
		return true
	case apierrors.IsAlreadyExists(r.Err):
		return a.exists(s, r)
	case apierrors.HasStatusCause(r.Err, corev1.NamespaceTerminatingCause):
		a.failed(s.Due, "the namespace is being deleted", r.Err)
		return false
	case a.isDenied(r.Err) && slices.Contains(pruned, nil):
		// The pruned Jobs may have filled a quota, so retry at once.
		//
		// Differs: upstream prunes before it starts anything.
		a.recordFailure(s.Due, r.Err.Error())
		a.wake(a.at)
		return false
	}
	a.emit(FailedCreate, r.Err)
	a.failed(s.Due, r.Err.Error(), r.Err)
	if !a.classify(r.Err).Rejected {
		a.m.uncertainUntil = a.at.Add(a.o.Options.CacheLag)
	}
	return false
}

// isDenied reports whether a request will keep failing until a quota, a policy or the CronJob changes.
func (a *account) isDenied(err error) bool {
	if err == nil {
		return false
	}
	class := a.classify(err)
	return class.Rejected && !class.Transient
}

// exists accounts for a name that is taken: by this run's own Job after a lost response, or by another owner's.
//
// Differs: upstream then does not sync the CronJob again until an event arrives.
func (a *account) exists(s spec.Start, r StartOutcome) bool {
	switch {
	case r.Job == nil:
		a.failed(s.Due, r.Err.Error(), nil)
		return false
	case r.Job.Controller != a.o.CronJob.UID:
		a.emit(ForeignJob, r.Err)
		a.failed(s.Due, s.Name+" exists and belongs to another owner", r.Err)
		return false
	}
	if due := r.Job.Due; !due.IsZero() && !due.Equal(s.Due) { // it was started for another scheduled time of the same minute
		a.ledger.Set(a.o.Rules.Schedule, record.Tick{Due: s.Due.UTC(), Outcome: record.SkippedMinute})
		s.Due = due
	}
	a.recordJob(s, r.Job, r.Job.Created)
	return true
}

// recordJob updates the status and the ledger for a Job that now exists.
func (a *account) recordJob(s spec.Start, job *spec.Child, at time.Time) {
	if !job.Finished() {
		if !s.Due.IsZero() || s.RespectConcurrency {
			a.m.pending.add(reference(a.o, job))
			a.m.unseen = append(slices.Clip(a.m.unseen), sighting{job.UID, a.at})
		}
	}
	if s.Due.IsZero() {
		return
	}
	a.m.pending.LastSchedule = spec.Later(a.m.pending.LastSchedule, s.Due.UTC())
	a.m.failedDue, a.m.failures, a.m.retryAt = time.Time{}, 0, time.Time{}
	a.ledger.Set(a.o.Rules.Schedule, record.Tick{
		Due: s.Due.UTC(), Outcome: record.Started, Late: max(0, at.Sub(s.Due.Add(a.o.Rules.Offset))).Truncate(time.Millisecond),
		Result: job.Result, Took: job.RunTime(),
	}.MarkWaited(a.o.Rules))
}

// recordFailure records why a scheduled time has not started.
func (a *account) recordFailure(due time.Time, why string) {
	if a.ledger.IsCarried(a.ledger.Find(due)) {
		return // only a waiting entry is retried after its schedule has changed; the event has the error
	}
	// Without the Job's name, repeated failures with one cause merge into one entry.
	name := a.o.CronJob.Name
	why = strings.ReplaceAll(why, spec.JobName(name, due), name+"-…")
	a.ledger.Set(a.o.Rules.Schedule, record.Tick{Due: due.UTC(), Outcome: record.FailedStart, Detail: why})
}

// failed plans a retry. The backoff grows across scheduled times, but each of them is attempted at least once.
//
// Differs: upstream's backoff grows to 17 minutes and can skip scheduled times.
func (a *account) failed(due time.Time, why string, err error) {
	if due.IsZero() {
		return
	}
	a.recordFailure(due, why)
	bound := a.o.Options.RetryOutage
	if a.isDenied(err) {
		bound = a.o.Options.RetryMax
	}
	a.m.failedDue, a.m.retryAt = due.UTC(), a.at.Add(backoff(a.o.Options.RetryBase, a.m.failures, bound))
	a.m.failures++
	a.wake(a.m.retryAt)
}

// isDerivable reports whether the ledger follows from the CronJob and its Jobs, and so needs no write.
func isDerivable(l *record.Ledger, o Observed) bool {
	if l.BuiltIn || l.Adopted != 0 || l.Results.Kept {
		return false
	}
	return l.Origin.IsZero() && l.Floor.IsZero() && l.Suspended.IsZero() && !slices.ContainsFunc(l.Ticks, func(t record.Tick) bool {
		return t.Outcome != record.Started || t.Due.After(o.CronJob.Status.LastSchedule) ||
			!slices.ContainsFunc(o.Children, func(c spec.Child) bool { return !c.Repeat && c.Due.Equal(t.Due) })
	})
}
