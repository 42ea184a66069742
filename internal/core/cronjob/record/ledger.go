// SPDX-License-Identifier: Apache-2.0

package record

import (
	"slices"
	"time"

	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/schedule"
)

// Ledger is the run history of a CronJob, and the scheduling state that must survive a restart.
type Ledger struct {
	// Until is the time up to which every scheduled time has been recorded. Old entries may have been dropped since.
	Until time.Time
	// Origin is when the current schedule took effect. Earlier entries belong to other schedules. Zero: it never changed.
	Origin time.Time
	// Floor is the time of the last edit or resume under on-edit: future-only. Nothing before it starts.
	Floor time.Time
	// Suspended is when the current suspension was first seen, or zero.
	Suspended time.Time
	// Key is the fingerprint of the schedule; see Rules.Key.
	Key string
	// Edge is set if the next entry is the first of a new schedule.
	Edge bool
	// Generation is the CronJob's last seen generation under on-edit: future-only, and 0 otherwise.
	Generation int64
	// BuiltIn is set while the built-in controller schedules the CronJob and Drover only records its runs.
	BuiltIn bool
	// Adopted is the latest generation that Drover has seen of an adopted CronJob, else 0. It confirms the handover.
	Adopted int64
	// WasStep is set once the CronJob is part of a pipeline. Only then does the text have the Results: releases that have no
	// pipelines reject a ledger with them, and their clients must go on reading that of a CronJob that was merely backfilled.
	WasStep bool

	Ticks []Tick // sorted and without overlaps

	Runs
}

// At returns the index of the entry whose range contains due and true, or else the index at which to insert it.
func (l *Ledger) At(due time.Time) (int, bool) {
	return slices.BinarySearchFunc(l.Ticks, due, func(t Tick, due time.Time) int {
		switch {
		case t.Through.Before(due):
			return -1
		case t.Due.After(due):
			return 1
		}
		return 0
	})
}

// Find returns the entry whose range contains due, or nil. It does not check that due is one of the entry's scheduled times.
func (l *Ledger) Find(due time.Time) *Tick {
	if i, ok := l.At(due); ok {
		return &l.Ticks[i]
	}
	return nil
}

// Started reports whether a Job was started for the scheduled time.
func (l *Ledger) Started(due time.Time) bool {
	t := l.Find(due)
	return t != nil && t.Outcome == Started
}

// LastStart returns the newest scheduled time that was started, or the zero time.
func (l *Ledger) LastStart() time.Time {
	for i := len(l.Ticks) - 1; i >= 0; i-- {
		if l.Ticks[i].Outcome == Started {
			return l.Ticks[i].Due
		}
	}
	return time.Time{}
}

// isolate splits entries so that due has one of its own, and returns it, or nil if due is not recorded. s is the current schedule,
// which cannot split the entries before Origin.
func (l *Ledger) isolate(s *schedule.Schedule, due time.Time) *Tick {
	i, ok := l.At(due)
	if !ok {
		return nil
	}
	if !due.After(l.Origin) {
		s = nil
	}
	l.Cut(s, i, due)
	i, ok = l.At(due)
	if !ok {
		return nil // not a scheduled time of that entry
	}
	l.Cut(s, i, due.Add(-1))
	if i, ok = l.At(due); !ok || l.Ticks[i].Count != 1 {
		return nil
	}
	return &l.Ticks[i]
}

// Cut splits entry i into the scheduled times through at and those after it. It does nothing if either part would be empty.
func (l *Ledger) Cut(s *schedule.Schedule, i int, at time.Time) {
	t := l.Ticks[i]
	if s == nil || t.Count == 1 || at.Before(t.Due) || !at.Before(t.Through) {
		return
	}
	last, n := t.Due, 1
	if head := s.Between(t.Due, at); head.Count > 0 {
		last, n = head.Last, 1+head.Count
	}
	next := s.Next(last)
	if n >= t.Count || next.IsZero() || next.After(t.Through) {
		return // the entry belongs to another schedule
	}
	head, tail := t, t
	head.Through, head.Count = last, n
	tail.Due, tail.Count, tail.Edge = next, t.Count-n, false
	l.Ticks[i] = head
	l.Ticks = slices.Insert(l.Ticks, i+1, tail)
}

// Set records the outcome of one scheduled time. It never overwrites Started with another outcome, which could let the time start
// again.
func (l *Ledger) Set(s *schedule.Schedule, t Tick) {
	t.Count, t.Through = 1, t.Due
	t.Detail = Clip(t.Detail)
	if old := l.isolate(s, t.Due); old != nil {
		if old.Outcome == Started && t.Outcome != Started {
			return
		}
		t.Edge = old.Edge
		*old = t
		return
	}
	i, taken := l.At(t.Due)
	if taken {
		i = l.splitForeign(i, t.Due)
	}
	l.Ticks = slices.Insert(l.Ticks, i, t)
}

// splitForeign makes room for due inside entry i, whose schedule is no longer known, and returns the index at which to insert it.
// The count is divided in proportion to the time on each side.
func (l *Ledger) splitForeign(i int, due time.Time) int {
	t := l.Ticks[i]
	head, tail := t, t
	tail.Edge = false
	head.Through, tail.Due = due.Add(-time.Second), due.Add(time.Second)
	hasHead, hasTail := !head.Through.Before(t.Due), !tail.Due.After(t.Through)
	part := float64(due.Sub(t.Due)) / float64(t.Through.Sub(t.Due))
	head.Count = min(max(1, int(float64(t.Count)*part)), t.Count-1)
	tail.Count = t.Count - head.Count
	switch {
	case !hasHead:
		tail.Count = t.Count - 1
		l.Ticks[i] = tail.normalized()
		return i
	case !hasTail:
		head.Count = t.Count - 1
		l.Ticks[i] = head.normalized()
		return i + 1
	}
	l.Ticks[i] = head.normalized()
	l.Ticks = slices.Insert(l.Ticks, i+1, tail.normalized())
	return i + 1
}

// normalized returns t with a range and a count that agree.
func (t Tick) normalized() Tick {
	if t.Count == 1 {
		t.Through = t.Due
	} else if t.Through.Equal(t.Due) {
		t.Count = 1
	}
	t.Count = min(t.Count, int(t.Through.Unix()-t.Due.Unix())+1)
	return t
}

// Add appends scheduled times that are later than all recorded ones.
func (l *Ledger) Add(run schedule.Run, o Outcome, detail string) {
	if run.Count > 0 {
		l.Ticks = append(l.Ticks, Tick{
			Due: run.First, Through: run.Last, Count: run.Count, Edge: l.Edge, Outcome: o, Detail: Clip(detail),
		})
		l.Edge = false
	}
}

// RecordGone records that a Job was deleted before it finished.
func (l *Ledger) RecordGone(cronJob, job string) {
	for i := range l.Ticks {
		if t := &l.Ticks[i]; t.Outcome == Started && t.Result == spec.Running && spec.JobName(cronJob, t.Due) == job {
			t.Result = spec.Gone
		}
	}
}

// Trim merges adjacent entries with the same outcome, and drops the oldest beyond size.
func (l *Ledger) Trim(size int) {
	kept := l.Ticks[:0]
	for _, t := range l.Ticks {
		if n := len(kept); n > 0 && kept[n-1].joins(t) {
			kept[n-1].Through = t.Through
			kept[n-1].Count += t.Count
			continue
		}
		kept = append(kept, t)
	}
	l.Ticks = kept
	for i := 0; len(l.Ticks) > size && i < len(l.Ticks); {
		if l.Ticks[i].Outcome.isOpen() {
			i++ // dropping it would lose a queued run
			continue
		}
		if l.Ticks = slices.Delete(l.Ticks, i, i+1); i > 0 && i < len(l.Ticks) && l.Ticks[i].Outcome.isOpen() {
			l.Ticks[i].Edge = true // or it would be merged across the gap
		}
	}
}

func (t Tick) joins(next Tick) bool {
	return !next.Edge && t.Outcome == next.Outcome && t.Detail == next.Detail && t.Inferred == next.Inferred && t.Outcome != Started
}

// Merge adds the entries of another ledger of the same CronJob that l lacks, and the starts that l does not record.
func (l *Ledger) Merge(other Ledger) {
	for _, t := range other.Ticks {
		i, ok := l.At(t.Due)
		switch {
		case ok && (t.Outcome == Started || t.IsFinal() && t.Count == 1) && l.Ticks[i].Count == 1 && l.Ticks[i].Outcome != Started:
			l.Ticks[i] = t
		case ok, i < len(l.Ticks) && !t.Through.Before(l.Ticks[i].Due):
			// Already recorded, or overlapping a recorded entry.
		default:
			l.Ticks = slices.Insert(l.Ticks, i, t)
		}
	}
	if l.Until.Before(other.Until) {
		l.Until = other.Until
	}
	l.Origin, l.Floor = spec.Later(l.Origin, other.Origin), spec.Later(l.Floor, other.Floor)
	l.WasStep = l.WasStep || other.WasStep
	l.Results.Merge(other.Results)
}

// Clone returns a copy whose entries can be changed.
func (l Ledger) Clone() Ledger {
	l.Ticks, l.Attempts = slices.Clone(l.Ticks), slices.Clone(l.Attempts)
	return l
}
