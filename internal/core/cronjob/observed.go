// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"time"

	"github.com/drover-dev/drover/internal/core/cronjob/backfill"
	"github.com/drover-dev/drover/internal/core/cronjob/graph"
	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/schedule"
)

// Observed is the input of one decision. This package never modifies it.
type Observed struct {
	CronJob  *spec.CronJob // the newest version known: from the cache, or the response to our own write
	Rules    *spec.Rules   // the result of Read for that version
	Children []spec.Child  // its cached Jobs and the finished ones deleted since the last decision, in any order
	Memory   Memory        // from the last Account; the zero value after a restart
	Now      time.Time
	Due      bool // the last plan's Wake has passed, so this decision is not caused by an edit alone
	// Awake is when the controller last started, the machine woke, or the clock was set forward. Scheduled times before it passed
	// unobserved.
	Awake   time.Time
	Options Options

	Steps         graph.Steps // the other CronJobs of its namespace; called only if it has upstreams
	HasDependents bool        // another CronJob names it as an upstream

	// NoHistory means that the CronJobHistory cannot be written, because its CRD or a permission is missing.
	NoHistory bool
}

// Options holds the limits and event texts of decisions.
type Options struct {
	Wording Wording

	// LedgerSize is the number of ledger entries to keep; 0 stores no ledger.
	LedgerSize int
	// MaxStarts limits the starts of one plan. The next plan follows at once.
	MaxStarts int
	// CacheLag is how long a created Job may be missing from the cache before it is read from the API server.
	CacheLag time.Duration
	// The backoff after a failed request starts at RetryBase and doubles. It is capped at RetryMax for a rejected start or a
	// failed prune, and at RetryOutage for a start that met a transient error.
	RetryBase, RetryMax, RetryOutage time.Duration
	// Grace is how long before Awake a scheduled time may lie and still start under CatchUpNone.
	Grace time.Duration
	// BuiltInTTL means that the built-in TTL controller runs although the built-in CronJob controller does not.
	BuiltInTTL bool
}

// DefaultOptions returns the options for batch/v1 CronJobs.
func DefaultOptions() Options {
	return Options{
		Wording:    BatchWording(),
		LedgerSize: 50,
		MaxStarts:  20,
		CacheLag:   5 * time.Second,
		RetryBase:  500 * time.Millisecond, RetryMax: 5 * time.Minute, RetryOutage: 8 * time.Second,
		Grace: 30 * time.Second,
	}
}

// VolcanoOptions returns the options for Volcano CronJobs.
func VolcanoOptions() Options {
	o := DefaultOptions()
	o.Wording = VolcanoWording()
	return o
}

// Read returns the rules of a CronJob for its StoredRole. zones loads time zones, and local applies to schedules that set
// none. Errors become part of the rules, and Decide reports them.
func Read(c *spec.CronJob, zones schedule.Zones, local *time.Location) *spec.Rules {
	return ReadAs(record.StoredRole(c), c, zones, local)
}

// ReadAs is Read for a controller, which knows its role.
func ReadAs(role spec.Role, c *spec.CronJob, zones schedule.Zones, local *time.Location) *spec.Rules {
	r := spec.ParseRules(role, c, zones, local)
	if _, err := backfill.FromAnnotation(c); err != nil {
		r.AnnotationErrs = append(r.AnnotationErrs, err)
	}
	return r
}

// ValidateAnnotations returns an error for each invalid annotation, with its name and the fix. A controller ignores such
// annotations, or holds the runs for an invalid start condition; admission may reject them.
func ValidateAnnotations(c *spec.CronJob) []error {
	errs := spec.AnnotationErrors(c)
	if _, err := backfill.FromAnnotation(c); err != nil {
		errs = append(errs, err)
	}
	return errs
}

// graphOf returns the graph in which o.CronJob is in the observed version, and its step.
func graphOf(o Observed) (*graph.Graph, *graph.Step) {
	g, self := graph.New(o.Steps), graph.NewStep(o.CronJob, o.Rules, o.Children)
	g.Put(self)
	return g, self
}
