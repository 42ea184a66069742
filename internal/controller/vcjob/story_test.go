// SPDX-License-Identifier: Apache-2.0

package vcjob

import (
	"fmt"
	"maps"
	"math"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/controller/reconciletest"
	"github.com/drover-dev/drover/internal/testutil/simulate"
)

// vcJob returns a Job with the given changes.
func vcJob(changes ...func(*batch.Job)) *batch.Job {
	j := &batch.Job{}
	for _, change := range changes {
		change(j)
	}
	return j
}

func vcTask(name string, replicas int32, changes ...func(*batch.TaskSpec)) func(*batch.Job) {
	return func(j *batch.Job) {
		t := batch.TaskSpec{Name: name, Replicas: replicas}
		t.Template.Spec.Containers = []corev1.Container{{Name: "main", Image: "busybox"}}
		for _, change := range changes {
			change(&t)
		}
		j.Spec.Tasks = append(j.Spec.Tasks, t)
	}
}

func vcPolicy(event batch.Event, action batch.Action) func(*batch.Job) {
	return func(j *batch.Job) {
		j.Spec.Policies = append(j.Spec.Policies, batch.LifecyclePolicy{Event: event, Action: action})
	}
}

func vcDelayed(event batch.Event, action batch.Action, d time.Duration) func(*batch.Job) {
	return func(j *batch.Job) {
		j.Spec.Policies = append(j.Spec.Policies, batch.LifecyclePolicy{Event: event, Action: action, Timeout: &metav1.Duration{Duration: d}})
	}
}

func TestVCStoryLifecycle(t *testing.T) {
	w := newVCWorld(t, Config{})
	w.turn("a Job of two pods with the plugins env and svc is submitted", func() {
		w.submit(vcJob(vcTask("t", 2), func(j *batch.Job) { j.Spec.Plugins = map[string][]string{"env": {}, "svc": {}} }))
	})
	w.after(4 * time.Second)
	w.turn("the scheduler admits its PodGroup", w.admit)
	w.turn("both pods run", w.startAll)
	w.turn("one succeeds", func() { w.cluster.Finish(w.mustPod("t", 0), 0) })
	w.after(time.Second)
	w.turn("the other one succeeds", func() { w.cluster.Finish(w.mustPod("t", 1), 0) })
	w.after(time.Minute)
	w.end()
}

func TestVCStoryRestartJobUntilRetriesAreUsedUp(t *testing.T) {
	w := newVCWorld(t, Config{})
	w.turn("a Job is submitted that restarts when a pod fails, maxRetry 2", func() {
		w.submit(vcJob(vcTask("bad", 1), vcTask("good", 1), vcPolicy("PodFailed", "RestartJob"), func(j *batch.Job) { j.Spec.MaxRetry = 2 }))
	})
	w.turn("admitted", w.admit)
	w.turn("both run", w.startAll)
	w.turn("bad fails", func() { w.cluster.Finish(w.mustPod("bad", 0), 3) })
	w.turn("the good one has ended", w.kubelet)
	w.turn("admitted", w.admit)
	w.turn("both run", w.startAll)
	w.turn("bad fails again", func() { w.cluster.Finish(w.mustPod("bad", 0), 3) })
	w.turn("the good one has ended", w.kubelet)
	w.after(time.Minute)
	w.end()
}

func TestVCStoryRestartPod(t *testing.T) {
	w := newVCWorld(t, Config{})
	w.turn("a Job of three pods, two needed, that restarts pods which fail", func() {
		w.submit(vcJob(vcTask("t", 3), vcPolicy("PodFailed", "RestartPod"), func(j *batch.Job) {
			j.Spec.Plugins = map[string][]string{"svc": {}}
		}))
	})
	w.turn("admitted", w.admit)
	w.turn("all run", w.startAll)
	w.turn("t-1 fails", func() { w.cluster.Finish(w.mustPod("t", 1), 1) })
	w.turn("the new pod runs", w.startAll)
	w.after(time.Second)
	w.end()
}

func TestVCStoryAbortAndResume(t *testing.T) {
	w := newVCWorld(t, Config{})
	w.turn("a Job of two pods", func() { w.submit(vcJob(vcTask("t", 2))) })
	w.turn("admitted", w.admit)
	w.turn("all run", w.startAll)
	w.turn("one succeeds", func() { w.cluster.Finish(w.mustPod("t", 0), 0) })
	w.turn("AbortJob is issued", func() { w.command("stop", "AbortJob") })
	w.turn("the pod has ended", w.kubelet)
	w.after(time.Second)
	w.turn("ResumeJob is issued", func() { w.command("go", "ResumeJob") })
	w.turn("admitted", w.admit)
	w.turn("the new pod runs", w.startAll)
	w.turn("and succeeds", func() { w.cluster.Finish(w.mustPod("t", 1), 0) })
	w.end()
}

func TestVCStoryDelayedActions(t *testing.T) {
	w := newVCWorld(t, Config{})
	w.turn("a Job whose pods may wait for ten seconds", func() {
		w.submit(vcJob(vcTask("t", 2, func(t *batch.TaskSpec) { t.MinAvailable = ptr.To[int32](1) }), vcDelayed("PodPending", "RestartPod", 10*time.Second)))
	})
	w.turn("admitted", w.admit)
	w.turn("t-0 runs", func() { w.cluster.Start(w.mustPod("t", 0), true) })
	w.after(6 * time.Second)
	w.turn("the controller starts again", w.start)
	w.after(3 * time.Second)
	w.after(4 * time.Second)
	w.turn("the new t-1 runs", w.startAll)
	w.after(20 * time.Second)
	w.end()
}

func TestVCStoryQuota(t *testing.T) {
	w := newVCWorld(t, Config{})
	w.cluster.Quota = 1
	w.turn("a Job of two pods in a namespace with room for one", func() { w.submit(vcJob(vcTask("t", 2))) })
	w.turn("admitted", w.admit)
	w.after(10 * time.Second)
	w.turn("ten minutes later there is room", func() { w.pass(10 * time.Minute); w.cluster.Quota = 2 })
	w.after(time.Minute)
	w.turn("both run", w.startAll)
	w.end()
}

func TestVCStoryPodWebhookDown(t *testing.T) {
	w := newVCWorld(t, Config{})
	w.cluster.PodWebhookDown = true
	w.turn("a Job while nobody answers for the webhook of pods", func() { w.submit(vcJob(vcTask("t", 1))) })
	w.turn("admitted", w.admit)
	w.after(10 * time.Second)
	w.turn("ten minutes later somebody does", func() { w.pass(10 * time.Minute); w.cluster.PodWebhookDown = false })
	w.after(time.Minute)
	w.turn("it runs", w.startAll)
	w.end()
}

func TestVCStoryScaling(t *testing.T) {
	w := newVCWorld(t, Config{})
	w.turn("a Job of two pods that restarts when a pod is evicted", func() {
		w.submit(vcJob(vcTask("t", 2), vcPolicy("PodEvicted", "RestartJob"), func(j *batch.Job) { j.Spec.Plugins = map[string][]string{"svc": {}} }))
	})
	w.turn("admitted", w.admit)
	w.turn("both run", w.startAll)
	w.turn("it grows to three", func() {
		w.edit(func(j *batch.Job) {
			j.Spec.MinAvailable, j.Spec.Tasks[0].Replicas, j.Spec.Tasks[0].MinAvailable = 3, 3, ptr.To[int32](3)
		})
	})
	w.turn("the third runs", w.startAll)
	w.turn("it shrinks to none", func() {
		w.edit(func(j *batch.Job) {
			j.Spec.MinAvailable, j.Spec.Tasks[0].Replicas, j.Spec.Tasks[0].MinAvailable = 0, 0, ptr.To[int32](0)
		})
	})
	w.turn("the pods have ended", w.kubelet)
	w.after(4 * time.Second)
	w.end()
}

func TestVCStoryDependencies(t *testing.T) {
	w := newVCWorld(t, Config{})
	w.turn("train waits for prep", func() {
		w.submit(vcJob(vcTask("prep", 1), vcTask("train", 2, func(t *batch.TaskSpec) { t.DependsOn = &batch.DependsOn{Name: []string{"prep"}} }),
			func(j *batch.Job) { j.Spec.MinAvailable = 1 }))
	})
	w.turn("admitted", w.admit)
	w.after(4 * time.Second)
	w.turn("prep succeeds", func() { w.cluster.Finish(w.mustPod("prep", 0), 0) })
	w.turn("train runs", w.startAll)
	w.end()
}

func TestOversizedJobIsReportedAndSkipped(t *testing.T) {
	w := newVCWorld(t, Config{})
	j := vcJob(vcTask("t", math.MaxInt32), func(j *batch.Job) { j.Spec.Plugins = map[string][]string{"svc": {}} })
	j.Namespace, j.Name = "default", "j"
	simulate.Add(w.cluster, j)
	w.settle()
	if want := "j Warning FailedCreate: The job exceeds the limit of 1000000 pods"; len(w.events) != 1 || w.events[0] != want {
		t.Errorf("events %q, want %q", w.events, want)
	}
	if w.phase() != "" || len(w.cluster.Pods()) > 0 {
		t.Errorf("the Job is %q with %d pods", w.phase(), len(w.cluster.Pods()))
	}
}

func TestDeletedObjectsAreRecreatedBeforeTheNextPod(t *testing.T) {
	w := newVCWorld(t, Config{})
	w.submit(vcJob(vcTask("t", 2), func(j *batch.Job) { j.Spec.Plugins = map[string][]string{"svc": {}} }))
	w.settle()
	w.admit()
	w.settle()
	w.startAll()
	w.settle()
	for _, o := range simulate.All[*corev1.ConfigMap](w.cluster) {
		reconciletest.Must(t, w.cluster.DeleteObject(o, o.UID))
	}
	for _, o := range simulate.All[*corev1.Service](w.cluster) {
		reconciletest.Must(t, w.cluster.DeleteObject(o, o.UID))
	}
	w.cluster.EvictPod(w.mustPod("t", 0), 0)
	w.kubelet()
	w.pass(time.Second)
	configs, services := len(simulate.All[*corev1.ConfigMap](w.cluster)), len(simulate.All[*corev1.Service](w.cluster))
	if w.pod("t", 0) == nil || configs != 1 || services != 1 {
		t.Errorf("there are %d ConfigMaps, %d Services and the pods %v", configs, services, w.podNames())
	}
	w.checkInvariants()
}

// After a relist, delete events arrive after the cache has dropped the pods, and carry their last known state.
func TestRestartIsNotTreatedAsEvictionAfterRelist(t *testing.T) {
	w := newVCWorld(t, Config{})
	w.submit(vcJob(vcTask("t", 2), vcPolicy("PodFailed", "RestartTask"), vcPolicy("PodEvicted", "AbortJob")))
	w.settle()
	w.admit()
	w.settle()
	w.startAll()
	w.settle()
	w.cluster.Finish(w.mustPod("t", 0), 1)
	w.deliverPods(math.MaxInt)
	w.work(10) // marks and deletes both pods
	w.kubelet()
	if pods := w.podNames(); len(pods) > 0 {
		t.Fatalf("there are still the pods %v", pods)
	}
	w.seenPods = w.cluster.Version()
	gone := w.c.pods.List()
	for _, o := range gone {
		reconciletest.Must(t, w.c.pods.Delete(o))
	}
	w.c.pods.Bookmark(fmt.Sprint(w.seenPods))
	w.c.queue.Add("default/j")
	w.deliverOthers(math.MaxInt)
	w.work(10)
	for _, o := range gone {
		w.c.podDeleted(o.(*corev1.Pod))
	}
	w.settle()
	w.admit()
	w.settle()
	w.startAll()
	w.pass(time.Second)
	if j := w.job(); j.Status.State.Phase != batch.Running || j.Status.RetryCount != 1 {
		t.Errorf("the Job is %s, want it to run again: %s", vcStatusLine(j), j.Status.State.Message)
	}
	w.checkInvariants()
}

func TestAJobOfTenThousandPodsCostsLittleMoreThanTheirCreation(t *testing.T) {
	const pods = 10_000
	w := newVCWorld(t, Config{})
	w.submit(vcJob(vcTask("t", pods), vcPolicy("PodFailed", "RestartPod"), func(j *batch.Job) { j.Spec.Plugins = map[string][]string{"env": {}} }))
	w.settle()
	w.admit()
	w.pass(time.Second)
	if n := len(w.cluster.Pods()); n != pods {
		t.Fatalf("there are %d pods", n)
	}
	made := maps.Clone(w.cluster.Requests())
	w.startAll()
	w.pass(5 * time.Second)
	for _, p := range w.cluster.Pods() {
		w.cluster.Finish(p, 0)
	}
	w.pass(5 * time.Second)
	if got := vcStatusLine(w.job()); !strings.HasPrefix(got, "Completed succeeded=10000") {
		t.Errorf("it has ended as %s", got)
	}
	sum := func(requests map[string]int) (n int) {
		for _, each := range requests {
			n += each
		}
		return n
	}
	if n := sum(made); n > pods+20 {
		t.Errorf("until its pods are there it takes %d requests: %v", n, made)
	}
	if n := sum(w.cluster.Requests()); n > pods+60 {
		t.Errorf("in all it takes %d requests: %v", n, w.cluster.Requests())
	}
}
