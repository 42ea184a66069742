// SPDX-License-Identifier: Apache-2.0

package run

import (
	"slices"
	"strings"
	"time"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/flow"
)

// reasonCommand is the reason of a phase that a user's Command caused.
const reasonCommand = string(batch.CommandIssuedEvent)

func (s *Summary) readVolcanoJob(j *batch.Job) {
	state := &j.Status.State
	s.State, s.Reason, s.Message = volcanoJobState(state), state.Reason, state.Message
	s.Active = int(j.Status.Pending) + int(j.Status.Running)
	s.Ready = int(j.Status.Running)
	s.Progress.Done = int(j.Status.Succeeded)
	for i := range j.Spec.Tasks {
		s.Progress.Wanted += int(j.Spec.Tasks[i].Replicas)
	}
	if s.State != Held && !stoppedBeforeStart(j) {
		s.Started = s.Created
	}
	if !s.State.IsActive() {
		s.Ended = state.LastTransitionTime.Time
	}
}

// volcanoJobState tells a failure from a user's request by the reason. Volcano's own controller records none. Its Terminated Jobs count
// as failed, because they never succeed. Its Aborted ones do not, because "vcctl job suspend" aborts a Job.
func volcanoJobState(state *batch.JobState) State {
	byUser := state.Reason == reasonCommand
	abortedByPolicy := !byUser && state.Reason != ""
	switch phase := state.Phase; {
	case phase == batch.Completed:
		return Succeeded
	case phase == batch.Terminated && byUser:
		return Canceled
	case phase == batch.Terminated, phase == batch.Failed:
		return Failed
	case phase == batch.Aborted && abortedByPolicy:
		return AbortedByPolicy
	case phase == batch.Aborted:
		return Aborted
	case IsWait(state.Reason):
		return Held
	case phase == batch.Terminating && !byUser, phase == batch.Aborting && abortedByPolicy:
		return Failing
	case phase == batch.Terminating, phase == batch.Aborting:
		return Stopping
	case phase == batch.Completing:
		return Completing
	case phase == batch.Restarting:
		return Retrying
	case phase == batch.Pending, phase == "":
		return Pending
	}
	return Running
}

// stoppedBeforeStart reports whether a user or an upstream stopped j before it ran. A policy acts on pods, so its Job has started.
func stoppedBeforeStart(j *batch.Job) bool {
	s := &j.Status
	switch phase := s.State.Phase; {
	case phase == batch.Pending, phase == batch.Running, phase == batch.Restarting: // a Command can also resume or restart it
		return false
	case s.State.Reason != reasonCommand && !isUpstreamFailure(s.State.Reason):
		return false
	case s.Succeeded > 0, s.Failed > 0, s.RetryCount > 0:
		return false
	}
	return !slices.ContainsFunc(s.Conditions, func(c batch.JobCondition) bool { return c.Status == batch.Running })
}

func (s *Summary) readJobFlow(f *flow.JobFlow) {
	status := &f.Status
	s.Started = s.Created
	s.Active = len(status.PendingJobs) + len(status.RunningJobs)
	s.Ready = len(status.RunningJobs)
	names := map[string]bool{} // entries with the same name share one Job
	for i := range f.Spec.Flows {
		names[f.Spec.Flows[i].Name] = true
	}
	s.Progress = Progress{Done: len(status.CompletedJobs), Wanted: len(names)}

	// A JobFlow records no finish time, so it comes from its Jobs.
	switch status.State.Phase {
	case flow.Succeed:
		s.State, s.Ended = Succeeded, lastEnd(status.JobStatusList)
	case flow.Failed:
		failed := slices.Concat(status.FailedJobs, status.TerminatedJobs)
		s.State, s.Reason = Failed, "JobFailed"
		s.Ended = firstEnd(status.JobStatusList, failed) // its other Jobs continue, and must not move the time of the failure
		if len(failed) > 0 {
			s.Message = "Failed Jobs: " + strings.Join(failed, ", ")
		}
	case flow.Terminating:
		s.State = Stopping
	case flow.Pending, "":
		s.State = Pending
	default:
		s.State = Running
	}
}

func lastEnd(jobs []flow.JobStatus) (last time.Time) {
	for i := range jobs {
		if end := endOf(&jobs[i]); end.After(last) {
			last = end
		}
	}
	return last
}

// firstEnd returns when the first of the named Jobs finished.
func firstEnd(jobs []flow.JobStatus, names []string) (first time.Time) {
	for i := range jobs {
		end := endOf(&jobs[i])
		if end.IsZero() || !slices.Contains(names, jobs[i].Name) {
			continue
		}
		if first.IsZero() || end.Before(first) {
			first = end
		}
	}
	return first
}

// endOf returns when a finished Job of a JobFlow finished. One without a running duration has only the start of its last phase.
func endOf(job *flow.JobStatus) time.Time {
	end := job.EndTimestamp.Time
	for _, phase := range job.RunningHistories {
		if phase.StartTimestamp.After(end) {
			end = phase.StartTimestamp.Time
		}
	}
	return end
}
