// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/client-go/tools/cache"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/controller/reconciletest"
	"github.com/drover-dev/drover/internal/core/cronjob"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/run"
	"github.com/drover-dev/drover/internal/kubeclient/jobhold"
	"github.com/drover-dev/drover/internal/testutil/simulate"
)

func (w *cronWorld) prunedJobs() (names []string) {
	for _, j := range w.cluster.Jobs() {
		if run.IsPruned(j) {
			names = append(names, j.Name)
		}
	}
	return names
}

// finishedRun returns a world with a history limit of 0, in which the run of 12:01 has just ended. The built-in controller does nothing.
func finishedRun(t *testing.T, result batchv1.JobConditionType) *cronWorld {
	t.Helper()
	w := newMarkedWorld(t, "1 * * * *", adopted, withLimits(0, 0))
	w.pass(time.Minute)
	w.cluster.EndJob("default", jobAt("c", "12:01:00"), result)
	w.takeEvents()
	return w
}

func TestAdoptedCronJobRunsAndIsPrunedWithoutTheBuiltInController(t *testing.T) {
	w := newMarkedWorld(t, "* * * * *", adopted, withPolicy(batchv1.ForbidConcurrent), withLimits(1, 1))
	w.pass(59 * time.Second)
	for _, at := range []string{"12:01:00", "12:02:00", "12:03:00"} {
		w.pass(time.Minute) // so status.active still lists each Job at the next scheduled time
		w.cluster.EndJob("default", jobAt("c", at), batchv1.JobComplete)
	}
	w.pass(9 * time.Second)
	same(t, "pruned while the built-in controller has time", []string{jobAt("c", "12:01:00")}, w.prunedJobs())
	w.pass(time.Second)
	same(t, "pruned afterwards", []string{jobAt("c", "12:01:00"), jobAt("c", "12:02:00")}, w.prunedJobs())
	same(t, "history", []string{"12:01:00 started", "12:02:00 started", "12:03:00 started"}, w.history("c")[:3])
	same(t, "SuccessfulDelete before the deletion", false, strings.Contains(strings.Join(w.events, "\n"), "Delete"))

	w.takeRequests()
	w.start()
	w.pass(5 * time.Minute)
	same(t, "pruned again after a restart", false, strings.Contains(w.takeRequests(), "job owner"))
}

func TestJobIsNotPrunedWhileItsRunIsUnstored(t *testing.T) {
	for name, builtInWrites := range map[string]func(*batchv1.CronJobStatus){
		"listed as active":             func(*batchv1.CronJobStatus) {},
		"without a result in a ledger": func(s *batchv1.CronJobStatus) { s.Active = nil },
	} {
		t.Run(name, func(t *testing.T) {
			w := finishedRun(t, batchv1.JobFailed)
			w.cluster.EditCronJobStatus("default", "c", builtInWrites)
			w.cluster.Fault = func(request string) simulate.Fault {
				if request == "PUT cronjob status" {
					return simulate.Refuse
				}
				return simulate.None
			}
			for range 3 {
				w.c.invalidate("default/c", reconcile.Normal)
				w.pass(30 * time.Second)
			}
			same(t, "pruned while writes fail", nil, w.prunedJobs())
			w.cluster.Fault = nil
			w.pass(30 * time.Second)
			same(t, "pruned afterwards", []string{jobAt("c", "12:01:00")}, w.prunedJobs())
		})
	}
}

func TestJobThatTheBuiltInControllerWouldStartAgainIsNotPruned(t *testing.T) {
	w := newMarkedWorld(t, "1,2 * * * *", adopted, withLimits(3, 3))
	w.pass(time.Minute)
	w.cluster.EndJob("default", jobAt("c", "12:01:00"), batchv1.JobComplete)
	w.edit(withAnnotation(spec.AnnotationSuspend, "true"))
	w.pass(10 * time.Second)
	w.cluster.EditCronJobStatus("default", "c", func(s *batchv1.CronJobStatus) { s.LastScheduleTime = nil })
	w.edit(withLimits(0, 0))
	w.pass(5 * time.Minute)
	same(t, "pruned", nil, w.prunedJobs())
}

func TestJobKeepsItsNameWhileACreateFromBeforeTheAdoptionMayArrive(t *testing.T) {
	w := newMarkedWorld(t, "1 * * * *", adopted, withLimits(0, 0))
	w.pass(10 * time.Second)
	w.edit(released)
	w.pass(50 * time.Second)
	w.edit(adopted)
	w.settle()
	w.cluster.EndJob("default", jobAt("c", "12:01:00"), batchv1.JobComplete)
	w.pass(cronjob.ReleaseMargin - time.Second)
	same(t, "pruned within the margin", nil, w.prunedJobs())
	w.pass(time.Second)
	same(t, "pruned afterwards", []string{jobAt("c", "12:01:00")}, w.prunedJobs())
}

// ownersDenied is a cluster with the admission plugin OwnerReferencesPermissionEnforcement.
type ownersDenied struct{ holdAPI }

func (ownersDenied) MarkPruned(_ context.Context, _, name string, _, _ types.UID) error {
	return apierrors.NewForbidden(batchv1.Resource("jobs"), name, errors.New("cannot set an ownerRef on a resource you can't delete"))
}

func TestJobIsDeletedAtOnceIfItCannotBeMarked(t *testing.T) {
	w := finishedRun(t, batchv1.JobComplete)
	w.c.holds = ownersDenied{w.c.holds}
	w.pass(15 * time.Second)
	same(t, "Jobs", nil, w.jobs())
	same(t, "events", []string{"c Normal SuccessfulDelete: Deleted job " + jobAt("c", "12:01:00")}, w.takeEvents())
}

func TestMarkedJobIsHiddenOnlyFromTheBuiltInController(t *testing.T) {
	w := finishedRun(t, batchv1.JobComplete)
	before := w.cluster.Jobs()[0]
	client := fake.NewClientset(before)
	reconciletest.Must(t, jobhold.Client{Kube: client}.MarkPruned(t.Context(), "default", before.Name, before.UID, w.cron().UID))
	after, err := client.BatchV1().Jobs("default").Get(t.Context(), before.Name, metav1.GetOptions{})
	reconciletest.Must(t, err)
	same(t, "controller", nil, metav1.GetControllerOf(after))
	same(t, "owner", run.OwnerOf(before), run.OwnerOf(after))
	same(t, "pruned", true, run.IsPruned(after))
}

func TestPrunedJobIsDeletedWithItsPodsAfterADelay(t *testing.T) {
	finished := finishedRun(t, batchv1.JobComplete).cluster.Jobs()[0]
	name := finished.Name
	for title, tc := range map[string]struct {
		change func(*batchv1.Job, *corev1.Pod)
		want   []string
	}{
		"pruned":             {func(*batchv1.Job, *corev1.Pod) {}, []string{"pods/p", "jobs/" + name}},
		"with a finalizer":   {func(j *batchv1.Job, _ *corev1.Pod) { j.Finalizers = []string{"example.com/logs"} }, []string{"jobs/" + name}},
		"with a running pod": {func(_ *batchv1.Job, p *corev1.Pod) { p.Status.Phase = corev1.PodRunning }, []string{"jobs/" + name}},
		"with a pod that has another owner": {func(_ *batchv1.Job, p *corev1.Pod) {
			p.OwnerReferences = append(p.OwnerReferences, metav1.OwnerReference{Kind: "ConfigMap", UID: "other"})
		}, []string{"jobs/" + name}},
		"a copy":           {func(j *batchv1.Job, _ *corev1.Pod) { j.UID = "other" }, nil},
		"still running":    {func(j *batchv1.Job, _ *corev1.Pod) { j.Status.Conditions = nil }, nil},
		"orphaned":         {func(j *batchv1.Job, _ *corev1.Pod) { j.OwnerReferences = nil }, nil},
		"controlled again": {func(j *batchv1.Job, _ *corev1.Pod) { j.OwnerReferences[0].Controller = new(true) }, nil},
	} {
		t.Run(title, func(t *testing.T) {
			j := finished.DeepCopy()
			j.Finalizers = nil
			markPruned(j)
			pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "p"}, Status: corev1.PodStatus{Phase: corev1.PodSucceeded}}
			pod.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(j, batchv1.SchemeGroupVersion.WithKind("Job"))}
			tc.change(j, pod)

			client, queue := fake.NewClientset(j, pod), reconciletest.NewManualQueue(clocktesting.NewFakeClock(reconciletest.Start))
			reported := false
			p := &prunedJobs{
				client: client, queue: queue, deleted: func(*batchv1.Job) { reported = true }, log: slog.New(slog.DiscardHandler),
				jobs: cache.NewStore(cache.MetaNamespaceKeyFunc), pods: cache.NewIndexer(cache.MetaNamespaceKeyFunc, informers.PodIndexers),
			}
			reconciletest.Must(t, errors.Join(p.jobs.Add(j), p.pods.Add(pod)))
			p.handler().OnUpdate(finished, j)
			queue.Clock.Step(cronjob.DeletionDelay - time.Second)
			_, early := queue.Pop()
			same(t, "due before the delay", false, early)
			queue.Clock.Step(time.Second)
			if key, due := queue.Pop(); due {
				reconciletest.Must(t, p.sync(t.Context(), key))
			}
			var deleted []string
			for _, action := range client.Actions() {
				deleted = append(deleted, action.GetResource().Resource+"/"+action.(clienttesting.DeleteAction).GetName())
			}
			same(t, "deleted", tc.want, deleted)
			same(t, "reported", slices.Contains(tc.want, "jobs/"+name), reported)
		})
	}
}
