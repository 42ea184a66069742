// SPDX-License-Identifier: Apache-2.0

package query

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/drover-dev/drover/internal/core/diagnosis"
	"github.com/drover-dev/drover/internal/core/podstate"
	"github.com/drover-dev/drover/internal/query/workload"
)

// maxAttempts limits the attempts of a Detail, and the deleted pods that are read to explain a run.
const maxAttempts = 1000

// LivePods returns the existing pods of w.
func (s *Source) LivePods(ctx context.Context, w *Workload) ([]*corev1.Pod, error) {
	selector := workload.Lookup(w.Kind).PodSelector
	if selector == nil || w.Archived {
		return nil, nil
	}
	list, err := s.Client.CoreV1().Pods(w.Namespace).List(ctx, metav1.ListOptions{LabelSelector: selector(w.Object)})
	if err != nil {
		return nil, fmt.Errorf("listing its pods: %w", err)
	}
	var pods []*corev1.Pod
	for i := range list.Items {
		if workload.Owns(w.Object, &list.Items[i]) {
			pods = append(pods, &list.Items[i])
		}
	}
	return pods, nil
}

// DeletedPods returns the archived pods of w that are not among live. It reads up to limit pods (0: all), failed ones first.
func (s *Source) DeletedPods(ctx context.Context, w *Workload, live []*corev1.Pod, limit int) ([]*corev1.Pod, error) {
	if s.Archive == nil {
		return nil, nil
	}
	pods, err := s.Archive.Pods(ctx, w.Object.GetUID(), limit)
	if err != nil {
		return nil, err
	}
	exists := make(map[types.UID]bool, len(live))
	for _, p := range live {
		exists[p.UID] = true
	}
	return slices.DeleteFunc(pods, func(p *corev1.Pod) bool { return exists[p.UID] }), nil
}

// OutputWarnings reports that the standalone node has discarded file writes or log lines of pods, which may well have succeeded.
func (s *Source) OutputWarnings(ctx context.Context, pods []*corev1.Pod) (warnings []string) {
	for _, p := range pods {
		if message := podstate.DiscardedWrites(p); message != "" {
			warnings = append(warnings, "pod "+p.Name+": "+message)
			break
		}
	}
	if len(pods) == 0 {
		return warnings
	}
	const reason = "LogsDropped"
	events, err := s.Client.CoreV1().Events(pods[0].Namespace).List(ctx, metav1.ListOptions{FieldSelector: "reason=" + reason})
	if err != nil {
		return warnings
	}
	for i := range events.Items {
		if e := &events.Items[i]; e.Reason == reason && slices.ContainsFunc(pods, func(p *corev1.Pod) bool { return p.UID == e.InvolvedObject.UID }) {
			return append(warnings, "pod "+e.InvolvedObject.Name+": "+e.Message)
		}
	}
	return warnings
}

// exitCodeOf returns the exit code that explains a finished run, or nil.
func exitCodeOf(state State, pods []*corev1.Pod) *int32 {
	if state == Succeeded && len(pods) > 0 {
		return new(int32)
	}
	if state == Failed {
		if d := diagnosis.OfPods(pods); d != nil {
			return d.ExitCode
		}
	}
	return nil
}
