// SPDX-License-Identifier: Apache-2.0

package vcjob

import (
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	schedulingv1beta1 "k8s.io/api/scheduling/v1beta1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/bus"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/backoff"
	"github.com/drover-dev/drover/internal/core/vcjob"
)

// outOfSync marks a pod that got the annotation batch.OutOfSyncKey. Its value is that of vcjob.RestartKey.
const outOfSync reconcile.Mark = "outOfSync"

// jobState is what the controller remembers about one Job between syncs. After a restart it is rebuilt from the API server, except for
// backoff and the most recent pod deletions; see vcjob.Lost.
type jobState struct {
	job       reconcile.Overlay[*batch.Job]
	group     reconcile.Overlay[*scheduling.PodGroup]
	native    reconcile.Overlay[*schedulingv1beta1.PodGroup]
	podWrites reconcile.Overlay[*corev1.Pod] // created pods, and the marks Created, Deleted and outOfSync
	commands  reconcile.Overlay[*bus.Command]

	commanded atomic.Bool // a Command has arrived since the sync last read the caches

	mu           sync.Mutex
	cleanedUp    string    // resource version at which the Job was finished and cleaned up, or ""
	unknownSince time.Time // when the PodGroup was seen to become Unknown
	lastSync     time.Time
	pods         int // number of pods at lastSync

	// Only the worker that syncs the Job uses the remaining fields.

	// known holds the cached pods as of the last sync, to detect deletions.
	known map[types.UID]*corev1.Pod
	gone  []vcjob.Gone // evictions that are not handled yet
	// mayBeDeleted means that another client has deleted a pod or the PodGroup since the Job was last known to exist.
	mayBeDeleted  bool
	hadGroup      bool // at the last decision, and the controller has not deleted it since
	statusUnknown bool // the response to a status write was lost, so the Job must be read again
	// unresolved holds the names of pods whose create response was lost.
	unresolved map[string]bool
	taken      map[string]string // pod names that other owners use, with those pods' resource versions

	// The "namespace/name" of the PodGroup that is proposed to admission, and of that for which pods were claimed.
	proposed, claimedFor string

	prepared        string // the generation for which claims and plugin objects were created
	dropped         bool   // the plugins' objects are gone
	rejection       string
	rejectionReason string
	rejections      int
	retryAt         time.Time // end of the backoff after a rejection

	replacements backoff.Replacements // of pods

	dirtySince time.Time       // since when the stored status is out of date, or zero
	emitted    map[string]bool // events that were already emitted
}

func newJobState() *jobState {
	return &jobState{
		known: map[types.UID]*corev1.Pod{}, unresolved: map[string]bool{}, taken: map[string]string{}, emitted: map[string]bool{},
	}
}

// maxEmitted is the size at which jobState.emitted is cleared. Messages contain figures, so a Job that waits for long has many.
const maxEmitted = 256

// firstEmission records an event, and reports whether it is new.
func (s *jobState) firstEmission(id string) bool {
	if s.emitted[id] {
		return false
	}
	if len(s.emitted) >= maxEmitted+2*len(s.known) { // each pod may have delayed actions, which must not be emitted in every sync
		clear(s.emitted)
	}
	s.emitted[id] = true
	return true
}

func (s *jobState) takenNames() map[string]bool {
	if len(s.taken) == 0 {
		return nil
	}
	names := make(map[string]bool, len(s.taken))
	for name := range s.taken {
		names[name] = true
	}
	return names
}

// noteGone records an eviction.
func (s *jobState) noteGone(g vcjob.Gone) {
	for _, other := range s.gone {
		if other.Task == g.Task && other.Index == g.Index {
			return
		}
	}
	s.gone = append(s.gone, g)
}

// noteGonePod records that a pod has disappeared. That is an eviction unless the controller deleted it.
func (s *jobState) noteGonePod(p *corev1.Pod, now time.Time) {
	s.replacements.Observe(p.Name, p.CreationTimestamp.Time, now)
	if s.podWrites.Has(p.UID, reconcile.Deleted) {
		return
	}
	s.mayBeDeleted = true
	if g, ok := vcjob.GoneFrom(p, now); ok && !s.podWrites.Has(p.UID, outOfSync) {
		s.noteGone(g)
	}
}

// isCleanedUp reports whether that version of the Job is finished and cleaned up.
func (s *jobState) isCleanedUp(version string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cleanedUp == version
}

func (s *jobState) setCleanedUp(version string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cleanedUp = version
}

// groupUnknownSince returns when the PodGroup became Unknown; zero if it did not, or if that was handled.
func (s *jobState) groupUnknownSince() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.unknownSince
}

// withOverlay returns p as our own writes have left it.
func (s *jobState) withOverlay(p *corev1.Pod, now time.Time) *corev1.Pod {
	if _, shown := p.Annotations[batch.OutOfSyncKey]; shown {
		s.podWrites.Unmark(p.UID, outOfSync)
	}
	restart, marked := s.podWrites.Value(p.UID, outOfSync)
	deleting := p.DeletionTimestamp == nil && s.podWrites.Has(p.UID, reconcile.Deleted)
	if !marked && !deleting {
		return p
	}
	p = p.DeepCopy()
	if marked {
		if p.Annotations == nil {
			p.Annotations = map[string]string{}
		}
		p.Annotations[batch.OutOfSyncKey] = "true"
		if restart != "" {
			p.Annotations[vcjob.RestartKey] = restart
		}
	}
	if deleting {
		p.DeletionTimestamp = &metav1.Time{Time: now}
	}
	return p
}
