// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"

	"github.com/drover-dev/drover/internal/core/cronjob/spec"
)

// Forecast is what a controller does right after a CronJob is created or changed, if all of its requests succeed.
type Forecast struct {
	Start          []spec.Start
	Replace, Prune []Deletion
	// Deferred are past scheduled times that start only if the CronJob is synced again before its next run.
	Deferred []spec.Start
	NextRun  time.Time // see Summary
}

// Preview runs the decisions that follow a change. before is the stored CronJob, or nil for a new one. For the Observer
// role it predicts the built-in controller, by applying the spec alone.
func Preview(before *Observed, after Observed) Forecast {
	o := alone(after)
	if before != nil && (before.Rules.Role == spec.Observer) == (after.Rules.Role == spec.Observer) {
		p := Decide(alone(*before)) // the controller remembers the old version, which is how it notices an edit
		o.Memory = p.next
		o.Memory.ledger = p.ledger.Encode(o.CronJob.UID)
	}
	var f Forecast
	const maxRounds = 10 // one start round, and a few in which pruning waits for the status
	for range maxRounds {
		p := Decide(o)
		f.Start, f.Replace, f.Prune = append(f.Start, p.Start...), append(f.Replace, p.Replace...), append(f.Prune, p.Prune...)
		f.NextRun = simulateSync(&o, p).Summary.NextRun
		if len(p.Check)+len(p.Start)+len(p.Prune) == 0 && !p.AfterStore {
			break
		}
	}
	f.Deferred = Decide(o).Start
	return f
}

// alone returns a copy of o for a controller that does all the work itself, in one plan.
func alone(o Observed) Observed {
	o.CronJob, o.Rules, o.Children = new(*o.CronJob), new(*o.Rules), slices.Clone(o.Children)
	o.Rules.Role, o.Options.MaxStarts = spec.Sole, spec.MaxCatchUpLimit
	return o
}

// simulateSync applies a plan to o.
func simulateSync(o *Observed, p Plan) Accounting {
	out := Outcomes{Replace: make([]error, len(p.Replace)), Prune: make([]error, len(p.Prune))}
	for _, ref := range p.Check {
		out.Check = append(out.Check, CheckOutcome{Err: apierrors.NewNotFound(schema.GroupResource{Resource: "jobs"}, ref.Name)})
	}
	for _, s := range p.Start {
		job := spec.Child{Name: s.Name, UID: types.UID(s.Name), Controller: o.CronJob.UID, Created: o.Now, Due: s.Due.UTC()}
		out.Start, o.Children = append(out.Start, StartOutcome{Job: &job, At: o.Now}), append(o.Children, job)
	}
	a := Account(*o, p, out)
	o.CronJob.Status, o.Memory = a.Memory.Record(o.CronJob, o.Options).Status, a.Memory.Written()
	return a
}
