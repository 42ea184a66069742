// SPDX-License-Identifier: Apache-2.0

package vcjob

import (
	"math"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/bus"
	"github.com/drover-dev/drover/internal/controller/reconciletest"
)

// Regression tests for caches that lag each other, and for owner references that any user can write.

// lateIndexer runs a hook once, right after a list is read.
type lateIndexer struct {
	cache.Indexer
	after func()
}

func (l *lateIndexer) ByIndex(name, value string) ([]any, error) {
	found, err := l.Indexer.ByIndex(name, value)
	if f := l.after; f != nil {
		l.after = nil
		f()
	}
	return found, err
}

func TestPodAddedDuringSyncIsNotTreatedAsEvicted(t *testing.T) {
	w := newVCWorld(t, Config{})
	w.submit(vcJob(vcTask("t", 2), vcPolicy(batch.PodEvictedEvent, batch.RestartJobAction)))
	w.settle()
	w.admit()
	late := &lateIndexer{Indexer: w.c.pods}
	var seen func()
	seen = func() {
		late.after = seen
		if len(w.cluster.Pods()) > 0 { // the pods exist, but are missing from this list
			late.after = nil
			w.deliverPods(math.MaxInt)
		}
	}
	late.after = seen
	w.c.pods = late
	w.settle()
	w.startAll()
	w.pass(time.Second)
	if n := w.job().Status.RetryCount; late.after != nil || n != 0 || w.phase() != batch.Running {
		t.Errorf("nobody has deleted a pod, and the Job is %s after %d restarts", w.phase(), n)
	}
}

func TestCommandForRecreatedJobWaitsForTheCache(t *testing.T) {
	w := newVCWorld(t, Config{})
	start := func() {
		w.submit(vcJob(vcTask("t", 1)))
		w.settle()
		w.admit()
		w.settle()
		w.startAll()
		w.settle()
	}
	start()
	w.cluster.Remove(w.job())
	w.submit(vcJob(vcTask("t", 1)))
	w.command("stop", batch.AbortJobAction)
	for _, m := range w.cluster.Messages(w.seen) {
		if _, ok := m.Object.(*bus.Command); ok { // their watch is ahead of that of Jobs
			w.message(m)
		}
	}
	w.work(5)
	w.pass(time.Minute)
	w.kubelet()
	w.pass(time.Minute)
	if w.phase() != batch.Aborted {
		t.Errorf("the new Job was to be aborted, and is %s", w.phase())
	}
}

func TestPodsInOtherNamespacesDoNotRestartAJob(t *testing.T) {
	w := newVCWorld(t, Config{})
	w.submit(vcJob(vcTask("t", 1), vcPolicy(batch.PodEvictedEvent, batch.RestartJobAction), vcPolicy(batch.PodFailedEvent, batch.RestartJobAction)))
	w.settle()
	w.admit()
	w.settle()
	w.startAll()
	w.settle()
	foreign := w.mustPod("t", 0).DeepCopy()
	foreign.Namespace, foreign.Name, foreign.UID, foreign.ResourceVersion = "other", "p", "foreign", ""
	foreign, err := w.cluster.PostPod(foreign)
	reconciletest.Must(t, err)
	w.settle()
	w.cluster.Finish(foreign, 1)
	w.edit(func(j *batch.Job) { j.Annotations = map[string]string{"look": "again"} })
	w.settle()
	w.cluster.EvictPod(foreign, 0)
	w.pass(time.Minute)
	if n := w.job().Status.RetryCount; n != 0 || w.phase() != batch.Running || w.job().Status.Failed != 0 {
		t.Errorf("a pod of another namespace has failed and gone, and the Job is %s after %d restarts", w.phase(), n)
	}
}

// deleteTogether deletes pods as another client would. The first delete event arrives before the sync, and the others
// just after the sync has listed the pods.
func (w *vcWorld) deleteTogether(pods ...*corev1.Pod) {
	w.t.Helper()
	for _, p := range pods {
		w.cluster.EvictPod(p, 0)
	}
	w.settle()
	w.kubelet()
	for _, ch := range w.cluster.Changes(w.seenPods) {
		w.seenPods = ch.Version
		w.podMessage(ch)
		if ch.Deleted {
			break
		}
	}
	all := w.c.pods
	w.c.pods = &lateIndexer{Indexer: all, after: func() { w.deliverPods(math.MaxInt) }}
	w.settle()
	w.c.pods = all
}

func (w *vcWorld) running(j *batch.Job) {
	w.t.Helper()
	w.submit(j)
	w.settle()
	w.admit()
	w.settle()
	w.startAll()
	w.settle()
	if w.phase() != batch.Running {
		w.t.Fatalf("the Job is %s", w.phase())
	}
}

func TestSimultaneousEvictionsAreHandled(t *testing.T) {
	w := newVCWorld(t, Config{})
	terminate := func(s *batch.TaskSpec) {
		s.Policies = []batch.LifecyclePolicy{{Event: batch.PodEvictedEvent, Action: batch.TerminateJobAction}}
	}
	w.running(vcJob(vcTask("m", 1, terminate), vcTask("w", 2)))
	w.deleteTogether(w.mustPod("w", 0), w.mustPod("w", 1), w.mustPod("m", 0))
	w.kubelet()
	w.pass(time.Minute)
	if w.phase() != batch.Terminated {
		t.Errorf("the master was evicted, and the Job is %s", w.phase())
	}
}

func TestEachTaskThatLosesAPodRestarts(t *testing.T) {
	w := newVCWorld(t, Config{})
	w.running(vcJob(vcTask("a", 2), vcTask("b", 2), vcPolicy(batch.PodEvictedEvent, batch.RestartTaskAction)))
	old := map[types.UID]bool{w.mustPod("a", 1).UID: true, w.mustPod("b", 1).UID: true}
	w.deleteTogether(w.mustPod("a", 0), w.mustPod("b", 0))
	for range 5 {
		w.kubelet()
		w.pass(time.Minute)
	}
	for _, p := range w.cluster.Pods() {
		if old[p.UID] {
			t.Errorf("pod %s was not restarted with its task", p.Name)
		}
	}
	if n := w.job().Status.RetryCount; n != 1 || len(w.cluster.Pods()) != 4 {
		t.Errorf("%d pods after %d retries, want 4 after one", len(w.cluster.Pods()), n)
	}
}

func TestDelayedActionFiresWhileAnotherTaskRestarts(t *testing.T) {
	w := newVCWorld(t, Config{})
	on := func(action batch.Action, after time.Duration) func(*batch.TaskSpec) {
		return func(s *batch.TaskSpec) {
			s.Policies = []batch.LifecyclePolicy{{Event: batch.PodEvictedEvent, Action: action}}
			if after > 0 {
				s.Policies[0].Timeout = &metav1.Duration{Duration: after}
			}
		}
	}
	w.running(vcJob(vcTask("a", 2, on(batch.RestartTaskAction, 0)), vcTask("b", 1, on(batch.TerminateJobAction, 5*time.Second))))
	w.deleteTogether(w.mustPod("b", 0), w.mustPod("a", 0)) // the new pod of b does not start
	w.pass(2 * time.Second)
	if n := w.job().Status.RetryCount; n != 1 {
		t.Errorf("%d restarts of a task that has lost a pod", n)
	}
	w.pass(time.Minute)
	w.kubelet()
	w.pass(time.Minute)
	if w.phase() != batch.Terminated {
		t.Errorf("the Job is %s after the timeout", w.phase())
	}
}
