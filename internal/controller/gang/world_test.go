// SPDX-License-Identifier: Apache-2.0

package gang

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	schedulingv1 "k8s.io/api/scheduling/v1"
	schedulingv1beta1 "k8s.io/api/scheduling/v1beta1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/tools/cache"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/controller/reconciletest"
	"github.com/drover-dev/drover/internal/core/gang"
	"github.com/drover-dev/drover/internal/core/podstate"
	"github.com/drover-dev/drover/internal/core/vcjob"
)

// world is a cluster around a Controller: an API server with lagging watches, the Volcano Job controller's own decisions, an
// operator of plain pods, and a scheduler. A workload, its PodGroup and the prefix of its pods share one name. Only CPU is scarce.
type world struct {
	t     testing.TB
	c     *Controller
	cfg   Config
	clock *clocktesting.FakeClock

	jobs               map[string]*batch.Job
	groups             map[string]*scheduling.PodGroup
	pods               map[string]*corev1.Pod
	natives            map[string]*schedulingv1beta1.PodGroup // by Job
	queues, priorities cache.Indexer
	nodes              list[*corev1.Node]
	quotas             list[*corev1.ResourceQuota]
	limitRanges        list[*corev1.LimitRange]
	volumeClaims       byName[corev1.PersistentVolumeClaim]
	volumes            byName[corev1.PersistentVolume]

	groupWatch, podWatch  []func()      // undelivered events
	creating              []*corev1.Pod // requests of the Job controller that have not arrived
	late                  []func()      // requests of a previous leader that have not arrived
	version, writes, uids int
	events                []string
	evicted               []string     // pods that admission has deleted, so that PodEvicted policies apply
	fault                 func() fault // of the next write
	slowTermination       bool         // terminating pods stay until reap is called
}

// fault is what happens to a write.
type fault int

const (
	noFault fault = iota
	lostRequest
	lostResponse
	conflict
	delayed // it arrives after the next leader has taken over
)

type list[T any] []T

func (l *list[T]) List() ([]T, bool) { return slices.Clone(*l), true }

type byName[T any] map[string]*T

func (m byName[T]) Get(_, name string) *T { return m[name] }

var (
	errLost     = errors.New("connection lost")
	errNotFound = apierrors.NewNotFound(schema.GroupResource{}, "")
	errConflict = apierrors.NewConflict(schema.GroupResource{}, "", errors.New("modified"))
)

func cpus(n int64) corev1.ResourceList {
	return corev1.ResourceList{corev1.ResourceCPU: *resource.NewQuantity(n, resource.DecimalSI)}
}

func newIndexer() cache.Indexer { return cache.NewIndexer(cache.MetaNamespaceKeyFunc, nil) }

// newWorld has a node for each number of CPUs, the unlimited queue "q" and the PriorityClass "high".
func newWorld(tb testing.TB, nodes ...int64) *world {
	tb.Helper()
	w := &world{
		t: tb, cfg: Config{Native: true, Overcommit: 1.2}, clock: clocktesting.NewFakeClock(reconciletest.Start),
		jobs: map[string]*batch.Job{}, groups: map[string]*scheduling.PodGroup{}, pods: map[string]*corev1.Pod{},
		natives: map[string]*schedulingv1beta1.PodGroup{}, queues: newIndexer(), priorities: newIndexer(), fault: func() fault { return noFault },
		volumeClaims: byName[corev1.PersistentVolumeClaim]{}, volumes: byName[corev1.PersistentVolume]{},
	}
	w.priorities.Add(&schedulingv1.PriorityClass{ObjectMeta: metav1.ObjectMeta{Name: "high"}, Value: 100})
	w.restart()
	for i, n := range nodes {
		w.addNode("n"+strconv.Itoa(i), n)
	}
	w.queue("q", 0)
	return w
}

// addNode adds a node whose label "node" is its name.
func (w *world) addNode(name string, n int64) *corev1.Node {
	node := &corev1.Node{ObjectMeta: w.meta(name), Status: corev1.NodeStatus{Allocatable: cpus(n)}}
	node.Labels, node.Status.Allocatable[corev1.ResourcePods] = map[string]string{"node": name}, resource.MustParse("100")
	node.Labels[corev1.LabelHostname] = name
	w.nodes = append(w.nodes, node)
	w.limitsChanged()
	return node
}

// removeNode deletes a node and its pods.
func (w *world) removeNode(name string) {
	w.nodes = slices.DeleteFunc(w.nodes, func(n *corev1.Node) bool { return n.Name == name })
	for _, p := range w.allPods() {
		if p.Spec.NodeName == name && !podstate.IsFinished(p) {
			w.removePod(p)
		}
	}
	w.limitsChanged()
}

// restart replaces the controller with one that remembers nothing. The requests of the previous one arrive late.
func (w *world) restart() {
	for _, p := range w.creating {
		w.late = append(w.late, func() { w.createPod(p) })
	}
	w.c, w.groupWatch, w.podWatch, w.creating = w.newLeader(), nil, nil, nil
	for _, j := range w.jobs {
		w.c.jobs.Add(j)
	}
	for _, g := range w.groups {
		w.watchGroup(g)
	}
	for _, p := range w.pods {
		w.watchPod(p)
	}
	deliver(&w.groupWatch)
	deliver(&w.podWatch)
	w.limitsChanged()
}

func deliver(watch *[]func()) {
	for _, event := range *watch {
		event()
	}
	*watch = nil
}

func (w *world) nextVersion() string {
	w.version++
	return strconv.Itoa(w.version)
}

func (w *world) meta(name string) metav1.ObjectMeta {
	w.uids++
	uid := types.UID(strconv.Itoa(w.uids))
	return metav1.ObjectMeta{Namespace: "ns", Name: name, UID: uid, CreationTimestamp: metav1.NewTime(w.clock.Now().Truncate(time.Second))}
}

func (w *world) storeGroup(g *scheduling.PodGroup) {
	g.ResourceVersion, w.groups[g.Name] = w.nextVersion(), g
	w.watchGroup(g)
}

func (w *world) watchGroup(g *scheduling.PodGroup) {
	w.groupWatch = append(w.groupWatch, func() { notify(w.c.groups, reconcile.KeyOf(g), g, w.c.groupAdded, w.c.groupUpdated) })
}

func (w *world) removeGroup(name string) {
	if g := w.groups[name]; g != nil {
		delete(w.groups, name)
		delete(w.natives, name)
		w.version++
		w.groupWatch = append(w.groupWatch, func() { w.c.groups.Delete(g); w.c.groupDeleted(g) })
	}
}

func (w *world) storeJob(j *batch.Job) {
	w.jobs[j.Name] = j
	w.version++
	notify(w.c.jobs, reconcile.KeyOf(j), j, w.c.jobChanged, w.c.jobUpdated)
}

func (w *world) storePod(p *corev1.Pod) {
	p.ResourceVersion, w.pods[p.Name] = w.nextVersion(), p
	w.watchPod(p)
}

var transformer informers.CacheTransformer

func (w *world) watchPod(p *corev1.Pod) {
	slim, _ := transformer.Pod(p.DeepCopy())
	w.podWatch = append(w.podWatch, func() { notify(w.c.pods, reconcile.KeyOf(p), slim.(*corev1.Pod), w.c.podAdded, w.c.podUpdated) })
}

func notify[T any](store cache.Store, key string, o *T, added func(*T), updated func(before, after *T)) {
	before := cached[T](store, key)
	if store.Update(o); before == nil {
		added(o)
	} else {
		updated(before, o)
	}
}

func (w *world) removePod(p *corev1.Pod) {
	delete(w.pods, p.Name)
	w.version++
	w.podWatch = append(w.podWatch, func() { w.c.pods.Delete(p); w.c.podDeleted(p) })
}

// deletePod starts the graceful deletion of a pod.
func (w *world) deletePod(p *corev1.Pod) {
	switch {
	case p.Spec.NodeName == "" || podstate.IsFinished(p):
		w.removePod(p)
	case p.DeletionTimestamp == nil:
		p.DeletionTimestamp = new(metav1.NewTime(w.clock.Now().Add(time.Hour)))
		w.storePod(p)
	}
}

// reap removes the terminating pods.
func (w *world) reap() {
	for _, p := range w.allPods() {
		if p.DeletionTimestamp != nil {
			w.removePod(p)
		}
	}
}

// remove deletes a workload.
func (w *world) remove(name string) {
	for _, p := range w.members(name) {
		w.removePod(p)
	}
	if j := w.jobs[name]; j != nil {
		delete(w.jobs, name)
		w.c.jobs.Delete(j)
		w.c.jobChanged(j)
	}
	w.removeGroup(name)
}

func (w *world) Event(_ runtime.Object, _, reason, message string) {
	w.events = append(w.events, reason+": "+message)
}

// write sends a request, which apply executes.
func (w *world) write(apply func() error) error {
	switch w.fault() {
	case lostRequest:
		return errLost
	case lostResponse:
		apply()
		return errLost
	case conflict:
		return errConflict
	case delayed:
		w.late = append(w.late, func() { apply() })
		return errLost
	default:
		w.writes++
		return apply()
	}
}

func (w *world) PatchGroup(_ context.Context, g *scheduling.PodGroup, patch []byte) (next *scheduling.PodGroup, err error) {
	err = w.write(func() error {
		stored := w.groups[g.Name]
		if stored == nil || stored.UID != g.UID {
			return errNotFound
		}
		next = stored.DeepCopy()
		next.Status.Conditions = nil
		if err := json.Unmarshal(patch, next); err != nil {
			w.t.Fatal(err)
		}
		if next.ResourceVersion != stored.ResourceVersion {
			return errConflict
		}
		maps.DeleteFunc(next.Annotations, func(_, value string) bool { return value == "" })
		w.storeGroup(next)
		return nil
	})
	return next, err
}

func (w *world) writePod(p *corev1.Pod, apply func(stored *corev1.Pod) error) error {
	return w.write(func() error {
		if stored := w.pods[p.Name]; stored != nil && stored.UID == p.UID {
			return apply(stored)
		}
		return errNotFound
	})
}

func (w *world) UngatePod(_ context.Context, p *corev1.Pod) error {
	return w.writePod(p, func(stored *corev1.Pod) error {
		stored.Spec.SchedulingGates = slices.DeleteFunc(stored.Spec.SchedulingGates, func(g corev1.PodSchedulingGate) bool { return g.Name == gang.Gate })
		w.storePod(stored)
		return nil
	})
}

func (w *world) MarkPod(_ context.Context, p *corev1.Pod) error {
	return w.writePod(p, func(stored *corev1.Pod) error {
		if stored.ResourceVersion != p.ResourceVersion {
			return errConflict
		}
		stored.Annotations[batch.OutOfSyncKey] = "true"
		w.storePod(stored)
		return nil
	})
}

func (w *world) DeletePod(_ context.Context, p *corev1.Pod) error {
	return w.writePod(p, func(stored *corev1.Pod) error {
		w.evicted = append(w.evicted, stored.Name)
		w.deletePod(stored)
		return nil
	})
}

// queue creates or replaces a queue. A capability of 0 is unlimited.
func (w *world) queue(name string, capability int64) *scheduling.Queue {
	q := &scheduling.Queue{ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: map[string]string{}}}
	if capability > 0 {
		q.Spec.Capability = cpus(capability)
	}
	w.queues.Update(q)
	w.limitsChanged()
	return q
}

// quota adds a ResourceQuota. Its status is never updated, which is the worst lag there can be.
func (w *world) quota(n int64) *corev1.ResourceQuota {
	q := &corev1.ResourceQuota{ObjectMeta: w.meta("room"), Spec: corev1.ResourceQuotaSpec{Hard: corev1.ResourceList{corev1.ResourceRequestsCPU: cpus(n)[corev1.ResourceCPU]}}}
	w.quotas = append(w.quotas, q)
	w.limitsChanged()
	return q
}

// work syncs one due key of q, and reports whether there was one.
func (w *world) work(q reconcile.Queue, sync func(context.Context, string) error) bool {
	key, ok := q.(*reconciletest.ManualQueue).Pop()
	if ok && sync(w.t.Context(), key) != nil {
		q.AddRateLimited(key)
	}
	return ok
}

// names returns the names of the unfinished workloads.
func (w *world) names() []string {
	names := sets.KeySet(w.groups)
	for name, j := range w.jobs {
		if !vcjob.IsFinal(j.Status.State.Phase) {
			names.Insert(name)
		}
	}
	return sets.List(names)
}

// tick gives every component a turn, after d.
func (w *world) tick(d time.Duration) {
	deliver(&w.groupWatch)
	deliver(&w.podWatch)
	w.clock.Step(d)
	w.cycle()
	for more := true; more; {
		more = w.work(w.c.queue, w.c.sync)
	}
	for _, name := range w.names() {
		w.syncJob(name)
	}
	for len(w.creating) > 0 {
		w.finishCreation(0)
	}
	for _, name := range w.names() {
		w.schedule(name)
	}
	if !w.slowTermination {
		w.reap()
	}
}

func (w *world) settle() {
	w.t.Helper()
	for range 200 {
		before := w.version
		w.tick(time.Minute)
		w.tick(time.Minute)
		if w.tick(time.Minute); w.version == before {
			return
		}
	}
	w.t.Fatalf("the cluster does not settle:\n%s", w)
}

// String lists each PodGroup with its phase, its running and existing pods, and why it waits.
func (w *world) String() string {
	var lines []string
	for _, name := range w.names() {
		g := cmp.Or(w.groups[name], &scheduling.PodGroup{})
		lines = append(lines, strings.TrimSpace(fmt.Sprintf("%s %s %d/%d %s", name, g.Status.Phase, g.Status.Running, len(w.members(name)), unschedulable(g).Message)))
	}
	return strings.Join(lines, "\n")
}

func (w *world) expect(want ...string) {
	w.t.Helper()
	w.settle()
	if diff := gocmp.Diff(want, strings.Split(w.String(), "\n")); diff != "" {
		w.t.Fatalf("PodGroups (-want +got):\n%s", diff)
	}
}
