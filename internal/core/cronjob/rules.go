// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"errors"
	"fmt"
	"hash/fnv"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/drover-dev/drover/internal/core/schedule"
	"github.com/drover-dev/drover/internal/core/suggest"
)

// The annotations that ask for more than upstream does. Without them a CronJob behaves as under the built-in controller.
const (
	// AnnotationDST says what becomes of local times that a DST change removes or repeats: upstream, once, skip or
	// both, as schedule.DST explains them.
	AnnotationDST = "drover.dev/dst"
	// AnnotationCatchUp says which scheduled times that could not be started when they were due are started later: latest, none or
	// all.
	AnnotationCatchUp = "drover.dev/catch-up"
	// AnnotationCatchUpLimit bounds how many scheduled times wait to be started, from 1 to 10000; the newest stay.
	AnnotationCatchUpLimit = "drover.dev/catch-up-limit"
	// AnnotationSpread moves every start by a fixed time inside this window, from 1s to 24h, so that objects with the same
	// schedule do not all start at once. Scheduled times themselves, and with them the names of Jobs, stay.
	AnnotationSpread = "drover.dev/spread"
	// AnnotationOnEdit with the value future-only keeps an edited or resumed schedule from starting scheduled times of before.
	AnnotationOnEdit = "drover.dev/on-edit"
	// AnnotationConcurrency with the value Enqueue lets scheduled times wait for active Jobs to finish, in order.
	AnnotationConcurrency = "drover.dev/concurrency"
	// AnnotationMaxActive is how many Jobs may be active at a time under Enqueue, from 1 on.
	AnnotationMaxActive = "drover.dev/max-active"
	// AnnotationDayMatch set to "both" requires the day of month and the day of week to match. By default, either is
	// enough when both are restricted.
	AnnotationDayMatch = "drover.dev/day-match"
	// AnnotationNotify names the notification targets of a CronJob. It does not affect scheduling.
	AnnotationNotify = "drover.dev/notify"
	// AnnotationNotifyAfter is the run time after which those targets are notified.
	AnnotationNotifyAfter = "drover.dev/notify-after"
	// AnnotationPruneTerminated set to "true" counts a Volcano CronJob's Terminated Jobs toward failedJobsHistoryLimit.
	AnnotationPruneTerminated = "drover.dev/prune-terminated"
	// AnnotationScheduledBy hands a batch/v1 CronJob to Drover; see IsAdopted.
	AnnotationScheduledBy = "drover.dev/scheduled-by"
	// AnnotationSuspend set to "true" suspends an adopted CronJob, whose spec.suspend is always true.
	AnnotationSuspend = "drover.dev/suspend"
)

// ScheduledByDrover is the only valid value of AnnotationScheduledBy.
const ScheduledByDrover = "drover"

// schedulingAnnotations take effect only when Drover schedules the CronJob.
var schedulingAnnotations = []string{
	AnnotationDST, AnnotationCatchUp, AnnotationCatchUpLimit, AnnotationSpread, AnnotationOnEdit, AnnotationConcurrency, AnnotationMaxActive,
	AnnotationDayMatch,
}

// known lists every drover.dev annotation that is valid on a CronJob.
var known = slices.Concat(schedulingAnnotations, []string{
	AnnotationPruneTerminated, AnnotationScheduledBy, AnnotationSuspend, AnnotationNotify, AnnotationNotifyAfter, LedgerAnnotation, BackfillAnnotation,
})

// Bounds and defaults of annotations.
const (
	defaultCatchUpLimit = 100
	maxCatchUpLimit     = 10_000
	maxSpread           = 24 * time.Hour
)

// CatchUp says which scheduled times that could not be started when they were due are started later.
type CatchUp string

// The values of AnnotationCatchUp.
const (
	CatchUpLatest CatchUp = "latest" // the newest, as upstream does
	CatchUpNone   CatchUp = "none"
	CatchUpAll    CatchUp = "all" // each, in order
)

// Rules are a CronJob's schedule and the policies that apply to it, read once for each version of it. They are immutable.
type Rules struct {
	role Role

	schedule *schedule.Schedule // nil: it cannot be read
	zone     *time.Location     // in which scheduled times are reported
	offset   time.Duration      // how long after a scheduled time its start is: the place in the spread window

	concurrency Concurrency
	maxActive   int
	catchUp     CatchUp
	limit       int
	futureOnly  bool
	dst         schedule.DST
	bothDays    bool

	key            string // stands for what the scheduled times follow from
	annotatedKey   string // key under the roles that apply AnnotationDST
	zoneErr        error
	parseErr       error
	annotationErrs []error // annotations that are not understood, and therefore ignored

	unsupported bool // the schedule names a zone itself
}

// Read returns the rules of a CronJob for its StoredRole. zones loads time zones, and local applies to schedules that set
// none. Errors become part of the rules, and Decide reports them.
func Read(c *CronJob, zones schedule.Zones, local *time.Location) *Rules {
	return ReadAs(StoredRole(c), c, zones, local)
}

// ReadAs is Read for a controller, which knows its role.
func ReadAs(role Role, c *CronJob, zones schedule.Zones, local *time.Location) *Rules {
	r := parseRules(c, zones, local)
	if role == Observer {
		return r.ofBuiltIn(c)
	}
	r.role = role
	return r
}

// ofBuiltIn returns the rules that the built-in controller follows: those of the spec alone.
func (r *Rules) ofBuiltIn(c *CronJob) *Rules {
	plain := *r
	plain.role, plain.concurrency, plain.catchUp, plain.dst = Observer, c.Spec.Concurrency, CatchUpLatest, schedule.Upstream
	plain.offset, plain.futureOnly = 0, false
	plain.key = fingerprint(c.Spec, plain.dst)
	if r.schedule != nil {
		plain.schedule = r.schedule.WithDST(plain.dst).WithBothDays(false)
	}
	for _, key := range schedulingAnnotations {
		if _, set := c.Annotations[key]; set {
			plain.annotationErrs = append(slices.Clip(plain.annotationErrs), fmt.Errorf(
				"annotation %s has no effect while the built-in controller schedules this CronJob: run \"drover adopt %s\"", key, c.Name))
		}
	}
	return &plain
}

func parseRules(c *CronJob, zones schedule.Zones, local *time.Location) *Rules {
	r := &Rules{zone: time.UTC, concurrency: c.Spec.Concurrency, maxActive: 1, catchUp: CatchUpLatest, limit: defaultCatchUpLimit}
	r.annotationErrs = r.annotations(c)

	text := c.Spec.Schedule
	zone := local
	r.unsupported = strings.Contains(text, "TZ")
	if c.Spec.TimeZone != nil {
		named, err := zones(*c.Spec.TimeZone)
		if err != nil {
			r.zoneErr = err
		} else {
			r.zone = named
			if !r.unsupported {
				zone = named
				text = strings.TrimSpace(text) // upstream puts the zone in front, and its parser trims what follows
			}
		}
	}
	r.key = fingerprint(c.Spec, r.dst)
	if r.bothDays {
		r.key += "b"
	}
	r.annotatedKey = r.key
	s, err := schedule.Parse(text, zones)
	if err != nil {
		r.parseErr = err
		return r
	}
	r.schedule = s.In(zone).WithDST(r.dst).WithBothDays(r.bothDays)
	if r.queues() && r.isSubMinute() {
		// Jobs are named by the minute: a queue could not start them all.
		r.annotationErrs = append(r.annotationErrs, fmt.Errorf("annotations %s and %s are ignored: the schedule %q fires more than once a minute, and only one Job a"+
			" minute can be started: use @every 1m or more", AnnotationCatchUp, AnnotationConcurrency, s))
		r.concurrency, r.catchUp = c.Spec.Concurrency, CatchUpLatest
	}
	return r
}

// fingerprint changes whenever the scheduled times may. It leaves out the local time zone, which clients do not know.
func fingerprint(s Spec, dst schedule.DST) string {
	h := fnv.New64a()
	zone := "local"
	if s.TimeZone != nil {
		zone = *s.TimeZone
	}
	_, _ = fmt.Fprintf(h, "%s\x00%s\x00%s", s.Schedule, zone, dst) // never fails
	return strconv.FormatUint(h.Sum64()>>24, 36)
}

// Schedule returns the schedule in its zone and under its rule for DST changes, or nil when it cannot be read.
func (r *Rules) Schedule() *schedule.Schedule { return r.schedule }

// Role returns the role for which the rules were read.
func (r *Rules) Role() Role { return r.role }

// Concurrency returns the concurrency policy in effect.
func (r *Rules) Concurrency() Concurrency { return r.concurrency }

// Problems returns the errors in the schedule and time zone, and the annotations that are invalid or have no effect.
func (r *Rules) Problems() []error {
	return slices.DeleteFunc(append([]error{r.zoneErr, r.parseErr}, r.annotationErrs...), func(err error) bool { return err == nil })
}

// Key returns a short text that stands for what the scheduled times follow from: see Ledger.Key.
func (r *Rules) Key() string { return r.key }

// Offset returns how long after a scheduled time its start is.
func (r *Rules) Offset() time.Duration { return r.offset }

// isSubMinute reports whether several scheduled times can share a minute, and so a Job name.
func (r *Rules) isSubMinute() bool { return r.schedule.Every() > 0 && r.schedule.Every() < time.Minute }

// queues reports whether more than one scheduled time can wait to be started.
func (r *Rules) queues() bool {
	return r.concurrency == Enqueue || r.catchUp == CatchUpAll && r.concurrency != Replace
}

// catchesUpAll reports whether every missed scheduled time is started. Where each start would end the one before, only the last makes
// sense.
func (r *Rules) catchesUpAll() bool { return r.catchUp == CatchUpAll && r.concurrency != Replace }

// ValidateAnnotations returns what is wrong with the annotations of a CronJob, each with the annotation's name and what to do
// about it. A controller ignores such annotations; admission may reject them.
func ValidateAnnotations(c *CronJob) []error {
	return new(Rules).annotations(c)
}

// annotations reads the annotations into r and returns what is wrong with them.
func (r *Rules) annotations(c *CronJob) []error {
	n := annotationReader{of: c.Annotations}
	n.oneOf(AnnotationDST, map[string]func(){
		"upstream": func() {},
		"once":     func() { r.dst = schedule.Once },
		"skip":     func() { r.dst = schedule.Skip },
		"both":     func() { r.dst = schedule.Both },
	}, "upstream, once, skip or both")
	n.oneOf(AnnotationCatchUp, map[string]func(){
		"latest": func() { r.catchUp = CatchUpLatest },
		"none":   func() { r.catchUp = CatchUpNone },
		"all":    func() { r.catchUp = CatchUpAll },
	}, "latest, none or all")
	n.oneOf(AnnotationDayMatch, map[string]func(){"both": func() { r.bothDays = true }, "upstream": func() {}}, "both or upstream")
	n.oneOf(AnnotationOnEdit, map[string]func(){
		"future-only": func() { r.futureOnly = true },
		"upstream":    func() {},
	}, "future-only or upstream")
	n.oneOf(AnnotationConcurrency, map[string]func(){"Enqueue": func() {
		if c.Spec.Concurrency == Replace {
			n.bad(AnnotationConcurrency, "Enqueue conflicts with spec.concurrencyPolicy Replace: remove one of them")
			return
		}
		r.concurrency = Enqueue
	}}, "Enqueue; other policies belong in spec.concurrencyPolicy")
	n.number(AnnotationMaxActive, 1, 1<<31-1, func(v int) {
		if r.concurrency != Enqueue {
			n.bad(AnnotationMaxActive, "it needs the annotation %s with the value Enqueue", AnnotationConcurrency)
			return
		}
		r.maxActive = v
	})
	n.number(AnnotationCatchUpLimit, 1, maxCatchUpLimit, func(v int) {
		if r.catchUp != CatchUpAll && r.concurrency != Enqueue {
			n.bad(AnnotationCatchUpLimit, "it needs the annotation %s with the value all, or %s with the value Enqueue",
				AnnotationCatchUp, AnnotationConcurrency)
			return
		}
		r.limit = v
	})
	if text, ok := n.of[AnnotationSpread]; ok {
		window, err := time.ParseDuration(text)
		switch {
		case err != nil:
			n.bad(AnnotationSpread, "%q is not a duration such as 90s, 10m or 1h30m", text)
		case window < time.Second || window > maxSpread:
			n.bad(AnnotationSpread, "%s is out of range: use 1s to 24h", text)
		default:
			r.offset = schedule.Spread(c.Namespace+"/"+c.Name, window)
		}
	}
	n.checkSwitches(c)
	if _, err := ReadBackfill(c); err != nil {
		n.errs = append(n.errs, err)
	}
	for _, problem := range suggest.Annotations(n.of, "CronJobs", known) {
		n.errs = append(n.errs, errors.New(problem+"; Job annotations belong in spec.jobTemplate.metadata.annotations"))
	}
	return n.errs
}

// annotationReader reads annotations and collects what is wrong with them.
type annotationReader struct {
	of   map[string]string
	errs []error
}

// checkSwitches validates the annotations that FromBatch and FromVolcano interpret.
func (n *annotationReader) checkSwitches(c *CronJob) {
	n.oneOf(AnnotationPruneTerminated, map[string]func(){"false": func() {}, "true": func() {
		if !c.Volcano {
			n.bad(AnnotationPruneTerminated, "it applies only to Volcano CronJobs")
		}
	}}, "true or false")
	n.oneOf(AnnotationScheduledBy, map[string]func(){ScheduledByDrover: func() {
		if c.Volcano {
			n.bad(AnnotationScheduledBy, "it applies only to batch/v1 CronJobs")
		} else if !c.Adopted {
			n.bad(AnnotationScheduledBy, "it also needs spec.suspend: true, which stops the built-in controller")
		}
	}}, ScheduledByDrover)
	switch value, set := n.of[AnnotationSuspend]; {
	case !set, value == "false":
	case !c.Adopted:
		n.bad(AnnotationSuspend, "it applies only to adopted CronJobs: use spec.suspend")
	case value != "true":
		n.errs = append(n.errs, fmt.Errorf("annotation %s: %q is treated as true: use true or false", AnnotationSuspend, value))
	}
}

func (n *annotationReader) bad(key, format string, args ...any) {
	n.errs = append(n.errs, fmt.Errorf("annotation %s is ignored: "+format, append([]any{key}, args...)...))
}

func (n *annotationReader) oneOf(key string, values map[string]func(), choice string) {
	text, ok := n.of[key]
	if !ok {
		return
	}
	if apply, known := values[text]; known {
		apply()
		return
	}
	n.bad(key, "unknown value %q: use %s", text, choice)
}

func (n *annotationReader) number(key string, low, high int, apply func(int)) {
	text, ok := n.of[key]
	if !ok {
		return
	}
	v, err := strconv.Atoi(text)
	if err != nil || v < low || v > high {
		n.bad(key, "%q is not an integer from %d to %d", text, low, high)
		return
	}
	apply(v)
}

// errNoDueTime is upstream's text for a schedule without scheduled times, whose first two are the same.
var errNoDueTime = errors.New("time difference between two schedules is less than 1 second")
