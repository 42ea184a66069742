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
	jobSettings jobSettings
	entries     map[types.UID]*entry
	names       map[string]types.UID

	active      []*entry // in no order
	ready       int
	pending     int // active pods in phase Pending
	terminating int
	restarts    int // of containers in active and terminating pods

	finished       map[types.UID]*entry // tracked and finished or failed: to be counted
	failJob        map[types.UID]*entry // failed in a way that must fail the Job
	claims         map[types.UID]*entry // to be adopted or released
	unseen         map[types.UID]*entry // created, but not delivered by the watch yet
	activeAt       map[int]int          // Indexed: how many active pods an index has
	activeSet      indexset.Set         // Indexed: the indexes in activeAt
	terminatingAt  map[int]int          // Indexed: how many terminating pods an index has
	terminatingSet indexset.Set
	invalidIndexes int // Indexed: active pods without a valid index
	duplicates     int // Indexed: active pods beyond the first of their index

	completed     indexset.Set // from the stored status
	completedText string
	failedIndexes indexset.Set
	failedText    string

	// deletionSeen means that a pod was deleted since the Job was last known to exist.
	deletionSeen bool

	losses  losses
	record  backoff.Record
	toFold  []*entry // finished or failed, and not yet in record
	started time.Time
	next    map[int]int // per index (noIndex: not Indexed) a sequence number below which every name is known
	taken   map[string]bool
}

// jobSettings holds the Job fields that affect how pods are classified. When it changes, all pods are classified again.
type jobSettings struct {
	uid             types.UID
	namespace, name string
	selector        selectorFunc
	selectorText    string
	manualSelector  bool // manual selector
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

	state        state
	ready        bool
	tracked      bool
	failed       bool // failed, or terminating and counted as failed
	index        int
	restarts     int
	policyResult policyResult
	claim        claim
}

type state int8

const (
	stateActive state = iota
	stateTerminating
	stateFinished
)

// claim is the ownership relation between a pod and the Job.
type claim int8

const (
	claimed   claim = iota
	toAdopt         // ownerless, and the selector matches
	toRelease       // owned, but the selector no longer matches
	unrelated
)

// NewPodTracker returns an empty tracker for j, which needs a valid selector.
func NewPodTracker(j *batchv1.Job) (*PodTracker, error) {
	pt := &PodTracker{
		entries: map[types.UID]*entry{}, names: map[string]types.UID{},
		finished: map[types.UID]*entry{}, failJob: map[types.UID]*entry{}, claims: map[types.UID]*entry{}, unseen: map[types.UID]*entry{},
		activeAt: map[int]int{}, terminatingAt: map[int]int{}, next: map[int]int{}, taken: map[string]bool{},
	}
	return pt, pt.Follow(j)
}

// Follow applies a new version of the Job. If its selector is invalid, Follow fails and changes nothing.
func (pt *PodTracker) Follow(j *batchv1.Job) error {
	sh, err := settingsOf(j, pt.jobSettings)
	if err != nil {
		return err
	}
	changed := !sh.equal(pt.jobSettings)
	completions := sh.completions
	if changed || pt.completedText != j.Status.CompletedIndexes {
		pt.completedText = j.Status.CompletedIndexes
		pt.completed = indexset.Set{}
		if sh.indexed {
			pt.completed = indexset.Parse(pt.completedText, completions)
		}
	}
	failedText := ""
	if j.Status.FailedIndexes != nil {
		failedText = *j.Status.FailedIndexes
	}
	if changed || pt.failedText != failedText {
		pt.failedText = failedText
		pt.failedIndexes = indexset.Set{}
		if sh.indexed && sh.perIndexLimit != nil {
			pt.failedIndexes = indexset.Parse(failedText, completions)
		}
	}
	pt.jobSettings = sh
	if changed {
		for _, e := range pt.entries {
			pt.removeFromTotals(e)
			pt.addToTotals(e)
		}
	}
	return nil
}

func settingsOf(j *batchv1.Job, before jobSettings) (jobSettings, error) {
	sh := jobSettings{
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
	sh.manualSelector = !HasGeneratedSelector(j)
	return sh, err
}

func (s jobSettings) equal(o jobSettings) bool {
	s.selector, o.selector = nil, nil
	return reflect.DeepEqual(s, o)
}

// Observe applies a version of a pod, unless a newer one is known. It reports whether a decision could change.
func (pt *PodTracker) Observe(p *corev1.Pod) bool {
	e := pt.entries[p.UID]
	if p.DeletionTimestamp != nil && (e == nil || !e.isDeleting()) {
		pt.deletionSeen = true
	}
	if e == nil {
		e = &entry{pod: p, slot: -1}
		pt.entries[p.UID] = e
		pt.names[p.Name] = p.UID
		pt.addToTotals(e)
		pt.skipKnownNames(e.index)
		return true
	}
	if e.unseen {
		e.unseen = false
		delete(pt.unseen, p.UID)
	}
	if older(p, e.pod) {
		return false
	}
	before := *e
	pt.removeFromTotals(e)
	e.pod = p
	pt.addToTotals(e)
	return e.state != before.state || e.ready != before.ready || e.tracked != before.tracked || e.failed != before.failed ||
		e.index != before.index || e.restarts != before.restarts || e.claim != before.claim || e.policyResult != before.policyResult
}

// Created applies the response to a create, so that the pod counts before the watch delivers it.
func (pt *PodTracker) Created(p *corev1.Pod) {
	e := pt.entries[p.UID]
	if e == nil { // otherwise the watch was faster
		pt.Observe(p)
		e = pt.entries[p.UID]
		e.unseen = true
		pt.unseen[p.UID] = e
	}
	e.created, pt.losses.created = true, true
	badIndex := pt.jobSettings.indexed && (e.index == noIndex || pt.activeAt[e.index] > 1 || pt.completed.Has(e.index))
	if badIndex || e.claim != claimed || !e.tracked {
		pt.markLost(e)
	}
}

// older reports whether a is certainly an earlier version than b.
func older(a, b *corev1.Pod) bool {
	c, err := resourceversion.CompareResourceVersion(a.ResourceVersion, b.ResourceVersion)
	return err == nil && c < 0
}

// Gone removes a deleted pod and reports whether it was known.
func (pt *PodTracker) Gone(uid types.UID) bool {
	e := pt.entries[uid]
	if e == nil {
		return false
	}
	if !e.deleting {
		pt.deletionSeen = true
	}
	pt.markLost(e)
	pt.removeFromTotals(e)
	delete(pt.entries, uid)
	delete(pt.unseen, uid)
	if pt.names[e.pod.Name] == uid {
		delete(pt.names, e.pod.Name)
	}
	return true
}

// JobMayBeDeleted reports whether another client has deleted a pod since ConfirmJob. The garbage collector does that to the pods of a
// deleted Job, finished ones included.
func (pt *PodTracker) JobMayBeDeleted() bool { return pt.deletionSeen }

// ConfirmJob records that the Job still existed after the deletions that were observed so far.
func (pt *PodTracker) ConfirmJob() { pt.deletionSeen = false }

// MarkDeleting records a successful delete request.
func (pt *PodTracker) MarkDeleting(d Deletion) {
	pt.mark(d.Pod.UID, func(e *entry) { e.deleting, e.stopped = true, !d.Late })
}

// MarkUntracked records a successful removal of the tracking finalizer.
func (pt *PodTracker) MarkUntracked(uid types.UID) {
	pt.mark(uid, func(e *entry) { e.untracked = true })
}

func (pt *PodTracker) mark(uid types.UID, set func(*entry)) {
	if e := pt.entries[uid]; e != nil {
		pt.removeFromTotals(e)
		set(e)
		pt.addToTotals(e)
	}
}

// MarkTaken records that a pod name is used by a pod that the Job does not control.
func (pt *PodTracker) MarkTaken(name string) { pt.taken[name] = true }

// Unseen returns the created pods that the watch has not delivered. If the cache has passed such a pod's resource
// version and does not hold it, it was deleted.
func (pt *PodTracker) Unseen() []*corev1.Pod {
	var pods []*corev1.Pod
	for _, e := range pt.unseen {
		pods = append(pods, e.pod)
	}
	slices.SortFunc(pods, func(a, b *corev1.Pod) int { return cmp.Compare(a.Name, b.Name) })
	return pods
}

// Len returns the number of the Job's pods, in any phase.
func (pt *PodTracker) Len() int { return len(pt.entries) - len(pt.claims) }

// Active returns the number of active pods.
func (pt *PodTracker) Active() int { return len(pt.active) }

// Tracked returns the pods that are still tracked, sorted by name.
func (pt *PodTracker) Tracked() []PodKey {
	var keys []PodKey
	for uid, e := range pt.entries {
		if e.tracked {
			keys = append(keys, PodKey{e.pod.Name, uid})
		}
	}
	slices.SortFunc(keys, func(a, b PodKey) int { return cmp.Compare(a.Name, b.Name) })
	return keys
}

// Begin records now as the start time, unless one is recorded.
func (pt *PodTracker) Begin(now time.Time) {
	if pt.started.IsZero() {
		pt.started = now
	}
}

// Pause clears the start time of a suspended Job.
func (pt *PodTracker) Pause() { pt.started = time.Time{} }

// Fold adds the pods that finished since the last call, as one batch, to the record of consecutive failures.
//
// Differs: upstream forgets the backoff on restart. Here it is rebuilt from the finished pods that still exist.
func (pt *PodTracker) Fold() {
	if len(pt.toFold) == 0 {
		return
	}
	var successes, failures []time.Time
	counted := false
	for _, e := range pt.toFold {
		if e.folded {
			continue
		}
		e.folded = true
		if e.failed {
			failures = append(failures, podstate.FinishTime(e.pod))
		} else {
			counted = counted || e.tracked && pt.entries[e.pod.UID] == e
			successes = append(successes, podstate.FinishTime(e.pod))
		}
	}
	pt.toFold = nil
	if counted {
		pt.losses.rounds = backoff.Record{}
	}
	pt.record = pt.record.After(successes, failures)
}

// Failures returns the record of consecutive failures.
func (pt *PodTracker) Failures() backoff.Record { return pt.record }

// addToTotals classifies e and adds it to the totals and sets.
func (pt *PodTracker) addToTotals(e *entry) {
	pt.classify(e)
	if e.claim != claimed || !e.tracked {
		pt.markLost(e)
	}
	uid := e.pod.UID
	switch e.claim {
	case claimed:
	case toAdopt, toRelease:
		pt.claims[uid] = e
		return
	case unrelated:
		return
	}
	switch e.state {
	case stateActive:
		e.slot = len(pt.active)
		pt.active = append(pt.active, e)
		pt.restarts += e.restarts
		if e.ready {
			pt.ready++
		}
		if e.pod.Status.Phase == corev1.PodPending {
			pt.pending++
		}
		if pt.jobSettings.indexed {
			pt.addActiveIndex(e.index)
		}
	case stateTerminating:
		pt.terminating++
		pt.restarts += e.restarts
		if pt.jobSettings.indexed && e.index != noIndex {
			if pt.terminatingAt[e.index]++; pt.terminatingAt[e.index] == 1 {
				pt.terminatingSet.Add(e.index)
			}
		}
	case stateFinished: // counted below
	}
	isDone := e.state == stateFinished || e.failed
	if isDone && e.tracked {
		pt.finished[uid] = e
	}
	if e.failed && e.policyResult.failsJob() && (e.tracked || !e.isDeleting()) { // not pods that were stopped on purpose
		pt.failJob[uid] = e
	}
	if isDone && !e.folded && pt.foldable(e) {
		pt.toFold = append(pt.toFold, e)
	}
}

// isDeleting reports whether the pod is being deleted.
func (e *entry) isDeleting() bool { return e.deleting || e.pod.DeletionTimestamp != nil }

// foldable reports whether e's result affects the backoff. Pods removed by suspension or scale-down do not.
func (pt *PodTracker) foldable(e *entry) bool {
	if pt.jobSettings.indexed && e.index == noIndex {
		return false
	}
	return e.tracked || (e.state == stateFinished && !e.isDeleting() && !e.untracked)
}

func (pt *PodTracker) addActiveIndex(index int) {
	if index == noIndex {
		pt.invalidIndexes++
		return
	}
	if pt.activeAt[index]++; pt.activeAt[index] == 1 {
		pt.activeSet.Add(index)
	} else {
		pt.duplicates++
	}
}

// removeFromTotals undoes list.
func (pt *PodTracker) removeFromTotals(e *entry) {
	uid := e.pod.UID
	if e.claim != claimed {
		delete(pt.claims, uid)
		return
	}
	switch e.state {
	case stateActive:
		last := len(pt.active) - 1
		pt.active[e.slot] = pt.active[last]
		pt.active[e.slot].slot = e.slot
		pt.active[last] = nil
		pt.active = pt.active[:last]
		e.slot = -1
		pt.restarts -= e.restarts
		if e.ready {
			pt.ready--
		}
		if e.pod.Status.Phase == corev1.PodPending {
			pt.pending--
		}
		if pt.jobSettings.indexed {
			pt.removeActiveIndex(e.index)
		}
	case stateTerminating:
		pt.terminating--
		pt.restarts -= e.restarts
		if pt.jobSettings.indexed && e.index != noIndex {
			if pt.terminatingAt[e.index]--; pt.terminatingAt[e.index] == 0 {
				delete(pt.terminatingAt, e.index)
				pt.terminatingSet.Remove(e.index)
			}
		}
	case stateFinished:
	}
	delete(pt.finished, uid)
	delete(pt.failJob, uid)
}

func (pt *PodTracker) removeActiveIndex(index int) {
	if index == noIndex {
		pt.invalidIndexes--
		return
	}
	if pt.activeAt[index]--; pt.activeAt[index] == 0 {
		delete(pt.activeAt, index)
		pt.activeSet.Remove(index)
	} else {
		pt.duplicates--
	}
}

// classify derives the state of e from its pod and the controller's own writes.
func (pt *PodTracker) classify(e *entry) {
	p := e.pod
	isDeleting := e.isDeleting()
	switch {
	case podstate.IsFinished(p):
		e.state = stateFinished
	case isDeleting:
		e.state = stateTerminating
	default:
		e.state = stateActive
	}
	e.ready = e.state == stateActive && podstate.IsReady(p)
	e.failed = p.Status.Phase == corev1.PodFailed ||
		!pt.jobSettings.waitForFailed && isDeleting && p.Status.Phase != corev1.PodSucceeded
	e.index = noIndex
	if pt.jobSettings.indexed {
		e.index = completionIndex(p, pt.jobSettings.completions)
	}
	e.restarts = 0
	if p.Status.Phase == corev1.PodRunning || p.Status.Phase == corev1.PodPending {
		e.restarts = podstate.Restarts(p)
	}
	e.policyResult = policyResult{}
	if e.failed {
		e.policyResult = matchFailurePolicy(pt.jobSettings.failurePolicy, p)
	}
	e.claim = pt.jobSettings.claimOn(p)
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
	case hasFinalizer, e.claim != claimed, e.failed && e.isDeleting() && !e.deleting:
		e.unprotected = false
	case e.state == stateActive:
		e.unprotected = true
	}
	e.tracked = !e.untracked && (hasFinalizer || e.unprotected)
}

// skipKnownNames moves the sequence number of an index past the names that are known.
func (pt *PodTracker) skipKnownNames(index int) {
	prefix := generateName(pt.jobSettings.name, index)
	n := pt.next[index]
	for pt.knows(podName(prefix, pt.jobSettings.uid, index, n)) {
		n++
	}
	pt.next[index] = n
}

func (pt *PodTracker) knows(name string) bool {
	_, ok := pt.names[name]
	return ok || pt.taken[name]
}

// unusedNames returns the first n unused names of an index, so a create with a lost response is retried under its name.
func (pt *PodTracker) unusedNames(index, n int) []string {
	prefix := generateName(pt.jobSettings.name, index)
	names := make([]string, 0, n)
	for sequence := pt.next[index]; len(names) < n; sequence++ {
		if name := podName(prefix, pt.jobSettings.uid, index, sequence); !pt.knows(name) {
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
