// SPDX-License-Identifier: Apache-2.0

package job

import (
	"fmt"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
)

// Urgency says how long a status may wait to be written, so that changes close together share one write.
type Urgency int

// The urgencies, each more urgent than the one before.
const (
	Nothing Urgency = iota // the stored status is current
	Gauges                 // only active, ready or terminating changed
	Counts                 // pods finished or were counted
	AtOnce                 // the first status, a condition or annotation, all pods ready, or a full uncounted list
)

// Accounting is the status to write and the actions that follow it.
type Accounting struct {
	Status  *batchv1.JobStatus // nil if the stored status is current
	Urgency Urgency
	// BecameReady means that Status is the first to show all of the active pods as ready.
	BecameReady bool
	// Annotations replace the Job's annotations in the write of Status. They are nil if those are current.
	Annotations map[string]string
	// Untrack lists the finalizers to remove after Status is stored, or immediately if it is nil.
	Untrack []Untracking
	// Events are emitted after Status is stored.
	Events []Event
	// Final is the terminal condition in Status, or nil.
	Final *batchv1.JobCondition

	Because []string
}

// Untracking is the removal of a pod's tracking finalizer.
type Untracking struct {
	Pod PodKey
	// Ruling is the action of the matching podFailurePolicy rule, if any.
	Ruling batchv1.PodFailurePolicyAction
}

// Account computes the status of o.Job. It counts the pods that the stored status lists as uncounted, lists those that
// have finished since, and finishes the Job when no pod is left.
func Account(o Observed) Accounting {
	t := count(o)
	a := account{
		o: o, t: &t, status: o.Job.Status.DeepCopy(), verdict: rule(o, &t),
		uncounted: batchv1.UncountedTerminatedPods{},
	}
	if a.verdict != nil && (!o.Settled || len(o.Pods.active) > 0 && !a.verdict.isStoredFirst()) {
		a.verdict = nil // Wait until no pod can be running; the next sync derives the verdict again.
	}
	final := a.verdict != nil && len(o.Pods.active) == 0 && o.Pods.terminating == 0
	a.countReleased()
	if final {
		a.countDirectly()
	} else {
		a.listUncounted()
	}
	a.setGauges()
	a.admission()
	a.storeRetryState()
	a.startTime()
	if a.verdict != nil {
		a.setConditions(final)
	} else {
		a.suspension()
	}
	return a.result()
}

// account builds an Accounting.
type account struct {
	o       Observed
	t       *tally
	verdict *verdict
	status  *batchv1.JobStatus

	uncounted batchv1.UncountedTerminatedPods
	out       Accounting
	full      bool // MaxUncounted is reached
}

// countReleased moves pods whose finalizer is gone from uncountedTerminatedPods to the counters.
func (a *account) countReleased() {
	listed := a.status.UncountedTerminatedPods
	if listed == nil {
		return
	}
	for _, uid := range listed.Succeeded {
		if a.stillTracked(uid) {
			a.uncounted.Succeeded = append(a.uncounted.Succeeded, uid)
		} else if !a.o.Pods.jobSettings.indexed {
			a.status.Succeeded++
		}
	}
	for _, uid := range listed.Failed {
		if a.stillTracked(uid) {
			a.uncounted.Failed = append(a.uncounted.Failed, uid)
		} else {
			a.status.Failed++
		}
	}
}

func (a *account) stillTracked(uid types.UID) bool {
	e := a.o.Pods.entries[uid]
	return e != nil && e.tracked
}

// countable returns the tracked pods that may lose their finalizer, sorted: finished pods that are not held for their
// replacement, or all pods if the Job is finishing or being deleted.
func (a *account) countable() []*entry {
	pt := a.o.Pods
	everything := a.verdict != nil || a.o.Job.DeletionTimestamp != nil
	var pods []*entry
	if everything {
		for _, e := range pt.entries {
			if e.tracked && e.claim == claimed {
				pods = append(pods, e)
			}
		}
	} else {
		for _, e := range pt.finished {
			held := e.failed && a.t.held[e.index] == e
			// A pod that fails the Job is the only evidence of that until the condition is stored.
			isEvidence := e.failed && e.policyResult.failsJob() && !a.t.listedFailed[e.pod.UID]
			if !held && !isEvidence {
				pods = append(pods, e)
			}
		}
	}
	slices.SortFunc(pods, compareByIndex)
	return pods
}

// counter is the status counter that a pod adds to.
type counter int

const (
	uncountedPod counter = iota // invalid index, ignored by a rule, or stopped because the Job finished
	succeededPod
	failedPod
)

// counterOf classifies a countable pod. A pod that is still running counts only if the Job fails: as in Kubernetes, a failure counts
// the pods that it stops, and a success does not.
func (a *account) counterOf(e *entry) counter {
	finished := e.state == stateFinished || e.failed
	jobFails := a.verdict != nil && a.verdict.outcome == batchv1.JobFailed
	switch {
	case a.t.listedFailed[e.pod.UID]:
		return failedPod // a pod listed as failed stays failed
	case a.o.Pods.jobSettings.indexed && e.index == noIndex:
		return uncountedPod
	case finished && !e.failed:
		return succeededPod
	case !e.failed && !jobFails, e.policyResult.ignored():
		return uncountedPod
	}
	return failedPod
}

// listUncounted adds finished pods to uncountedTerminatedPods. Completed indexes need no entry: adding one is idempotent.
func (a *account) listUncounted() {
	pt := a.o.Pods
	newlyCompleted := 0
	for _, e := range a.countable() {
		uid := e.pod.UID
		if a.t.listedSucceeded[uid] || a.t.listedFailed[uid] {
			a.untrack(e) // already listed
			continue
		}
		if newlyCompleted+len(a.uncounted.Succeeded)+len(a.uncounted.Failed) >= a.o.Options.MaxUncounted {
			a.full = true
			continue
		}
		a.untrack(e)
		switch a.counterOf(e) {
		case succeededPod:
			if !pt.jobSettings.indexed {
				a.uncounted.Succeeded = append(a.uncounted.Succeeded, uid)
			} else if !pt.completed.Has(e.index) {
				newlyCompleted++
			}
		case failedPod:
			a.uncounted.Failed = append(a.uncounted.Failed, uid)
		case uncountedPod:
		}
	}
	if pt.jobSettings.indexed {
		a.setIndexes()
	}
}

// countDirectly skips uncountedTerminatedPods, which is safe because a finished Job is never recounted.
func (a *account) countDirectly() {
	pt := a.o.Pods
	if !pt.jobSettings.indexed {
		a.status.Succeeded += int32(len(a.uncounted.Succeeded))
	}
	a.status.Failed += int32(len(a.uncounted.Failed))
	for _, e := range a.countable() {
		uid := e.pod.UID
		a.untrack(e)
		switch a.counterOf(e) {
		case succeededPod:
			if !pt.jobSettings.indexed && !a.t.listedSucceeded[uid] {
				a.status.Succeeded++
			}
		case failedPod:
			if !a.t.listedFailed[uid] {
				a.status.Failed++
			}
		case uncountedPod:
		}
	}
	a.uncounted = batchv1.UncountedTerminatedPods{}
	if pt.jobSettings.indexed {
		a.setIndexes()
	}
}

func (a *account) untrack(e *entry) {
	u := Untracking{Pod: PodKey{e.pod.Name, e.pod.UID}}
	if e.failed {
		u.Ruling = e.policyResult.action
	}
	a.out.Untrack = append(a.out.Untrack, u)
}

// setIndexes sets the completed and failed indexes.
//
// Differs: after a scale-down, status.succeeded may exceed the completed indexes, because the API server lets it
// decrease only if completions equals parallelism. Upstream's write is rejected in that case.
func (a *account) setIndexes() {
	spec := &a.o.Job.Spec
	succeeded := int32(a.t.succeededIndexes.Len())
	if succeeded < a.o.Job.Status.Succeeded && !ptr.Equal(spec.Completions, spec.Parallelism) {
		succeeded = a.o.Job.Status.Succeeded
	}
	a.status.Succeeded = succeeded
	a.status.CompletedIndexes = a.t.succeededIndexes.String()
	if spec.BackoffLimitPerIndex != nil {
		a.status.FailedIndexes = ptr.To(a.t.failedIndexes.String())
	} else {
		a.status.FailedIndexes = nil
	}
}

// setGauges sets the fields that describe the current pods.
func (a *account) setGauges() {
	pt := a.o.Pods
	a.status.Active = int32(len(pt.active))
	a.status.Ready = ptr.To(int32(pt.ready))
	a.status.Terminating = ptr.To(int32(pt.terminating))
	a.status.UncountedTerminatedPods = &a.uncounted
}

func (a *account) startTime() {
	if a.status.StartTime == nil {
		if start := a.o.startTime(); start != nil {
			a.status.StartTime = ptr.To(metav1.NewTime(*start).Rfc3339Copy())
		}
	}
}

// setConditions adds the verdict's interim condition and, if final is set, its terminal condition. The API server rejects a terminal
// condition without the interim one, so both can arrive in one write.
func (a *account) setConditions(final bool) {
	v := a.verdict
	if trueCondition(a.status, v.interim()) == nil {
		a.status.Conditions = append(a.status.Conditions, a.condition(v.interim(), corev1.ConditionTrue, v.reason, v.message))
		a.because("%s: %s", v.interim(), v.message)
	}
	if !final {
		return
	}
	c := a.condition(v.outcome, corev1.ConditionTrue, v.reason, v.message)
	setCondition(&a.status.Conditions, c)
	a.out.Final = &c
	a.finishSuspended()
	if v.outcome == batchv1.JobComplete {
		a.status.CompletionTime = ptr.To(c.LastTransitionTime)
		if start := a.status.StartTime; start != nil && start.After(c.LastTransitionTime.Time) {
			a.status.CompletionTime = start.DeepCopy() // the clock was set back; the API server rejects completion before start
		}
	}
	a.out.Events = append(a.out.Events, finalEvents(a.o.Job, a.status, v)...)
	a.because("%s: no pod is left to wait for", v.outcome)
}

// finishSuspended sets the start time of a Job that finishes while it is suspended or waits for a start condition. The API server
// requires one, except of a suspended Job whose completions is 0.
//
// Differs: upstream's write is rejected until the Job is resumed.
func (a *account) finishSuspended() {
	wantsNone := IsSuspended(a.o.Job) && a.o.Job.Spec.Completions != nil && *a.o.Job.Spec.Completions == 0
	if a.status.StartTime == nil && !wantsNone {
		a.status.StartTime = ptr.To(metav1.NewTime(a.o.Now).Rfc3339Copy())
	}
}

// suspension updates the Suspended condition. It becomes true only when no pod can be active.
//
// Differs: upstream sets it even if a pod deletion failed, and emits the event before the status is stored.
func (a *account) suspension() {
	if a.o.Job.DeletionTimestamp != nil {
		return
	}
	if IsSuspended(a.o.Job) {
		if !a.o.Settled || len(a.o.Pods.active) > 0 || !setCondition(&a.status.Conditions, a.condition(batchv1.JobSuspended, corev1.ConditionTrue, "JobSuspended", "Job suspended")) {
			return
		}
		if !a.o.Options.KeepStartTimeOnSuspend {
			a.status.StartTime = nil
		}
		a.out.Events = append(a.out.Events, Event{corev1.EventTypeNormal, "Suspended", "Job suspended"})
		return
	}
	// The API server lets the start time change only in the write that resumes the Job.
	if !hasCondition(a.status, batchv1.JobSuspended) || a.o.isWaiting() && a.status.StartTime != nil {
		return
	}
	if setCondition(&a.status.Conditions, a.condition(batchv1.JobSuspended, corev1.ConditionFalse, "JobResumed", "Job resumed")) {
		if !a.o.isWaiting() {
			a.status.StartTime = ptr.To(metav1.NewTime(a.o.Now).Rfc3339Copy())
		}
		a.out.Events = append(a.out.Events, Event{corev1.EventTypeNormal, "Resumed", "Job resumed"})
		a.warnIfHeldWithQuota()
	}
}

// result compares the new status with the stored one.
func (a *account) result() Accounting {
	before := &a.o.Job.Status
	a.out.BecameReady = allReady(a.status) && (!allReady(before) || a.status.Active > before.Active)
	a.out.Urgency = a.urgency(before)
	if a.out.Urgency != Nothing {
		a.out.Status = a.status
	}
	return a.out
}

// urgency classifies the difference between the stored and the new status. Watchers act on conditions, the start time and full
// readiness, so those are never delayed. Counts are urgent only while they hold up the end of the Job or further counting.
func (a *account) urgency(before *batchv1.JobStatus) Urgency {
	after := a.status
	counted := before.Succeeded != after.Succeeded || before.Failed != after.Failed ||
		before.CompletedIndexes != after.CompletedIndexes || !equality.Semantic.DeepEqual(before.FailedIndexes, after.FailedIndexes) ||
		!sameUncounted(before.UncountedTerminatedPods, after.UncountedTerminatedPods)
	interim := a.verdict != nil || a.o.Job.DeletionTimestamp != nil
	switch {
	case !equality.Semantic.DeepEqual(before.Conditions, after.Conditions), a.out.Annotations != nil:
		return AtOnce
	case !before.StartTime.Equal(after.StartTime), a.out.BecameReady:
		return AtOnce
	case counted && (interim || a.full):
		return AtOnce
	case counted:
		return Counts
	case before.Active != after.Active || !equality.Semantic.DeepEqual(before.Ready, after.Ready) ||
		!equality.Semantic.DeepEqual(before.Terminating, after.Terminating):
		return Gauges
	}
	return Nothing
}

func allReady(s *batchv1.JobStatus) bool { return s.Active > 0 && ptr.Deref(s.Ready, 0) == s.Active }

func sameUncounted(a, b *batchv1.UncountedTerminatedPods) bool {
	if a == nil {
		a = &batchv1.UncountedTerminatedPods{}
	}
	return slices.Equal(a.Succeeded, b.Succeeded) && slices.Equal(a.Failed, b.Failed)
}

func (a *account) condition(kind batchv1.JobConditionType, status corev1.ConditionStatus, reason, message string) batchv1.JobCondition {
	now := metav1.NewTime(a.o.Now.Truncate(time.Second))
	return batchv1.JobCondition{Type: kind, Status: status, LastProbeTime: now, LastTransitionTime: now, Reason: reason, Message: message}
}

func (a *account) because(format string, args ...any) {
	a.out.Because = append(a.out.Because, fmt.Sprintf(format, args...))
}

func hasCondition(s *batchv1.JobStatus, kind batchv1.JobConditionType) bool {
	return slices.ContainsFunc(s.Conditions, func(c batchv1.JobCondition) bool { return c.Type == kind })
}

// setCondition replaces or appends c, and reports whether anything but the timestamps changed.
func setCondition(conditions *[]batchv1.JobCondition, c batchv1.JobCondition) bool {
	for i := range *conditions {
		old := &(*conditions)[i]
		if old.Type != c.Type {
			continue
		}
		if old.Status == c.Status && old.Reason == c.Reason && old.Message == c.Message {
			return false
		}
		*old = c
		return true
	}
	*conditions = append(*conditions, c)
	return true
}
