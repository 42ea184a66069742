// SPDX-License-Identifier: Apache-2.0

package podgroup

import (
	"context"
	"log/slog"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/tools/cache"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/controller/reconciletest"
)

// plainWorld has one pod and the PodGroups that are made for it.
type plainWorld struct {
	pod    *corev1.Pod
	groups map[string]*scheduling.PodGroup
}

func (w *plainWorld) Pod(context.Context, string, string) (*corev1.Pod, error) { return w.pod, nil }

func (w *plainWorld) Annotations(context.Context, string, *metav1.OwnerReference) (map[string]string, error) {
	return nil, nil
}

func (w *plainWorld) Group(_ context.Context, _, name string) (*scheduling.PodGroup, error) {
	if g := w.groups[name]; g != nil {
		return g, nil
	}
	return nil, apierrors.NewNotFound(schema.GroupResource{Resource: "podgroups"}, name)
}

func (w *plainWorld) CreateGroup(_ context.Context, g *scheduling.PodGroup) (*scheduling.PodGroup, error) {
	if w.groups[g.Name] != nil {
		return nil, apierrors.NewAlreadyExists(schema.GroupResource{Resource: "podgroups"}, g.Name)
	}
	w.groups[g.Name] = g
	return g, nil
}

func (w *plainWorld) UpdateGroup(_ context.Context, g *scheduling.PodGroup) (*scheduling.PodGroup, error) {
	w.groups[g.Name] = g
	return g, nil
}

func (w *plainWorld) DeleteGroup(_ context.Context, g *scheduling.PodGroup) error {
	delete(w.groups, g.Name)
	return nil
}

func (w *plainWorld) Join(_ context.Context, p *corev1.Pod, group string) error {
	w.pod = p.DeepCopy()
	w.pod.Annotations = map[string]string{batch.GroupNameKey: group}
	return nil
}

// TestAPodGetsItsPodGroupBackThatWentWhileItsSetWasScaledUp once left the pod waiting for ever.
func TestAPodGetsItsPodGroupBackThatWentWhileItsSetWasScaledUp(t *testing.T) {
	w := &plainWorld{groups: map[string]*scheduling.PodGroup{}, pod: &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "p", UID: "p", OwnerReferences: []metav1.OwnerReference{
			*metav1.NewControllerRef(&appsv1.ReplicaSet{ObjectMeta: metav1.ObjectMeta{Name: "set", UID: "set"}}, appsv1.SchemeGroupVersion.WithKind("ReplicaSet")),
		}},
		Spec: corev1.PodSpec{SchedulerName: batch.DefaultSchedulerName},
	}}
	clock := clocktesting.NewFakeClock(reconciletest.Start)
	c := newPlainPodController(PlainPodConfig{}, w, clock, slog.New(slog.DiscardHandler))
	queue := &reconciletest.ManualQueue{Clock: clock, Due: map[string]time.Time{}, Tries: map[string]int{}}
	c.queue = queue
	c.pods = cache.NewIndexer(cache.MetaNamespaceKeyFunc, cache.Indexers{informers.PodsOfGroup: informers.PodsByGroup})
	c.groups = cache.NewIndexer(cache.MetaNamespaceKeyFunc, cache.Indexers{})
	quick := w.pod.DeepCopy()
	if quick.Status.Phase = corev1.PodSucceeded; !c.concerns(quick) {
		t.Error("a pod that has ended before it was looked at gets no PodGroup")
	}
	work := func() {
		t.Helper()
		reconciletest.Must(t, c.pods.Update(w.pod))
		c.podChanged(w.pod)
		clock.Step(plainSettle)
		for key, ok := queue.Pop(); ok; key, ok = queue.Pop() {
			reconciletest.Must(t, c.syncPod(t.Context(), key))
		}
	}
	work()
	g := w.groups["podgroup-set"]
	if g == nil || informers.GroupOfPod(w.pod) != "default/podgroup-set" {
		t.Fatalf("the pod is in %q, and there are the PodGroups %v", informers.GroupOfPod(w.pod), w.groups)
	}
	reconciletest.Must(t, c.groups.Add(g))
	work()
	reconciletest.Must(t, w.DeleteGroup(t.Context(), g))
	reconciletest.Must(t, c.groups.Delete(g))
	c.groupDeleted(g)
	work()
	if w.groups["podgroup-set"] == nil {
		t.Error("the pod is to be placed with a PodGroup that is gone")
	}
}
