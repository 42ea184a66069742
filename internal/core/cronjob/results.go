// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"slices"
	"time"

	"github.com/drover-dev/drover/internal/core/cronjob/backfill"
	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
)

// This file keeps record.Runs up to date. Only a CronJob that needs them has them, so the others cost no further write.

// readRuns takes the runs from memory, unless another process has stored other ones.
func (d *decision) readRuns() {
	c, l := d.o.CronJob, &d.ledger
	if own, ok := record.DecodeRuns(d.m.runs); ok {
		own.Results.Merge(l.Results)
		l.Runs = own
	}
	text := record.RunsText(c)
	if text != d.m.storedRuns && text != d.m.runs {
		if stored, ok := record.StoredRuns(c); ok {
			// The stored ones are newer, except for the Jobs that only this process has seen.
			stored.AddAttempts(l.Attempts)
			stored.Results.Merge(l.Results)
			l.Runs = stored
		}
	}
	d.m.storedRuns = text
}

// recordRuns updates the attempts and the results from the Jobs.
func (d *decision) recordRuns() {
	c, l := d.o.CronJob, &d.ledger
	l.WasStep = l.WasStep || d.isStep()
	if !l.Results.Kept && !d.needsRuns() {
		return
	}
	l.Results.Kept = true
	switch {
	case d.r.Previous != "" && l.OrderedSince.IsZero():
		l.OrderedSince = l.Until.UTC() // later times may have come after the edit, if no controller was running
	case d.r.Previous == "" && d.r.InvalidCondition == nil: // a typo in another entry must not end a stop
		l.OrderedSince = time.Time{}
	}
	if !l.Tracked {
		// Backfills come first, because a regular run is the oldest attempt of its time.
		l.Results.Merge(backfill.Results(c))
		for _, t := range l.Ticks {
			if !t.Inferred && (t.Result == spec.Complete || t.Result == spec.Failed) {
				l.Results.Fill(t.Due, record.StateOf(t.Result))
			}
		}
	}
	var needed func(*spec.Child) bool
	l.RecordJobs(c.Name, record.GroupJobs(d.o.Children), func(a record.Attempt) bool {
		if needed == nil {
			needed = backfill.Needs(c, d.o.Now)
		}
		return needed(&spec.Child{Name: a.Job, Due: a.Due, Created: a.Created})
	})
}

// needsRuns reports whether the CronJob is part of a pipeline, or has been backfilled or repaired.
func (d *decision) needsRuns() bool {
	c := d.o.CronJob
	isRepair := func(job spec.Child) bool { return !job.Due.IsZero() && (job.Manual || job.Repeat) }
	wasBackfilled := len(c.Backfills) > 0 || c.History != nil && len(c.History.Backfills) > 0
	return d.isStep() || !d.o.NoHistory && (wasBackfilled || slices.ContainsFunc(d.o.Children, isRepair))
}

// storesResults reports whether results are kept and have a place. Otherwise a Job that waited for its own would stay forever.
func storesResults(o Observed, l *record.Ledger) bool {
	inAnnotation := l.WasStep && o.Rules.Role != spec.Observer
	return l.Results.Kept && (inAnnotation || !o.NoHistory)
}

// isStep reports whether the CronJob is part of a pipeline.
func (d *decision) isStep() bool { return d.o.HasDependents || d.r.HasDependencies() }

// recordSchedule records the current schedule. Call it after an edit has been detected, and before later times are recorded.
func (d *decision) recordSchedule() {
	c, l := d.o.CronJob, &d.ledger
	if !l.Results.Kept {
		return
	}
	from := l.Until
	if len(l.Schedules) == 0 {
		from = spec.Later(l.Origin, c.Created)
	}
	l.AddSchedule(record.Period{From: from, Source: d.r.Source(c)})
}

// wasAttempted reports whether a trigger or a backfill has run a scheduled time that the schedule has yet to start.
func (d *decision) wasAttempted(due time.Time) bool {
	state := d.ledger.Results.At(due)
	return state != "" && state != record.RunSkipped
}

// isResultUnstored reports whether deleting c would lose a result that the next write stores.
func (d *decision) isResultUnstored(c *spec.Child) bool {
	name := d.o.CronJob.Name
	if !storesResults(d.o, &d.ledger) || c.Due.IsZero() || d.o.Options.LedgerSize == 0 {
		return false
	}
	stored := d.storedRecord()
	if !stored.Results.Kept {
		return true
	}
	// Without a CronJobHistory, the next write stores only the sets.
	next := d.ledger.Runs
	if !stored.Tracked {
		next = record.Runs{Results: next.Results}
	}
	return stored.Lacks(name, c) && !next.Lacks(name, c)
}

// storedRecord returns the record as the API server has it.
func (d *decision) storedRecord() *record.Ledger {
	if d.stored == nil {
		d.stored = new(record.Load(d.o.CronJob))
	}
	return d.stored
}

// RecordBackfill returns the Memory that has the ends of a backfill's runs: the results of its Jobs, and the times that it has given
// up. Store it before the backfill's progress, which users delete with their Backfill.
func RecordBackfill(o Observed, ended []record.Attempt) Memory {
	d := begin(o)
	d.recordRuns()
	if !d.ledger.Results.Kept {
		return o.Memory
	}
	jobs := record.GroupJobs(o.Children)
	for _, a := range ended {
		a.Starter = record.ByBackfill
		d.ledger.RecordEnd(o.CronJob.Name, a, jobs)
	}
	d.recordRuns() // to trim them
	d.m.remember(&d.ledger, o)
	return d.m
}

// HoldsAttempts reports whether a Job that a command starts for a scheduled time of c needs spec.RecordFinalizer. A controller of an
// earlier release would never remove it, so the record must show a current one.
func HoldsAttempts(c *spec.CronJob) bool {
	runs, _ := record.StoredRuns(c)
	return runs.Tracked && !c.Volcano && record.StoredRole(c) != spec.Sole
}
