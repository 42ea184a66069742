// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strings"
	"testing"
	"time"
	_ "time/tzdata" // the same zones on every machine

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"
	clocktesting "k8s.io/utils/clock/testing"
	"k8s.io/utils/ptr"

	"github.com/drover-dev/drover/internal/apis/drover/v1alpha1"
	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/controller/reconciletest"
	"github.com/drover-dev/drover/internal/core/cronjob"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/run"
	"github.com/drover-dev/drover/internal/testutil/fakecrd"
	"github.com/drover-dev/drover/internal/testutil/simulate"
)

// cronWorld is a simulated cluster with a CronJob controller. The test controls watch delivery, syncs and the clock.
type cronWorld struct {
	t       testing.TB
	cluster *simulate.Cluster
	clock   *clocktesting.FakeClock
	cfg     Config

	c         *Controller[*batchv1.CronJob, *batchv1.Job]
	cronCache cache.Indexer
	jobCache  cache.Indexer
	seenCrons int64
	seenJobs  int64
	alive     time.Time // when the controller last read the clock

	backfills *resourceWorld[*v1alpha1.Backfill]
	histories *resourceWorld[*v1alpha1.CronJobHistory]
	crds      informers.Availability

	optedIn sets.Set[string]
	busy    func() bool // whether a status is postponed; may be nil

	requests []string
	events   []string
	turns    int
	crashes  int
	retries  *alarms // stands in for the runner's backoff
}

func newCronWorld(tb testing.TB, cfg Config) *cronWorld {
	tb.Helper()
	w := &cronWorld{t: tb, cluster: simulate.New(reconciletest.Start), clock: clocktesting.NewFakeClock(reconciletest.Start), cfg: cfg}
	w.cluster.Fault = func(request string) simulate.Fault {
		w.requests = append(w.requests, request)
		return simulate.None
	}
	w.backfills, w.histories = &resourceWorld[*v1alpha1.Backfill]{Store: fakecrd.NewBackfills()}, &resourceWorld[*v1alpha1.CronJobHistory]{Store: fakecrd.NewHistories()}
	w.backfills.Intercept, w.histories.Intercept, w.crds = w.cluster.Request, w.cluster.Request, informers.Available
	w.start()
	tb.Cleanup(func() { w.c.queue.ShutDown() })
	return w
}

// start starts a controller without state, as after a restart, and fills its caches.
func (w *cronWorld) start() {
	if w.c != nil {
		w.c.queue.ShutDown()
	}
	w.c = newController(batchCronKind(), w.cfg, auditedCronAPI{simulatedCronAPI{w.cluster}, w}, w, w.clock, slog.New(slog.DiscardHandler))
	w.c.holds = simulatedCronAPI{w.cluster}
	w.c.namespaceUID = func(_ context.Context, name string) (types.UID, error) { return types.UID("namespace-" + name), nil }
	w.retries = newAlarms()
	w.cronCache = cache.NewIndexer(cache.MetaNamespaceKeyFunc, cache.Indexers{})
	w.jobCache = cache.NewIndexer(cache.MetaNamespaceKeyFunc, batchCronKind().indexers())
	w.c.crons, w.c.jobs = w.cronCache, w.jobCache
	w.c.backfills.api, w.c.histories.api = w.backfills, w.histories
	w.c.backfills.in = func(string) informers.Availability { return w.crds }
	w.c.histories.in = w.c.backfills.in
	w.backfills.seen, w.histories.seen = 0, 0
	w.deliverResources(math.MaxInt)
	w.c.setOptedIn(w.optedIn)
	w.seenCrons, w.seenJobs = w.cluster.Version(), w.cluster.Version()
	for _, j := range w.cluster.Jobs() {
		reconciletest.Must(w.t, w.jobCache.Add(slimmed(j)))
	}
	for _, cron := range w.cluster.CronJobs() {
		reconciletest.Must(w.t, w.cronCache.Add(cron))
	}
	for _, cron := range w.cluster.CronJobs() {
		w.c.cronListed(cron)
	}
	for _, j := range w.cluster.Jobs() {
		w.c.childListed(slimmed(j))
	}
	w.c.cfg.Dependencies.join(w.c.kind.name, w.c)
	w.alive = w.clock.Now()
}

func slimmed(j *batchv1.Job) *batchv1.Job {
	var slim informers.CacheTransformer
	o, _ := slim.Job(j.DeepCopy())
	return o.(*batchv1.Job)
}

// Event implements eventSink.
func (w *cronWorld) Event(o runtime.Object, eventType, reason, message string) {
	w.events = append(w.events, fmt.Sprintf("%s %s %s: %s", o.(*batchv1.CronJob).Name, eventType, reason, message))
}

// resourceWorld is a resource of drover.dev and the position of the controller's watch.
type resourceWorld[T fakecrd.Object] struct {
	*fakecrd.Store[T]

	seen int
}

func (r *resourceWorld[T]) deliver(tb testing.TB, n int, to cache.Indexer, changed func(T)) {
	tb.Helper()
	for events, _ := r.Events(); r.seen < len(events) && n > 0; r.seen, n = r.seen+1, n-1 {
		if e := events[r.seen]; e.Type == watch.Deleted {
			reconciletest.Must(tb, to.Delete(e.Object))
		} else {
			reconciletest.Must(tb, to.Update(e.Object))
		}
		changed(events[r.seen].Object.(T))
	}
}

// deliverResources delivers up to n watch events of each resource of drover.dev.
func (w *cronWorld) deliverResources(n int) {
	if w.crds == informers.Available {
		w.backfills.deliver(w.t, n, w.c.backfills.cache, w.c.backfillChanged)
		w.histories.deliver(w.t, n, w.c.histories.cache, w.c.historyChanged)
	}
}

// deliverCrons and deliverJobs deliver up to n watch events.
func (w *cronWorld) deliverCrons(n int) {
	for _, ch := range w.cluster.Changes(w.seenCrons) {
		if ch.CronJob == nil {
			w.seenCrons = ch.Version
			continue
		}
		if n--; n < 0 {
			return
		}
		w.seenCrons = ch.Version
		cron := ch.CronJob.DeepCopy()
		before, exists, _ := w.cronCache.Get(cron)
		switch {
		case ch.Deleted:
			reconciletest.Must(w.t, w.cronCache.Delete(cron))
			w.c.cronDeleted(cron)
		case exists:
			reconciletest.Must(w.t, w.cronCache.Update(cron))
			w.c.cronUpdated(before.(*batchv1.CronJob), cron)
		default:
			reconciletest.Must(w.t, w.cronCache.Add(cron))
			w.c.enqueue(cron)
		}
	}
}

func (w *cronWorld) deliverJobs(n int) {
	for _, ch := range w.cluster.Changes(w.seenJobs) {
		if ch.Job == nil {
			w.seenJobs = ch.Version
			continue
		}
		if n--; n < 0 {
			return
		}
		w.seenJobs = ch.Version
		j := slimmed(ch.Job)
		before, exists, _ := w.jobCache.Get(j)
		switch {
		case ch.Deleted:
			reconciletest.Must(w.t, w.jobCache.Delete(j))
			w.c.childStopped(j)
			w.c.childDeleted(j)
		case exists:
			reconciletest.Must(w.t, w.jobCache.Update(j))
			w.c.childUpdated(before.(*batchv1.Job), j)
		default:
			reconciletest.Must(w.t, w.jobCache.Add(j))
			w.c.enqueueOwner(j)
		}
	}
}

// relist restarts both watches, and delivers the difference between the caches and the cluster.
func (w *cronWorld) relist() {
	w.seenCrons, w.seenJobs = w.cluster.Version(), w.cluster.Version()
	relist(w.t, w.cronCache, w.cluster.CronJobs(), w.c.enqueue, w.c.cronUpdated, w.c.cronDeleted)
	var jobs []*batchv1.Job
	for _, j := range w.cluster.Jobs() {
		jobs = append(jobs, slimmed(j))
	}
	relist(w.t, w.jobCache, jobs, w.c.enqueueOwner, w.c.childUpdated, w.c.childDeleted)
}

func relist[T apiObject](tb testing.TB, cached cache.Indexer, listed []T, added func(T), updated func(before, after T), deleted func(T)) {
	tb.Helper()
	there := map[string]bool{}
	for _, o := range listed {
		there[reconcile.KeyOf(o)] = true
		before, exists, _ := cached.Get(o)
		reconciletest.Must(tb, cached.Update(o))
		if exists {
			updated(before.(T), o)
		} else {
			added(o)
		}
	}
	for _, key := range slices.Sorted(slices.Values(cached.ListKeys())) {
		if !there[key] {
			gone, _, _ := cached.GetByKey(key)
			reconciletest.Must(tb, cached.Delete(gone))
			deleted(gone.(T))
		}
	}
}

// work runs up to n syncs. If the controller crashes, a new one takes over.
func (w *cronWorld) work(n int) (worked bool) {
	for range n {
		w.tick()
		if w.c.queue.Len() == 0 {
			return worked
		}
		worked = true
		w.turn()
	}
	return worked
}

// tick makes the controller check the clock.
func (w *cronWorld) tick() {
	now := w.clock.Now()
	if now.Before(w.alive) { // otherwise the controller must not take simulated steps for clock jumps
		w.c.noticeJump(w.alive, now)
	}
	w.alive = now
	w.fireAlarms()
}

// fireAlarms enqueues the keys that are due, and returns the time of the next alarm or retry.
func (w *cronWorld) fireAlarms() time.Time {
	next, retry := w.c.alarms.fire(w.clock.Now(), w.c.queue), w.retries.fire(w.clock.Now(), w.c.queue)
	if next.IsZero() || !retry.IsZero() && retry.Before(next) {
		return retry
	}
	return next
}

// failNext makes the next request of that type fail.
func (w *cronWorld) failNext(failing string, fault simulate.Fault) {
	w.cluster.Fault = func(request string) simulate.Fault {
		w.requests = append(w.requests, request)
		if request != failing {
			return simulate.None
		}
		failing = ""
		return fault
	}
}

func (w *cronWorld) turn() {
	key, _ := w.c.queue.Get()
	queue := w.c.queue
	defer queue.Done(key)
	defer func() {
		if r := recover(); r != nil {
			if _, ok := r.(simulate.Crash); !ok {
				panic(r)
			}
			w.crashes++
			w.start()
		}
	}()
	w.turns++
	if err := w.c.sync(reconciletest.SyncContext(queue, key, w.busy), key); err != nil {
		w.retries.set(alarm{key: key, time: w.clock.Now().Add(time.Second)})
	}
}

// settle delivers all watch events and syncs due keys until the controller is idle.
func (w *cronWorld) settle() {
	w.t.Helper()
	for range 10_000 {
		w.deliverCrons(math.MaxInt)
		w.deliverJobs(math.MaxInt)
		w.deliverResources(math.MaxInt)
		if !w.work(1) {
			return
		}
	}
	w.t.Fatalf("the controller does not come to rest; last events:\n%s", strings.Join(w.events[max(0, len(w.events)-5):], "\n"))
}

// pass advances the clock and syncs keys as they become due.
func (w *cronWorld) pass(d time.Duration) {
	w.t.Helper()
	end := w.clock.Now().Add(d)
	for {
		w.settle()
		next := w.fireAlarms()
		if next.IsZero() || next.After(end) {
			break
		}
		w.setTime(next)
	}
	w.setTime(end)
	w.settle()
}

func (w *cronWorld) setTime(t time.Time) {
	w.clock.SetTime(t)
	w.cluster.Now = t
}

// sleep lets the machine sleep.
func (w *cronWorld) sleep(d time.Duration) {
	before := w.clock.Now()
	w.setTime(before.Add(d))
	w.c.noticeJump(before, w.clock.Now())
	w.alive = w.clock.Now()
	w.settle()
}

// takeRequests returns the requests since it was last called, in order, and forgets them.
func (w *cronWorld) takeRequests() string {
	r := strings.Join(w.requests, ", ")
	w.requests = nil
	return r
}

// takeEvents returns the events since it was last called, in order, and forgets them.
func (w *cronWorld) takeEvents() []string {
	e := w.events
	w.events = nil
	return e
}

func (w *cronWorld) jobs() []string {
	var names []string
	for _, j := range w.cluster.Jobs() {
		names = append(names, j.Name)
	}
	return names
}

// history returns the run history of a CronJob, one line per entry.
func (w *cronWorld) history(name string) []string {
	var lines []string
	for _, t := range cronjob.History(w.observed(name)) {
		line := t.Due.Format("15:04:05")
		if t.Count > 1 {
			line += fmt.Sprintf("-%s (%d)", t.Through.Format("15:04:05"), t.Count)
		}
		line += " " + t.String()
		if t.Inferred {
			line += " (inferred)"
		}
		lines = append(lines, line)
	}
	return lines
}

func (w *cronWorld) observed(name string) cronjob.Observed {
	cron := w.cluster.FindCronJob("default", name)
	facts := spec.FromBatch(cron)
	facts.Attach(nil, w.backfills.All())
	for _, h := range w.histories.All() {
		if h.Name == name {
			facts.Attach(h, facts.Backfills)
		}
	}
	o := cronjob.Observed{
		CronJob: facts, Rules: cronjob.Read(facts, time.LoadLocation, time.UTC), Now: w.clock.Now(), Options: cronjob.DefaultOptions(),
	}
	for _, j := range w.cluster.Jobs() {
		if metav1.IsControlledBy(j, cron) {
			o.Children = append(o.Children, spec.ChildFromBatch(j))
		}
	}
	return o
}

func (w *cronWorld) checkInvariants() {
	w.t.Helper()
	if v := w.cluster.Violations(); len(v) > 0 {
		w.t.Errorf("violated:\n  %s", strings.Join(v, "\n  "))
	}
	for key := range w.retries.byKey {
		w.t.Errorf("the sync of %s is still failing", key)
	}
}

func aCronJob(name, schedule string, options ...func(*batchv1.CronJob)) *batchv1.CronJob {
	c := &batchv1.CronJob{
		ObjectMeta: metav1.ObjectMeta{Name: name, Namespace: "default"},
		Spec: batchv1.CronJobSpec{Schedule: schedule, JobTemplate: batchv1.JobTemplateSpec{Spec: batchv1.JobSpec{
			Template: corev1.PodTemplateSpec{Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "main"}}}},
		}}},
	}
	for _, o := range options {
		o(c)
	}
	return c
}

func withPolicy(p batchv1.ConcurrencyPolicy) func(*batchv1.CronJob) {
	return func(c *batchv1.CronJob) { c.Spec.ConcurrencyPolicy = p }
}

func withDeadline(seconds int64) func(*batchv1.CronJob) {
	return func(c *batchv1.CronJob) { c.Spec.StartingDeadlineSeconds = &seconds }
}

func withLimits(successful, failed int32) func(*batchv1.CronJob) {
	return func(c *batchv1.CronJob) {
		c.Spec.SuccessfulJobsHistoryLimit, c.Spec.FailedJobsHistoryLimit = ptr.To(successful), ptr.To(failed)
	}
}

func withAnnotation(key, value string) func(*batchv1.CronJob) {
	return func(c *batchv1.CronJob) { metav1.SetMetaDataAnnotation(&c.ObjectMeta, key, value) }
}

// auditedCronAPI fails the test if Drover writes to a CronJob while the built-in controller may be starting a run of it.
type auditedCronAPI struct {
	simulatedCronAPI

	w *cronWorld
}

func (a auditedCronAPI) StoreCronStatus(ctx context.Context, before, after *batchv1.CronJob) (string, error) {
	facts := spec.FromBatch(before)
	since := cmp.Or(spec.FromBatch(after).Status.LastSchedule, facts.Created)
	schedule := cronjob.Read(facts, time.LoadLocation, time.UTC).Schedule
	if a.w.cfg.Marked && !facts.Adopted && !facts.Spec.Suspend && schedule.Between(since, a.w.clock.Now()).Count > 0 {
		a.w.t.Errorf("write to %s, which the built-in controller schedules", before.Name)
	}
	return a.simulatedCronAPI.StoreCronStatus(ctx, before, after)
}

// simulatedCronAPI is a cronAPI on a simulated cluster.
type simulatedCronAPI struct{ *simulate.Cluster }

func (a simulatedCronAPI) CronJob(_ context.Context, namespace, name string) (*batchv1.CronJob, error) {
	return a.GetCronJob(namespace, name)
}

func (a simulatedCronAPI) StoreCronStatus(_ context.Context, _, c *batchv1.CronJob) (string, error) {
	return a.PutCronJobStatus(c)
}

func (a simulatedCronAPI) Job(_ context.Context, namespace, name string) (*batchv1.Job, error) {
	return a.GetJob(namespace, name)
}

func (a simulatedCronAPI) CreateJob(_ context.Context, j *batchv1.Job) (*batchv1.Job, error) {
	return a.PostJob(j)
}

func (a simulatedCronAPI) DeleteJobWithPods(_ context.Context, namespace, name string, uid types.UID) error {
	return a.DeleteJobBackground(namespace, name, uid)
}

func (a simulatedCronAPI) ReleaseJob(_ context.Context, namespace, name string, uid types.UID) error {
	return a.RemoveJobFinalizer(namespace, name, uid, spec.RecordFinalizer)
}

func (a simulatedCronAPI) MarkPruned(_ context.Context, namespace, name string, uid, _ types.UID) error {
	lost, err := a.Request("PATCH job owner")
	if err != nil {
		return err
	}
	if j := a.FindJob(namespace, name); j == nil || j.UID != uid {
		return apierrors.NewNotFound(batchv1.Resource("jobs"), name)
	}
	a.Edit(namespace, name, markPruned)
	return lost()
}

func markPruned(j *batchv1.Job) {
	metav1.SetMetaDataAnnotation(&j.ObjectMeta, run.PrunedAnnotation, string(j.UID))
	j.OwnerReferences[0].Controller = new(false)
}

func (a simulatedCronAPI) StopJob(_ context.Context, namespace, name string, uid types.UID) error {
	return a.DeleteJobForeground(namespace, name, uid)
}
