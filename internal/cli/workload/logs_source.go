// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"cmp"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/core/diagnosis"
	"github.com/drover-dev/drover/internal/core/podstate"
	"github.com/drover-dev/drover/internal/podlogs"
	"github.com/drover-dev/drover/internal/query/workload"
)

// logSource is the log of a container's current or previous attempt.
type logSource struct {
	pod       *corev1.Pod
	container string
	previous  bool
	gone      bool // the pod was deleted, and its log is archived
	earlier   bool // an attempt before the previous one, which pod shows as the last
	alone     bool // the pod has no other container whose log is shown
}

// label returns the text of the line prefix: the index or pod name, and the container if there are several.
func (s logSource) label() string {
	label := s.pod.Name
	if index, ok := workload.PodIndex(s.pod); ok {
		label = strconv.Itoa(index)
	}
	if !s.alone {
		label += "/" + s.container
	}
	return label
}

// comparePods orders pods by task, index, age and name. Pods without an index come first.
func comparePods(a, b *corev1.Pod) int {
	return cmp.Or(cmp.Compare(a.Labels[batch.TaskKey], b.Labels[batch.TaskKey]), cmp.Compare(sortIndex(a), sortIndex(b)), workload.Older(a, b))
}

// sortIndex returns the completion or task index of a pod, or -1.
func sortIndex(pod *corev1.Pod) int {
	if index, ok := workload.PodIndex(pod); ok {
		return index
	}
	if index, ok := taskIndex(pod); ok {
		return index
	}
	return -1
}

// wants reports whether --index selects the pod.
func (o *logsOptions) wants(pod *corev1.Pod) bool {
	index := sortIndex(pod)
	return o.Indexes.Len() == 0 || index >= 0 && o.Indexes.Has(index)
}

// taskIndex returns the index of a Volcano Job's pod within its task.
func taskIndex(pod *corev1.Pod) (int, bool) {
	index, err := strconv.Atoi(pod.Labels[batch.IndexKey])
	return index, err == nil
}

// containers returns the names of the selected containers, in start order.
func (o *logsOptions) containers(pod *corev1.Pod) []string {
	var names []string
	add := func(containers []corev1.Container, byDefault func(name string) bool) {
		for _, c := range containers {
			if c.Name == o.Container || o.Container == "" && (o.All || byDefault(c.Name)) {
				names = append(names, c.Name)
			}
		}
	}
	// By default, an init container or sidecar is printed only if it keeps the pod from starting or made it fail.
	cause := diagnosis.OfPod(pod)
	add(pod.Spec.InitContainers, func(name string) bool {
		return keepsFromStarting(pod, name) || cause != nil && cause.State == diagnosis.Failed && cause.Container == name && cause.ExitCode != nil
	})
	add(pod.Spec.Containers, func(string) bool { return true })
	return names
}

// keepsFromStarting reports whether an init container has failed and no main container has started.
func keepsFromStarting(pod *corev1.Pod, name string) bool {
	started := func(s corev1.ContainerStatus) bool { return s.State.Waiting == nil || s.RestartCount > 0 }
	s := containerStatus(pod, name)
	if s == nil || slices.ContainsFunc(pod.Status.ContainerStatuses, started) {
		return false
	}
	end := cmp.Or(s.State.Terminated, s.LastTerminationState.Terminated)
	return end != nil && end.ExitCode != 0
}

func hasContainer(pod *corev1.Pod, name string) bool {
	is := func(c corev1.Container) bool { return c.Name == name }
	return slices.ContainsFunc(pod.Spec.InitContainers, is) || slices.ContainsFunc(pod.Spec.Containers, is)
}

// sources returns the selected logs of a pod that are readable in its current state. A deleted pod counts as failed, as it does for its
// Job, regardless of its exit codes.
func (o *logsOptions) sources(pod *corev1.Pod, gone bool) []logSource {
	if !o.wants(pod) {
		return nil
	}
	var all []logSource
	names := o.containers(pod)
	for _, name := range names {
		status := containerStatus(pod, name)
		if status == nil {
			continue
		}
		s := logSource{pod: pod, container: name, gone: gone, alone: len(names) == 1}
		restarted := status.RestartCount > 0
		last := status.LastTerminationState.Terminated
		if restarted && (o.All || o.Failed && (last == nil || last.ExitCode != 0)) {
			before := s
			before.previous = true
			all = append(all, before)
		}
		// While a container waits for a restart, its current log is that of the previous attempt.
		started := status.State.Running != nil || status.State.Terminated != nil
		if (started || restarted && !o.All && !o.Failed) && (!o.Failed || gone || pod.Status.Phase == corev1.PodFailed) {
			all = append(all, s)
		}
	}
	return all
}

// containerStatus returns the status of a container, or nil. In it, the shutdown of a sidecar is a successful exit.
func containerStatus(pod *corev1.Pod, name string) *corev1.ContainerStatus {
	statuses := podstate.FailureStatuses(pod)
	if i := slices.IndexFunc(statuses, func(s corev1.ContainerStatus) bool { return s.Name == name }); i >= 0 {
		return new(podlogs.ActualStatus(statuses[i]))
	}
	return nil
}
