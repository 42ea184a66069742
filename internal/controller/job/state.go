// SPDX-License-Identifier: Apache-2.0

package job

import (
	"sync"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/lru"

	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/job"
)

// jobState is what the controller remembers about an unfinished Job between syncs. It is rebuilt after a restart.
type jobState struct {
	overlay reconcile.Overlay[*batchv1.Job]

	mu      sync.Mutex
	pending []podChange        // pod events since the last sync, oldest first
	closing bool               // a worker is writing the terminal status and removing the pods' finalizers
	created map[types.UID]bool // created pods whose add event has not arrived

	// The remaining fields belong to the worker that syncs the Job.

	tracker    *job.PodTracker
	groups     job.Grouping            // own writes that the caches may not have yet
	unresolved map[string]job.Creation // creates with an unknown outcome, by pod name

	lastWrite  time.Time // of the status
	dirtySince time.Time // when the stored status became outdated; zero if it is current
	rejections int       // consecutive rejected creates
	retryAt    time.Time // when a rejected create is retried

	// What was last reported, so that events are not repeated.
	rejection, annotationErrors string
	warned                      []string // reasons
}

// podChange is one pod watch event.
type podChange struct {
	pod  *corev1.Pod
	gone bool
}

func (s *jobState) note(c podChange) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pending = append(s.pending, c)
}

func (s *jobState) setClosing(closing bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closing = closing
}

func (s *jobState) isClosing() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.closing
}

// expect records a created pod, whose add event needs no sync.
func (s *jobState) expect(uid types.UID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.created == nil {
		s.created = map[types.UID]bool{}
	}
	s.created[uid] = true
}

// expected reports whether expect was called for the pod, and forgets it.
func (s *jobState) expected(uid types.UID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	known := s.created[uid]
	if delete(s.created, uid); len(s.created) == 0 {
		s.created = nil // an empty map keeps its buckets
	}
	return known
}

// catchUp applies the pending pod events to the tracker.
func (s *jobState) catchUp() {
	s.mu.Lock()
	changes := s.pending
	s.pending = nil
	s.mu.Unlock()
	for _, c := range changes {
		if c.gone {
			s.tracker.Gone(c.pod.UID)
		} else {
			s.tracker.Observe(c.pod)
		}
	}
}

// jobStates holds the state of every unfinished Job, and the UIDs of recently deleted Jobs.
type jobStates struct {
	reconcile.States[types.UID, jobState]

	deleted *lru.Cache
}

const maxDeletedUIDs = 1 << 14

func newJobStates() *jobStates { return &jobStates{deleted: lru.New(maxDeletedUIDs)} }

func newJobState() *jobState { return &jobState{unresolved: map[string]job.Creation{}} }

func (s *jobStates) markDeleted(uid types.UID) {
	s.deleted.Add(uid, nil)
	s.Delete(uid)
}

func (s *jobStates) isDeleted(uid types.UID) bool {
	_, ok := s.deleted.Get(uid)
	return ok
}
