// SPDX-License-Identifier: Apache-2.0

package podlogs

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// ReasonStatusUnknown is the kubelet's reason for a container that it no longer finds.
const ReasonStatusUnknown = "ContainerStatusUnknown"

// StatusOf returns the ActualStatus of a container, and whether the pod has one.
func StatusOf(pod *corev1.Pod, container string) (corev1.ContainerStatus, bool) {
	for _, s := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		if s.Name == container {
			return ActualStatus(s), true
		}
	}
	return corev1.ContainerStatus{}, false
}

// ActualStatus returns a container's status without a restart that never happened, so that its restart count is the number of its log.
//
// The kubelet can remove the container of an evicted pod before it has seen the exit. It then reports the lost container as the last
// state, counts a restart, and reports the successor, which never starts, as lost too.
func ActualStatus(s corev1.ContainerStatus) corev1.ContainerStatus {
	isLost := func(t *corev1.ContainerStateTerminated) bool { return t != nil && t.Reason == ReasonStatusUnknown }
	exit, last := s.State.Terminated, s.LastTerminationState.Terminated
	switch {
	case s.State.Running != nil, s.RestartCount > 1: // after a real restart, the kubelet keeps the real last state
	case isLost(last) && last.ContainerID == "" && (exit == nil || isLost(exit)):
		s.State, s.LastTerminationState, s.RestartCount = corev1.ContainerState{Terminated: last}, corev1.ContainerState{}, 0
	case last == nil && isLost(exit):
		s.RestartCount = 0
	}
	return s
}

// AttemptOf returns the number of the attempt whose log the kubelet serves for a status. While a container waits for its restart, the
// current and the previous log are the same.
func AttemptOf(s corev1.ContainerStatus, previous bool) int32 {
	if previous && s.State.Waiting == nil && s.RestartCount > 0 {
		return s.RestartCount - 1
	}
	return s.RestartCount
}

// AtAttempt returns a copy of pod in which an earlier attempt of a container is the last one. That selects its log in an Archive.
func AtAttempt(pod *corev1.Pod, container string, attempt int32) *corev1.Pod {
	earlier := *pod
	earlier.Status.InitContainerStatuses = nil
	earlier.Status.ContainerStatuses = []corev1.ContainerStatus{
		{Name: container, RestartCount: attempt, State: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{}}},
	}
	return &earlier
}
