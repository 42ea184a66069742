// SPDX-License-Identifier: Apache-2.0

package vcjob

import (
	"sync"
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

// jobState is what is remembered of one Job, by UID, between its syncs. All of it can be had again from the API server, but for
// what was done to pods in the last moments; see vcjob.Lost.
type jobState struct {
	job    reconcile.Overlay[*batch.Job]
	group  reconcile.Overlay[*scheduling.PodGroup]
	native reconcile.Overlay[*schedulingv1beta1.PodGroup]

	mu           sync.Mutex
	over         string             // resource version of the Job for which the last sync has left nothing to do; "": there is something
	unknownSince time.Time          // when the PodGroup was seen to become Unknown
	expect       map[types.UID]bool // pods made by us that the watch has not told of yet
	lastSync     time.Time
	pods         int // how many there were then

	// What follows belongs to the worker that syncs the Job; the queue gives a key to one worker at a time.

	// known are the pods that the cache had when it was last looked at. Those that it has no longer are gone.
	known  map[types.UID]*corev1.Pod
	gone   []vcjob.Gone // what others have deleted and nobody has acted upon
	unsure bool         // the answer to a status write was lost: the stored Job must be read
	// What our own writes have done to pods, until the watch tells of it.
	made   map[types.UID]*corev1.Pod
	marked map[types.UID]string // with the value of vcjob.RestartKey
	going  map[types.UID]bool
	// unresolved are names of pods whose creation was not answered.
	unresolved map[string]bool
	taken      map[string]string // names that other pods have, with the version of which that is known

	groupGone types.UID          // that we have deleted
	handled   map[types.UID]bool // Commands that we have deleted

	prepared   string // for which claims and objects were made
	dropped    bool   // the plugins' objects are gone
	refusal    string
	refusedFor string
	refusals   int
	retryAt    time.Time // not before then is a refused creation tried again

	replacements backoff.Replacements // of pods

	dirtySince time.Time       // since when the stored status says less than it should; zero: it says all
	told       map[string]bool // delayed actions and waits that were told of
}

func newJobState() *jobState {
	return &jobState{
		expect: map[types.UID]bool{}, known: map[types.UID]*corev1.Pod{}, made: map[types.UID]*corev1.Pod{}, marked: map[types.UID]string{}, going: map[types.UID]bool{},
		unresolved: map[string]bool{}, taken: map[string]string{}, handled: map[types.UID]bool{}, told: map[string]bool{},
	}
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

// noteGone notes that others have deleted a pod.
func (s *jobState) noteGone(g vcjob.Gone) {
	for _, other := range s.gone {
		if other.Task == g.Task && other.Index == g.Index {
			return
		}
	}
	s.gone = append(s.gone, g)
}

// noteGonePod does so for a pod, unless we have deleted it.
func (s *jobState) noteGonePod(p *corev1.Pod, now time.Time) {
	s.replacements.Observe(p.Name, p.CreationTimestamp.Time, now)
	_, marked := s.marked[p.UID]
	if g, ok := vcjob.GoneFrom(p, now); ok && !marked && !s.going[p.UID] {
		s.noteGone(g)
	}
}

// isOver reports whether the last sync has left nothing to do for that version of the Job.
func (s *jobState) isOver(version string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.over == version
}

func (s *jobState) setOver(version string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.over = version
}

func (s *jobState) expected(id types.UID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	known := s.expect[id]
	delete(s.expect, id)
	return known
}

// groupUnknownSince returns when the watch has told that the PodGroup is Unknown; zero: it has not, or that was acted upon.
func (s *jobState) groupUnknownSince() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.unknownSince
}

// withOverlay returns p as our own writes have left it.
func (s *jobState) withOverlay(p *corev1.Pod, now time.Time) *corev1.Pod {
	restart, marked := s.marked[p.UID]
	_, shown := p.Annotations[batch.OutOfSyncKey]
	going := s.going[p.UID] && p.DeletionTimestamp == nil
	if shown {
		delete(s.marked, p.UID)
		marked = false
	}
	if !marked && !going {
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
	if going {
		p.DeletionTimestamp = &metav1.Time{Time: now}
	}
	return p
}

// commandsLeft returns the Commands that we have not deleted, and forgets those that the watch does not tell of any more.
func (s *jobState) commandsLeft(all []any) []*bus.Command {
	var left []*bus.Command
	seen := make(map[types.UID]bool, len(all))
	for _, o := range all {
		c := o.(*bus.Command)
		seen[c.UID] = true
		if !s.handled[c.UID] {
			left = append(left, c)
		}
	}
	for id := range s.handled {
		if !seen[id] {
			delete(s.handled, id)
		}
	}
	return left
}
