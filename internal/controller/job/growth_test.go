// SPDX-License-Identifier: Apache-2.0

package job

import (
	"context"
	"fmt"
	"math"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/controller/reconciletest"
	"github.com/drover-dev/drover/internal/kubeclient/limiter"
)

// These tests check that the state of a Job does not grow with the number of events.

func (s *story) state() *jobState { return s.c.states.Get(s.cluster.FindJob("default", "j").UID) }

// churn edits a pod once a second, and returns the number of events that then wait for a sync.
func (s *story) churn(p *corev1.Pod, edit func(p *corev1.Pod, value map[string]string)) int {
	for i := range 100 {
		s.cluster.EditPod(p, func(p *corev1.Pod) { edit(p, map[string]string{"heartbeat": fmt.Sprint(i)}) })
		s.Pass(time.Second)
	}
	if s.state() == nil {
		return 0
	}
	return len(s.state().pending)
}

func TestIrrelevantPodUpdatesDoNotAccumulate(t *testing.T) {
	s := newStory(t, Config{})
	s.submit(withPods(1))
	s.Pass(time.Minute)
	syncs := s.Syncs
	if n := s.churn(s.firstPod(), func(p *corev1.Pod, v map[string]string) { p.Annotations = v }); n != 1 || s.Syncs != syncs {
		t.Errorf("%d events are kept after %d syncs, want the last one and no sync", n, s.Syncs-syncs)
	}
	s.finishAll(0)
	s.Settle()
	s.want(completeOnce)
}

func TestPodEventsDoNotAccumulateWithoutASuccessfulSync(t *testing.T) {
	for name, tc := range map[string]struct {
		job       func(*batchv1.Job)
		namespace string
	}{
		"the completion mode is unknown": {func(j *batchv1.Job) { j.Spec.CompletionMode = new(batchv1.CompletionMode("Future")) }, "default"},
		"the selector is invalid": {func(j *batchv1.Job) {
			j.Spec.Selector = &metav1.LabelSelector{MatchExpressions: []metav1.LabelSelectorRequirement{{Key: "a", Operator: "?"}}}
		}, "default"},
		"the pod is in another namespace": {func(*batchv1.Job) {}, "other"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStory(t, Config{})
			s.submit(tc.job)
			s.Pass(time.Minute)
			owner := metav1.NewControllerRef(s.cluster.FindJob("default", "j"), batchv1.SchemeGroupVersion.WithKind("Job"))
			p, err := s.cluster.PostPod(&corev1.Pod{
				ObjectMeta: metav1.ObjectMeta{Namespace: tc.namespace, Name: "p", OwnerReferences: []metav1.OwnerReference{*owner}},
			})
			reconciletest.Must(t, err)
			if n := s.churn(p, func(p *corev1.Pod, v map[string]string) { p.Labels = v }); n > 1 {
				t.Errorf("%d events are kept, want at most 1", n)
			}
		})
	}
}

// slowResponses is a jobAPI whose watch delivers a new pod before the response to its create.
type slowResponses struct {
	jobAPI

	w *world
}

func (a slowResponses) CreatePod(ctx context.Context, p *corev1.Pod) (*corev1.Pod, error) {
	defer a.w.deliverPods(math.MaxInt)
	return a.jobAPI.CreatePod(ctx, p)
}

func TestPodsThatTheWatchDeliversFirstAreForgotten(t *testing.T) {
	s := newStory(t, Config{})
	s.c.api = slowResponses{s.c.api, s.world}
	s.submit(func(j *batchv1.Job) { j.Spec.Completions = new(int32(100)) })
	for range 20 {
		s.finishAll(0)
		s.Pass(2 * time.Second)
	}
	if n := s.state().pods.Len(); n > 0 {
		t.Errorf("the add events of %d pods are still expected", n)
	}
}

func TestOnlyPodsWithAFinalizerTakeAPermitAfterTheJobIsGone(t *testing.T) {
	s := newStory(t, Config{})
	s.submit(withPods(20))
	s.Settle()
	for _, p := range s.activePods()[1:] {
		s.cluster.Finish(p, 0)
	}
	s.Pass(time.Minute)
	key := jobOrphanKey(s.cluster.FindJob("default", "j"))
	s.cluster.Remove("default", "j")
	s.deliverJobs(math.MaxInt)
	calls := 0
	reconciletest.Must(t, s.c.syncOrphans(limiter.Until(t.Context(), func() bool { calls++; return false }), key))
	if calls != 1 {
		t.Errorf("the batch has %d calls, want one for the pod that has the finalizer", calls)
	}
}
