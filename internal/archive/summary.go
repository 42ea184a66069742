// SPDX-License-Identifier: Apache-2.0

package archive

import (
	"cmp"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/drover-dev/drover/internal/core/diagnosis"
	"github.com/drover-dev/drover/internal/core/podstate"
	"github.com/drover-dev/drover/internal/core/run"
	"github.com/drover-dev/drover/internal/podlogs"
)

// Wanted reports whether Tx.Put stores obj: a run, or a pod of a run, that has finished or been deleted. It also stores a stuck
// pod that is terminating, because the kubelet is about to overwrite why it could not start.
func Wanted(obj runtime.Object, deletedAt time.Time) bool {
	if pod, ok := obj.(*corev1.Pod); ok {
		return run.OwnerOf(pod).IsJob() && (podstate.IsFinished(pod) || !deletedAt.IsZero() || isStuckAndTerminating(pod))
	}
	return summarize(obj, deletedAt).Outcome != ""
}

func isStuckAndTerminating(pod *corev1.Pod) bool {
	if pod.DeletionTimestamp == nil {
		return false
	}
	active := *pod
	active.DeletionTimestamp = nil
	d := diagnosis.OfPod(&active)
	return d != nil && d.State == diagnosis.Stuck
}

// summarize returns a run without the fields that come from its pods. It has no outcome if it is still active.
func summarize(obj runtime.Object, deletedAt time.Time) Run {
	meta, ok := obj.(metav1.Object)
	if !ok {
		return Run{}
	}
	s := run.Of(meta)
	if !s.IsJob() && s.Kind != run.KindJobFlow {
		return Run{}
	}
	r := Run{
		Kind: s.Kind, UID: s.UID, Namespace: s.Namespace, Name: s.Name, Reason: s.Reason, Message: s.Message,
		Created: s.Created, Scheduled: s.Scheduled, Start: s.Started, End: s.Ended,
		Progress: s.Progress.String(), Deleted: !deletedAt.IsZero(),
	}
	if s.Owner.IsCronJob() || s.Owner.Kind == run.KindJobFlow {
		r.OwnerKind, r.OwnerName = s.Owner.Kind, s.Owner.Name
	}
	switch {
	case s.State == run.Succeeded:
		r.Outcome = Succeeded
	case s.State == run.Canceled:
		r.Outcome = Canceled
	case s.State == run.Failed:
		r.Outcome = Failed
	case s.State == run.AbortedByPolicy && r.Deleted: // until then, it can be resumed
		r.Outcome = Failed
	case r.Deleted:
		r.Outcome, r.Reason, r.Message, r.End = Canceled, ReasonDeleted, "Deleted before it finished", deletedAt
	}
	r.Start = latest(r.Start, r.Created)
	r.End = latest(r.End, r.Start)
	return r
}

type podSummary struct {
	finished time.Time
	severity int // see diagnosis.Severity; the values are stored
	attempts int
	exitCode *int32
}

func summarizePod(pod *corev1.Pod, deletedAt time.Time) podSummary {
	s := podSummary{attempts: 1, severity: diagnosis.Severity(pod)}
	for _, status := range slices.Concat(pod.Status.ContainerStatuses, pod.Status.InitContainerStatuses) {
		s.attempts += int(podlogs.ActualStatus(status).RestartCount)
		for _, exit := range []*corev1.ContainerStateTerminated{status.State.Terminated, status.LastTerminationState.Terminated} {
			if exit != nil {
				s.finished = latest(s.finished, exit.FinishedAt.Time)
			}
		}
	}
	if pod.Status.Phase == corev1.PodSucceeded {
		s.exitCode = new(int32)
	} else if d := diagnosis.OfPod(pod); d != nil {
		s.exitCode = d.ExitCode
	}
	s.finished = cmp.Or(s.finished, deletedAt, pod.CreationTimestamp.Time)
	return s
}

func latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
