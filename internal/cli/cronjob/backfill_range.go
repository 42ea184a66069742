// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/dustin/go-humanize/english"

	"github.com/drover-dev/drover/internal/cli/cmdutil"
	"github.com/drover-dev/drover/internal/core/cronjob"
	"github.com/drover-dev/drover/internal/core/cronjob/backfill"
	"github.com/drover-dev/drover/internal/core/pipeline"
)

// backfillRange holds the flags that select the scheduled times of a new backfill.
type backfillRange struct {
	fromText, toText, datesText, zoneText string
	failed                                bool

	from, to         time.Time // zero with dates
	fromForm, toForm timeForm
	dates            pipeline.Dates
	zone             *time.Location // nil without --tz
}

func (r *backfillRange) isSet() bool {
	return r.fromText != "" || r.toText != "" || r.datesText != "" || r.zoneText != "" || r.failed
}

func (r *backfillRange) parse(now time.Time) (err error) {
	if r.zoneText != "" {
		if r.zone, err = time.LoadLocation(r.zoneText); err != nil {
			return cmdutil.Usagef("--tz %q: use a name such as Europe/Berlin or UTC", r.zoneText)
		}
	}
	if r.datesText != "" {
		return r.parseDates()
	}
	if r.from, r.fromForm, err = parseTimeIn(r.fromText, now, cmp.Or(r.zone, time.UTC)); err != nil {
		return cmdutil.Usagef("--from %q: %w", r.fromText, err)
	}
	if r.to, r.toForm, err = parseTimeIn(r.toText, now, cmp.Or(r.zone, time.UTC)); err != nil {
		return cmdutil.Usagef("--to %q: %w", r.toText, err)
	}
	if r.failed {
		r.from, r.to = cmp.Or(r.from, time.Unix(1, 0)), cmp.Or(r.to, now)
	}
	switch {
	case !r.failed && (r.fromText == "" || r.toText == ""):
		return cmdutil.Usagef("a new backfill needs both --from and --to, or --dates or --failed")
	case r.from.Unix() <= 0:
		return cmdutil.Usagef("--from %q: must be after 1970-01-01", r.fromText)
	case r.to.After(now):
		return cmdutil.Usagef("--to %q is in the future: use --to now", r.toText)
	case r.to.Before(r.from):
		return cmdutil.Usagef("--to must not be before --from; a duration into the past is negative, such as -48h")
	}
	return nil
}

func (r *backfillRange) parseDates() (err error) {
	if r.fromText != "" || r.toText != "" {
		return cmdutil.Usagef("--dates replaces --from and --to: use --dates 2026-03-01..2026-03-31")
	}
	if r.dates, err = pipeline.ParseDates(r.datesText); err != nil {
		return cmdutil.Usagef("--dates: use dates such as 2026-03-01, and ranges such as 2026-03-01..2026-03-31 with the earlier date first, "+
			"separated by commas; got %q", r.datesText)
	}
	if first, _ := r.dates.Bounds(); first.Year() <= 1970 {
		return cmdutil.Usagef("--dates %q: each date needs a year after 1970, such as 2026-03-01", r.datesText)
	}
	return nil
}

// apply sets the times of a request for one CronJob. It returns false if --failed selects none.
func (r *backfillRange) apply(req *backfill.Request, o cronjob.Observed) (bool, error) {
	req.From, req.To = r.from, r.to
	if r.dates != nil {
		zone := cmp.Or(r.zone, o.Rules.LocalZone())
		first, last := r.dates.Bounds()
		if startOfDay(last, zone).After(o.Now) {
			return false, cmdutil.Usagef("--dates: %s is in the future in %s", last.Format(time.DateOnly), zone)
		}
		if req.From, req.To = startOfDay(first, zone), endOfDay(last, zone); req.To.After(o.Now) {
			req.To = o.Now
		}
		if len(r.dates) > 1 {
			req.Filter = func(due time.Time) bool { return r.dates.Contains(due.In(zone)) }
		}
	}
	if r.failed {
		req.Times = slices.DeleteFunc(cronjob.FailedTimes(o), func(due time.Time) bool { return !req.Covers(due) })
		return len(req.Times) > 0, nil
	}
	return true, nil
}

// warnings returns the ways in which --from and --to may not mean what the user expects.
func (r *backfillRange) warnings(o cronjob.Observed) (texts []string) {
	local := o.Rules.LocalZone()
	differs := func(t time.Time, form timeForm) bool {
		_, offset := t.In(local).Zone()
		return offset != 0 && (form == dateOnly || form == zoneless)
	}
	if r.zone == nil && (differs(r.from, r.fromForm) || differs(r.to, r.toForm)) {
		texts = append(texts, fmt.Sprintf("--from and --to are read as UTC, but the schedule is in the time zone %s; "+
			"use --dates for whole days in that zone, or --tz %[1]s", local))
	}
	if r.toForm != dateOnly {
		return texts
	}
	end := endOfDay(r.to, r.to.Location())
	if end.After(o.Now) {
		end = o.Now
	}
	if last := o.Rules.LatestTime(o.CronJob, r.to); !last.IsZero() {
		if n := o.Rules.Schedule.Between(last, end).Count; n > 0 {
			texts = append(texts, fmt.Sprintf("--to %s means the start of that day, which leaves out %s on it; use --dates for whole days",
				r.toText, english.Plural(n, "scheduled time", "")))
		}
	}
	return texts
}
