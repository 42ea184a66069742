// SPDX-License-Identifier: Apache-2.0

package query

import (
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/drover-dev/drover/internal/archive"
	"github.com/drover-dev/drover/internal/query/workload"
)

// Filter selects rows. Zero fields select everything.
type Filter struct {
	// Namespaces holds the namespaces that the user may read. nil means all, and an empty slice none.
	Namespaces []string
	// HiddenKinds holds the kinds that the user may not read, by namespace. Its key is "" if Namespaces is nil.
	HiddenKinds map[string][]string

	Namespace string
	Search    string // part of the name
	State     State
	// ByShownState compares State with Run.ShownState, so that Running and Pending leave out the runs that are retrying or stuck.
	ByShownState bool
	// Since selects the runs that finished at or after that time, and all unfinished ones. Until selects those that started before it.
	Since, Until time.Time
	// Labels is a label selector for Index.Runs and Source.Deleted. Matches ignores it.
	Labels string

	RunOrder      archive.Order // of Index.Runs and Source.Deleted
	Sort          Order         // of Schedules
	Cursor        string        // a RunList.Next; Offset then counts from there
	Offset, Limit int
}

// Order is a sort order of CronJobs. Ties are sorted by namespace and name.
type Order string

// The orders.
const (
	ByName    Order = ""
	ByStatus  Order = "status" // the worst first
	ByNextRun Order = "next"   // the soonest first
	ByLastRun Order = "last"   // the latest first
)

// Matches reports whether f selects r.
func (f Filter) Matches(r *Run) bool {
	inScope := (f.Namespace == "" || f.Namespace == r.Namespace) && (f.Namespaces == nil || slices.Contains(f.Namespaces, r.Namespace))
	return inScope && !f.hides(r.Ref) && f.matchesRun(r)
}

// matchesRun is Matches for a run of a snapshot, whose namespace and kind have been checked.
func (f Filter) matchesRun(r *Run) bool {
	state := r.State
	if f.ByShownState {
		state = r.ShownState()
	}
	return f.matchesName(r.Ref) && (f.State == "" || f.State == state) &&
		(r.End.IsZero() || !r.End.Before(f.Since)) && (f.Until.IsZero() || r.Start.Before(f.Until))
}

func (f Filter) matchesName(r Ref) bool { return strings.Contains(r.Name, f.Search) }

func (f Filter) hides(r Ref) bool {
	return slices.Contains(f.HiddenKinds[""], r.Kind) || slices.Contains(f.HiddenKinds[r.Namespace], r.Kind)
}

// namespaceMatcher returns a function that reports whether f selects and permits a namespace.
func (f Filter) namespaceMatcher() func(string) bool {
	permitted := sets.New(f.Namespaces...)
	return func(namespace string) bool {
		return (f.Namespace == "" || f.Namespace == namespace) && (f.Namespaces == nil || permitted.Has(namespace))
	}
}

// deletedRuns converts f, without its paging, into a filter for the runs that only the archive has.
func (f Filter) deletedRuns() archive.Filter {
	filter := archive.Filter{
		Namespace: f.Namespace, Namespaces: archive.Named(f.Namespaces), Search: f.Search, Outcome: archive.Outcome(f.State),
		Since: f.Since, Until: f.Until, DeletedOnly: true, Labels: f.Labels, Order: f.RunOrder,
	}
	for i := range filter.Namespaces {
		if n := &filter.Namespaces[i]; len(f.HiddenKinds[n.Name]) > 0 {
			n.Kinds = f.archivedKinds(n.Name)
		}
	}
	if len(f.archivedKinds("")) < len(archivedKinds) { // across namespaces, the archive selects one kind or all
		filter.Kind = workload.Job
	}
	return filter
}

var archivedKinds = []string{workload.Job, workload.VCJob, workload.JobFlow}

func (f Filter) archivedKinds(namespace string) []string {
	return slices.DeleteFunc(slices.Clone(archivedKinds), func(kind string) bool { return f.hides(Ref{Kind: kind, Namespace: namespace}) })
}
