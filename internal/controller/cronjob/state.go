// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/drover-dev/drover/internal/apis/drover/v1alpha1"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/cronjob"
	"github.com/drover-dev/drover/internal/core/cronjob/backfill"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/suggest"
)

// maxPrunedJobs limits cronState.pruned. It is twice the number of Jobs that a backfill can wait for.
const maxPrunedJobs = 2 * backfill.MaxParallel

// cronState is what the controller remembers about one CronJob between syncs.
type cronState[C apiObject] struct {
	uid       types.UID
	since     time.Time // when Drover began to handle the CronJob; only with Config.Marked
	overlay   reconcile.Overlay[C]
	history   reconcile.Overlay[*v1alpha1.CronJobHistory]
	backfills reconcile.Overlay[*v1alpha1.Backfill]
	jobs      reconcile.Overlay[metav1.Object] // only the mark finalizerRemoved
	stale     atomic.Bool                      // a Job or the clock has changed since the last decision
	stats     atomic.Pointer[runStats]         // nil before the first decision

	mu      sync.Mutex
	deleted []spec.Child // finished Jobs that were deleted since the last decision
	cut     []cutJob     // the latest manual Jobs that were deleted while they ran

	// The remaining fields belong to the worker that syncs the key.

	decided     string // resource version that the last decision covers
	decidedRuns string // and the stored record of runs, which a sync must read before it replaces it
	rules       *spec.Rules
	rulesFrom   rulesSource
	memory      cronjob.Memory
	wakeAt      time.Time          // of the next decision; zero if none is planned
	writeAt     time.Time          // of a delayed write; zero if none is planned
	deniedUntil time.Time          // before which a denied write of the CronJobHistory is not repeated
	holds       cronjob.HoldMemory // from the last review
	afterWrite  bool               // decide again once the status is written

	startPostponed bool // the status that records a start waits for its turn

	backfillAt      time.Time    // when a Backfill can continue or a hold ends; zero if none
	pruned          []spec.Child // backfill Jobs taken from deleted, until their backfill has recorded them
	reportedBlocked bool         // the event for a backfill that lacks the CRDs was emitted
}

// wakeBackfill requests a sync of the backfills no later than at, unless that is zero.
func (s *cronState[C]) wakeBackfill(at time.Time) {
	if !at.IsZero() && (s.backfillAt.IsZero() || at.Before(s.backfillAt)) {
		s.backfillAt = at
	}
}

// addDeleted keeps the result of a finished Job that has been deleted.
//
// Differs: upstream reports such a Job as missing, and does not count its success.
func (s *cronState[C]) addDeleted(j spec.Child) {
	s.mu.Lock()
	defer s.mu.Unlock()
	j.Deleting = true
	s.deleted = append(s.deleted, j)
}

// cutJob is a Job that was deleted while it ran.
type cutJob struct {
	name   string
	result spec.Result
}

// addCut remembers the result of such a Job, and returns it. The first one stays, because the finalizer that shows an orphaning
// deletion is soon removed.
func (s *cronState[C]) addCut(name string, result spec.Result) spec.Result {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.IndexFunc(s.cut, func(j cutJob) bool { return j.name == name }); i >= 0 {
		return s.cut[i].result
	}
	s.cut = append(s.cut[max(0, len(s.cut)-maxPrunedJobs):], cutJob{name, result})
	return result
}

func (s *cronState[C]) deletedJobs() []spec.Child {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.deleted)
}

// commit records a decision that has taken the first n of deletedJobs into account.
func (s *cronState[C]) commit(a *cronjob.Accounting, adopted bool, n int) {
	s.memory, s.wakeAt = a.Memory, a.Wake.Round(0)
	s.stats.Store(s.stats.Load().after(a, adopted))
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, job := range s.deleted[:n] {
		if job.Manual && !job.Due.IsZero() {
			s.pruned = append(s.pruned, job)
		}
	}
	s.pruned = slices.Delete(s.pruned, 0, max(0, len(s.pruned)-maxPrunedJobs))
	s.deleted = append([]spec.Child(nil), s.deleted[n:]...)
}

// rulesSource identifies the inputs of spec.Rules, so that they are parsed only when these change.
type rulesSource struct {
	generation  int64
	annotations string // Drover's, sorted and joined; a map would take ten times the memory
	label       string
}

func rulesSourceOf(c *spec.CronJob) rulesSource {
	var pairs []string
	for key, value := range c.Annotations {
		if _, ofDrover := suggest.CutPrefix(key); ofDrover && key != spec.LedgerAnnotation {
			pairs = append(pairs, key+strconv.Quote(value))
		}
	}
	slices.Sort(pairs)
	return rulesSource{generation: c.Generation, annotations: strings.Join(pairs, ""), label: c.MistakenLabel}
}
