// SPDX-License-Identifier: Apache-2.0

package archive

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/drover-dev/drover/internal/podlogs"
)

// RemoveOutput removes the termination messages that the containers of pod have written. With terminationMessagePolicy
// FallbackToLogsOnError, they are the end of the log.
func RemoveOutput(pod *corev1.Pod) {
	for _, statuses := range [][]corev1.ContainerStatus{pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses} {
		for _, s := range statuses {
			for _, exit := range []*corev1.ContainerStateTerminated{s.State.Terminated, s.LastTerminationState.Terminated} {
				if exit != nil && !IsStartError(exit) && exit.Reason != podlogs.ReasonStatusUnknown {
					exit.Message = ""
				}
			}
		}
	}
}

// IsStartError reports whether the runtime could not run a container's command. exit may be nil.
func IsStartError(exit *corev1.ContainerStateTerminated) bool {
	return exit != nil && (exit.Reason == "StartError" || exit.Reason == "ContainerCannotRun")
}
