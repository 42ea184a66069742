// SPDX-License-Identifier: Apache-2.0

package jobflow

import (
	"maps"
	"sync"
	"time"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/flow"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/backoff"
	"github.com/drover-dev/drover/internal/core/jobflow"
)

// flowState is what the controller remembers about one JobFlow between syncs. After a restart, all but the last state of deleted Jobs
// is rebuilt from the API server.
type flowState struct {
	flow reconcile.Overlay[*flow.JobFlow]
	jobs reconcile.Overlay[*batch.Job]

	mu           sync.Mutex
	gone         map[string]*batch.Job // deleted Jobs by name, until the stored status includes their last state
	replacements backoff.Replacements

	// Only the worker that syncs the JobFlow uses the remaining fields.

	cached  map[string]*batch.Job // by name: the flow's Jobs as last read from the cache
	emitted map[jobflow.Event]bool

	generation int64 // of the JobFlow at the last sync
}

func newFlowState() *flowState {
	return &flowState{gone: map[string]*batch.Job{}, cached: map[string]*batch.Job{}, emitted: map[jobflow.Event]bool{}}
}

// maxEmitted limits the remembered events. The message of a rejection can differ on every retry.
const maxEmitted = 256

// follow drops the state that only an edit makes obsolete: the backoff of steps, which f may no longer have.
func (s *flowState) follow(f *flow.JobFlow) {
	if s.generation == f.Generation {
		return
	}
	s.generation = f.Generation
	s.mu.Lock()
	defer s.mu.Unlock()
	s.replacements = backoff.Replacements{}
}

func (s *flowState) noteGone(j *batch.Job, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.gone[j.Name] = j
	s.replacements.Observe(j.Name, j.CreationTimestamp.Time, now)
}

func (s *flowState) goneJobs() map[string]*batch.Job {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.gone)
}

// forgetGone drops the deleted Jobs that the stored status now accounts for.
func (s *flowState) forgetGone(known map[string]*batch.Job) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, j := range known {
		if s.gone[name] == j {
			delete(s.gone, name)
		}
	}
}
