// SPDX-License-Identifier: Apache-2.0

package vcjob

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
)

func TestRespectMinimum(t *testing.T) {
	job := func(p batch.LifecyclePolicy, more ...func(*batch.Job)) *scene {
		s := newScene(batch.Running, append(more, task("t", 3, atLeast(2)), policies(p))...)
		s.o.Job.Annotations = map[string]string{RespectMinimumKey: "true"}
		return s
	}
	pods := func(s *scene, phases ...corev1.PodPhase) *scene {
		for i, phase := range phases {
			s.pod("t", i, phase)
		}
		return s
	}
	evicted := func(o *Observed) { o.Gone = []Gone{{Task: "t", Index: 2, Version: 1, At: testNow}} }
	restart := on("PodFailed", "RestartJob")
	for name, tc := range map[string]struct {
		s    *scene
		want string
	}{
		"a failed pod is replaced":           {pods(job(restart), "Running", "Running", "Failed"), "delete:j-t-2"},
		"exit codes count as failures":       {pods(job(onCode(3, "TerminateJob")), "Running", "Succeeded", "Failed"), "delete:j-t-2"},
		"an evicted pod is replaced":         {pods(job(on("*", "AbortJob")), "Running", "Running").with(evicted), "create:j-t-2"},
		"below the minimum the policy fires": {pods(job(restart), "Running", "Failed", "Failed"), "Restarting v2 r1"},
		"pending pods are not healthy":       {pods(job(restart), "Running", "Pending", "Failed"), "Restarting v2 r1"},
		"workers do not replace a master":    {pods(job(restart, task("m", 1)), "Running", "Running", "Running").pod("m", 0, "Failed"), "Restarting v2 r1"},
		"the last pod is not replaced":       {pods(job(restart), "Succeeded", "Succeeded", "Failed"), "Completed v1 r0"},
		"narrower actions are unaffected":    {pods(job(on("PodFailed", "RestartPod")), "Running", "Running", "Failed"), "mark:j-t-2(1/pod) Restarting v1 r1"},
		"Commands are unaffected":            {pods(job(restart), "Running", "Running", "Running").with(command("AbortJob")), "Aborting v2 r0"},
		"it is off by default":               {pods(job(restart), "Running", "Running", "Failed").with(func(o *Observed) { o.Job.Annotations = nil }), "Restarting v2 r1"},
	} {
		if got := line(Decide(tc.s.o)); got != tc.want {
			t.Errorf("%s: plan %q, want %q", name, got, tc.want)
		}
	}
}

func TestInvalidOptInValuesAreReported(t *testing.T) {
	s := newScene(batch.Pending, task("t", 1))
	s.o.Job.Annotations = map[string]string{RespectMinimumKey: "yes", TTLWhenAbortedKey: "false"}
	if events := Decide(s.o).Events; len(events) != 1 || events[0].Reason != ReasonInvalidAnnotation {
		t.Errorf("events %v, want one InvalidAnnotation", events)
	}
}

func TestUnknownAnnotationsAreReported(t *testing.T) {
	s := newScene(batch.Pending, task("t", 1))
	s.o.Job.Annotations = map[string]string{"drover.dev/respect-minimun": "true", "drover.dev/notify": "ops"}
	want := "annotation drover.dev/respect-minimun is ignored: Volcano Jobs have no such annotation; did you mean drover.dev/respect-minimum?"
	if events := Decide(s.o).Events; len(events) != 1 || events[0].Message != want {
		t.Errorf("events %v, want %q", events, want)
	}
}

func TestPodsInheritTheLogRetentionOfTheirJob(t *testing.T) {
	const key = "drover.dev/retain-failed-logs"
	j := newJob(task("t", 1))
	j.Annotations = map[string]string{key: "false"}
	builder, err := NewBuilder(j, false)
	if err != nil {
		t.Fatal(err)
	}
	p, err := builder.Pod(Creation{})
	if err != nil {
		t.Fatal(err)
	}
	if got := p.Annotations[key]; got != "false" {
		t.Errorf("%s is %q, want false", key, got)
	}
}
