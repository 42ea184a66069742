// SPDX-License-Identifier: Apache-2.0

package job

import (
	"fmt"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// BenchmarkIndexedJob runs an Indexed Job through the decisions alone. Finished pods stay in the tracker, so the time per pod shows
// whether a sync visits them.
func BenchmarkIndexedJob(b *testing.B) {
	for _, indexes := range []int32{5_000, 50_000} {
		b.Run(fmt.Sprint(indexes), func(b *testing.B) {
			for b.Loop() {
				runIndexed(b, indexes)
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/float64(indexes), "ns/pod")
		})
	}
}

// runIndexed lets 50 of 2,000 active pods succeed between two syncs.
func runIndexed(tb testing.TB, indexes int32) {
	tb.Helper()
	must := func(err error) {
		if err != nil {
			tb.Fatal(err)
		}
	}
	labels := map[string]string{batchv1.ControllerUidLabel: "uid"}
	j := &batchv1.Job{ObjectMeta: metav1.ObjectMeta{Name: "j", UID: "uid"}, Spec: batchv1.JobSpec{
		CompletionMode: new(batchv1.IndexedCompletion), Completions: &indexes, Parallelism: new(int32(2000)),
		Selector: &metav1.LabelSelector{MatchLabels: labels}, Template: corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Labels: labels}},
	}}
	tracker, err := NewPodTracker(j)
	must(err)
	o := Observed{Job: j, Pods: tracker, Now: time.Unix(1e9, 0), Settled: true, Options: DefaultOptions()}
	var active []*corev1.Pod
	for Finished(j) == nil {
		tracker.Fold()
		for _, c := range Decide(o).Create {
			p, err := NewPod(j, c)
			must(err)
			p.UID, p.Status.Phase = types.UID(p.Name), corev1.PodPending
			tracker.Observe(p)
			active = append(active, p)
		}
		a := Account(o)
		if a.Status != nil {
			j.Status = *a.Status
			must(tracker.Follow(j))
		}
		for _, u := range a.Untrack {
			tracker.MarkUntracked(u.Pod.UID)
		}
		for range min(50, len(active)) {
			done := *active[0]
			done.Status.Phase, active = corev1.PodSucceeded, active[1:]
			tracker.Observe(&done)
		}
	}
	if j.Status.Succeeded != indexes {
		tb.Fatalf("%d of %d indexes have succeeded", j.Status.Succeeded, indexes)
	}
}
