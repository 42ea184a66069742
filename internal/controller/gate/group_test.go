// SPDX-License-Identifier: Apache-2.0

package gate

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/controller/reconciletest"
	"github.com/drover-dev/drover/internal/core/pipeline/start"
	"github.com/drover-dev/drover/internal/core/run"
)

// world has Jobs without pods. Its cache lags behind the stored Jobs, and its event handler behind the cache.
type world struct {
	cache.Indexer

	t     *testing.T
	g     *Gate
	clock *clocktesting.FakeClock
	queue *reconciletest.ManualQueue

	stored   map[string]*batchv1.Job
	version  int
	toCache  []change
	toHandle []change
	admitted []string // names, in order

	reads  int // of cached objects
	onRead func(key string)
	onList func()
}

type change struct{ before, after metav1.Object }

func newWorld(t *testing.T) *world {
	t.Helper()
	w := &world{t: t, clock: clocktesting.NewFakeClock(reconciletest.Start), stored: map[string]*batchv1.Job{}}
	w.Indexer, w.onRead, w.onList = cache.NewIndexer(cache.MetaNamespaceKeyFunc, Indexers()), func(string) {}, func() {}
	w.restart()
	return w
}

// restart replaces the Gate. The cache keeps its lag, and the handler has yet to receive its objects.
func (w *world) restart() {
	w.g, w.queue, w.toHandle = New(nil, w.clock), reconciletest.NewManualQueue(w.clock), nil
	w.g.listPods = func(context.Context, string, metav1.ListOptions) (*corev1.PodList, error) {
		return &corev1.PodList{}, nil
	}
	w.g.Attach(run.KindJob, Kind{
		Cache: w, Synced: func() bool { return true }, Queue: w.queue,
		List: func(context.Context, string, metav1.ListOptions) (runtime.Object, error) {
			w.onList()
			list := &batchv1.JobList{}
			for _, j := range w.stored {
				list.Items = append(list.Items, *j)
			}
			return list, nil
		},
	})
	for _, key := range slices.Sorted(slices.Values(w.ListKeys())) {
		w.toHandle = append(w.toHandle, change{after: w.cached(key)})
	}
}

func (w *world) GetByKey(key string) (any, bool, error) {
	w.onRead(key)
	w.reads++
	return w.Indexer.GetByKey(key)
}

func (w *world) ByIndex(index, value string) ([]any, error) {
	found, err := w.Indexer.ByIndex(index, value)
	w.reads += len(found)
	return found, err
}

func (w *world) cached(key string) *batchv1.Job {
	o, _, _ := w.Indexer.GetByKey(key)
	j, _ := o.(*batchv1.Job)
	return j
}

// create stores a member of group g. Annotations such as "after=job/a" get the prefix drover.dev/.
func (w *world) create(key string, annotations ...string) {
	j := &batchv1.Job{}
	j.Namespace, j.Name, _ = strings.Cut(key, "/")
	j.UID, j.CreationTimestamp = types.UID(fmt.Sprint(key, "-", w.version)), metav1.NewTime(w.clock.Now())
	for _, text := range append(annotations, "group=g") {
		name, value, _ := strings.Cut(text, "=")
		metav1.SetMetaDataAnnotation(&j.ObjectMeta, "drover.dev/"+name, value)
	}
	w.stored[key] = j
	w.edit(key, func(*batchv1.Job) {})
}

func (w *world) edit(key string, edit func(*batchv1.Job)) {
	j := w.stored[key].DeepCopy()
	edit(j)
	w.version++
	j.ResourceVersion, w.stored[key] = fmt.Sprint(w.version), j
	w.toCache = append(w.toCache, change{after: j})
}

func (w *world) delete(key string) {
	w.version++
	last := w.stored[key].DeepCopy()
	last.ResourceVersion = fmt.Sprint(w.version)
	w.toCache = append(w.toCache, change{before: last})
	delete(w.stored, key)
}

func (w *world) setCondition(key string, kind batchv1.JobConditionType) {
	w.edit(key, func(j *batchv1.Job) {
		j.Status.Conditions = append(j.Status.Conditions, batchv1.JobCondition{Type: kind, Status: corev1.ConditionTrue})
	})
}

func (w *world) cacheNext() {
	c := w.toCache[0]
	if w.toCache = w.toCache[1:]; c.after == nil {
		reconciletest.Must(w.t, w.Delete(c.before))
	} else {
		if before := w.cached(reconcile.KeyOf(c.after)); before != nil {
			c.before = before
		}
		reconciletest.Must(w.t, w.Update(c.after))
	}
	w.toHandle = append(w.toHandle, c)
}

// handleNext returns the key of the Job, which its controller would enqueue.
func (w *world) handleNext() string {
	c := w.toHandle[0]
	w.toHandle = w.toHandle[1:]
	if w.g.JobChanged(c.before, c.after); c.after == nil {
		return reconcile.KeyOf(c.before)
	}
	return reconcile.KeyOf(c.after)
}

// sync stores an admission if the Gate gives one and the Job has not changed.
func (w *world) sync(key string) {
	j := w.cached(key)
	if j == nil || !start.Of(j).IsLive() {
		return
	}
	defer w.g.Done(j)
	d, stale, err := w.g.Check(w.t.Context(), j, false)
	reconciletest.Must(w.t, err)
	switch now := w.stored[key]; {
	case stale:
	case d.After > 0 && d.After < time.Minute: // no test waits longer, and each timer slows the queue down
		w.queue.AddAfter(key, d.After)
	case start.Of(j).Holds && !d.State.Admitted:
		w.t.Errorf("%s has lost its slot", key)
	case d.State.Admitted && !start.Of(j).Holds && now != nil && now.ResourceVersion == j.ResourceVersion:
		w.setCondition(key, run.AdmittedCondition)
		w.admitted = append(w.admitted, j.Name)
	}
}

func (w *world) settle() {
	for {
		for len(w.toCache) > 0 {
			w.cacheNext()
		}
		if len(w.toHandle) > 0 {
			w.sync(w.handleNext())
		} else if key, ok := w.queue.Pop(); ok {
			w.sync(key)
		} else {
			return
		}
	}
}

// drain finishes the admitted Jobs of namespace a, one after another.
func (w *world) drain() {
	w.settle()
	for i := 0; i < len(w.admitted); i++ {
		w.setCondition("a/"+w.admitted[i], batchv1.JobComplete)
		w.settle()
	}
}

func (w *world) holders() (keys []string) {
	for _, key := range slices.Sorted(maps.Keys(w.stored)) {
		if start.Of(w.stored[key]).Holds {
			keys = append(keys, key)
		}
	}
	return keys
}

func TestCostPerMemberDoesNotGrowWithTheGroup(t *testing.T) {
	for name, tc := range map[string]struct {
		blocked  string // a start condition of the older half of the members
		admitted int    // per 100 members
	}{
		"all are ready":                         {"group-limit=1", 100},
		"the older half waits for an upstream":  {"after=job/none", 50},
		"the older half waits for a later time": {"not-before=2030-01-01T00:00:00Z", 50},
	} {
		t.Run(name, func(t *testing.T) {
			cost := func(members int) (pass, drain float64) {
				w := newWorld(t)
				for i := range members / 2 {
					w.create(fmt.Sprintf("a/a-%05d", i), tc.blocked)
					w.create(fmt.Sprintf("a/b-%05d", i))
				}
				w.settle()
				afterPass := w.reads
				w.drain()
				if want := members * tc.admitted / 100; len(w.admitted) != want || !slices.IsSorted(w.admitted) {
					t.Errorf("%d of %d members were admitted, want %d in order", len(w.admitted), members, want)
				}
				return float64(afterPass) / float64(members), float64(w.reads-afterPass) / float64(members)
			}
			smallPass, smallDrain := cost(500)
			pass, drain := cost(5000)
			if pass > 1.1*smallPass || drain > 1.1*smallDrain {
				t.Errorf("cached objects read per member at 500 and 5,000: %.1f and %.1f in the first pass, %.1f and %.1f in the drain",
					smallPass, pass, smallDrain, drain)
			}
		})
	}
}

func TestMembersThatBecomeReadyTogetherKeepTheirOrder(t *testing.T) {
	for name, tc := range map[string]struct {
		condition string
		meet      func(w *world)
	}{
		"by time": {"not-before=2026-03-01T12:00:30Z", func(w *world) { w.clock.Step(30 * time.Second) }},
		"by an upstream that only the cache shows": {"after=job/up", func(w *world) {
			w.create("a/up")
			w.setCondition("a/up", batchv1.JobComplete)
			w.cacheNext()
			w.cacheNext()
		}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.create("a/first", tc.condition)
			w.create("a/second", tc.condition)
			w.settle()
			tc.meet(w)
			w.sync("a/second")
			w.drain()
			if diff := cmp.Diff([]string{"first", "second"}, w.admitted); diff != "" {
				t.Errorf("admissions (-want +got):\n%s", diff)
			}
		})
	}
}

func TestABusyNamespaceDelaysNoHandlerAndNoOtherNamespace(t *testing.T) {
	w := newWorld(t)
	w.create("a/holder")
	w.create("a/next")
	w.settle()
	// A lock that this needs would deadlock: it runs while a sync of namespace a reads the cache under its own.
	w.onRead = func(string) {
		w.onRead = func(string) {}
		w.setCondition("a/holder", batchv1.JobComplete)
		w.create("b/other")
		w.cacheNext()
		w.cacheNext()
		w.handleNext()
		w.g.PodExited(&corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "a", Labels: map[string]string{start.GroupLabel: "g"}}})
		w.sync(w.handleNext())
	}
	w.sync("a/holder")
	w.settle()
	if diff := cmp.Diff([]string{"holder", "other", "next"}, w.admitted); diff != "" {
		t.Errorf("admissions (-want +got):\n%s", diff)
	}
}

func TestConcurrentSyncsListTheHoldersOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, lists, answer := newWorld(t), make(chan struct{}, 10), make(chan struct{})
		w.onList = func() {
			lists <- struct{}{}
			<-answer
		}
		for range cap(lists) {
			go func() {
				if err := w.g.setBarrier(t.Context(), "a"); err != nil {
					t.Error(err)
				}
			}()
		}
		synctest.Wait()
		close(answer)
		if synctest.Wait(); len(lists) != 1 {
			t.Errorf("%d lists, want 1", len(lists))
		}
	})
}

func TestLimitHoldsWhileTheCacheAndTheHandlerLag(t *testing.T) {
	const limit = 2
	reconciletest.ForEachSeed(t, func(seed uint64) {
		w, random := newWorld(t), rand.New(rand.NewPCG(seed, 0))
		for range *reconciletest.StepsFlag {
			key := fmt.Sprint("a/", random.IntN(6))
			switch j, n := w.stored[key], random.IntN(100); {
			case n < 25 && len(w.toCache) > 0:
				w.cacheNext()
			case n < 45 && len(w.toHandle) > 0:
				w.queue.Add(w.handleNext())
			case n < 83:
				w.sync(key)
			case n < 85:
				w.restart()
			case j == nil:
				w.create(key, fmt.Sprint("group-limit=", limit))
			case n < 90:
				w.edit(key, func(*batchv1.Job) {})
			case n < 95:
				w.delete(key)
			case start.Of(j).Holds:
				w.setCondition(key, batchv1.JobComplete)
			}
			if holders := w.holders(); len(holders) > limit {
				t.Fatalf("seed %d: %v hold a slot", seed, holders)
			}
		}
		for range len(w.stored) + 1 {
			w.clock.Step(barrierCheck)
			w.settle()
			for _, key := range w.holders() {
				w.setCondition(key, batchv1.JobComplete)
			}
		}
		w.settle()
		for key, j := range w.stored {
			if start.Of(j).IsLive() {
				t.Errorf("%s never got a slot", key)
			}
		}
		if n := w.g.namespaces["a"]; n != nil && len(n.groups)+len(n.members)+len(n.grants)+len(n.syncing) > 0 {
			t.Errorf("state is left: %v, %v, %v, %v", n.groups, n.members, n.grants, n.syncing)
		}
	})
}
