// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/utils/clock"

	"github.com/drover-dev/drover/internal/apis/drover"
	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/controller/reconciletest"
	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/testutil/simulate"
)

// newMarkedWorld returns a world with the CronJob c in an opted-in namespace. The test plays the built-in controller.
func newMarkedWorld(t *testing.T, schedule string, options ...func(*batchv1.CronJob)) *cronWorld {
	t.Helper()
	w := newCronWorld(t, Config{Marked: true})
	w.optIn("default")
	w.cluster.SubmitCronJob(aCronJob("c", schedule, options...))
	return w
}

func (w *cronWorld) optIn(namespaces ...string) {
	w.optedIn = sets.New(namespaces...)
	w.c.setOptedIn(w.optedIn)
}

func (w *cronWorld) cron() *batchv1.CronJob { return w.cluster.FindCronJob("default", "c") }

func (w *cronWorld) edit(change func(*batchv1.CronJob)) {
	w.cluster.EditCronJob("default", "c", change)
}

func adopted(c *batchv1.CronJob) {
	c.Spec.Suspend = new(true)
	withAnnotation(spec.AnnotationScheduledBy, spec.ScheduledByDrover)(c)
}

func released(c *batchv1.CronJob) {
	c.Spec.Suspend = new(false)
	delete(c.Annotations, spec.AnnotationScheduledBy)
}

// builtInCreates creates the Job of the current minute, unless it exists.
func (w *cronWorld) builtInCreates() *batchv1.Job {
	defer func(fault func(string) simulate.Fault) { w.cluster.Fault = fault }(w.cluster.Fault)
	w.cluster.Fault = nil
	due := w.clock.Now().Truncate(time.Minute)
	name := spec.JobName("c", due)
	if _, err := w.cluster.PostJob(spec.JobFor(w.cron(), spec.Start{Name: name, Due: due})); !apierrors.IsAlreadyExists(err) {
		reconciletest.Must(w.t, err)
	}
	return w.cluster.FindJob("default", name)
}

// builtInStarts also records the Job in the status, and returns its name.
func (w *cronWorld) builtInStarts() string {
	j := w.builtInCreates()
	w.cluster.EditCronJobStatus("default", "c", func(s *batchv1.CronJobStatus) {
		s.LastScheduleTime = new(metav1.NewTime(spec.ChildFromBatch(j).Due))
		s.Active = append(s.Active, corev1.ObjectReference{Name: j.Name, UID: j.UID})
	})
	return j.Name
}

// builtInCompletes completes a Job and records that in the status.
func (w *cronWorld) builtInCompletes(name string) {
	w.cluster.EndJob("default", name, batchv1.JobComplete)
	w.cluster.EditCronJobStatus("default", "c", func(s *batchv1.CronJobStatus) {
		s.Active = slices.DeleteFunc(s.Active, func(ref corev1.ObjectReference) bool { return ref.Name == name })
		s.LastSuccessfulTime = new(metav1.NewTime(w.clock.Now()))
	})
}

func TestCronJobsThatDidNotOptInAreLeftAlone(t *testing.T) {
	w := newMarkedWorld(t, "* * * * *", withAnnotation(spec.AnnotationSpread, "nonsense"))
	w.optIn("other")
	w.pass(5 * time.Minute)
	same(t, "requests", "", w.takeRequests())
	same(t, "events", nil, w.takeEvents())
	same(t, "states", nil, w.c.states.Keys())
}

func TestObserverRecordsRunsInTheCronJobHistory(t *testing.T) {
	w := newMarkedWorld(t, "* * * * *", withPolicy(batchv1.ForbidConcurrent), withLimits(0, 0), withAnnotation(spec.AnnotationCatchUp, "all"))
	w.pass(time.Minute)
	first := w.builtInStarts()
	w.pass(150 * time.Second)
	same(t, "history while blocked", []string{
		"12:01:00 started", "12:02:00 skipped: still active (inferred)", "12:03:00 waiting: still active (inferred)",
	}, w.history("c"))
	w.builtInCompletes(first)
	w.builtInCompletes(w.builtInStarts())
	status := w.cron().Status
	w.pass(2 * time.Minute)
	w.edit(withDeadline(40))
	w.pass(20 * time.Second)
	w.edit(func(c *batchv1.CronJob) { c.Spec.Suspend = new(true) })
	w.pass(2 * time.Minute)
	same(t, "history", []string{
		"12:01:00 started", "12:02:00 skipped: still active (inferred)", "12:03:00 started", "12:04:00 missed: next was due (inferred)",
		"12:05:00 missed: deadline (inferred)", "12:06:00-12:07:00 (2) skipped: suspended (inferred)",
	}, w.history("c"))
	same(t, "status", status, w.cron().Status)
	same(t, "types of requests", []string{"POST history", "PUT history"}, slices.Compact(w.requests))
	same(t, "events", []string{
		`c Warning InvalidAnnotation: annotation drover.dev/catch-up has no effect while the built-in controller schedules this CronJob: run "drover -n default adopt c"`,
	}, w.takeEvents())
	stats := w.c.states.Get("default/c").stats.Load()
	same(t, "missed and skipped", []int{2, 1}, []int{stats.missed, stats.skipped})
}

func TestRunsPrunedWhileTheObserverWasDownAreNotCalledMissed(t *testing.T) {
	w := newMarkedWorld(t, "* * * * *")
	w.pass(30 * time.Second)
	w.stopped(0, func() {
		for range 3 {
			w.setTime(w.clock.Now().Add(time.Minute))
			name := w.builtInStarts()
			w.builtInCompletes(name)
			w.cluster.Remove("default", name)
		}
	})
	w.pass(10 * time.Second)
	same(t, "history", []string{"12:01:00-12:02:00 (2) not observed", "12:03:00 started (inferred)"}, w.history("c"))
	same(t, "missed", 0, w.c.states.Get("default/c").stats.Load().missed)
}

func TestObserverMovesAnOldLedgerWithoutWritingToTheCronJob(t *testing.T) {
	w := newMarkedWorld(t, "* * * * *")
	due := reconciletest.Start.Add(time.Minute)
	old := record.Ledger{Until: due, Key: w.observed("c").Rules.Key, BuiltIn: true, Ticks: []record.Tick{
		{Due: due, Through: due, Count: 1, Outcome: record.SkippedActive, Detail: "c-1"},
	}}.Encode(w.cron().UID)
	w.stopped(2*time.Minute, func() { w.edit(withAnnotation(spec.LedgerAnnotation, old)) })
	w.builtInStarts()
	w.pass(30 * time.Second)
	want := []string{"12:01:00 skipped: still active", "12:02:00 started"}
	same(t, "history", want, w.history("c"))
	same(t, "annotation", old, w.cron().Annotations[spec.LedgerAnnotation])
	same(t, "last run", "started", w.histories.All()[0].LastRun.Outcome)

	w.edit(func(c *batchv1.CronJob) { c.Annotations = nil })
	w.histories.Delete("default", "c")
	w.pass(10 * time.Second)
	same(t, "history after both were deleted", want, w.history("c"))
}

func TestObserverWaitsForTheCRD(t *testing.T) {
	w := newMarkedWorld(t, "* * * * *")
	w.crds = informers.Missing
	w.pass(time.Minute)
	name := w.builtInStarts()
	w.builtInCompletes(name)
	w.cluster.Remove("default", name)
	w.pass(30 * time.Second)
	same(t, "requests", "", w.takeRequests())
	w.crds = informers.Available
	w.c.enqueue(w.cron())
	w.pass(10 * time.Second)
	same(t, "history", []string{"12:01:00 started"}, w.history("c"))
}

func TestRecreatedCronJobTakesOverTheNameOfItsHistory(t *testing.T) {
	w := newMarkedWorld(t, "* * * * *")
	w.pass(3 * time.Minute)
	w.cluster.RemoveCronJob("default", "c")
	w.cluster.SubmitCronJob(aCronJob("c", "0 0 * * *"))
	w.pass(time.Minute)
	same(t, "history", nil, w.history("c"))
	same(t, "owner", w.cron().UID, w.histories.All()[0].OwnerReferences[0].UID)
}

func TestHistoryStaysWholeAcrossHandoversAndRestarts(t *testing.T) {
	w := newMarkedWorld(t, "* * * * *")
	w.pass(10 * time.Second)
	var want []string
	for i := range 6 {
		w.pass(50 * time.Second)
		if i%2 == 0 {
			w.builtInStarts()
		}
		name := spec.JobName("c", w.clock.Now())
		w.builtInCompletes(name)
		w.cluster.Remove("default", name)
		w.pass(10 * time.Second)
		w.stopped(0, func() { w.edit([]func(*batchv1.CronJob){adopted, released}[i%2]) })
		want = append(want, fmt.Sprintf("12:%02d:00 started", i+1))
		same(t, "history", want, w.history("c"))
		same(t, "role", []spec.Role{spec.Shared, spec.Observer}[i%2], w.observed("c").Rules.Role)
	}
}

func TestAdoptedCronJobLeavesFinishedJobsToABuiltInControllerThatKeepsUp(t *testing.T) {
	w := newMarkedWorld(t, "* * * * *", adopted, withLimits(0, 0))
	w.settle()
	same(t, "confirmed", true, record.AdoptionConfirmed(spec.FromBatch(w.cron())))
	w.takeRequests()
	w.pass(time.Minute)
	same(t, "requests of a start", "GET cronjob, POST job, PUT cronjob status, PATCH job", w.takeRequests())
	w.builtInCompletes(jobAt("c", "12:01:00"))
	w.deliverCrons(math.MaxInt) // the Job cache still shows the Job running
	w.work(10)
	w.pass(time.Second)
	same(t, "requests when it finishes", "", w.takeRequests())
	same(t, "Jobs", []string{jobAt("c", "12:01:00")}, w.jobs())
	w.builtInPrunes()
	w.edit(withAnnotation(spec.AnnotationSuspend, "true"))
	w.pass(time.Minute)
	same(t, "pruned by Drover", false, slices.Contains(w.requests, "PATCH job owner"))
	same(t, "active", 0, len(w.cron().Status.Active))
	same(t, "events", []string{"c Normal SuccessfulCreate: Created job " + jobAt("c", "12:01:00")}, w.takeEvents())
	same(t, "history", []string{"12:01:00 started", "12:02:00 skipped: suspended"}, w.history("c"))
}

func TestForbidCountsAJobWhoseStatusWriteLostAgainstTheAdoption(t *testing.T) {
	w := newMarkedWorld(t, "* * * * *", withPolicy(batchv1.ForbidConcurrent))
	w.pass(time.Minute)
	w.builtInCreates()
	w.settle()
	w.edit(adopted)
	w.pass(2 * time.Minute)
	same(t, "Jobs", []string{jobAt("c", "12:01:00")}, w.jobs())
	same(t, "active", 1, len(w.cron().Status.Active))
}

func TestAReleaseThatTheCacheHidesStartsNothingTwice(t *testing.T) {
	w := newMarkedWorld(t, "* * * * *", adopted)
	w.optIn()
	w.pass(59 * time.Second)
	w.edit(released)
	w.setTime(reconciletest.Start.Add(time.Minute))
	w.cluster.Remove("default", w.builtInStarts())
	w.work(10)
	w.pass(30 * time.Second)
	same(t, "Jobs", nil, w.jobs())
	same(t, "role", spec.Observer, w.observed("c").Rules.Role)
	same(t, "states", nil, w.c.states.Keys())
}

func TestRandomHandoversRunEveryScheduledTimeOnce(t *testing.T) {
	const minutes = 12
	for seed := range uint64(150) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 0))
			w := newMarkedWorld(t, "* * * * *")
			for _, note := range [][2]string{
				{spec.AnnotationDST, "once"},
				{spec.AnnotationSpread, "20s"},
				{spec.AnnotationCatchUp, "all"},
				{spec.AnnotationCatchUp, "none"},
				{spec.AnnotationOnEdit, "future-only"},
				{spec.AnnotationConcurrency, "Enqueue"},
			} {
				if rng.IntN(3) == 0 {
					w.edit(withAnnotation(note[0], note[1]))
				}
			}
			if rng.IntN(2) == 0 {
				w.optIn()
			}
			for range minutes*6 + 5 {
				w.setTime(w.clock.Now().Add(10 * time.Second))
				for _, step := range rng.Perm(4) {
					w.handoverStep(step, rng)
				}
				w.handoverStep(0, rng)
				w.settle()
			}
			w.checkInvariants()
			if got := w.cluster.Started(); got != minutes {
				t.Errorf("%d runs, want %d; annotations %v, history %q", got, minutes, w.cron().Annotations, w.history("c"))
			}
		})
	}
}

// handoverStep lets one party act: the built-in controller, a user, Drover on stale caches, or a crash.
func (w *cronWorld) handoverStep(party int, rng *rand.Rand) {
	cron, due := w.cron(), w.clock.Now().Truncate(time.Minute)
	switch {
	case party == 0:
		for _, ref := range cron.Status.Active {
			w.builtInCompletes(ref.Name)
			w.cluster.Remove("default", ref.Name)
		}
		if !*cron.Spec.Suspend && due.After(reconciletest.Start) && !isStored(cron, due) {
			w.builtInStarts()
		}
	case party == 1 && rng.IntN(4) == 0:
		if *cron.Spec.Suspend {
			w.edit(released)
		} else {
			w.edit(adopted)
		}
	case party == 2:
		w.deliverResources(rng.IntN(2))
		w.work(3)
	case party == 3 && rng.IntN(20) == 0:
		w.start()
	}
}

func TestMarkedControllerIsReadyWithoutPermissionForCronJobs(t *testing.T) {
	client := fake.NewClientset()
	client.PrependReactor("list", "cronjobs", func(clienttesting.Action) (bool, runtime.Object, error) {
		return true, nil, apierrors.NewForbidden(batchv1.Resource("cronjobs"), "", errors.New("no role"))
	})
	caches := informers.NewKubeCaches(client, 0, nil)
	c, err := New(Config{Marked: true}, client, caches, noEvents{}, clock.RealClock{}, slog.New(slog.DiscardHandler))
	reconciletest.Must(t, err)
	c.runInformers = func(ctx context.Context, running *sync.WaitGroup) { // a fake client cannot serve /version
		running.Go(func() { c.awaitPermission(ctx, client) })
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer caches.Shutdown()
	caches.Start(ctx.Done())
	go func() {
		<-c.Ready()
		cancel()
	}()
	reconciletest.Must(t, c.Run(ctx))
}

func TestOptInIgnoresSystemNamespacesAndOtherValues(t *testing.T) {
	client := fake.NewClientset()
	for name, value := range map[string]string{"a": "true", "b": "true", "off": "false", "kube-system": "true"} {
		reconciletest.Must(t, client.Tracker().Add(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{drover.ManagedLabel: value}}}))
	}
	for want, selected := range map[string][]string{"a b": nil, "a": {"a", "off", "kube-system", "missing"}} {
		got, err := listOptedIn(t.Context(), client, selected)
		reconciletest.Must(t, err)
		same(t, "namespaces", want, strings.Join(sets.List(got), " "))
	}
}
