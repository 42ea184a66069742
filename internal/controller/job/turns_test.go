// SPDX-License-Identifier: Apache-2.0

package job

import (
	"math"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/drover-dev/drover/internal/core/job"
)

// syncWhileBusy delivers all events, and runs a few syncs that get no turn for a status.
func (s *story) syncWhileBusy() {
	s.Busy = func() bool { return true }
	defer func() { s.Busy = nil }()
	s.deliverJobs(math.MaxInt)
	s.deliverPods(math.MaxInt)
	s.SetTime(s.Clock.Now().Add(2 * time.Second))
	s.Work(5)
}

func TestOnlyASuccessWithoutADeadlineIsPostponed(t *testing.T) {
	for name, deadline := range map[string]*int64{"without a deadline": nil, "with a deadline": new(int64(60))} {
		t.Run(name, func(t *testing.T) {
			s := newStory(t, Config{})
			s.submit(func(j *batchv1.Job) { j.Spec.ActiveDeadlineSeconds = deadline })
			s.Pass(50 * time.Second)
			s.cluster.Finish(s.firstPod(), 0)
			s.syncWhileBusy()
			if postponed := job.Finished(s.cluster.FindJob("default", "j")) == nil; postponed != (deadline == nil) {
				t.Errorf("postponed: %t", postponed)
			}
			s.SetTime(s.Clock.Now().Add(time.Minute))
			s.Settle()
			if end := job.Finished(s.cluster.FindJob("default", "j")); end == nil || end.Type != batchv1.JobComplete {
				t.Errorf("a Job that succeeded in time is %s", s.status("j"))
			}
			s.CheckInvariants()
		})
	}
}

func TestASuspensionIsNotPostponed(t *testing.T) {
	s := newStory(t, Config{})
	s.submit(withPods(2))
	s.Pass(time.Minute)
	s.edit(func(j *batchv1.Job) { j.Spec.Suspend = new(true) })
	s.syncWhileBusy()
	if status := s.cluster.FindJob("default", "j").Status; len(status.Conditions) != 1 || status.Active != 0 {
		t.Errorf("the suspended Job is %s", s.status("j"))
	}
}
