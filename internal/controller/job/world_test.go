// SPDX-License-Identifier: Apache-2.0

package job

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/tools/cache"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/controller/reconciletest"
	"github.com/drover-dev/drover/internal/core/job"
	"github.com/drover-dev/drover/internal/testutil/simulate"
)

// world is a simulated cluster with a Job controller. The test controls watch delivery, syncs and the clock.
type world struct {
	t       *testing.T
	cluster *simulate.Cluster
	clock   *clocktesting.FakeClock
	cfg     Config

	c          *Controller
	jobCache   cache.Indexer
	podCache   cache.Indexer
	seenJobs   int64
	seenPods   int64
	queues     map[string]*reconciletest.ManualQueue
	events     []string
	syncs      int
	crashes    int
	lastErrors []error
}

func newWorld(t *testing.T, cfg Config) *world {
	t.Helper()
	w := &world{t: t, cluster: simulate.New(reconciletest.Start), clock: clocktesting.NewFakeClock(reconciletest.Start), cfg: cfg}
	w.start()
	return w
}

// start starts a controller without state, as after a restart, and fills its caches.
func (w *world) start() {
	w.queues = map[string]*reconciletest.ManualQueue{}
	w.c = newController(w.cfg, simulatedAPI{w.cluster}, w, w.clock, slog.New(slog.DiscardHandler), func(name string, _ int) reconcile.Queue {
		w.queues[name] = reconciletest.NewManualQueue(w.clock)
		return w.queues[name]
	})
	w.c.slots = reconcile.NewSlots(1) // sequential requests make runs repeatable
	w.jobCache = cache.NewIndexer(cache.MetaNamespaceKeyFunc, jobIndexers)
	w.podCache = cache.NewIndexer(cache.MetaNamespaceKeyFunc, informers.PodIndexers)
	w.c.jobs, w.c.pods = w.jobCache, w.podCache
	var slim informers.CacheTransformer
	for _, j := range w.cluster.Jobs() {
		o, _ := slim.Job(j)
		reconciletest.Must(w.t, w.jobCache.Add(o))
	}
	for _, p := range w.cluster.Pods() {
		o, _ := slim.Pod(p)
		reconciletest.Must(w.t, w.podCache.Add(o))
	}
	w.seenJobs, w.seenPods = w.cluster.Version(), w.cluster.Version()
	w.podCache.Bookmark(fmt.Sprint(w.seenPods))
	for _, key := range sorted(w.jobCache.ListKeys()) {
		o, _, _ := w.jobCache.GetByKey(key)
		w.c.jobAdded(o.(*batchv1.Job))
	}
	for _, key := range sorted(w.podCache.ListKeys()) {
		o, _, _ := w.podCache.GetByKey(key)
		w.c.podAdded(o.(*corev1.Pod))
	}
}

func sorted(s []string) []string { slices.Sort(s); return s }

// Event implements eventSink.
func (w *world) Event(o runtime.Object, eventType, reason, message string) {
	j := o.(*batchv1.Job)
	w.events = append(w.events, fmt.Sprintf("%s %s %s: %s", j.Name, eventType, reason, message))
}

// deliverJobs and deliverPods deliver up to n watch events.
func (w *world) deliverJobs(n int) {
	var slim informers.CacheTransformer
	for _, ch := range w.cluster.Changes(w.seenJobs) {
		if ch.Job == nil {
			w.seenJobs = ch.Version
			continue
		}
		if n--; n < 0 {
			return
		}
		w.seenJobs = ch.Version
		o, _ := slim.Job(ch.Job.DeepCopy())
		j := o.(*batchv1.Job)
		before, exists, _ := w.jobCache.Get(j)
		switch {
		case ch.Deleted:
			reconciletest.Must(w.t, w.jobCache.Delete(j))
			w.c.jobDeleted(j)
		case exists:
			reconciletest.Must(w.t, w.jobCache.Update(j))
			w.c.jobUpdated(before.(*batchv1.Job), j)
		default:
			reconciletest.Must(w.t, w.jobCache.Add(j))
			w.c.jobAdded(j)
		}
	}
}

func (w *world) deliverPods(n int) {
	var slim informers.CacheTransformer
	for _, ch := range w.cluster.Changes(w.seenPods) {
		if ch.Pod == nil {
			w.seenPods = ch.Version
			continue
		}
		if n--; n < 0 {
			return
		}
		w.seenPods = ch.Version
		o, _ := slim.Pod(ch.Pod.DeepCopy())
		p := o.(*corev1.Pod)
		before, exists, _ := w.podCache.Get(p)
		switch {
		case ch.Deleted:
			reconciletest.Must(w.t, w.podCache.Delete(p))
			w.podCache.Bookmark(fmt.Sprint(ch.Version))
			w.c.podDeleted(p)
		case exists:
			reconciletest.Must(w.t, w.podCache.Update(p))
			w.podCache.Bookmark(fmt.Sprint(ch.Version))
			w.c.podUpdated(before.(*corev1.Pod), p)
		default:
			reconciletest.Must(w.t, w.podCache.Add(p))
			w.podCache.Bookmark(fmt.Sprint(ch.Version))
			w.c.podAdded(p)
		}
	}
}

// work syncs up to n due keys. If the controller crashes, a new one takes over.
func (w *world) work(n int) (worked bool) {
	for range n {
		name, key, ok := w.nextDue()
		if !ok {
			return worked
		}
		worked = true
		w.handle(name, key)
	}
	return worked
}

func (w *world) nextDue() (queue, key string, ok bool) {
	for _, name := range []string{"job", "job_orphan_pod", "ttl_jobs_to_delete"} {
		if key, ok := w.queues[name].Pop(); ok {
			return name, key, true
		}
	}
	return "", "", false
}

func (w *world) handle(name, key string) {
	sync := map[string]func(context.Context, string) error{"job": w.c.syncJob, "job_orphan_pod": w.c.syncOrphans, "ttl_jobs_to_delete": w.c.ttl.Sync}[name]
	defer func() {
		if r := recover(); r != nil {
			if _, ok := r.(simulate.Crash); !ok {
				panic(r)
			}
			w.crashes++
			w.start()
		}
	}()
	w.syncs++
	if err := sync(context.Background(), key); err != nil {
		w.lastErrors = append(w.lastErrors, err)
		w.queues[name].AddRateLimited(key)
	} else {
		w.queues[name].Forget(key)
	}
}

// settle delivers all watch events and syncs due keys until the controller is idle.
func (w *world) settle() {
	w.t.Helper()
	for range 10_000 {
		w.deliverJobs(math.MaxInt)
		w.deliverPods(math.MaxInt)
		if !w.work(1) {
			return
		}
	}
	w.t.Fatalf("the controller does not come to rest; last errors: %v", w.lastErrors[max(0, len(w.lastErrors)-3):])
}

// pass advances the clock and syncs keys as they become due.
func (w *world) pass(d time.Duration) {
	w.t.Helper()
	end := w.clock.Now().Add(d)
	for {
		w.settle()
		next, ok := w.nextTimer()
		if !ok || next.After(end) {
			break
		}
		w.setTime(next)
	}
	w.setTime(end)
	w.settle()
}

func (w *world) setTime(t time.Time) {
	if t.After(w.clock.Now()) {
		w.clock.SetTime(t)
		w.cluster.Now = t
	}
}

func (w *world) nextTimer() (time.Time, bool) {
	var next time.Time
	for _, q := range w.queues {
		for _, due := range q.Due {
			if next.IsZero() || due.Before(next) {
				next = due
			}
		}
	}
	return next, !next.IsZero()
}

// status returns what a user sees of a Job's status, in one line.
func (w *world) status(name string) string {
	j := w.cluster.FindJob("default", name)
	if j == nil {
		return "gone"
	}
	return statusLine(j)
}

// statusLine returns what a user sees of a status, in one line.
func statusLine(j *batchv1.Job) string {
	s := &j.Status
	var b strings.Builder
	fmt.Fprintf(&b, "active=%d", s.Active)
	if s.Ready != nil && *s.Ready > 0 {
		fmt.Fprintf(&b, " ready=%d", *s.Ready)
	}
	if s.Terminating != nil && *s.Terminating > 0 {
		fmt.Fprintf(&b, " terminating=%d", *s.Terminating)
	}
	fmt.Fprintf(&b, " succeeded=%d failed=%d", s.Succeeded, s.Failed)
	if u := s.UncountedTerminatedPods; u != nil && len(u.Succeeded)+len(u.Failed) > 0 {
		fmt.Fprintf(&b, " uncounted=%d/%d", len(u.Succeeded), len(u.Failed))
	}
	if job.IsIndexed(j) {
		fmt.Fprintf(&b, " completed=%q", s.CompletedIndexes)
		if s.FailedIndexes != nil {
			fmt.Fprintf(&b, " failedIndexes=%q", *s.FailedIndexes)
		}
	}
	for _, c := range s.Conditions {
		fmt.Fprintf(&b, " %s=%s/%s", c.Type, c.Status, c.Reason)
	}
	return b.String()
}

// podsOf returns the active pods of a Job, sorted by name.
func (w *world) activePods() []*corev1.Pod {
	var active []*corev1.Pod
	for _, p := range w.cluster.Pods() {
		if p.DeletionTimestamp == nil && p.Status.Phase != corev1.PodSucceeded && p.Status.Phase != corev1.PodFailed {
			active = append(active, p)
		}
	}
	return active
}

func (w *world) checkInvariants() {
	w.t.Helper()
	if v := w.cluster.Violations(); len(v) > 0 {
		w.t.Errorf("violated:\n  %s", strings.Join(v, "\n  "))
	}
	for _, err := range w.lastErrors {
		if errors.Is(err, reconcile.ErrPanic) {
			w.t.Fatal(err)
		}
	}
}

// simulatedAPI is a jobAPI on a simulated cluster.
type simulatedAPI struct{ *simulate.Cluster }

func (a simulatedAPI) Job(_ context.Context, namespace, name string) (*batchv1.Job, error) {
	return a.GetJob(namespace, name)
}

func (a simulatedAPI) StoreStatus(_ context.Context, j *batchv1.Job, _ *batchv1.JobStatus) (string, error) {
	return a.PutStatus(j)
}

func (a simulatedAPI) DeleteJob(_ context.Context, j *batchv1.Job) error {
	return a.DeleteJobForeground(j.Namespace, j.Name, j.UID)
}

func (a simulatedAPI) Pod(_ context.Context, namespace, name string) (*corev1.Pod, error) {
	return a.GetPod(namespace, name)
}

func (a simulatedAPI) CreatePod(_ context.Context, p *corev1.Pod) (*corev1.Pod, error) {
	return a.PostPod(p)
}

func (a simulatedAPI) DeletePod(_ context.Context, namespace string, pod job.PodKey) error {
	return a.Cluster.DeletePod(namespace, pod.Name, pod.UID)
}

func (a simulatedAPI) Untrack(_ context.Context, namespace string, pod job.PodKey, resourceVersion string) error {
	return a.UntrackPod(namespace, pod.Name, pod.UID, resourceVersion)
}

func (a simulatedAPI) Adopt(_ context.Context, j *batchv1.Job, adoption job.Adoption) (*corev1.Pod, error) {
	return a.AdoptPod(j, adoption.Pod.Name, adoption.Pod.UID, adoption.ResourceVersion, adoption.Track)
}

func (a simulatedAPI) Release(_ context.Context, j *batchv1.Job, pod job.PodKey) (*corev1.Pod, error) {
	return a.ReleasePod(j, pod.Name, pod.UID)
}
