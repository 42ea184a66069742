// SPDX-License-Identifier: Apache-2.0

package job

import (
	"sync"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	schedulingv1beta1 "k8s.io/api/scheduling/v1beta1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/job"
)

// jobState is what the controller remembers about an unfinished Job between syncs. It is rebuilt after a restart.
type jobState struct {
	overlay   reconcile.Overlay[*batchv1.Job]
	pods      reconcile.Overlay[*corev1.Pod] // only the mark Created, which the handlers need; the tracker has the pods
	workloads reconcile.Overlay[*schedulingv1beta1.Workload]
	podGroups reconcile.Overlay[*schedulingv1beta1.PodGroup]

	mu      sync.Mutex
	pending []podChange       // pod events since the last sync, oldest first
	latest  map[types.UID]int // of each pod, the position of its last event in pending
	closing bool              // a worker is writing the terminal status and removing the pods' finalizers

	// The remaining fields belong to the worker that syncs the Job.

	tracker    *job.PodTracker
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
	// minor marks an update that triggers no sync, such as a heartbeat annotation.
	minor bool
}

// note records a pod event for the next sync. A minor update replaces the pod's previous event, because nothing else limits
// their number. All others are kept: a pod that was active without the finalizer and then finished must still be counted.
func (s *jobState) note(c podChange) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i, ok := s.latest[c.pod.UID]; ok && c.minor {
		s.pending[i] = c
		return
	}
	if s.latest == nil {
		s.latest = map[types.UID]int{}
	}
	s.latest[c.pod.UID] = len(s.pending)
	s.pending = append(s.pending, c)
}

func (s *jobState) takePending() []podChange {
	s.mu.Lock()
	defer s.mu.Unlock()
	changes := s.pending
	s.pending, s.latest = nil, nil
	return changes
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

// catchUp applies the pending pod events to the tracker.
func (s *jobState) catchUp() {
	for _, c := range s.takePending() {
		if c.gone {
			s.tracker.Gone(c.pod.UID)
		} else {
			s.tracker.Observe(c.pod)
		}
	}
}

func newJobState() *jobState { return &jobState{unresolved: map[string]job.Creation{}} }
