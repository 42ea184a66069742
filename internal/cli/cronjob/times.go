// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"errors"
	"fmt"
	"time"

	"github.com/drover-dev/drover/internal/core/cronjob/graph"
)

// timeForm is how a time was written.
type timeForm int

const (
	absolute timeForm = iota // with an offset
	relative                 // "now" or a duration
	dateOnly
	zoneless // a date and a time of day
)

// ParseTime parses the value of --from or --to, in UTC unless it has an offset; "" is the zero time.
func ParseTime(text string, now time.Time) (time.Time, error) {
	t, _, err := parseTimeIn(text, now, time.UTC)
	return t, err
}

func parseTimeIn(text string, now time.Time, zone *time.Location) (time.Time, timeForm, error) {
	if text == "" {
		return time.Time{}, absolute, nil
	}
	if text == "now" {
		return now, relative, nil
	}
	if d, err := time.ParseDuration(text); err == nil {
		return now.Add(d), relative, nil
	}
	if t, err := time.Parse(time.RFC3339, text); err == nil {
		return t, absolute, nil
	}
	if t, err := time.Parse(time.DateOnly, text); err == nil {
		return startOfDay(t, zone), dateOnly, nil
	}
	for _, layout := range []string{"2006-01-02 15:04", time.DateTime, "2006-01-02T15:04", "2006-01-02T15:04:05"} {
		if t, err := time.ParseInLocation(layout, text, zone); err == nil {
			return t, zoneless, nil
		}
	}
	return time.Time{}, absolute, errors.New(`use 2026-03-29, "2026-03-29 02:30", 2026-03-29T02:30:00+02:00 or a duration such as 48h`)
}

// startOfDay returns the first instant in zone of the date of day. A clock change can remove or repeat midnight.
func startOfDay(day time.Time, zone *time.Location) time.Time {
	t := time.Date(day.Year(), day.Month(), day.Day(), 0, 0, 0, 0, zone)
	if start, end := t.ZoneBounds(); t.Day() != day.Day() {
		return end
	} else if before := start.Add(-time.Second); !start.IsZero() && before.Format(time.DateOnly) == t.Format(time.DateOnly) {
		hour, minute, second := before.Clock()
		return before.Add(-time.Duration(hour*3600+minute*60+second) * time.Second)
	}
	return t
}

// endOfDay returns the last second in zone of the date of day.
func endOfDay(day time.Time, zone *time.Location) time.Time {
	return startOfDay(time.Date(day.Year(), day.Month(), day.Day()+1, 0, 0, 0, 0, time.UTC), zone).Add(-time.Second)
}

// ScheduledTimeHelp describes the values of ScheduledTime.
const ScheduledTimeHelp = `TIME is a date such as 2026-03-29, for the first scheduled time of that day; "2026-03-29 02:30", in the CronJob's time
zone; 2026-03-29T02:30:00+02:00; or now or a duration such as -24h, for the latest scheduled time by then.`

// ScheduledTime resolves the value of --for; see ScheduledTimeHelp. A date keeps the time that it had before an edit of the schedule.
// The result need not be a scheduled time of step: it is one if step.Latest returns it unchanged.
func ScheduledTime(text string, step *graph.Step, now time.Time) (time.Time, error) {
	zone := step.Rules.LocalZone()
	t, form, err := parseTimeIn(text, now, zone)
	switch {
	case err != nil:
		return t, err
	case t.Unix() <= 0:
		return t, errors.New("use a time after 1970-01-01")
	case form == relative:
		if t = step.Latest(t); t.IsZero() {
			return t, fmt.Errorf("the schedule %q has no time by then: give an exact time", step.CronJob.Spec.Schedule)
		}
	case form == dateOnly && !step.Latest(t).IsZero():
		for first := range step.Backfillable(t, endOfDay(t, zone)) {
			return first.In(zone), nil
		}
	}
	return t.Truncate(time.Second).In(zone), nil
}
