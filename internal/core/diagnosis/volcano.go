// SPDX-License-Identifier: Apache-2.0

package diagnosis

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize/english"
	corev1 "k8s.io/api/core/v1"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/flow"
	"github.com/drover-dev/drover/internal/core/gang"
	"github.com/drover-dev/drover/internal/core/podstate"
	"github.com/drover-dev/drover/internal/core/run"
	"github.com/drover-dev/drover/internal/core/vcjob"
)

func diagnoseVolcanoJob(j *batch.Job, o Observed) *Diagnosis {
	e, state := evidenceOf(o), &j.Status.State
	d := startCondition(state.Reason, state.Message, state.LastTransitionTime.Time)
	switch {
	case d != nil:
	case hasVolcanoJobFailed(j):
		d = failedVolcanoJob(j, e)
		d.State = Failed
	case isVolcanoJobActive(j):
		d = cmp.Or(volcanoObstacle(j, e), volcanoRetry(j, e))
	}
	if d == nil {
		return nil
	}
	if d.Pod != "" && !strings.Contains(d.Summary, d.Pod) && d.Category != Deadline && !d.isLackOfRoom() {
		d.Summary = "pod " + d.Pod + ": " + d.Summary // it names the task and the index
	}
	d.Reason, d.Since = state.Reason, cmp.Or(d.Since, state.LastTransitionTime.Time, j.CreationTimestamp.Time)
	d.Failures = int(max(j.Status.RetryCount, j.Status.Failed)) + e.restarts()
	return d
}

func isSuspectVolcanoJob(j *batch.Job) bool {
	restarts := slices.ContainsFunc(j.Spec.Tasks, func(t batch.TaskSpec) bool { return mayRestart(&t.Template.Spec) })
	s := &j.Status
	return hasVolcanoJobFailed(j) || isVolcanoJobActive(j) && (s.State.Phase != batch.Running || s.Pending+s.Failed+s.RetryCount > 0 || restarts)
}

// hasVolcanoJobFailed counts a Job that a policy stopped or is stopping, but not one that a user's Command did.
func hasVolcanoJobFailed(j *batch.Job) bool {
	state := run.Of(j).State
	return state == run.Failing || state.IsFailure()
}

func isVolcanoJobActive(j *batch.Job) bool {
	return j.DeletionTimestamp == nil && (j.Status.State.Phase == "" || vcjob.IsActive(j.Status.State.Phase))
}

func failedVolcanoJob(j *batch.Job, e evidence) *Diagnosis {
	state := &j.Status.State
	if state.Reason == vcjob.ReasonDeadlineExceeded {
		return e.pastDeadline(strings.TrimSuffix(" of "+j.Annotations[vcjob.DeadlineKey], " of "), vcjob.DeadlineKey, nil)
	}
	unknown := &Diagnosis{Category: Unknown, Summary: cmp.Or(state.Message, "the Job is "+string(state.Phase)), NextStep: podsUnavailable}
	return cmp.Or(policyCause(state.Message, e), e.failure(), e.obstacle(), unknown)
}

// policyEvent matches the part of a status message that names the pod for which a lifecycle policy fired.
var policyEvent = regexp.MustCompile(`pod (\S+) (?:has failed(?: with exit code (-?\d+))?|(was evicted|was deleted|has been pending))`)

// policyCause blames the pod for which a policy fired, because the policy then stopped the others. It returns nil if message names none.
func policyCause(message string, e evidence) *Diagnosis {
	match := policyEvent.FindStringSubmatch(message)
	if match == nil {
		return nil
	}
	name, event := match[1], match[3]
	pod := e.named(name)
	if event == "has been pending" {
		return pod.obstacle()
	}
	code, err := strconv.ParseInt(match[2], 10, 32)
	// The pods of every restart have the same names, so the failure of an earlier one must not be mistaken for this event.
	switch d := pod.failure(); {
	case d != nil && (event == "" || d.PodUID == pod.lastEnded().UID):
		return d
	case err == nil:
		d = describeCode("a container", int32(code), 0)
		d.Pod, d.NextStep = name, "Read the log of pod "+name+"."
		return d
	case event == "was evicted":
		return &Diagnosis{Category: Evicted, Pod: name, Summary: match[0], NextStep: "Check the events of the pod and of its node."}
	case event == "was deleted":
		return &Diagnosis{Category: PodDeleted, Pod: name, Summary: match[0], NextStep: findDeleter}
	}
	return nil
}

// lastEnded returns the newest pod that is no longer active, or else the oldest. There must be a pod.
func (e evidence) lastEnded() *corev1.Pod {
	for _, p := range slices.Backward(e.pods) {
		if !podstate.IsActive(p) {
			return p
		}
	}
	return e.pods[0]
}

// volcanoObstacle returns what an active Volcano Job waits for, or nil.
func volcanoObstacle(j *batch.Job, e evidence) *Diagnosis {
	state := &j.Status.State
	d := e.currentObstacle()
	if d != nil && !d.isLackOfRoom() {
		return d
	}
	switch state.Reason {
	case "QueueNotFound", "QueueClosed", "QueueFull", vcjob.ReasonPodGroupPending:
		return inQueue(j.Spec.Queue, state.Message)
	case gang.ReasonPreempted:
		return &Diagnosis{State: Waiting, Category: Preempted, Summary: state.Message, NextStep: "It starts again when its queue has room."}
	case "Unschedulable":
		return cmp.Or(pendingInQueue(j.Spec.Queue, state.Message), d, noNode(state.Message))
	case gang.ReasonQuotaExceeded, vcjob.ReasonFailedCreate:
		if j.Status.Running == 0 || state.Phase == batch.Pending {
			return rejection(state.Message)
		}
	case vcjob.ReasonPluginError, vcjob.ReasonPVCError, vcjob.ReasonPodGroupError, "NameTaken":
		return &Diagnosis{State: Stuck, Category: Configuration, Summary: state.Message, NextStep: "Correct the Job, or the object that it names."}
	}
	// Volcano's own controller records no reason.
	if g := e.group; d == nil && g != nil && !gang.IsAdmitted(g) && groupMessage(g) != "" {
		return inQueue(j.Spec.Queue, groupMessage(g))
	}
	return d
}

// volcanoRetry returns the failure that a Volcano Job or one of its containers was restarted for, or nil.
func volcanoRetry(j *batch.Job, e evidence) *Diagnosis {
	s := &j.Status
	if s.State.Reason == vcjob.ReasonCommandIssued {
		return nil
	}
	if s.RetryCount == 0 { // without a policy, a failed pod is not replaced
		return e.only(podstate.IsActive).failure()
	}
	d := cmp.Or(policyCause(s.State.Message, e), e.failure(), &Diagnosis{
		Category: Unknown, Summary: "the Job was restarted " + english.Plural(int(s.RetryCount), "time", ""), NextStep: podsUnavailable,
	})
	d.State = Retrying
	return d
}

// FailedStep returns the name of the Volcano Job of f that failed first, or "".
func FailedStep(f *flow.JobFlow) string {
	failed := slices.Concat(f.Status.FailedJobs, f.Status.TerminatedJobs)
	if len(failed) == 0 {
		return ""
	}
	var first *flow.JobStatus
	for i := range f.Status.JobStatusList {
		if s := &f.Status.JobStatusList[i]; slices.Contains(failed, s.Name) && (first == nil || isBefore(s.EndTimestamp.Time, first.EndTimestamp.Time)) {
			first = s
		}
	}
	if first == nil {
		return failed[0]
	}
	return first.Name
}

func diagnoseFlow(f *flow.JobFlow, step *Diagnosis) *Diagnosis {
	failed := f.Status.State.Phase == flow.Failed
	if f.Status.State.Phase == flow.Succeed || step == nil && !failed {
		return nil
	}
	d := Diagnosis{Category: Unknown, Summary: "the JobFlow failed", NextStep: "Check the status of its Jobs."}
	if step != nil {
		d = *step
	}
	switch d.Job = cmp.Or(d.Job, FailedStep(f)); {
	case d.Job == "":
	case step == nil:
		d.Summary = "Job " + d.Job + " failed"
	case !strings.Contains(d.Summary, d.Job): // a pod's name starts with its Job's
		d.Summary = "Job " + d.Job + ": " + d.Summary
	}
	if failed {
		d.State, d.Reason = Failed, "JobFailed"
	}
	return &d
}
