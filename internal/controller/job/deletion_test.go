// SPDX-License-Identifier: Apache-2.0

package job

import (
	"math"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/drover-dev/drover/internal/testutil/simulate"
)

// passWithoutJobEvents lets time pass while only the pod watch works.
func (s *story) passWithoutJobEvents(d time.Duration) {
	for end := s.Clock.Now().Add(d); s.Clock.Now().Before(end); s.SetTime(s.Clock.Now().Add(time.Second)) {
		s.deliverPods(math.MaxInt)
		s.Work(100)
	}
}

func TestADeletedJobGetsNoPodWhileTheJobWatchLags(t *testing.T) {
	for name, remove := range map[string]func(c *simulate.Cluster){
		"in the background": func(c *simulate.Cluster) { c.Remove("default", "j") },
		"in the foreground": func(c *simulate.Cluster) { c.RemoveForeground("default", "j") },
	} {
		t.Run(name, func(t *testing.T) {
			s := newStory(t, Config{})
			s.submit(withPods(1))
			s.Pass(time.Minute)
			pod := s.activePods()[0]
			s.cluster.Bind(pod)
			s.cluster.Start(pod, true)
			s.cluster.EditPod(pod, func(p *corev1.Pod) { p.Finalizers = nil }) // so the replacement needs no status write, and no backoff
			s.Pass(time.Minute)

			remove(s.cluster)
			s.cluster.CollectGarbage()
			s.passWithoutJobEvents(time.Minute)
			s.cluster.Finish(pod, 143)
			s.passWithoutJobEvents(time.Minute)
			s.wantPodsEver(1)
		})
	}
}

func TestAJobThatThisProcessHasDeletedGetsNoFirstPod(t *testing.T) {
	s := newStory(t, Config{})
	s.submit(withPods(1))
	s.deliverJobs(math.MaxInt)
	s.c.deleted.Request(s.cluster.FindJob("default", "j").UID)
	s.cluster.Remove("default", "j")
	s.passWithoutJobEvents(time.Minute)
	s.wantPodsEver(0)
}

func TestADeletionEndsASeriesOfCreates(t *testing.T) {
	s := newStory(t, Config{})
	s.submit(withPods(20))
	uid := s.cluster.FindJob("default", "j").UID
	s.cluster.PodWebhook = func(*corev1.Pod) error {
		s.c.deleted.Request(uid)
		s.cluster.Remove("default", "j")
		return nil
	}
	s.deliverJobs(math.MaxInt)
	s.passWithoutJobEvents(time.Minute)
	s.wantPodsEver(1) // the one that was being created
}

func TestAJobWhoseDeletionWasRejectedGetsItsPods(t *testing.T) {
	s := newStory(t, Config{})
	s.submit(withPods(3))
	s.c.deleted.Request(s.cluster.FindJob("default", "j").UID)
	s.Pass(time.Minute)
	s.wantPodsEver(3)
}

func TestAJobWhosePodsFinishIsNeverRead(t *testing.T) {
	s := newStory(t, Config{})
	s.submit(func(j *batchv1.Job) { j.Spec.Completions = new(int32(3)) })
	for range 4 {
		s.Pass(time.Minute)
		s.finishAll(0)
	}
	s.wantPodsEver(3)
	if n := s.cluster.Requests()["GET job"]; n != 0 {
		t.Errorf("the Job was read %d times", n)
	}
}
