// SPDX-License-Identifier: Apache-2.0

package job

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/drover-dev/drover/internal/controller/gate"
	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/controller/reconciletest"
	"github.com/drover-dev/drover/internal/core/job"
	"github.com/drover-dev/drover/internal/testutil/simulate"
)

// world is a simulated cluster with a Job controller. The test controls watch delivery, syncs and the clock.
type world struct {
	*reconciletest.Driver

	t       *testing.T
	cluster *simulate.Cluster
	cfg     Config

	c                  *Controller
	jobCache, podCache cache.Indexer
	seenJobs, seenPods int64 // the last delivered resource versions
}

func newWorld(t *testing.T, cfg Config) *world {
	t.Helper()
	w := &world{t: t, cluster: simulate.New(reconciletest.Start), cfg: cfg}
	w.Driver = reconciletest.NewDriver(t, w.cluster, w.start, func() {
		w.deliverJobs(math.MaxInt)
		w.deliverPods(math.MaxInt)
	})
	w.start()
	return w
}

// start starts a controller without state, as after a restart, and fills its caches.
func (w *world) start() {
	newQueue := func(string, int) reconcile.Queue { return w.NewQueue() }
	w.cfg.Gate = gate.New(nil, w.Clock) // start conditions are tested in test/faults
	w.c = newController(w.cfg, simulatedAPI{w.cluster}, w, w.Clock, slog.New(slog.DiscardHandler), newQueue)
	w.Loops = w.c.loops()
	w.jobCache = cache.NewIndexer(cache.MetaNamespaceKeyFunc, jobIndexers)
	w.podCache = cache.NewIndexer(cache.MetaNamespaceKeyFunc, informers.PodIndexers)
	w.c.jobs, w.c.pods = w.jobCache, w.podCache
	for _, j := range w.cluster.Jobs() {
		w.deliverJob(j, false)
	}
	for _, p := range w.cluster.Pods() {
		w.deliverPod(p, false)
	}
	w.seenJobs, w.seenPods = w.cluster.Version(), w.cluster.Version()
	w.podCache.Bookmark(fmt.Sprint(w.seenPods))
}

func (w *world) deliverJob(j *batchv1.Job, deleted bool) {
	_, _ = new(informers.CacheTransformer).Job(j)
	reconciletest.Deliver(w.t, w.jobCache, reconcile.HandlerOf(w.c.jobAdded, w.c.jobUpdated, w.c.jobDeleted), j, deleted)
}

func (w *world) deliverPod(p *corev1.Pod, deleted bool) {
	_, _ = new(informers.CacheTransformer).Pod(p)
	reconciletest.Deliver(w.t, w.podCache, reconcile.HandlerOf(w.c.podAdded, w.c.podUpdated, w.c.podDeleted), p, deleted)
}

// deliverJobs delivers up to n watch events of Jobs.
func (w *world) deliverJobs(n int) {
	for _, ch := range w.cluster.Changes(w.seenJobs) {
		if ch.Job != nil {
			if n--; n < 0 {
				return
			}
			w.deliverJob(ch.Job.DeepCopy(), ch.Deleted)
		}
		w.seenJobs = ch.Version
	}
}

// deliverPods delivers up to n watch events of pods.
func (w *world) deliverPods(n int) {
	for _, ch := range w.cluster.Changes(w.seenPods) {
		if ch.Pod != nil {
			if n--; n < 0 {
				return
			}
			w.deliverPod(ch.Pod.DeepCopy(), ch.Deleted)
		}
		w.seenPods = ch.Version
	}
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

// activePods returns the active pods, sorted by name.
func (w *world) activePods() []*corev1.Pod {
	var active []*corev1.Pod
	for _, p := range w.cluster.Pods() {
		if p.DeletionTimestamp == nil && p.Status.Phase != corev1.PodSucceeded && p.Status.Phase != corev1.PodFailed {
			active = append(active, p)
		}
	}
	return active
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
