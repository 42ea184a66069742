// SPDX-License-Identifier: Apache-2.0

package gate

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/clock"

	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/pipeline"
	"github.com/drover-dev/drover/internal/core/pipeline/start"
	"github.com/drover-dev/drover/internal/core/run"
)

// Gate checks the start conditions of Jobs and Volcano Jobs, which can wait for each other and share concurrency groups. The
// controllers of one process share a Gate. It is safe for concurrent use, and costs a Job without start conditions no request.
type Gate struct {
	listPods func(ctx context.Context, namespace string, options metav1.ListOptions) (*corev1.PodList, error)
	clock    clock.PassiveClock

	// kinds is complete before the first sync. Until then, event handlers read it under attaching.
	attaching sync.RWMutex
	kinds     map[string]*Kind

	mu         sync.Mutex // never held while waiting for the lock of a namespace
	namespaces map[string]*namespace
}

// Kind connects one controller to a Gate. Keys are "namespace/name".
type Kind struct {
	// Cache has the indexes of Indexers. Synced reports whether it is filled.
	Cache  cache.Indexer
	Synced func() bool
	// Get and List read from the API server.
	Get  func(ctx context.Context, namespace, name string) (metav1.Object, error)
	List func(ctx context.Context, namespace string, options metav1.ListOptions) (runtime.Object, error)
	// Queue is that of the controller's syncs.
	Queue reconcile.Queue
	// IsForeign reports whether another controller runs a Job. It is optional.
	IsForeign func(metav1.Object) bool
}

// The names of Indexers. Values start with the namespace.
const (
	byGroup    = "gateGroup"    // unfinished Jobs by concurrency group
	byUpstream = "gateUpstream" // unfinished Jobs by each upstream that they have not recorded as met
	byRetryOf  = "gateRetryOf"  // by the name of the Job that they retry
)

// Indexers returns the indexes that a Gate needs over Jobs and Volcano Jobs.
func Indexers() cache.Indexers {
	live := func(values func(j *start.Job) []string) cache.IndexFunc {
		return func(object any) (keys []string, _ error) {
			o := object.(metav1.Object)
			if !start.Applies(o) {
				return nil, nil
			}
			if j := start.Of(o); j.IsLive() {
				for _, value := range values(j) {
					keys = append(keys, o.GetNamespace()+"/"+value)
				}
			}
			return keys, nil
		}
	}
	return cache.Indexers{
		byGroup: live(func(j *start.Job) []string {
			return slices.DeleteFunc([]string{j.Group}, func(g string) bool { return g == "" })
		}),
		byUpstream: live(func(j *start.Job) (refs []string) {
			for _, d := range j.Unmet() {
				refs = append(refs, d.Ref.String())
			}
			return refs
		}),
		byRetryOf: func(object any) ([]string, error) {
			o := object.(metav1.Object)
			if name := o.GetAnnotations()[run.RetryOfAnnotation]; name != "" {
				return []string{o.GetNamespace() + "/" + name}, nil
			}
			return nil, nil
		},
	}
}

// New returns a Gate without kinds.
func New(client kubernetes.Interface, c clock.PassiveClock) *Gate {
	return &Gate{
		listPods: func(ctx context.Context, namespace string, options metav1.ListOptions) (*corev1.PodList, error) {
			return client.CoreV1().Pods(namespace).List(ctx, options)
		},
		clock: c, kinds: map[string]*Kind{}, namespaces: map[string]*namespace{},
	}
}

// Attach adds run.KindJob or run.KindVolcanoJob. It must be called before the first sync.
func (g *Gate) Attach(kind string, k Kind) {
	g.attaching.Lock()
	defer g.attaching.Unlock()
	g.kinds[kind] = &k
}

// Check decides whether the unfinished Job o may start. hasPods means that it has active pods. The decision is nil for a Job without
// start conditions. The caller must store an admission before it creates a pod, and call Done at the end of the sync.
//
// stale means that o or an upstream has changed in a way that a cache does not show yet. The sync must end; an event follows.
func (g *Gate) Check(ctx context.Context, o metav1.Object, hasPods bool) (_ *start.Decision, stale bool, _ error) {
	if !start.Applies(o) {
		return nil, false, nil
	}
	j := start.Of(o)
	if hasPods && j.WaitReason == "" && !j.State.Started { // the annotation was added just after its first pods were created
		j.State = start.Decision{State: j.State}.Admit(j.Group).State
	}
	if j.Deleting {
		return &start.Decision{State: j.State, Reason: j.WaitReason, Message: j.WaitMessage}, false, nil
	}
	if j.State.Admitted {
		if keeps, stale := g.keepSlot(o, j, hasPods); keeps || stale {
			return &start.Decision{State: j.State}, stale, nil
		}
		j.State, j.Holds = j.State.Released(), false
	}
	d, ready := g.await(o.GetNamespace(), j)
	if stale, err := g.confirm(ctx, o.GetNamespace(), j, d.NewlyMet); stale || err != nil {
		return nil, stale, err
	}
	switch {
	case ready && j.Group == "":
		d = d.Admit("")
	case ready:
		return g.takeSlot(ctx, o, j, d)
	case j.Group != "":
		g.post(o.GetNamespace(), func(n *namespace) { // the others may have left a slot to it
			n.refresh(j.Ref)
			n.wake(j.Group)
		})
	}
	return &d, false, nil
}

// await is start.Await on the caches.
func (g *Gate) await(name string, j *start.Job) (_ start.Decision, ready bool) {
	v := view{g: g, namespace: name}
	g.with(name, func(n *namespace) { v.results = maps.Clone(n.results[j.UID]) })
	return start.Await(j, v, g.clock.Now())
}

// confirm checks that no upstream of another kind was replaced by a Job of the same name. That kind's watch may be behind j's own.
func (g *Gate) confirm(ctx context.Context, namespace string, j *start.Job, met []*start.Job) (stale bool, _ error) {
	for _, up := range met {
		if up.Kind == j.Kind {
			continue
		}
		switch live, err := g.kinds[up.Kind].Get(ctx, namespace, up.Name); {
		case apierrors.IsNotFound(err):
		case err != nil:
			return false, fmt.Errorf("reading upstream %s: %w", up.Ref, err)
		case live.GetUID() != up.UID:
			return true, nil
		}
	}
	return false, nil
}

// JobChanged enqueues the Jobs that a watch event can affect. before is nil for a new Job, and after for a deleted one.
func (g *Gate) JobChanged(before, after metav1.Object) {
	last := after
	if last == nil {
		last = before
	}
	g.attaching.RLock()
	defer g.attaching.RUnlock()
	if start.Applies(before) || start.Applies(after) || g.mayConcern(last) {
		was, is := start.Of(before), start.Of(after)
		g.post(last.GetNamespace(), func(n *namespace) { n.jobChanged(was, is) })
	}
}

// mayConcern reports whether a Job without start conditions may matter to the Gate. It spares all others the cost of a summary.
func (g *Gate) mayConcern(o metav1.Object) bool {
	if g.knows(o.GetNamespace()) || o.GetAnnotations()[run.RetryOfAnnotation] != "" {
		return true
	}
	key := o.GetNamespace() + "/" + pipeline.Ref{Kind: run.KindOf(o), Name: o.GetName()}.String()
	for _, k := range g.kinds {
		if len(k.indexed(byUpstream, key)) > 0 {
			return true
		}
	}
	return false
}

func (n *namespace) jobChanged(was, is *start.Job) {
	j := cmp.Or(is, was)
	n.refresh(j.Ref)
	if was != nil && is != nil && sameForOthers(was, is) {
		return
	}
	for _, dependent := range n.g.dependents(n.name, j) {
		if j.Result != start.Unfinished {
			if n.results[dependent.UID] == nil {
				n.results[dependent.UID] = map[pipeline.Ref]*start.Job{}
			}
			n.results[dependent.UID][j.Ref] = j
		} else {
			delete(n.results[dependent.UID], j.Ref) // a new Job of that name
		}
		n.recheck(dependent) // before the group is woken, because j may also have held the slot
		n.g.enqueue(n.name, dependent)
	}
	if is == nil || !is.IsLive() || len(is.Unmet()) == 0 {
		delete(n.results, j.UID)
	}
	if was != nil && was.Group != "" && was.IsLive() {
		n.wake(was.Group)
	}
}

func (g *Gate) enqueue(namespace string, j *start.Job) {
	g.kinds[j.Kind].Queue.AddWithPriority(namespace+"/"+j.Name, reconcile.Urgent, 0)
}

// sameForOthers reports whether two versions of a Job are equal for its dependents and its group.
func sameForOthers(a, b *start.Job) bool {
	return a.HasQuota == b.HasQuota && a.Result == b.Result && a.Deleting == b.Deleting && a.Suspended == b.Suspended &&
		a.RetryOf == b.RetryOf && a.Group == b.Group && a.Limit == b.Limit && a.Holds == b.Holds && a.Problem == b.Problem &&
		slices.Equal(a.Unmet(), b.Unmet()) && (a.WaitReason == run.ReasonDependencyCycle) == (b.WaitReason == run.ReasonDependencyCycle)
}

// AndByDependents extends a reconcile.TTL.Recorded function, so that an expired Job also waits until its dependents have stored its result.
func AndByDependents[T reconcile.Object](recorded func(context.Context, T) (bool, error), g *Gate) func(context.Context, T) (bool, error) {
	return func(ctx context.Context, j T) (bool, error) {
		if !g.isRecorded(j) {
			return false, nil
		}
		return recorded(ctx, j)
	}
}

func (g *Gate) isRecorded(o metav1.Object) bool {
	return !slices.ContainsFunc(g.dependents(o.GetNamespace(), start.Of(o)), func(j *start.Job) bool {
		d, _ := g.await(o.GetNamespace(), j)
		return d.Failed || len(d.NewlyMet) > 0
	})
}

// dependents returns the Jobs that wait for up, or for a Job that it retries.
func (g *Gate) dependents(namespace string, up *start.Job) (waiting []*start.Job) {
	var seen []pipeline.Ref
	for ref, at := up.Ref, up; !slices.Contains(seen, ref); at = (view{g, namespace, nil}).Job(ref) {
		for _, k := range g.kinds {
			waiting = append(waiting, k.summarize(k.indexed(byUpstream, namespace+"/"+ref.String()))...)
		}
		if seen = append(seen, ref); at != nil && at.RetryOf != "" {
			ref.Name = at.RetryOf
		}
	}
	return slices.DeleteFunc(waiting, func(j *start.Job) bool { return j.Foreign })
}

// view is the start.Namespace of one waiting Job.
type view struct {
	g         *Gate
	namespace string
	results   map[pipeline.Ref]*start.Job
}

func (v view) Sees(kind string) bool { return v.g.kinds[kind] != nil && v.g.kinds[kind].Synced() }

func (v view) Job(ref pipeline.Ref) *start.Job {
	if k := v.g.kinds[ref.Kind]; k != nil {
		if o := k.cached(v.namespace + "/" + ref.Name); o != nil {
			return start.Of(o)
		}
	}
	return v.results[ref]
}

func (v view) Retries(ref pipeline.Ref) (retries []*start.Job) {
	k := v.g.kinds[ref.Kind]
	if k == nil {
		return nil
	}
	for _, j := range v.results {
		if j.Kind == ref.Kind && j.RetryOf == ref.Name && k.cached(v.namespace+"/"+j.Name) == nil {
			retries = append(retries, j)
		}
	}
	return append(retries, k.summarize(k.indexed(byRetryOf, v.namespace+"/"+ref.Name))...)
}

func (k *Kind) cached(key string) metav1.Object {
	if o, exists, err := k.Cache.GetByKey(key); err == nil && exists {
		return o.(metav1.Object)
	}
	return nil
}

func (k *Kind) indexed(index, value string) []any {
	found, _ := k.Cache.ByIndex(index, value) // fails only for an unknown index
	return found
}

func (k *Kind) summarize(objects []any) []*start.Job {
	jobs := make([]*start.Job, len(objects))
	for i, o := range objects {
		jobs[i] = k.summary(o.(metav1.Object))
	}
	return jobs
}

func (k *Kind) summary(o metav1.Object) *start.Job {
	j := start.Of(o)
	j.Foreign = k.IsForeign != nil && k.IsForeign(o)
	return j
}
