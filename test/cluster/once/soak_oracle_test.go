// SPDX-License-Identifier: Apache-2.0

package once

import (
	"fmt"
	"slices"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
)

// propagation is how long a controller may need to see a change, and act on what it had before.
const propagation = 10 * time.Second

// verdict applies the rules to the evidence about one CronJob.
type verdict struct {
	*cron
	soak      *soak
	attempts  []attempt
	upstreams []attempt // the attempts of its upstream
	creates   []write   // of all Jobs, including those that timed out
	rows      []row
	backfills []backfill
	problems  []string
}

func (v *verdict) errorf(format string, args ...any) {
	v.problems = append(v.problems, fmt.Sprintf(format, args...))
}

func (v *verdict) judge() {
	runs := map[time.Time][]attempt{}
	for _, a := range v.attempts {
		runs[a.due] = append(runs[a.due], a)
		v.checkPause(a)
		v.checkDependency(a)
		v.checkListed(a)
	}
	for due, attempts := range runs {
		v.checkRepeats(due, attempts)
	}
	for _, due := range v.scheduledTimes() {
		if len(runs[due]) == 0 {
			v.checkCause(due)
		}
	}
	for _, r := range v.rows {
		v.checkResults(r)
	}
	v.checkBackfills()
	slices.Sort(v.problems)
}

// create returns the request that created an attempt's Job. It is empty if the API server was killed before it had logged that.
func (v *verdict) create(a attempt) write {
	var after time.Time // the start of an earlier Job with that name
	for _, b := range v.attempts {
		if b.job == a.job && b.jobUID != a.jobUID && b.start.Before(a.start) {
			after = b.start
		}
	}
	creates := filter(v.creates, func(w write) bool { return w.ObjectRef.Name == a.job && w.At.After(after) && w.At.Before(a.start) })
	if stored := filter(creates, write.createdJob); len(stored) > 0 {
		return stored[len(stored)-1]
	}
	if len(creates) > 0 { // the create of a killed client is logged as a timeout, although it may be stored
		return creates[0]
	}
	return write{At: a.start}
}

// checkRepeats checks that a run has one attempt at a time, and that each but the first was requested.
func (v *verdict) checkRepeats(due time.Time, attempts []attempt) {
	// The built-in controller knows only its own status. It starts a time for which a user has already made an attempt, and it repeats its
	// own start if it could not store that. Neither is up to Drover, but repeating a start of Drover's is.
	var counted []attempt
	for i, a := range attempts {
		byDrover := func(b attempt) bool { return b.scheduled() && v.create(b).by() != builtInAccount } // in doubt
		if i == 0 || v.create(a).by() != builtInAccount || slices.ContainsFunc(attempts, byDrover) {
			counted = append(counted, a)
		}
	}
	slices.SortStableFunc(counted, func(a, b attempt) int { return v.create(a).At.Compare(v.create(b).At) })
	filledIn := 0 // the repeats so far that --with-upstream has asked for
	for i, a := range counted[1:] {
		earlier := func(r request) bool { return r.at.Before(a.start) }
		before := counted[i]
		// Each Backfill has its own names, so a name that comes again is a duplicate whatever was requested.
		sameName := slices.ContainsFunc(counted[:i+1], func(b attempt) bool { return b.job == a.job })
		if a.backfilled() && !sameName && !before.succeeded && len(filter(v.fillIns[due], earlier)) > filledIn {
			filledIn++
		}
		switch {
		case a.scheduled() && v.create(a).by() == builtInAccount && !before.scheduled():
		case a.scheduled() || len(filter(v.requests[due], earlier))+filledIn <= i:
			v.errorf("ran twice: %v, although %v", a, before)
		case a.start.Before(before.end) && before.start.Before(a.end):
			v.errorf("ran side by side: %v, while %v", a, before)
		}
	}
}

// checkPause checks that the schedule started nothing during a pause.
func (v *verdict) checkPause(a attempt) {
	created := v.create(a).At
	// "trigger --for" takes the regular Job's name while the schedule can still start that time.
	triggered := func(r request) bool { return r.command == "trigger" && r.at.Before(created) }
	if v.create(a).by() == adminUser && slices.ContainsFunc(v.requests[a.due], triggered) {
		return
	}
	// After a restart of the API server, watches reconnect with a backoff of up to a minute.
	if !a.scheduled() || v.soak.restarts.overlap(created.Add(-time.Minute), created) {
		return
	}
	for _, p := range v.paused {
		if created.After(p.from.Add(propagation)) && (p.to.IsZero() || created.Before(p.to)) {
			v.errorf("ran while paused: %v, paused since %s", a, clock(p.from))
		}
	}
}

// checkDependency checks that the upstream's newest attempt for that time had succeeded when the controller started a step.
func (v *verdict) checkDependency(a attempt) {
	if v.upstream == nil || !a.scheduled() && !a.backfilled() {
		return
	}
	created := v.create(a).At
	var newest *attempt
	for _, u := range v.upstreams {
		// An attempt that was created in the last moments counts only in the step's favor.
		succeeded := u.succeeded && u.end.Before(created)
		if u.due.Equal(a.due) && (succeeded || v.create(u).At.Before(created.Add(-propagation))) {
			newest = &u
		}
	}
	if newest == nil {
		v.errorf("ran without its upstream: %v", a)
	} else if !newest.succeeded || newest.end.After(created) {
		v.errorf("ran before its upstream had succeeded: %v, but %v", a, newest)
	}
}

// scheduledTimes returns the times that were certainly due: not those next to an edit or a deletion.
func (v *verdict) scheduledTimes() []time.Time {
	var times []time.Time
	for i, s := range v.schedules {
		until := v.soak.end
		if i+1 < len(v.schedules) {
			until = v.schedules[i+1].from.Add(-time.Second)
		}
		period := time.Duration(s.minutes) * time.Minute
		for due := s.from.Add(time.Second).Truncate(period).Add(period).UTC(); due.Before(until); due = due.Add(period) {
			if !v.absent.overlap(due.Add(-time.Second), due.Add(time.Second)) {
				times = append(times, due)
			}
		}
	}
	return times
}

// checkCause checks that the history says why a time did not run, and that this can be true.
func (v *verdict) checkCause(due time.Time) {
	covers := func(r row) bool { return !due.Before(r.Due) && !due.After(r.Through) }
	rows := filter(v.rows, covers)
	if len(rows) == 0 && due.Before(v.erasedAt) {
		// The history at the time of the replace has the cause, unless the run was still open.
		if rows = filter(v.erased, covers); slices.ContainsFunc(rows, row.open) {
			return
		}
	}
	if len(rows) == 0 {
		v.errorf("lost: %s did not run, and is not in the history", minute(due))
	} else if !slices.ContainsFunc(rows, func(r row) bool { return v.explains(r, due) }) {
		v.errorf("lost: %s did not run, but the history says %v", minute(due), rows)
	}
}

// explains reports whether a row is a possible cause of a time not running.
func (v *verdict) explains(r row, due time.Time) bool {
	// A run can start until the next one is due, which is at most five minutes later.
	from, to := due.Add(-propagation), due.Add(5*time.Minute+propagation)
	edited := slices.ContainsFunc(v.schedules[1:], func(s schedule) bool { return s.from.After(from) && s.from.Before(to) })
	spec := v.manifest.Spec
	outcome := strings.TrimSuffix(r.Outcome, " (inferred)")
	switch outcome {
	case "skipped: suspended":
		return v.paused.overlap(from, to)
	case "skipped: still active", "waiting: still active":
		return spec.ConcurrencyPolicy == batchv1.ForbidConcurrent
	case "skipped: dependency", "waiting: dependency":
		return v.upstream != nil
	case "skipped: edited":
		return edited
	case "replaced":
		return spec.ConcurrencyPolicy == batchv1.ReplaceConcurrent
	case "started", "started, then deleted":
		// The Job was deleted before its container started.
		return r.Result != "Complete" && (spec.ConcurrencyPolicy == batchv1.ReplaceConcurrent || v.absent.overlap(from, to))
	case "not observed":
		return v.builtIn.overlap(from, to)
	case "waiting":
		return v.paused.open() && (to.After(v.soak.end) || v.manifest.Annotations["drover.dev/catch-up"] == "all")
	default:
		return strings.HasPrefix(outcome, "missed") || outcome == "failed to create"
	}
}

// checkListed checks that the history has an attempt that ran.
func (v *verdict) checkListed(a attempt) {
	rows := filter(v.rows, func(r row) bool { return !a.due.Before(r.Due) && !a.due.After(r.Through) })
	created := v.create(a)
	switch {
	case slices.ContainsFunc(rows, func(r row) bool { return r.lists(a.job) }):
	case !a.scheduled() && !*repairs:
	case created.At.Before(v.erasedAt) && (len(rows) == 0 || !a.scheduled()):
	case created.by() == builtInAccount && slices.ContainsFunc(rows, func(r row) bool { return r.Outcome == "not observed" }):
	default:
		v.errorf("not in the history: %v; the history says %v", a, rows)
	}
}

// checkResults checks the results that a row reports. It may say that one is unknown.
func (v *verdict) checkResults(r row) {
	for _, listed := range append([]listedAttempt{r.listedAttempt}, r.Attempts...) {
		ran := filter(v.attempts, func(a attempt) bool { return a.job == listed.Job })
		succeeded := slices.ContainsFunc(ran, func(a attempt) bool { return a.succeeded })
		failed := slices.ContainsFunc(ran, func(a attempt) bool { return !a.succeeded })
		if listed.Result == "Complete" && !succeeded || listed.Result == "Failed" && succeeded && !failed {
			v.errorf("false result: the history says %v, but the containers say %v", r, ran)
		}
	}
}

// checkBackfills checks that the Backfills have ended, and count no more successes and failures than the containers had.
func (v *verdict) checkBackfills() {
	ran := filter(v.attempts, attempt.backfilled)
	successes := len(filter(ran, func(a attempt) bool { return a.succeeded }))
	var succeeded, failed int
	for _, b := range v.backfills {
		succeeded += b.Status.Succeeded
		failed += b.Status.Failed
		// A step's backfill may wait for an upstream, and counts that upstream's failure as its own.
		if b.Status.Active > 0 || v.upstream == nil && (b.Status.Phase == "" || b.Status.Pending > 0) {
			v.errorf("unfinished: Backfill %s is %+v", b.Metadata.Name, b.Status)
		}
	}
	if succeeded > successes || v.upstream == nil && len(v.absent) == 0 && failed > len(ran)-successes {
		v.errorf("false result: the Backfills count %d successes and %d failures, but the containers say %v", succeeded, failed, ran)
	}
}
