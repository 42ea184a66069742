// SPDX-License-Identifier: Apache-2.0

package vcjob

import (
	"slices"
	"testing"
	"time"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
)

// launch submits a Job and admits it, so that its pods are created.
func (w *vcWorld) launch(changes ...func(*batch.Job)) {
	w.submit(vcJob(changes...))
	w.settle()
	w.admit()
	w.settle()
}

func TestAOnePodJobShowsEveryPhaseInThreeWrites(t *testing.T) {
	for _, runs := range []time.Duration{0, 5 * time.Second} {
		w := newVCWorld(t, Config{})
		w.launch(vcTask("t", 1), func(j *batch.Job) { j.Spec.Plugins = map[string][]string{"svc": {}} })
		w.startAll()
		if runs > 0 { // otherwise the controller never sees the pod running
			w.pass(runs)
		}
		w.cluster.Finish(w.mustPod("t", 0), 0)
		w.settle()
		if w.phase() != batch.Completed || w.groups() != 0 {
			t.Errorf("the Job is %s with %d PodGroups, want Completed with none at once", w.phase(), w.groups())
		}
		w.pass(time.Minute)
		var seen []batch.JobPhase
		for _, m := range w.cluster.Messages(0) {
			if j, ok := m.Object.(*batch.Job); ok {
				seen = append(seen, j.Status.State.Phase)
			}
		}
		if want := []batch.JobPhase{"", batch.Pending, batch.Running, batch.Completed}; !slices.Equal(seen, want) {
			t.Errorf("pod runs %v: a watcher sees %q, want %q", runs, seen, want)
		}
	}
}

func TestCountersWaitAtMostASecondAndTheLastStartNotAtAll(t *testing.T) {
	w := newVCWorld(t, Config{})
	w.launch(vcTask("t", 3), func(j *batch.Job) { j.Spec.MinAvailable = 1 })
	if w.pass(time.Second); w.job().Status.Pending != 3 {
		t.Errorf("after a second: %s", vcStatusLine(w.job()))
	}
	w.cluster.Start(w.mustPod("t", 0), true)
	w.settle()
	w.startAll()
	if w.settle(); w.job().Status.Running != 3 {
		t.Errorf("when all pods run: %s", vcStatusLine(w.job()))
	}
}
