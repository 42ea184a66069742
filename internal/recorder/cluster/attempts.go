// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/archive"
	"github.com/drover-dev/drover/internal/core/podstate"
	"github.com/drover-dev/drover/internal/podlogs"
)

// attempt is one run of a container.
type attempt struct {
	container string
	number    int32 // the restart count
}

// attemptsOf returns the attempts that a pod's status shows, which are those whose logs the kubelet serves.
func attemptsOf(pod *corev1.Pod) (attempts []attempt) {
	for _, s := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		exit := s.State.Terminated
		if exit != nil && exit.Reason == podlogs.ReasonStatusUnknown && s.ContainerID == "" && s.LastTerminationState.Terminated == nil {
			continue // the pod was deleted before the container started
		}
		s = podlogs.ActualStatus(s)
		current, previous := s.State.Running != nil || s.State.Terminated != nil, s.LastTerminationState.Terminated != nil
		if current && previous && s.RestartCount > 0 {
			attempts = append(attempts, attempt{s.Name, s.RestartCount - 1})
		}
		if current || previous { // the count grows only when a waiting container starts again
			attempts = append(attempts, attempt{s.Name, s.RestartCount})
		}
	}
	return attempts
}

// isServed reports whether a request can select the log of an attempt.
func isServed(pod *corev1.Pod, a attempt) bool {
	s, _ := podlogs.StatusOf(pod, a.container)
	return a.number == podlogs.AttemptOf(s, false) || a.number == podlogs.AttemptOf(s, true)
}

func hasExited(pod *corev1.Pod, a attempt) bool {
	s, _ := podlogs.StatusOf(pod, a.container)
	return s.RestartCount != a.number || s.State.Running == nil || podstate.IsFinished(pod)
}

// stateOf returns the state of an attempt, or the zero value if the pod's status no longer has it.
func stateOf(pod *corev1.Pod, a attempt) corev1.ContainerState {
	switch s, _ := podlogs.StatusOf(pod, a.container); {
	case a.number == s.RestartCount && s.State.Waiting == nil:
		return s.State
	case a.number == podlogs.AttemptOf(s, true):
		return s.LastTerminationState
	}
	return corev1.ContainerState{}
}

// updated returns l with the times that a state has. The kubelet reports none for a container that it has lost.
func (l lifetime) updated(state corev1.ContainerState) lifetime {
	set := func(field *time.Time, t metav1.Time) {
		if t.Unix() > 0 {
			*field = t.Time
		}
	}
	if state.Running != nil {
		set(&l.started, state.Running.StartedAt)
	}
	if state.Terminated != nil {
		set(&l.started, state.Terminated.StartedAt)
		set(&l.finished, state.Terminated.FinishedAt)
	}
	return l
}

// failedToStart reports whether the runtime could not run an attempt's command, so that it has no output.
func failedToStart(pod *corev1.Pod, a attempt) bool {
	return archive.IsStartError(stateOf(pod, a).Terminated)
}

func mayRestart(pod *corev1.Pod) bool {
	ownPolicy := func(c corev1.Container) bool { return c.RestartPolicy != nil }
	return pod.Spec.RestartPolicy != corev1.RestartPolicyNever ||
		slices.ContainsFunc(pod.Spec.InitContainers, ownPolicy) || slices.ContainsFunc(pod.Spec.Containers, ownPolicy)
}
