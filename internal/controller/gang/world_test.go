// SPDX-License-Identifier: Apache-2.0

package gang

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	schedulingv1 "k8s.io/api/scheduling/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/controller/reconciletest"
	"github.com/drover-dev/drover/internal/core/gang"
	"github.com/drover-dev/drover/internal/core/vcjob"
)

// world is a cluster around a Controller: an API server with lagging watches, the Volcano Job controller's own decisions, and a
// scheduler. A workload, its PodGroup and the prefix of its pods share one name. Only CPU is scarce.
type world struct {
	t     *testing.T
	c     *Controller
	clock *clocktesting.FakeClock

	groups               map[string]*scheduling.PodGroup
	pods                 map[string]*corev1.Pod
	nodes                list[*corev1.Node]
	quotas               list[*corev1.ResourceQuota]
	limitRanges          list[*corev1.LimitRange]
	groupWatch, podWatch []func() // undelivered events
	version, writes      int
	events               []string
	fault                func() (applied bool, err error) // of the next write
}

type list[T any] []T

func (l *list[T]) List() ([]T, bool) { return slices.Clone(*l), true }

var errLost = errors.New("connection lost")

func cpus(n int64) corev1.ResourceList {
	return corev1.ResourceList{corev1.ResourceCPU: *resource.NewQuantity(n, resource.DecimalSI)}
}

func newIndexer() cache.Indexer { return cache.NewIndexer(cache.MetaNamespaceKeyFunc, nil) }

// newWorld has a node for each number of CPUs, the unlimited queue "q" and the PriorityClass "high".
func newWorld(t *testing.T, nodes ...int64) *world {
	t.Helper()
	w := &world{
		t: t, clock: clocktesting.NewFakeClock(reconciletest.Start), groups: map[string]*scheduling.PodGroup{}, pods: map[string]*corev1.Pod{},
		c:     &Controller{cfg: Config{Native: true, Overcommit: 1.2}, queues: newIndexer(), jobs: newIndexer(), priorities: newIndexer()},
		fault: func() (bool, error) { return true, nil },
	}
	for i, n := range nodes {
		node := &corev1.Node{ObjectMeta: w.meta("n" + strconv.Itoa(i)), Status: corev1.NodeStatus{Allocatable: cpus(n)}}
		node.Labels, node.Status.Allocatable[corev1.ResourcePods] = map[string]string{"node": node.Name}, resource.MustParse("100")
		w.nodes = append(w.nodes, node)
	}
	w.restart()
	w.queue("q", 0)
	w.c.priorities.Add(&schedulingv1.PriorityClass{ObjectMeta: metav1.ObjectMeta{Name: "high"}, Value: 100})
	return w
}

// restart replaces the controller with one that remembers nothing.
func (w *world) restart() {
	w.c = &Controller{
		cfg: w.c.cfg, api: w, events: w, clock: w.clock, log: slog.New(slog.DiscardHandler), slots: reconcile.NewSlots(1),
		queues: w.c.queues, jobs: w.c.jobs, priorities: w.c.priorities, groups: newIndexer(),
		pods:  cache.NewIndexer(cache.MetaNamespaceKeyFunc, cache.Indexers{informers.PodsOfGroup: informers.PodsByGroup}),
		nodes: &w.nodes, quotas: &w.quotas, limitRanges: &w.limitRanges,
		passes: reconciletest.NewManualQueue(w.clock), queue: reconciletest.NewManualQueue(w.clock),
	}
	w.groupWatch, w.podWatch = nil, nil
	for _, g := range w.groups {
		w.storeGroup(g.DeepCopy())
	}
	for _, p := range w.pods {
		w.storePod(p.DeepCopy())
	}
	deliver(&w.groupWatch)
	deliver(&w.podWatch)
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
	uid := types.UID(w.nextVersion())
	return metav1.ObjectMeta{Namespace: "ns", Name: name, UID: uid, CreationTimestamp: metav1.Unix(int64(w.version), 0)}
}

func (w *world) storeGroup(g *scheduling.PodGroup) {
	g.ResourceVersion, w.groups[g.Name] = w.nextVersion(), g
	w.groupWatch = append(w.groupWatch, func() { notify(w.c.groups, reconcile.KeyOf(g), g, w.c.groupAdded, w.c.groupUpdated) })
}

func (w *world) storePod(p *corev1.Pod) {
	p.ResourceVersion, w.pods[p.Name] = w.nextVersion(), p
	slim, _ := new(informers.CacheTransformer).Pod(p.DeepCopy())
	w.podWatch = append(w.podWatch, func() { notify(w.c.pods, reconcile.KeyOf(p), slim.(*corev1.Pod), w.c.podChanged, w.c.podUpdated) })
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
	w.podWatch = append(w.podWatch, func() { w.c.pods.Delete(p); w.c.podChanged(p) })
}

// remove deletes a workload.
func (w *world) remove(name string) {
	for _, p := range w.members(name) {
		w.removePod(p)
	}
	g := w.groups[name]
	delete(w.groups, name)
	w.c.jobs.Delete(g)
	w.groupWatch = append(w.groupWatch, func() { w.c.groups.Delete(g); w.c.requestPass() })
}

func (w *world) Event(_ runtime.Object, _, reason, message string) {
	w.events = append(w.events, reason+": "+message)
}

func (w *world) write(exists bool, apply func()) error {
	if !exists {
		return apierrors.NewNotFound(schema.GroupResource{}, "")
	}
	applied, err := w.fault()
	if applied {
		w.writes++
		apply()
	}
	return err
}

func (w *world) PatchGroup(_ context.Context, g *scheduling.PodGroup, patch []byte) (*scheduling.PodGroup, error) {
	next := w.groups[g.Name].DeepCopy()
	return next, w.write(next != nil, func() {
		next.Status.Conditions = nil
		reconciletest.Must(w.t, json.Unmarshal(patch, next))
		w.storeGroup(next)
	})
}

func (w *world) UngatePod(_ context.Context, p *corev1.Pod) error {
	stored := w.pods[p.Name]
	return w.write(stored != nil && stored.UID == p.UID, func() { stored.Spec.SchedulingGates = nil; w.storePod(stored) })
}

func (w *world) DeletePod(_ context.Context, p *corev1.Pod) error {
	stored := w.pods[p.Name]
	return w.write(stored != nil && stored.UID == p.UID, func() { w.removePod(stored) })
}

// queue creates or replaces a queue. A capability of 0 is unlimited.
func (w *world) queue(name string, capability int64) *scheduling.Queue {
	q := &scheduling.Queue{ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: map[string]string{}}}
	if capability > 0 {
		q.Spec.Capability = cpus(capability)
	}
	w.c.queues.Update(q)
	w.c.requestPass()
	return q
}

// quota adds a ResourceQuota. Its status is never updated, which is the worst lag there can be.
func (w *world) quota(n int64) *corev1.ResourceQuota {
	q := &corev1.ResourceQuota{ObjectMeta: w.meta("room"), Spec: corev1.ResourceQuotaSpec{Hard: corev1.ResourceList{corev1.ResourceRequestsCPU: cpus(n)[corev1.ResourceCPU]}}}
	w.quotas = append(w.quotas, q)
	return q
}

func podSpec(n int64) corev1.PodSpec {
	spec := corev1.PodSpec{Containers: []corev1.Container{{Name: "c"}}}
	if n > 0 {
		spec.Containers[0].Resources.Requests = cpus(n)
	}
	return spec
}

func task(name string, replicas, minimum int32, each int64) batch.TaskSpec {
	return batch.TaskSpec{Name: name, Replicas: replicas, MinAvailable: &minimum, Template: corev1.PodTemplateSpec{Spec: podSpec(each)}}
}

// job submits a Volcano Job to the queue "q", unless spec names another.
func (w *world) job(name string, spec batch.JobSpec, tasks ...batch.TaskSpec) {
	if spec.Tasks = tasks; spec.Queue == "" {
		spec.Queue = "q"
	}
	j := &batch.Job{ObjectMeta: w.meta(name), Spec: spec, Status: batch.JobStatus{State: batch.JobState{Phase: batch.Pending}}}
	vcjob.Default(j, "")
	w.c.jobs.Add(j)
	g := w.decide(j).Group
	g.Name, g.UID, g.CreationTimestamp = name, j.UID, j.CreationTimestamp
	w.storeGroup(g)
}

// gang submits a Volcano Job of one-CPU pods that needs them all.
func (w *world) gang(name string, pods int32) { w.job(name, batch.JobSpec{}, task("t", pods, pods, 1)) }

// group creates a PodGroup for plain pods.
func (w *world) group(name string, spec scheduling.PodGroupSpec) {
	if spec.Queue == "" {
		spec.Queue = "q"
	}
	w.storeGroup(&scheduling.PodGroup{ObjectMeta: w.meta(name), Spec: spec})
}

// plain creates gated pods of a task.
func (w *world) plain(group, task string, n int32, spec corev1.PodSpec) {
	spec.SchedulingGates = []corev1.PodSchedulingGate{{Name: gang.Gate}}
	for range n {
		w.storePod(w.newPod(fmt.Sprintf("%s-%s-%d", group, task, w.version), group, task, spec))
	}
}

func (w *world) newPod(name, group, task string, spec corev1.PodSpec) *corev1.Pod {
	p := &corev1.Pod{ObjectMeta: w.meta(name), Spec: spec, Status: corev1.PodStatus{Phase: corev1.PodPending}}
	p.Labels, p.Annotations = map[string]string{batch.TaskKey: task, gang.Gate: "true"}, map[string]string{batch.GroupNameKey: group}
	p.OwnerReferences = []metav1.OwnerReference{{Kind: "Operator", Name: group, Controller: new(true)}}
	return p
}

func (w *world) members(group string) (pods []*corev1.Pod) {
	for _, p := range w.pods {
		if p.Annotations[batch.GroupNameKey] == group {
			pods = append(pods, p)
		}
	}
	return byName(pods)
}

// used returns the CPUs of the active pods that match.
func (w *world) used(matches func(*corev1.Pod) bool) (sum int64) {
	for _, p := range w.pods {
		if gang.IsActive(p) && matches(p) {
			sum += cpusOf(&p.Spec)
		}
	}
	return sum
}

func cpusOf(spec *corev1.PodSpec) int64 { return spec.Containers[0].Resources.Requests.Cpu().Value() }

func (w *world) fitsQuota(more int64) bool {
	return !slices.ContainsFunc(w.quotas, func(q *corev1.ResourceQuota) bool {
		return q.Spec.Scopes == nil && w.used(func(*corev1.Pod) bool { return true })+more > q.Spec.Hard.Name(corev1.ResourceRequestsCPU, "").Value()
	})
}

func (w *world) decide(j *batch.Job) vcjob.Plan {
	o := vcjob.Observed{Job: j, Pods: w.members(j.Name), Group: w.groups[j.Name], Prepared: true, Now: w.clock.Now(), Options: vcjob.Options{Own: true, Native: true}}
	plan := vcjob.Decide(o)
	for plan.Status != nil && plan.Status.State.Phase != j.Status.State.Phase {
		j.Status = *plan.Status
		plan = vcjob.Decide(o)
	}
	return plan
}

// createPod creates the next pod of a Volcano Job, so that Jobs race for the quota.
func (w *world) createPod(name string) {
	j := cached[batch.Job](w.c.jobs, "ns/"+name)
	if j == nil || !gang.IsAdmitted(w.groups[name]) {
		return
	}
	if create := w.decide(j).Create; len(create) > 0 {
		task := &j.Spec.Tasks[create[0].Task]
		p := w.newPod(create[0].Name, name, task.Name, task.Template.Spec)
		if cpusOf(&p.Spec) == 0 && len(w.limitRanges) > 0 {
			p.Spec = podSpec(w.limitRanges[0].Spec.Limits[0].DefaultRequest.Cpu().Value())
		}
		if p.OwnerReferences[0] = vcjob.ControllerRef(j); w.fitsQuota(cpusOf(&p.Spec)) {
			w.storePod(p)
		}
	}
}

// schedule binds the minimum of a Volcano Job atomically, and otherwise one pod.
func (w *world) schedule(name string) {
	g, members := w.groups[name], w.members(name)
	pending := slices.DeleteFunc(slices.Clone(members), func(p *corev1.Pod) bool { return p.Spec.NodeName != "" || gang.IsGated(p) })
	need := 1
	if gang.JobOf(g) != nil {
		need = max(1, int(g.Spec.MinMember)-len(members)+len(pending))
	}
	if len(pending) < need {
		return
	}
	var bound []*corev1.Pod
	for _, p := range pending {
		if i := slices.IndexFunc(w.nodes, func(n *corev1.Node) bool {
			return accepts(n, &p.Spec) && w.used(func(o *corev1.Pod) bool { return o == p || o.Spec.NodeName == n.Name }) <= n.Status.Allocatable.Cpu().Value()
		}); i >= 0 && len(bound) < need {
			p.Spec.NodeName, bound = w.nodes[i].Name, append(bound, p)
		}
	}
	if len(bound) == need {
		for _, p := range bound {
			p.Status = corev1.PodStatus{Phase: corev1.PodRunning}
			w.storePod(p)
		}
		return
	}
	for _, p := range pending {
		if p.Spec.NodeName = ""; p.Status.Conditions == nil {
			p.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodScheduled, Status: corev1.ConditionFalse, Message: "no node"}}
			w.storePod(p)
		}
	}
}

// succeed finishes the running pods of a workload.
func (w *world) succeed(name string) {
	for _, p := range w.members(name) {
		if p.Status.Phase == corev1.PodRunning {
			p.Status.Phase = corev1.PodSucceeded
			w.storePod(p)
		}
	}
}

// work syncs one due key of q, and reports whether there was one.
func (w *world) work(q reconcile.Queue, sync func(context.Context, string) error) bool {
	key, ok := q.(*reconciletest.ManualQueue).Pop()
	if ok && sync(w.t.Context(), key) != nil {
		q.AddRateLimited(key)
	}
	return ok
}

func (w *world) names() []string { return slices.Sorted(maps.Keys(w.groups)) }

// tick gives every component a turn, after d.
func (w *world) tick(d time.Duration) {
	deliver(&w.groupWatch)
	deliver(&w.podWatch)
	w.clock.Step(d)
	w.work(w.c.passes, w.c.admit)
	for more := true; more; {
		more = w.work(w.c.queue, w.c.sync)
	}
	for _, name := range w.names() {
		w.createPod(name)
		w.schedule(name)
	}
}

func (w *world) settle() {
	w.t.Helper()
	for range 1000 {
		before := w.version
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
		g := w.groups[name]
		lines = append(lines, strings.TrimSpace(fmt.Sprintf("%s %s %d/%d %s", name, g.Status.Phase, g.Status.Running, len(w.members(name)), unschedulableMessage(g))))
	}
	return strings.Join(lines, "\n")
}

func (w *world) expect(want ...string) {
	w.t.Helper()
	w.settle()
	if diff := cmp.Diff(want, strings.Split(w.String(), "\n")); diff != "" {
		w.t.Fatalf("PodGroups (-want +got):\n%s", diff)
	}
}
