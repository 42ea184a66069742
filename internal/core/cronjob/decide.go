// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/drover-dev/drover/internal/core/cronjob/graph"
	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/schedule"
)

// Plan is what to do for a CronJob, in the order Check, Replace, Start, Prune. Events are emitted whatever the outcome.
type Plan struct {
	// Check lists active Jobs that are missing from the cache and must be read from the API server.
	Check []corev1.ObjectReference
	// Replace lists Jobs to delete before the first start. If a deletion fails, nothing starts.
	Replace []Deletion
	// Start lists Jobs to create, in order. The first failure stops the rest.
	Start []spec.Start
	// Prune lists finished Jobs beyond the history limits. The controller may postpone these deletions. In the role Shared it only
	// takes them from the built-in controller, and deletes and reports them after DeletionDelay.
	Prune  []Deletion
	Events []Event
	// Wake is the latest time of the next decision. Zero means at the next watch event.
	Wake time.Time
	// AfterStore requests another decision as soon as Memory.Record has been stored.
	AfterStore bool

	Because []string // one line per choice

	next   Memory        // the next Memory, before Account applies the outcomes
	ledger record.Ledger // likewise
	lost   record.Losses // in the ledger before this plan
}

// Deletion is a Job to delete, with background propagation and a UID precondition.
type Deletion struct {
	Name string
	UID  types.UID

	due, created time.Time // of the Job; zero: unknown
}

// manyMissed is the number of missed times above which TooManyMissedTimes is emitted.
//
// Source: Kubernetes v1.37 CronJob controller.
const manyMissed = 100

// Decide returns what to do next for o.CronJob. Equal inputs give equal plans. Once a plan has been carried out, deciding again
// gives an empty plan until its Wake.
func Decide(o Observed) Plan {
	d := begin(o)
	d.reportAnnotations()
	d.recordRuns()
	if d.r.Role == spec.Observer {
		d.observe()
		return d.result()
	}
	d.detectEdit()
	d.recordSchedule()
	d.prune()
	d.syncActive()
	if d.mayStart() {
		d.reportCycle()
		d.updateLedger()
		d.start()
		d.wakeAtNext()
	}
	return d.result()
}

// EarliestStart returns when c may next start a Job, which is in the past if a run is overdue, or the zero time. It is far cheaper
// than Decide, because it reads neither the history nor the Jobs. So it can name a time that Decide then skips.
func EarliestStart(c *spec.CronJob, r *spec.Rules, now time.Time) time.Time {
	if c.Spec.Suspend || c.Deleting || r.Schedule == nil || r.ZoneErr != nil {
		return time.Time{}
	}
	from := c.Status.LastSchedule
	if from.IsZero() {
		from = c.Created
	}
	// Times beyond the deadline never start. They still count for "@every", whose phase they carry.
	if deadline := c.Spec.StartingDeadline; deadline != nil && r.Schedule.Every() == 0 {
		from = spec.Later(from, now.Add(-r.Offset-*deadline-time.Second))
	}
	next := r.Schedule.Next(from)
	if next.IsZero() {
		return next
	}
	return next.Add(r.Offset)
}

// decision builds a Plan.
type decision struct {
	o Observed
	r *spec.Rules
	m Memory // for the next decision

	now           time.Time   // o.Now minus the spread offset, for comparison with scheduled times
	status        spec.Status // including the unwritten changes
	ledger        record.Ledger
	recordedUntil time.Time // ledger.Until as it was before this decision
	justEdited    bool      // this decision is the first to see a schedule edit

	sum    schedule.Run // see passed
	summed bool

	children map[types.UID]*spec.Child
	sorted   []*spec.Child // by scheduled time, creation and name
	plan     Plan

	graph  *graph.Graph // see pipeline
	self   *graph.Step
	stored *record.Ledger // see storedRecord
}

func begin(o Observed) *decision {
	d := &decision{o: o, r: o.Rules, m: o.Memory, now: o.Now.Add(-o.Rules.Offset)}
	d.m.rules = o.Rules
	d.m.pending = o.Memory.pending.unstored(o.CronJob.Status)
	if d.r.Role == spec.Observer {
		d.m.pending = Changes{} // left over from before a release; the built-in controller finds the Job by its name
	}
	d.status = d.m.pending.Apply(o.CronJob.Status)
	d.sortChildren()
	d.readLedger()
	d.readRuns()
	d.inherit()
	d.m.storedUntil = spec.Later(d.m.storedUntil, o.CronJob.Status.LastSchedule)
	d.plan.lost = d.ledger.Losses(d.r)
	d.handOver()
	d.recordedUntil = d.ledger.Until
	return d
}

// sortChildren sorts the Jobs, and omits retries and those that were deleted but are still cached.
func (d *decision) sortChildren() {
	d.children = make(map[types.UID]*spec.Child, len(d.o.Children))
	d.sorted = make([]*spec.Child, 0, len(d.o.Children))
	var gone map[types.UID]struct{}
	for i := range d.o.Children {
		c := &d.o.Children[i]
		if c.Repeat {
			continue
		}
		if _, deleted := d.m.deleted[c.UID]; deleted {
			if gone == nil {
				gone = make(map[types.UID]struct{}, len(d.m.deleted))
			}
			gone[c.UID] = struct{}{}
			continue
		}
		d.children[c.UID] = c
		d.sorted = append(d.sorted, c)
	}
	d.m.deleted = gone
	slices.SortFunc(d.sorted, func(a, b *spec.Child) int {
		return cmp.Or(a.Due.Compare(b.Due), a.Created.Compare(b.Created), cmp.Compare(a.Name, b.Name))
	})
}

// anchor returns the time from which scheduled times are counted.
//
// Source: Kubernetes v1.37 CronJob controller, without the cut at startingDeadlineSeconds.
// Differs: upstream counts from now less startingDeadlineSeconds if that is later. "@every" then never comes due when the
// deadline is shorter than the period, and MissSchedule is never emitted.
func (d *decision) anchor() time.Time {
	if !d.status.LastSchedule.IsZero() {
		return d.status.LastSchedule
	}
	return d.o.CronJob.Created
}

// sinceLastStart summarizes the scheduled times after the anchor. The result is cached, so call it only after syncActive, which
// can move the anchor.
func (d *decision) sinceLastStart() schedule.Run {
	if !d.summed {
		d.sum, d.summed = d.r.Schedule.Between(d.anchor(), d.now), true
	}
	return d.sum
}

func (d *decision) because(format string, args ...any) {
	d.plan.Because = append(d.plan.Because, fmt.Sprintf(format, args...))
}

func (d *decision) emit(t Topic, args ...any) {
	if d.r.Role == spec.Shared && (t == SawCompletedJob || t == MissingJob || t == UnexpectedJob || t == UnknownTimeZone) {
		return // the built-in controller emits these for suspended CronJobs too
	}
	d.plan.Events = d.o.Options.Wording.add(d.plan.Events, t, args...)
}

// wake requests another decision no later than at.
func (d *decision) wake(at time.Time) {
	if d.plan.Wake.IsZero() || at.Before(d.plan.Wake) {
		d.plan.Wake = at
	}
}

// rulesChanged reports whether problems with the rules have yet to be reported.
func (d *decision) rulesChanged() bool {
	return d.o.Memory.rules == nil || !d.o.Memory.rules.HasSameProblems(d.r)
}

func (d *decision) reportAnnotations() {
	if d.rulesChanged() && !d.o.CronJob.Deleting {
		for _, err := range d.r.AnnotationErrs {
			d.emit(BadAnnotation, err)
		}
	}
}

// mayStart reports whether any Job may start, and records the reason if not.
func (d *decision) mayStart() bool {
	c, r := d.o.CronJob, d.r
	if c.Deleting {
		d.because("the CronJob is being deleted")
		return false
	}
	before := d.o.Memory.rules
	changed := d.rulesChanged()
	if r.ZoneErr != nil {
		if changed {
			d.emit(UnknownTimeZone, *c.Spec.TimeZone, r.ZoneErr)
		}
		d.because("the time zone is unknown")
		return false
	}
	if c.Spec.Suspend {
		d.suspend()
		d.because("the CronJob is suspended")
		return false
	}
	if r.Unsupported && changed {
		d.emit(UnsupportedSchedule, c.Spec.Schedule)
	}
	if r.ParseErr != nil {
		if before != nil && before.Key != r.Key {
			d.emit(UnparseableEdit, c.Spec.Schedule)
		} else if changed {
			d.emit(UnparseableSchedule, c.Spec.Schedule, r.ParseErr)
		}
		d.because("the schedule is invalid")
		return false
	}
	if r.Schedule.Next(d.anchor()).IsZero() {
		if changed {
			d.emit(InvalidSchedule, c.Spec.Schedule, errNoDueTime)
		}
		d.because("the schedule never fires")
		return false
	}
	return true
}

// wakeAtNext requests a decision at the next scheduled time.
//
// Differs: upstream adds 100 ms against clock skew. Here an early wake-up just waits again.
func (d *decision) wakeAtNext() {
	from := d.anchor()
	if run := d.sinceLastStart(); run.Count > 0 {
		from = run.Last
	}
	next := d.r.Schedule.Next(from)
	if next.IsZero() { // such as 29 February, around the year 2100
		next = d.now.AddDate(1, 0, 0)
	}
	d.wake(next.Add(d.r.Offset))
}

func (d *decision) result() Plan {
	d.plan.next, d.plan.ledger = d.m, d.ledger
	return d.plan
}

// errNoDueTime is upstream's message for a schedule that never fires.
var errNoDueTime = errors.New("time difference between two schedules is less than 1 second")
