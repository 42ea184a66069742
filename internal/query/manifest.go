// SPDX-License-Identifier: Apache-2.0

package query

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/yaml"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/archive"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/diagnosis"
	"github.com/drover-dev/drover/internal/query/workload"
)

const (
	maxEvents = 50
	// maxPodsWithEvents limits the requests for a run's events.
	maxPodsWithEvents = 3
)

// manifestOf returns w as YAML, redacted as in the archive, so that a live run shows no more than a deleted one.
func manifestOf(w *Workload) (string, error) {
	object := archive.Sanitize(w.Object).(workload.Object)
	object.GetObjectKind().SetGroupVersionKind(workload.Lookup(w.Kind).GroupVersionKind)
	delete(object.GetAnnotations(), spec.LedgerAnnotation) // the page shows it as the list of runs
	data, err := yaml.Marshal(object)
	if err != nil {
		return "", fmt.Errorf("encoding its manifest: %w", err)
	}
	return string(data), nil
}

func containersOf(object runtime.Object) []Container {
	containers := []Container{}
	add := func(prefix string, spec *corev1.PodSpec) {
		for i, c := range slices.Concat(spec.InitContainers, spec.Containers) {
			containers = append(containers, Container{
				Name: prefix + c.Name, Image: c.Image, Command: slices.Concat(c.Command, c.Args), Init: i < len(spec.InitContainers),
			})
		}
	}
	var tasks []batch.TaskSpec
	switch o := object.(type) {
	case *batchv1.Job:
		add("", &o.Spec.Template.Spec)
	case *batchv1.CronJob:
		add("", &o.Spec.JobTemplate.Spec.Template.Spec)
	case *batch.Job:
		tasks = o.Spec.Tasks
	case *batch.CronJob:
		tasks = o.Spec.JobTemplate.Spec.Tasks
	}
	for i := range tasks {
		add(tasks[i].Name+"/", &tasks[i].Template.Spec)
	}
	return containers
}

// podsWithEvents selects the pod at fault and the newest ones.
func podsWithEvents(d *diagnosis.Diagnosis, pods []*corev1.Pod) (uids []types.UID) {
	if d != nil && d.PodUID != "" {
		uids = append(uids, d.PodUID)
	}
	slices.SortFunc(pods, func(a, b *corev1.Pod) int { return workload.Older(b, a) })
	for _, p := range pods {
		if len(uids) < maxPodsWithEvents && !slices.Contains(uids, p.UID) {
			uids = append(uids, p.UID)
		}
	}
	return uids
}

// listEvents returns the newest events of w and of the given pods, and the number of all. It omits those that cannot be listed.
func (s *Source) listEvents(ctx context.Context, w *Workload, pods []types.UID) (events []Event, total int) {
	var live []corev1.Event
	for _, uid := range append(pods, w.Object.GetUID()) {
		list, err := s.Client.CoreV1().Events(w.Namespace).List(ctx, metav1.ListOptions{FieldSelector: "involvedObject.uid=" + string(uid)})
		if err != nil {
			break
		}
		for _, e := range slices.Backward(list.Items) { // names end with the time, which orders the events of one second
			if e.InvolvedObject.UID == uid {
				live = append(live, e)
			}
		}
	}
	for _, e := range s.withArchivedWarnings(ctx, w, live) {
		events = append(events, eventOf(&e))
	}
	slices.SortStableFunc(events, func(a, b Event) int { return b.Time.Compare(a.Time) })
	return page(events, 0, maxEvents), len(events)
}

func eventOf(e *corev1.Event) Event {
	event := Event{
		Time: cmp.Or(e.LastTimestamp.Time, e.EventTime.Time, e.CreationTimestamp.Time), Warning: e.Type == corev1.EventTypeWarning,
		Object: strings.ToLower(e.InvolvedObject.Kind) + "/" + e.InvolvedObject.Name, Reason: e.Reason, Message: e.Message, Count: max(1, e.Count),
	}
	if e.Series != nil {
		event.Time, event.Count = e.Series.LastObservedTime.Time, e.Series.Count
	}
	return event
}
