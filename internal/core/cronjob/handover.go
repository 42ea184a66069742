// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
)

// ErrStartCondition means that a CronJob cannot be released, because its runs would no longer wait or be skipped.
var ErrStartCondition = errors.New("it has the start condition")

// CheckRelease returns an error if handing an adopted CronJob back at o.Now would lose or add a run. The built-in
// controller knows only lastScheduleTime: it starts the latest scheduled time after it, and no other.
func CheckRelease(o Observed) error {
	if key := o.CronJob.StartCondition(); key != "" {
		return fmt.Errorf("%w %s, which the built-in controller would ignore", ErrStartCondition, key)
	}
	if o.CronJob.Spec.Suspend || o.Rules.Schedule == nil {
		return nil
	}
	o.Memory, o.Awake = Memory{}, o.Now
	d := begin(o)
	d.syncActive()
	d.updateLedger()
	owed := d.candidates()
	if spread := d.r.Schedule.Between(spec.Later(d.anchor(), d.sinceLastStart().Last), o.Now); spread.Count > 0 {
		owed = append(owed, spread.First, spread.Last)
	}
	var next time.Time
	d.asObserver(func() { next = d.builtInCandidate() })
	if i := slices.IndexFunc(owed, func(due time.Time) bool { return !due.Equal(next) }); i >= 0 {
		return fmt.Errorf("the run scheduled for %s is still waiting, and the built-in controller would drop it", spec.FormatTime(owed[i]))
	}
	if len(owed) == 0 && !next.IsZero() {
		return fmt.Errorf("the built-in controller would start the run of %s, which the CronJob's annotations exclude", spec.FormatTime(next))
	}
	return nil
}

// handOver adapts the ledger when the scheduling controller has changed since it was written.
func (d *decision) handOver() {
	c, l := d.o.CronJob, &d.ledger
	observing := d.r.Role == spec.Observer
	switch {
	case observing && !l.BuiltIn:
		d.rekey(d.r.AnnotatedKey)
	case !observing && l.BuiltIn:
		d.takeOver()
	}
	l.BuiltIn = observing
	if c.Adopted && (l.Adopted != c.Generation || d.m.adoptedAt.IsZero()) {
		d.m.adoptedAt = d.o.Now
	}
	if !c.Adopted {
		l.Adopted, d.m.urgent = 0, d.m.urgent || l.Adopted != 0 // StoredRole depends on this
	} else if l.Adopted != c.Generation {
		l.Adopted, d.m.urgent = c.Generation, true // drover adopt waits for this
	}
}

// takeOver continues from the built-in controller's last run.
func (d *decision) takeOver() {
	c, l := d.o.CronJob, &d.ledger
	builtInKey := d.r.ForBuiltIn(c).Key
	if l.Key == builtInKey {
		d.asObserver(d.recordStarts)
	}
	// The handover is not an edit, although it changes the generation and may change the DST rule.
	d.rekey(builtInKey)
	l.Generation, d.o.Memory.rules = c.Generation, nil

	// The built-in controller's last status write may have lost a conflict against the handover. It does not repeat
	// that write for a suspended CronJob, so Forbid would overlook the Job.
	for _, job := range d.sorted {
		if job.ScheduledBy(c.Name) && job.Due.After(d.status.LastSchedule) && !job.Finished() && !spec.Lists(d.status.Active, job.UID) {
			d.list(reference(d.o, job))
		}
	}
	if last := l.LastStart(); last.After(d.status.LastSchedule) {
		d.m.pending.LastSchedule, d.status.LastSchedule = last, last
	}
	// A queue starts only what is in the ledger, which may have begun after the run that is still owed.
	if s := d.r.Schedule; s != nil && d.r.Queues() && !d.r.FutureOnly {
		if due := s.Between(d.anchor(), d.now).Last; !due.IsZero() && !due.After(l.Until) && l.Find(due) == nil {
			l.Set(s, record.Tick{Due: due, Outcome: record.Waiting})
		}
	}
}

// rekey continues a ledger that was kept under key with the current rules.
func (d *decision) rekey(key string) {
	if l := &d.ledger; l.Key == key && key != d.r.Key {
		l.Key, l.Edge = d.r.Key, true
	}
}

// asObserver calls f under the built-in controller's rules.
func (d *decision) asObserver(f func()) {
	rules, now := d.r, d.now
	d.r, d.now, d.summed = rules.ForBuiltIn(d.o.CronJob), d.o.Now, false
	f()
	d.r, d.now, d.summed = rules, now, false
}
