// SPDX-License-Identifier: Apache-2.0

package job

import (
	"cmp"
	"reflect"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/resourceversion"

	"github.com/drover-dev/drover/internal/core/backoff"
	"github.com/drover-dev/drover/internal/core/indexset"
	"github.com/drover-dev/drover/internal/core/podstate"
)

// PodTracker holds the pods of one Job and their running totals. It is updated from watch events and directly from the
// controller's own writes, and an older version of a pod never replaces a newer one.
//
// It is not safe for concurrent use.
type PodTracker struct {
	shape   shape
	entries map[types.UID]*entry
	names   map[string]types.UID

	active      []*entry // in no order
	ready       int
	pending     int // active pods in phase Pending
	terminating int
	restarts    int // of containers in active and terminating pods

	over       map[types.UID]*entry // tracked and finished or failed: to be counted
	failJob    map[types.UID]*entry // failed in a way that must fail the Job
	claims     map[types.UID]*entry // to be adopted or released
	unseen     map[types.UID]*entry // created, but not delivered by the watch yet
	activeAt   map[int]int          // Indexed: how many active pods an index has
	activeSet  indexset.Set         // Indexed: the indexes in activeAt
	endingAt   map[int]int          // Indexed: how many terminating pods an index has
	endingSet  indexset.Set
	unnumbered int // Indexed: active pods without a valid index
	doubled    int // Indexed: active pods beyond the first of their index

	completed     indexset.Set // from the stored status
	completedText string
	failedIndexes indexset.Set
	failedText    string

	losses  losses
	record  backoff.Record
	toFold  []*entry // finished or failed, and not yet in record
	started time.Time
	next    map[int]int // per index (noIndex: not Indexed) a sequence number below which every name is known
	taken   map[string]bool
}

// shape holds the Job fields that affect how pods are classified. When it changes, all pods are classified again.
type shape struct {
	uid             types.UID
	namespace, name string
	selector        selectorFunc
	selectorText    string
	selectsByHand   bool // manual selector
	indexed         bool
	completions     int
	waitForFailed   bool // podReplacementPolicy Failed: a terminating pod does not count as failed
	failurePolicy   *batchv1.PodFailurePolicy
	perIndexLimit   *int32
	deleting        bool
}

// entry is one pod in the tracker.
type entry struct {
	pod         *corev1.Pod // shared with the informer: read only
	deleting    bool        // deleted by this controller; the cache may lag
	stopped     bool        // deleted because of the Job's state, not its own
	untracked   bool        // this controller removed its finalizer
	created     bool        // created by this process and not lost yet
	unprotected bool        // tracked in memory only; see updateTracking
	unseen      bool
	folded      bool
	slot        int // position in PodTracker.active, or -1

	state    state
	ready    bool
	tracked  bool
	failed   bool // failed, or terminating and counted as failed
	index    int
	restarts int
	ruling   ruling
	claim    claim
}

type state int8

const (
	stateActive state = iota
	stateTerminating
	stateFinished
)

// claim says whether the pod and the Job belong together.
type claim int8

const (
	claimed   claim = iota
	toAdopt         // ownerless, and the selector matches
	toRelease       // ours, and the selector does not match any more
	unrelated
)

// NewPodTracker returns an empty tracker for j, which needs a valid selector.
func NewPodTracker(j *batchv1.Job) (*PodTracker, error) {
	l := &PodTracker{
		entries: map[types.UID]*entry{}, names: map[string]types.UID{},
		over: map[types.UID]*entry{}, failJob: map[types.UID]*entry{}, claims: map[types.UID]*entry{}, unseen: map[types.UID]*entry{},
		activeAt: map[int]int{}, endingAt: map[int]int{}, next: map[int]int{}, taken: map[string]bool{},
	}
	return l, l.Follow(j)
}

// Follow applies a new version of the Job. If its selector is invalid, Follow fails and changes nothing.
func (l *PodTracker) Follow(j *batchv1.Job) error {
	sh, err := shapeOf(j, l.shape)
	if err != nil {
		return err
	}
	changed := !sh.equal(l.shape)
	completions := sh.completions
	if changed || l.completedText != j.Status.CompletedIndexes {
		l.completedText = j.Status.CompletedIndexes
		l.completed = indexset.Set{}
		if sh.indexed {
			l.completed = indexset.Parse(l.completedText, completions)
		}
	}
	failedText := ""
	if j.Status.FailedIndexes != nil {
		failedText = *j.Status.FailedIndexes
	}
	if changed || l.failedText != failedText {
		l.failedText = failedText
		l.failedIndexes = indexset.Set{}
		if sh.indexed && sh.perIndexLimit != nil {
			l.failedIndexes = indexset.Parse(failedText, completions)
		}
	}
	l.shape = sh
	if changed {
		for _, e := range l.entries {
			l.unlist(e)
			l.list(e)
		}
	}
	return nil
}

func shapeOf(j *batchv1.Job, before shape) (shape, error) {
	sh := shape{
		uid: j.UID, namespace: j.Namespace, name: j.Name,
		indexed:       IsIndexed(j),
		waitForFailed: j.Spec.PodReplacementPolicy != nil && *j.Spec.PodReplacementPolicy == batchv1.Failed,
		failurePolicy: j.Spec.PodFailurePolicy,
		perIndexLimit: j.Spec.BackoffLimitPerIndex,
		deleting:      j.DeletionTimestamp != nil,
	}
	if sh.indexed && j.Spec.Completions != nil {
		sh.completions = int(*j.Spec.Completions)
	}
	var err error
	sh.selector, sh.selectorText, err = selectorOf(j, before)
	sh.selectsByHand = !HasGeneratedSelector(j)
	return sh, err
}

func (s shape) equal(o shape) bool {
	s.selector, o.selector = nil, nil
	return reflect.DeepEqual(s, o)
}

// Observe applies a version of a pod, unless a newer one is known. It reports whether a decision could change.
func (l *PodTracker) Observe(p *corev1.Pod) bool {
	e := l.entries[p.UID]
	if e == nil {
		e = &entry{pod: p, slot: -1}
		l.entries[p.UID] = e
		l.names[p.Name] = p.UID
		l.list(e)
		l.passKnownNames(e.index)
		return true
	}
	if e.unseen {
		e.unseen = false
		delete(l.unseen, p.UID)
	}
	if older(p, e.pod) {
		return false
	}
	before := *e
	l.unlist(e)
	e.pod = p
	l.list(e)
	return e.state != before.state || e.ready != before.ready || e.tracked != before.tracked || e.failed != before.failed ||
		e.index != before.index || e.restarts != before.restarts || e.claim != before.claim || e.ruling != before.ruling
}

// Created applies the response to a create, so that the pod counts before the watch delivers it.
func (l *PodTracker) Created(p *corev1.Pod) {
	e := l.entries[p.UID]
	if e == nil { // otherwise the watch was faster
		l.Observe(p)
		e = l.entries[p.UID]
		e.unseen = true
		l.unseen[p.UID] = e
	}
	e.created, l.losses.created = true, true
	badIndex := l.shape.indexed && (e.index == noIndex || l.activeAt[e.index] > 1 || l.completed.Has(e.index))
	if badIndex || e.claim != claimed || !e.tracked {
		l.markLost(e)
	}
}

// older reports whether a is certainly an earlier version than b.
func older(a, b *corev1.Pod) bool {
	c, err := resourceversion.CompareResourceVersion(a.ResourceVersion, b.ResourceVersion)
	return err == nil && c < 0
}

// Gone removes a deleted pod and reports whether it was known.
func (l *PodTracker) Gone(uid types.UID) bool {
	e := l.entries[uid]
	if e == nil {
		return false
	}
	l.markLost(e)
	l.unlist(e)
	delete(l.entries, uid)
	delete(l.unseen, uid)
	if l.names[e.pod.Name] == uid {
		delete(l.names, e.pod.Name)
	}
	return true
}

// MarkDeleting records a successful delete request.
func (l *PodTracker) MarkDeleting(d Deletion) {
	l.mark(d.Pod.UID, func(e *entry) { e.deleting, e.stopped = true, !d.Late })
}

// MarkUntracked records a successful removal of the tracking finalizer.
func (l *PodTracker) MarkUntracked(uid types.UID) {
	l.mark(uid, func(e *entry) { e.untracked = true })
}

func (l *PodTracker) mark(uid types.UID, set func(*entry)) {
	if e := l.entries[uid]; e != nil {
		l.unlist(e)
		set(e)
		l.list(e)
	}
}

// MarkTaken records that a pod name is used by a pod that the Job does not control.
func (l *PodTracker) MarkTaken(name string) { l.taken[name] = true }

// Unseen returns the created pods that the watch has not delivered. If the cache has passed such a pod's resource
// version and does not hold it, it was deleted.
func (l *PodTracker) Unseen() []*corev1.Pod {
	var pods []*corev1.Pod
	for _, e := range l.unseen {
		pods = append(pods, e.pod)
	}
	slices.SortFunc(pods, func(a, b *corev1.Pod) int { return cmp.Compare(a.Name, b.Name) })
	return pods
}

// Len returns the number of the Job's pods, in any phase.
func (l *PodTracker) Len() int { return len(l.entries) - len(l.claims) }

// Tracked returns the pods that are still tracked, sorted by name.
func (l *PodTracker) Tracked() []PodKey {
	var keys []PodKey
	for uid, e := range l.entries {
		if e.tracked {
			keys = append(keys, PodKey{e.pod.Name, uid})
		}
	}
	slices.SortFunc(keys, func(a, b PodKey) int { return cmp.Compare(a.Name, b.Name) })
	return keys
}

// Begin records now as the start time, unless one is recorded.
func (l *PodTracker) Begin(now time.Time) {
	if l.started.IsZero() {
		l.started = now
	}
}

// Pause clears the start time of a suspended Job.
func (l *PodTracker) Pause() { l.started = time.Time{} }

// Fold adds the pods that finished since the last call, as one batch, to the record of consecutive failures.
//
// Differs: upstream forgets the backoff on restart. Here it is rebuilt from the finished pods that still exist.
func (l *PodTracker) Fold() {
	if len(l.toFold) == 0 {
		return
	}
	var successes, failures []time.Time
	counted := false
	for _, e := range l.toFold {
		if e.folded {
			continue
		}
		e.folded = true
		if e.failed {
			failures = append(failures, podstate.FinishTime(e.pod))
		} else {
			counted = counted || e.tracked && l.entries[e.pod.UID] == e
			successes = append(successes, podstate.FinishTime(e.pod))
		}
	}
	l.toFold = nil
	if counted {
		l.losses.rounds = backoff.Record{}
	}
	l.record = l.record.After(successes, failures)
}

// Failures returns the record of consecutive failures.
func (l *PodTracker) Failures() backoff.Record { return l.record }

// list classifies e and adds it to the totals and sets.
func (l *PodTracker) list(e *entry) {
	l.read(e)
	if e.claim != claimed || !e.tracked {
		l.markLost(e)
	}
	uid := e.pod.UID
	switch e.claim {
	case claimed:
	case toAdopt, toRelease:
		l.claims[uid] = e
		return
	case unrelated:
		return
	}
	switch e.state {
	case stateActive:
		e.slot = len(l.active)
		l.active = append(l.active, e)
		l.restarts += e.restarts
		if e.ready {
			l.ready++
		}
		if e.pod.Status.Phase == corev1.PodPending {
			l.pending++
		}
		if l.shape.indexed {
			l.listActiveIndex(e.index)
		}
	case stateTerminating:
		l.terminating++
		l.restarts += e.restarts
		if l.shape.indexed && e.index != noIndex {
			if l.endingAt[e.index]++; l.endingAt[e.index] == 1 {
				l.endingSet.Add(e.index)
			}
		}
	case stateFinished: // counted below
	}
	isOver := e.state == stateFinished || e.failed
	if isOver && e.tracked {
		l.over[uid] = e
	}
	if e.failed && e.ruling.failsJob() && (e.tracked || !e.going()) { // not pods that were stopped on purpose
		l.failJob[uid] = e
	}
	if isOver && !e.folded && l.foldable(e) {
		l.toFold = append(l.toFold, e)
	}
}

// going reports whether the pod is being deleted.
func (e *entry) going() bool { return e.deleting || e.pod.DeletionTimestamp != nil }

// foldable reports whether e's result affects the backoff. Pods removed by suspension or scale-down do not.
func (l *PodTracker) foldable(e *entry) bool {
	if l.shape.indexed && e.index == noIndex {
		return false
	}
	return e.tracked || (e.state == stateFinished && !e.going() && !e.untracked)
}

func (l *PodTracker) listActiveIndex(index int) {
	if index == noIndex {
		l.unnumbered++
		return
	}
	if l.activeAt[index]++; l.activeAt[index] == 1 {
		l.activeSet.Add(index)
	} else {
		l.doubled++
	}
}

// unlist undoes list.
func (l *PodTracker) unlist(e *entry) {
	uid := e.pod.UID
	if e.claim != claimed {
		delete(l.claims, uid)
		return
	}
	switch e.state {
	case stateActive:
		last := len(l.active) - 1
		l.active[e.slot] = l.active[last]
		l.active[e.slot].slot = e.slot
		l.active[last] = nil
		l.active = l.active[:last]
		e.slot = -1
		l.restarts -= e.restarts
		if e.ready {
			l.ready--
		}
		if e.pod.Status.Phase == corev1.PodPending {
			l.pending--
		}
		if l.shape.indexed {
			l.unlistActiveIndex(e.index)
		}
	case stateTerminating:
		l.terminating--
		l.restarts -= e.restarts
		if l.shape.indexed && e.index != noIndex {
			if l.endingAt[e.index]--; l.endingAt[e.index] == 0 {
				delete(l.endingAt, e.index)
				l.endingSet.Remove(e.index)
			}
		}
	case stateFinished:
	}
	delete(l.over, uid)
	delete(l.failJob, uid)
}

func (l *PodTracker) unlistActiveIndex(index int) {
	if index == noIndex {
		l.unnumbered--
		return
	}
	if l.activeAt[index]--; l.activeAt[index] == 0 {
		delete(l.activeAt, index)
		l.activeSet.Remove(index)
	} else {
		l.doubled--
	}
}

// read classifies e from its pod and the controller's own writes.
func (l *PodTracker) read(e *entry) {
	p := e.pod
	going := e.going()
	switch {
	case podstate.IsFinished(p):
		e.state = stateFinished
	case going:
		e.state = stateTerminating
	default:
		e.state = stateActive
	}
	e.ready = e.state == stateActive && podstate.IsReady(p)
	e.failed = p.Status.Phase == corev1.PodFailed ||
		!l.shape.waitForFailed && going && p.Status.Phase != corev1.PodSucceeded
	e.index = noIndex
	if l.shape.indexed {
		e.index = completionIndex(p, l.shape.completions)
	}
	e.restarts = 0
	if p.Status.Phase == corev1.PodRunning || p.Status.Phase == corev1.PodPending {
		e.restarts = podstate.Restarts(p)
	}
	e.ruling = ruling{}
	if e.failed {
		e.ruling = judge(l.shape.failurePolicy, p)
	}
	e.claim = l.shape.claimOn(p)
	e.updateTracking()
}

// updateTracking decides whether the pod is still to be counted. Normally the tracking finalizer says so, but a
// webhook or user may have removed it. A pod that is still active cannot have been counted, so it is then tracked in
// memory. That ends if another client deletes it while it runs: this is also what a suspension by an earlier leader
// looks like, and it must not count as a failure.
//
// Differs: upstream never counts a pod without the finalizer, and runs its work again.
func (e *entry) updateTracking() {
	hasFinalizer := IsTracked(e.pod)
	switch {
	case hasFinalizer, e.claim != claimed, e.failed && e.going() && !e.deleting:
		e.unprotected = false
	case e.state == stateActive:
		e.unprotected = true
	}
	e.tracked = !e.untracked && (hasFinalizer || e.unprotected)
}

// passKnownNames moves the sequence number of an index past the names that are known.
func (l *PodTracker) passKnownNames(index int) {
	prefix := generateName(l.shape.name, index)
	n := l.next[index]
	for l.knows(podName(prefix, l.shape.uid, index, n)) {
		n++
	}
	l.next[index] = n
}

func (l *PodTracker) knows(name string) bool {
	_, ok := l.names[name]
	return ok || l.taken[name]
}

// freshNames returns the first n unused names of an index, so a create with a lost response is retried under its name.
func (l *PodTracker) freshNames(index, n int) []string {
	prefix := generateName(l.shape.name, index)
	names := make([]string, 0, n)
	for sequence := l.next[index]; len(names) < n; sequence++ {
		if name := podName(prefix, l.shape.uid, index, sequence); !l.knows(name) {
			names = append(names, name)
		}
	}
	return names
}

// sortedByIndex returns entries ordered by index, then creation, then name.
func sortedByIndex(entries map[types.UID]*entry) []*entry {
	sorted := make([]*entry, 0, len(entries))
	for _, e := range entries {
		sorted = append(sorted, e)
	}
	slices.SortFunc(sorted, compareByIndex)
	return sorted
}

func compareByIndex(a, b *entry) int {
	return cmp.Or(
		cmp.Compare(a.index, b.index),
		a.pod.CreationTimestamp.Compare(b.pod.CreationTimestamp.Time),
		cmp.Compare(a.pod.Name, b.pod.Name),
	)
}
