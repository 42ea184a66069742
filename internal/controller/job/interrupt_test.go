// SPDX-License-Identifier: Apache-2.0

package job

import (
	"context"
	"math"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/job"
	"github.com/drover-dev/drover/internal/kubeclient/limiter"
)

// hookedAPI is a jobAPI that reports each write of a pod before it sends it.
type hookedAPI struct {
	jobAPI

	sending func(verb string)
}

func (a hookedAPI) CreatePod(ctx context.Context, p *corev1.Pod) (*corev1.Pod, error) {
	a.sending("create")
	return a.jobAPI.CreatePod(ctx, p)
}

func (a hookedAPI) DeletePod(ctx context.Context, namespace string, pod job.PodKey) error {
	a.sending("delete")
	return a.jobAPI.DeletePod(ctx, namespace, pod)
}

func (a hookedAPI) Untrack(ctx context.Context, namespace string, pod job.PodKey, resourceVersion string) error {
	a.sending("untrack")
	return a.jobAPI.Untrack(ctx, namespace, pod, resourceVersion)
}

// atTenth calls happen during the tenth write with that verb, and delivers the events of Jobs. It returns the verbs of all later writes.
func (s *story) atTenth(verb string, happen func()) *[]string {
	var later []string
	n := 0
	s.c.api = hookedAPI{s.c.api, func(v string) {
		if n >= 10 {
			later = append(later, v)
		} else if v == verb {
			if n++; n == 10 {
				happen()
				s.deliverJobs(math.MaxInt)
			}
		}
	}}
	return &later
}

// priorities is a queue that records the highest priority of the keys that were added without a delay.
type priorities struct {
	reconcile.Queue

	highest reconcile.Priority
}

func (q *priorities) AddWithPriority(key string, p reconcile.Priority, d time.Duration) {
	if d <= 0 {
		q.highest = min(q.highest, p)
	}
	q.Queue.AddWithPriority(key, p, d)
}

func (s *story) recordPriorities() *priorities {
	q := &priorities{s.c.queue, reconcile.Normal}
	s.c.queue = q
	return q
}

func TestCreationsEndWhenTheJobIsStopped(t *testing.T) {
	for name, stop := range map[string]func(s *story){
		"by a suspension":         func(s *story) { s.edit(func(j *batchv1.Job) { j.Spec.Suspend = new(true) }) },
		"by a lower parallelism":  func(s *story) { s.edit(func(j *batchv1.Job) { j.Spec.Parallelism = new(int32(5)) }) },
		"by its deletion":         func(s *story) { s.cluster.Remove("default", "j") },
		"by reaching its timeout": func(s *story) { s.SetTime(s.Clock.Now().Add(time.Hour)) },
	} {
		t.Run(name, func(t *testing.T) {
			s := newStory(t, Config{})
			s.atTenth("create", func() { stop(s) })
			s.submit(func(j *batchv1.Job) {
				withPods(100)(j)
				j.Spec.ActiveDeadlineSeconds = new(int64(3600))
			})
			s.Pass(time.Minute)
			s.wantPodsEver(10)
			s.CheckInvariants()
		})
	}
}

func TestOtherEditsDoNotInterruptCreations(t *testing.T) {
	s := newStory(t, Config{})
	s.atTenth("create", func() { s.edit(func(j *batchv1.Job) { j.Labels = map[string]string{"a": "b"} }) })
	s.submit(withPods(100))
	s.deliverJobs(1)
	s.Work(1)
	s.wantPodsEver(100)
}

func TestASuspensionPassesTheRemovalOfFinalizers(t *testing.T) {
	s := newStory(t, Config{})
	s.submit(withPods(101))
	s.Pass(time.Minute)
	for _, p := range s.activePods()[1:] {
		s.cluster.Finish(p, 0)
	}
	var queue *priorities
	later := s.atTenth("untrack", func() {
		queue = s.recordPriorities()
		s.edit(func(j *batchv1.Job) { j.Spec.Suspend = new(true) })
	})
	s.Pass(time.Minute)
	if len(*later) != 92 || (*later)[1] != "delete" { // the running pod loses its finalizer first
		t.Errorf("writes after the suspension: %v, want the deletion and then the other 90 finalizers", *later)
	}
	if queue.highest != reconcile.Urgent {
		t.Error("the suspension waits behind the statuses of other Jobs")
	}
	if status := s.cluster.FindJob("default", "j").Status; status.Succeeded != 100 || status.Failed != 0 {
		t.Errorf("the status is %s, want 100 successes and no failure", s.status("j"))
	}
	s.CheckInvariants()
}

// classRecorder is a jobAPI that records whether a status was written in another class than its usual one.
type classRecorder struct {
	jobAPI

	hurried bool
}

func (a *classRecorder) StoreStatus(ctx context.Context, j *batchv1.Job, before *batchv1.JobStatus) (string, error) {
	a.hurried = a.hurried || limiter.HasClass(ctx)
	return a.jobAPI.StoreStatus(ctx, j, before)
}

func TestOnlyTheFirstReadinessOfASubmittedJobIsUrgent(t *testing.T) {
	for name, tc := range map[string]struct {
		before func(s *story)
		want   reconcile.Priority
	}{
		"its only pod":      {func(s *story) { s.submit(withPods(1)) }, reconcile.Urgent},
		"one of three pods": {func(s *story) { s.submit(withPods(3)) }, reconcile.Normal},
		"a later pod": {func(s *story) {
			s.submit(func(j *batchv1.Job) { j.Spec.Completions = new(int32(2)) })
			s.Settle()
			s.finishAll(0)
		}, reconcile.Normal},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStory(t, Config{})
			tc.before(s)
			s.Pass(time.Minute)
			queue, api := s.recordPriorities(), &classRecorder{jobAPI: s.c.api}
			s.c.api = api
			s.cluster.Start(s.firstPod(), true)
			if s.Pass(time.Minute); queue.highest != tc.want || api.hurried != (tc.want == reconcile.Urgent) {
				t.Errorf("the priority is %d, want %d; the status was written with the starts: %t", queue.highest, tc.want, api.hurried)
			}
		})
	}
}
