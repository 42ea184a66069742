// SPDX-License-Identifier: Apache-2.0

package query_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"
	clocktesting "k8s.io/utils/clock/testing"
	"k8s.io/utils/ptr"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/archive"
	"github.com/drover-dev/drover/internal/cli/clitest"
	"github.com/drover-dev/drover/internal/core/cronjob"
	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/cronjob/view"
	"github.com/drover-dev/drover/internal/core/vcjob"
	"github.com/drover-dev/drover/internal/query"
	"github.com/drover-dev/drover/internal/query/workload"
	"github.com/drover-dev/drover/internal/testutil/fakecrd"
)

var noon = clitest.Epoch.Add(12 * time.Hour) // of a Saturday

func must(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}

// newIndex returns an Index at noon. It has an archive only if there are deleted objects.
func newIndex(tb testing.TB, client kubernetes.Interface, deleted ...runtime.Object) *query.Index {
	tb.Helper()
	s := &query.Source{Client: client, Clock: clocktesting.NewFakePassiveClock(noon), Zone: time.UTC}
	if len(deleted) > 0 {
		dir := tb.TempDir()
		w, err := archive.OpenWriter(tb.Context(), dir)
		must(tb, err)
		must(tb, w.Update(tb.Context(), func(tx *archive.Tx) error {
			for _, o := range deleted {
				must(tb, tx.Put(o, noon))
				if p, ok := o.(*corev1.Pod); ok {
					must(tb, tx.PutLog(p.UID, "main", 0, strings.NewReader("2000-01-01T01:00:00Z stdout F no room left\n")))
				}
			}
			return nil
		}))
		must(tb, w.Close())
		s.Archive = archive.NewReader(dir)
	}
	tb.Cleanup(s.Close)
	ix, err := query.NewIndex(tb.Context(), s, clitest.Namespace)
	must(tb, err)
	tb.Cleanup(ix.Stop)
	return ix
}

// finished returns the Job that c started so long after midnight and that ran for a minute.
func finished(c *batchv1.CronJob, start time.Duration, result func(time.Duration) clitest.JobOption) *batchv1.Job {
	j := clitest.DueAt(c, start, result(start+time.Minute))
	j.Status.StartTime = &j.CreationTimestamp
	return j
}

func describeRuns(runs []query.Run) string {
	var parts []string
	for _, r := range runs {
		parts = append(parts, r.Start.UTC().Format("15:04 ")+string(r.State))
	}
	return strings.Join(parts, ", ")
}

// backup returns an hourly CronJob that failed at 1:00 and 4:00, succeeded at 2:00 and missed 3:00, and its three Jobs.
func backup() (c *batchv1.CronJob, first, second, last *batchv1.Job) {
	at := func(hour time.Duration) time.Time { return clitest.Epoch.Add(hour * time.Hour) }
	c = clitest.CronJob("backup", "0 * * * *", clitest.Ledger(
		record.Tick{Due: at(1), Outcome: record.Started, Result: spec.Failed},
		record.Tick{Due: at(2), Outcome: record.Started, Result: spec.Complete},
		record.Tick{Due: at(3), Outcome: record.MissedAway},
		record.Tick{Due: at(4), Outcome: record.Started, Result: spec.Failed},
	))
	return c, finished(c, time.Hour, clitest.Failed), finished(c, 2*time.Hour, clitest.Complete), finished(c, 4*time.Hour, clitest.Failed)
}

func TestListsShowEachRunOnceWithOrWithoutAnArchive(t *testing.T) {
	c, first, second, last := backup()
	const want = "04:00 failed, 03:00 missed, 02:00 succeeded, 01:00 failed"
	for name, deleted := range map[string][]runtime.Object{"archive": {first, second}, "history": nil} {
		t.Run(name, func(t *testing.T) {
			ix := newIndex(t, fake.NewClientset(c, last), deleted...)
			var paged []query.Run
			for offset := range 5 {
				list, err := ix.Runs(t.Context(), query.Filter{Offset: offset, Limit: 1})
				must(t, err)
				if paged = append(paged, list.Runs...); list.Total != 4 {
					t.Errorf("total %d, want 4", list.Total)
				}
			}
			schedules, err := ix.Schedules(t.Context(), query.Filter{}, time.UTC)
			must(t, err)
			if runs, recent := describeRuns(paged), describeRuns(schedules.Schedules[0].Recent); runs != want || recent != want {
				t.Errorf("runs %q, recent %q, want %q", runs, recent, want)
			}
			o, err := ix.Overview(t.Context(), query.Filter{})
			must(t, err)
			if diff := cmp.Diff(map[query.State]int{query.Failed: 2, query.Missed: 1, query.Succeeded: 1}, o.Counts); diff != "" {
				t.Errorf("counts (-want +got):\n%s", diff)
			}
			if len(o.Problems) != 1 || o.Problems[0].Name != last.Name || o.Problems[0].Count != 3 {
				t.Errorf("problems %+v, want the last Job with a count of 3", o.Problems)
			}
			if o.AllLanes != 1 || len(o.Lanes[0].Runs) != 4+12 {
				t.Errorf("%d lanes, the first with %s", o.AllLanes, describeRuns(o.Lanes[0].Runs))
			}
			for _, run := range paged {
				_, err := ix.Detail(t.Context(), run.Ref)
				must(t, err)
			}
		})
	}
}

func TestADeletedRunKeepsItsAttemptsAndLogs(t *testing.T) {
	j := clitest.Job("j", clitest.Indexed(), clitest.Wanting(3, 3), clitest.Failed(time.Minute))
	j.Status.CompletedIndexes = "0"
	namesake := clitest.Job("j")
	namesake.UID = "newer"
	ix := newIndex(t, fake.NewClientset(namesake), j, clitest.Pod(j, "j-1", clitest.Index(1), clitest.Ended(3)))
	ref := query.Ref{Kind: "job", Namespace: j.Namespace, Name: "j", UID: string(j.UID)}
	d, err := ix.Detail(t.Context(), ref)
	must(t, err)
	if !d.Archived || ptr.Deref(d.ExitCode, 0) != 3 || len(d.Actions) > 0 || len(d.Attempts) != 1 || !strings.Contains(d.Explanation, "exited with code 3") {
		t.Fatalf("detail %+v", d)
	}
	if diff := cmp.Diff(map[query.State]string{query.Succeeded: "0", query.Failed: "1"}, d.Indexes); diff != "" {
		t.Errorf("indexes (-want +got):\n%s", diff)
	}
	var log strings.Builder
	must(t, ix.LogsWith(t.Context(), ref, d.Attempts[0].Pod, corev1.PodLogOptions{Container: "main"}, &log))
	if log.String() != "no room left\n" {
		t.Errorf("log %q", &log)
	}
	ref.UID = ""
	if err := ix.LogsWith(t.Context(), ref, d.Attempts[0].Pod, corev1.PodLogOptions{Container: "main"}, &log); !apierrors.IsNotFound(err) {
		t.Errorf("log of another run's pod: %v, want NotFound", err)
	}
}

func TestALaneShowsTheWorstRunOfAnInterval(t *testing.T) {
	c := clitest.CronJob("deleted", "* * * * *")
	ix := newIndex(t, fake.NewClientset(), finished(c, time.Minute, clitest.Complete), finished(c, 2*time.Minute, clitest.Failed),
		finished(c, 3*time.Minute, clitest.Complete), finished(c, 10*time.Minute, clitest.Complete))
	o, err := ix.Overview(t.Context(), query.Filter{})
	must(t, err)
	if got := describeRuns(o.Lanes[0].Runs); got != "00:02 failed, 00:10 succeeded" {
		t.Errorf("lane %q", got)
	}
}

func TestTheHeatMapCountsAWeekOfStartsInTheViewersZone(t *testing.T) {
	ix := newIndex(t, fake.NewClientset(clitest.CronJob("a", "* * * * *"), clitest.CronJob("b", "@every 30m"), clitest.CronJob("invalid", "x"),
		clitest.CronJob("c", "45 23 * * 1"), clitest.CronJob("d", "45 23 * * 1")))
	list, err := ix.Schedules(t.Context(), query.Filter{Limit: 1}, time.FixedZone("", 5*3600+1800))
	must(t, err)
	var want [7][24]int
	for hour := range 7 * 24 {
		want[hour/24][hour%24] = 62
	}
	want[time.Tuesday][5] += 2
	if diff := cmp.Diff(want, list.Starts); diff != "" {
		t.Errorf("starts (-want +got):\n%s", diff)
	}
}

func TestPermissionsForOneNamespaceAreEnough(t *testing.T) {
	client := fake.NewClientset(clitest.Job("j"))
	client.PrependReactor("list", "*", func(a clienttesting.Action) (bool, runtime.Object, error) {
		return a.GetNamespace() == "" || a.GetResource().Resource != "jobs", nil, apierrors.NewForbidden(a.GetResource().GroupResource(), "", errors.New("RBAC"))
	})
	ix := newIndex(t, client)
	runs, err := ix.Runs(t.Context(), query.Filter{})
	must(t, err)
	namespaces, err := ix.Namespaces(t.Context())
	must(t, err)
	if runs.Total != 1 || !slices.Equal(namespaces, []string{clitest.Namespace}) {
		t.Fatalf("runs %+v, namespaces %v", runs, namespaces)
	}
	_, err = ix.Detail(t.Context(), runs.Runs[0].Ref)
	must(t, err)
}

func TestAQueueShowsItsUsageAndWhoWaits(t *testing.T) {
	q := &scheduling.Queue{ObjectMeta: metav1.ObjectMeta{Name: "default"}}
	q.Spec.Capability, q.Status.Allocated = corev1.ResourceList{"cpu": resource.MustParse("4")}, corev1.ResourceList{"cpu": resource.MustParse("3")}
	groups := make([]scheduling.PodGroup, 4)
	groups[3].Name, groups[3].Annotations = "next", map[string]string{"drover.dev/queue-position": "1"}
	groups[0].Status.Phase, groups[1].Status.Phase = scheduling.GroupRunning, scheduling.GroupCompleted
	groups[2].OwnerReferences = []metav1.OwnerReference{vcjob.ControllerRef(&batch.Job{ObjectMeta: metav1.ObjectMeta{Name: "train"}})}
	groups[2].Status.Conditions = []scheduling.PodGroupCondition{{Status: corev1.ConditionTrue, Message: "needs 2 CPUs"}}
	want := query.Queue{
		Name: "default", State: "Open", Usage: []query.Usage{{"cpu", "3", "4", 0.75}}, Admitted: 1, AllWaiting: 2,
		Waiting: []query.QueuedRun{
			{Run: query.Run{Ref: query.Ref{Name: "next"}, State: query.Pending}, Position: "1"},
			{Run: query.Run{Ref: query.Ref{Kind: "vcjob", Name: "train"}, State: query.Pending, Cause: "needs 2 CPUs"}},
		},
	}
	if diff := cmp.Diff(want, query.QueueView(q, groups)); diff != "" {
		t.Errorf("queue (-want +got):\n%s", diff)
	}
}

func TestRunBlockedByAnActiveJobCountsAsMissed(t *testing.T) {
	c := clitest.CronJob("backup", "0 * * * *", clitest.Ledger(record.Tick{Due: clitest.Epoch.Add(time.Hour), Outcome: record.SkippedActive}))
	o, err := newIndex(t, fake.NewClientset(c)).Overview(t.Context(), query.Filter{})
	must(t, err)
	if o.Counts[query.Missed] != 1 || len(o.Problems) != 1 {
		t.Errorf("counts %v and problems %+v, want one missed run", o.Counts, o.Problems)
	}
}

func TestRunsOfOneSecondAreOrderedByScheduledTime(t *testing.T) {
	c, first, second, _ := backup()
	first.Status.StartTime = second.Status.StartTime
	runs, err := newIndex(t, fake.NewClientset(c, first, second)).CronRuns(t.Context(), query.Ref{Kind: "cronjob", Namespace: c.Namespace, Name: c.Name}, query.Filter{})
	must(t, err)
	if got, want := describeRuns(runs), "02:00 succeeded, 02:00 failed"; got != want {
		t.Errorf("runs %q, want %q", got, want)
	}
}

func TestAJobThatAPolicyAbortedIsAFailure(t *testing.T) {
	for reason, want := range map[string]struct{ live, deleted query.State }{"PodFailed": {query.Failed, query.Failed}, "CommandIssued": {query.Suspended, query.Canceled}} {
		j := &batch.Job{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "train", UID: "1", CreationTimestamp: metav1.NewTime(noon)}}
		j.Status.State = batch.JobState{Phase: batch.Aborted, Reason: reason}
		if w := query.Live(workload.Lookup(workload.VCJob), j); w.State != want.live || !slices.Contains(query.ActionsOf(w), "resume") {
			t.Errorf("%s: %s with actions %v, want %s with resume", reason, w.State, query.ActionsOf(w), want.live)
		}
		runs, err := newIndex(t, fake.NewClientset(), j).Deleted(t.Context(), workload.VCJob, query.Filter{State: want.deleted})
		if err != nil || len(runs) != 1 {
			t.Errorf("%s: the archive has %d %s runs, want 1; error: %v", reason, len(runs), want.deleted, err)
		}
	}
}

func TestRunsOfTheBuiltInControllerComeFromTheCronJobHistory(t *testing.T) {
	c, _, _, _ := backup()
	history := cronjob.NextHistory(spec.FromBatch(clitest.CronJob(c.Name, c.Spec.Schedule)), spec.Observer, c.Annotations[spec.LedgerAnnotation])
	c.Annotations = nil
	client := fakecrd.Wrap(fake.NewClientset(c))
	client.Histories.Put(history)
	schedules, err := newIndex(t, client).Schedules(t.Context(), query.Filter{}, time.UTC)
	must(t, err)
	if got, want := describeRuns(schedules.Schedules[0].Recent), "04:00 failed, 03:00 missed, 02:00 succeeded, 01:00 failed"; got != want {
		t.Errorf("runs %q, want %q", got, want)
	}
	shown := workload.ListHistories(t.Context(), client, "").Apply(c)
	if cells := workload.CronJobCells(spec.FromBatch(shown.(*batchv1.CronJob)), noon, view.NewPipelines(nil).Step); !slices.Contains(cells, "Failed") {
		t.Errorf("the cells %q lack the last result", cells)
	}
}

func TestStoppedSidecarIsNeitherAFailedAttemptNorTheExitCode(t *testing.T) {
	pod := clitest.Pod(clitest.Job("j"), "p", func(p *corev1.Pod) {
		p.Spec.InitContainers = []corev1.Container{{Name: "proxy", RestartPolicy: new(corev1.ContainerRestartPolicyAlways)}}
	}, clitest.Ended(143))
	pod.Status.ContainerStatuses[0].State.Terminated.ExitCode = 3
	attempts, _ := query.ListAttempts([]*corev1.Pod{pod}, nil)
	if code := query.ExitCodeOf(query.Failed, []*corev1.Pod{pod}); attempts[0].State != query.Canceled || attempts[1].State != query.Failed || ptr.Deref(code, 0) != 3 {
		t.Errorf("attempts %+v, exit code %v", attempts, code)
	}
}
