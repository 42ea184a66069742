// SPDX-License-Identifier: Apache-2.0

package query_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/drover-dev/drover/internal/archive"
	"github.com/drover-dev/drover/internal/cli/clitest"
	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/job"
	"github.com/drover-dev/drover/internal/core/pipeline"
	"github.com/drover-dev/drover/internal/core/run"
	"github.com/drover-dev/drover/internal/query"
	"github.com/drover-dev/drover/internal/query/workload"
)

func names(runs []query.Run) (all []string) {
	for _, r := range runs {
		all = append(all, r.Name)
	}
	return all
}

func TestCursorsAndOffsetsVisitEachRunOnce(t *testing.T) {
	var live, deleted []runtime.Object
	for i := range 12 { // four start in each second, two of them live
		if j := ranAt(fmt.Sprint("j", i), time.Duration(i/4)*time.Second, clitest.Complete); i%2 == 0 {
			live = append(live, j)
		} else {
			deleted = append(deleted, j)
		}
	}
	ix := newIndex(t, fake.NewClientset(live...), deleted...)
	all, err := ix.Runs(t.Context(), query.Filter{})
	must(t, err)
	if len(all.Runs) != 12 || all.Next != "" {
		t.Fatalf("runs %q, next %q", names(all.Runs), all.Next)
	}
	for limit := 1; limit <= 6; limit++ {
		var byCursor, byOffset []query.Run
		for cursor, more := "", true; more; more = cursor != "" {
			list, err := ix.Runs(t.Context(), query.Filter{Cursor: cursor, Limit: limit})
			must(t, err)
			same, err := ix.Runs(t.Context(), query.Filter{Offset: len(byCursor), Limit: limit})
			must(t, err)
			byCursor, byOffset, cursor = append(byCursor, list.Runs...), append(byOffset, same.Runs...), list.Next
		}
		if want := names(all.Runs); !slices.Equal(names(byCursor), want) || !slices.Equal(names(byOffset), want) {
			t.Errorf("pages of %d: %q by cursor and %q by offset, want %q", limit, names(byCursor), names(byOffset), want)
		}
	}
	if _, err := ix.Runs(t.Context(), query.Filter{Cursor: "50"}); !apierrors.IsBadRequest(err) {
		t.Errorf("invalid cursor: %v, want BadRequest", err)
	}
}

func TestListsContainOnlyPermittedNamespacesAndKinds(t *testing.T) {
	var live, deleted []runtime.Object
	for _, team := range []string{"red", "blue"} {
		c := clitest.CronJob(team+"-cron", "0 * * * *")
		running, gone := ranAt(team+"-live", time.Hour, clitest.Failed), ranAt(team+"-gone", time.Hour, clitest.Failed)
		c.Namespace, running.Namespace, gone.Namespace = team, team, team
		live, deleted = append(live, c, running), append(deleted, gone)
	}
	ix := newIndex(t, fake.NewClientset(live...), deleted...)
	for name, tc := range map[string]struct {
		filter          query.Filter
		runs, schedules int
		hidden          string
	}{
		"nil permits all":          {query.Filter{}, 4, 2, "green"},
		"one namespace":            {query.Filter{Namespaces: []string{"red"}}, 2, 1, "blue"},
		"an empty set":             {query.Filter{Namespaces: []string{}}, 0, 0, "blue"},
		"selecting another":        {query.Filter{Namespaces: []string{"red"}, Namespace: "blue"}, 0, 0, "blue"},
		"searching for another":    {query.Filter{Namespaces: []string{"red"}, Search: "blue"}, 0, 0, "blue"},
		"a kind in one namespace":  {query.Filter{Namespaces: []string{"red", "blue"}, HiddenKinds: map[string][]string{"blue": {"cronjob"}}}, 4, 1, "blue-cron"},
		"a kind in all namespaces": {query.Filter{HiddenKinds: map[string][]string{"": {"cronjob", "vcjob"}}}, 4, 0, "-cron"},
	} {
		t.Run(name, func(t *testing.T) {
			runs, err := ix.Runs(t.Context(), tc.filter)
			must(t, err)
			o, err := ix.Overview(t.Context(), tc.filter)
			must(t, err)
			schedules, err := ix.Schedules(t.Context(), tc.filter, time.UTC)
			must(t, err)
			got := []int{runs.Total, len(runs.Runs), o.Counts[query.Failed], len(o.Problems), o.AllLanes, schedules.Total, schedules.Starts[0][0]}
			if want := []int{tc.runs, tc.runs, tc.runs, tc.runs, tc.runs + tc.schedules, tc.schedules, tc.schedules}; !slices.Equal(got, want) {
				t.Errorf("counts %v, want %v", got, want)
			}
			if text, err := json.Marshal([]any{runs, o, schedules}); err != nil || strings.Contains(string(text), tc.hidden) {
				t.Errorf("the lists mention %q: %s, %v", tc.hidden, text, err)
			}
		})
	}
}

func TestSchedulesCanBeSortedAndFilteredByStatus(t *testing.T) {
	ran := func(at time.Duration, result spec.Result) clitest.CronJobOption {
		return clitest.Ledger(record.Tick{Due: hour(at), Outcome: record.Started, Result: result})
	}
	paused, builtIn := clitest.CronJob("paused", "0 * * * *", ran(1, spec.Failed)), clitest.CronJob("deleted-job", "0 5 * * *", clitest.LastScheduled(5*time.Hour))
	paused.Spec.Suspend = new(true)
	ix := newIndex(t, fake.NewClientset(paused, builtIn, clitest.CronJob("new", "30 12 * * *"),
		clitest.CronJob("good", "0 3,14 * * *", ran(3, spec.Complete)), clitest.CronJob("bad", "0 2 * * *", ran(2, spec.Failed)),
		clitest.CronJob("late", "0 4 * * *", clitest.Ledger(record.Tick{Due: hour(4), Outcome: record.MissedAway})),
	), finished(builtIn, 5*time.Hour, clitest.Failed))
	for want, f := range map[string]query.Filter{
		"bad deleted-job good late new paused": {},
		"bad deleted-job late paused good new": {Sort: query.ByStatus},
		"new good bad late deleted-job paused": {Sort: query.ByNextRun},
		"deleted-job late good bad paused new": {Sort: query.ByLastRun},
		"bad deleted-job":                      {State: query.Failed},
		"paused":                               {State: query.Suspended},
	} {
		list, err := ix.Schedules(t.Context(), f, time.UTC)
		must(t, err)
		var got []string
		for _, s := range list.Schedules {
			got = append(got, s.Name)
		}
		if strings.Join(got, " ") != want || list.Total != len(got) {
			t.Errorf("%+v: %q of %d, want %q", f, got, list.Total, want)
		}
	}
}

func TestTheNextRunPassesOverTheSkippedDatesOfAnUpstream(t *testing.T) {
	step := func(name, schedule, key, value string) runtime.Object {
		return clitest.CronJob(name, schedule, clitest.InZone("Etc/UTC"), clitest.Annotated(key, value))
	}
	ix := newIndex(t, fake.NewClientset(
		step("a", "* * * * *", pipeline.SkipDatesAnnotation, "01-01..01-05"), // more times than a search tries one by one
		step("b", "* * * * *", pipeline.AfterAnnotation, "cronjob/a"),
		step("c", "0 2 * * *", pipeline.AfterAnnotation, "cronjob/b"),
		step("d", "0 2 * * *", pipeline.SkipDatesAnnotation, "01-02"),
		step("e", "0 3 * * *", pipeline.AfterAnnotation, "cronjob/d"), // another instant is not skipped
		step("f", "0 3 * * *", pipeline.SkipDatesAnnotation, "01-03"),
	))
	list, err := ix.Schedules(t.Context(), query.Filter{}, time.UTC)
	must(t, err)
	var got []string
	for _, s := range list.Schedules {
		got = append(got, s.Name+s.Next.UTC().Format(" 2 15:04"))
	}
	if diff := cmp.Diff([]string{"a 6 00:00", "b 6 00:00", "c 6 02:00", "d 3 02:00", "e 2 03:00", "f 2 03:00"}, got); diff != "" {
		t.Errorf("next runs (-want +got):\n%s", diff)
	}
	if monday := list.Starts[time.Monday]; monday[2] != 1 || monday[3] != 1 {
		t.Errorf("starts on 3 January: %v, want only those of d and e", monday)
	}
}

func TestAStandaloneClusterCountsEveryRunThatASearchFinds(t *testing.T) {
	const runs = 1100
	var deleted []runtime.Object
	for i := range runs {
		deleted = append(deleted, ranAt(fmt.Sprint("job-", i), time.Hour, clitest.Complete))
	}
	ix := newIndex(t, fake.NewClientset(), deleted...)
	ix.MaxPendingPods = job.StandaloneMaxPendingPods
	list, err := ix.Runs(t.Context(), query.Filter{Search: "job", Limit: 1})
	must(t, err)
	if list.Total != runs || list.AtLeast {
		t.Errorf("total %d, at least: %t; want exactly %d", list.Total, list.AtLeast, runs)
	}
}

func TestDetailShowsContainersEventsAndARedactedManifest(t *testing.T) {
	j := ranAt("j", time.Hour, clitest.Failed, "kubectl.kubernetes.io/last-applied-configuration", "hunter2")
	container := &j.Spec.Template.Spec.Containers[0]
	container.Command, container.Args, container.Env = []string{"sh", "-c"}, []string{"exit 3"}, []corev1.EnvVar{{Name: "PASSWORD", Value: "hunter2"}}
	c := clitest.CronJob("c", "0 * * * *")
	c.Spec.JobTemplate.Spec, c.Spec.JobTemplate.Annotations = j.Spec, j.Annotations
	event := func(reason string, uid types.UID, at time.Duration) *corev1.Event {
		return &corev1.Event{
			ObjectMeta: metav1.ObjectMeta{Namespace: j.Namespace, Name: reason}, InvolvedObject: corev1.ObjectReference{UID: uid},
			Reason: reason, LastTimestamp: metav1.NewTime(hour(at)),
		}
	}
	ix := newIndex(t, fake.NewClientset(j, c, clitest.Pod(j, "p", clitest.Ended(3)),
		event("OfJob", j.UID, 1), event("OfPod", "uid-p", 2), event("OfCronJob", c.UID, 3), event("OfNamesake", "other", 4)))
	for ref, wantEvents := range map[query.Ref]string{{Kind: "job", Name: "j"}: "OfPod OfJob ", {Kind: "cronjob", Name: "c"}: "OfCronJob "} {
		ref.Namespace = j.Namespace
		d, err := ix.Detail(t.Context(), ref)
		must(t, err)
		if diff := cmp.Diff([]query.Container{{Name: "main", Image: "busybox", Command: []string{"sh", "-c", "exit 3"}}}, d.Containers); diff != "" {
			t.Errorf("containers (-want +got):\n%s", diff)
		}
		var events string
		for _, e := range d.Events {
			events += e.Reason + " "
		}
		if text, _ := json.Marshal(d); events != wantEvents || strings.Contains(string(text), "hunter2") || !strings.Contains(d.Manifest, "apiVersion: batch/v1") {
			t.Errorf("events %q, want %q; detail %s", events, wantEvents, text)
		}
	}
}

func TestARetriedRunOffersNoRetryAndAReusedNameListsItsRuns(t *testing.T) {
	older := ranAt("j", time.Hour, clitest.Complete)
	older.UID = "older"
	ix := newIndex(t, fake.NewClientset(ranAt("j", 2*time.Hour, clitest.Failed), ranAt("again", 3*time.Hour, clitest.Failed, run.RetryOfAnnotation, "j")), older)
	d, err := ix.Detail(t.Context(), query.Ref{Kind: "job", Namespace: clitest.Namespace, Name: "j"})
	must(t, err)
	if len(d.Actions) > 0 || d.RetriedAs == nil || describeRuns(d.Namesakes) != "02:00 failed, 01:00 succeeded" {
		t.Fatalf("actions %q, retried as %v, namesakes %q", d.Actions, d.RetriedAs, describeRuns(d.Namesakes))
	}
	retry, err := ix.Detail(t.Context(), d.RetriedAs.Ref)
	must(t, err)
	if !slices.Equal(retry.Actions, []string{"retry"}) {
		t.Errorf("actions of the failed retry: %q", retry.Actions)
	}
}

func TestTheEndIsEstimatedFromTheSuccessfulRunsThatTookLonger(t *testing.T) {
	c := clitest.CronJob("c", "0 * * * *")
	var earlier []runtime.Object
	for i, minutes := range []time.Duration{10, 12, 14, 50, 55} {
		result, start := clitest.Complete, time.Duration(i)*time.Hour
		if minutes == 55 {
			result = clitest.Failed
		}
		j := clitest.DueAt(c, start, result(start+minutes*time.Minute))
		j.Status.StartTime = &j.CreationTimestamp
		earlier = append(earlier, j)
	}
	for elapsed, want := range map[time.Duration]time.Duration{1: 13, 13: 32, 20: 50, 51: 0} { // minutes; 0: no estimate
		running := clitest.DueAt(c, 12*time.Hour-elapsed*time.Minute, clitest.Running(1, 0, 0))
		running.Status.StartTime = &running.CreationTimestamp
		var wantEnd time.Time
		if want > 0 {
			wantEnd = running.CreationTimestamp.Add(want * time.Minute)
		}
		ix := newIndex(t, fake.NewClientset(c, running, earlier[0], ranAt("other", time.Hour, clitest.Complete)), earlier[1:]...)
		list, err := ix.Runs(t.Context(), query.Filter{})
		must(t, err)
		direct := ix.EstimateEnd(t.Context(), query.Live(workload.Lookup("job"), running), list.Runs)
		if listed := list.Runs[0].EstimatedEnd; !listed.Equal(wantEnd) || !direct.Equal(wantEnd) {
			t.Errorf("after %d minutes: %v in the list and %v directly, want %v", elapsed, listed, direct, wantEnd)
		}
	}
}

func TestAPipelineIsAGridOfStepsByScheduledTimes(t *testing.T) {
	started := func(at time.Duration, result spec.Result) record.Tick {
		return record.Tick{Due: hour(at), Outcome: record.Started, Result: result}
	}
	after := func(names string) clitest.CronJobOption { return clitest.Annotated(pipeline.AfterAnnotation, names) }
	extract := clitest.CronJob("extract", "0 1,5,9 * * *", clitest.Ledger(started(5, spec.Complete), started(9, spec.Failed)))
	load := clitest.CronJob("load", "0 1,5,9 * * *", after("cronjob/extract"),
		clitest.Ledger(record.Tick{Due: hour(1), Outcome: record.SkippedDependency}, started(5, spec.Complete), record.Tick{Due: hour(9), Outcome: record.Waiting}))
	failed := finished(extract, 9*time.Hour, clitest.Failed)
	ix := newIndex(t, fake.NewClientset(extract, load, failed, clitest.Pod(failed, "p", clitest.Ended(3)), clitest.CronJob("alone", "0 9 * * *"),
		clitest.CronJob("a", "0 9 * * *", after("cronjob/b, cronjob/typo")), clitest.CronJob("b", "0 9 * * *", after("cronjob/a")),
	), finished(extract, time.Hour, clitest.Complete))
	grid := func(name string) (*query.Pipeline, string) {
		p, err := ix.Pipeline(t.Context(), query.Ref{Kind: "cronjob", Namespace: clitest.Namespace, Name: name}, query.Filter{Limit: 3})
		must(t, err)
		var text strings.Builder
		for _, s := range p.Steps {
			fmt.Fprintf(&text, "%s %v %s\n", s.Name, s.Actions, s.Problem)
		}
		return p, text.String()
	}
	p, steps := grid("load")
	if steps != "extract [backfill] \nload [backfill] \n" || len(p.Times) != 3 || !p.Times[2].Equal(hour(9)) || p.Steps[1].After[0].Name != "extract" {
		t.Fatalf("times %v, steps:\n%s", p.Times, steps)
	}
	first, second := p.Steps[0].Cells, p.Steps[1].Cells
	got := []query.State{first[0].State, first[1].State, first[2].State, second[0].State, second[1].State, second[2].State}
	if want := []query.State{query.Succeeded, query.Succeeded, query.Failed, query.Missed, query.Succeeded, query.Pending}; !slices.Equal(got, want) {
		t.Errorf("cells %q, want %q", got, want)
	}
	if !strings.Contains(first[2].Cause, "code 3") || !strings.Contains(second[2].Cause, "extract") {
		t.Errorf("causes %q and %q", first[2].Cause, second[2].Cause)
	}
	for _, cell := range first { // from the archive, the history and the cluster
		d, err := ix.Detail(t.Context(), *cell.Run)
		must(t, err)
		if d.State != cell.State {
			t.Errorf("the cell %+v opens a run that is %s", cell, d.State)
		}
	}
	if _, steps := grid("alone"); steps != "alone [backfill] \n" {
		t.Errorf("without a pipeline:\n%s", steps)
	}
	if _, steps := grid("a"); !strings.Contains(steps, "typo [] it does not exist") || strings.Count(steps, "[] its dependencies form a cycle") != 2 {
		t.Errorf("with a cycle and a missing upstream:\n%s", steps)
	}
}

func TestMergedLogsNameTheirContainersAndSayWhenTheyAreCutShort(t *testing.T) {
	j := clitest.Job("j", clitest.Failed(time.Minute))
	deleted := []runtime.Object{j}
	for i := range 52 {
		pod := clitest.Pod(j, fmt.Sprint("p", i), clitest.Ended(1))
		exit := pod.Status.ContainerStatuses[0].State.Terminated
		exit.StartedAt, exit.FinishedAt = pod.CreationTimestamp, pod.CreationTimestamp
		deleted = append(deleted, pod)
	}
	log, err := newIndex(t, fake.NewClientset(), deleted...).MergedLogs(t.Context(), query.Ref{Kind: "job", Namespace: j.Namespace, Name: "j"}, 10)
	must(t, err)
	if log.Containers != 50 || log.AllContainers != 52 || !log.Truncated || len(log.Lines) != 10 || len(log.Unavailable) > 0 {
		t.Fatalf("log %+v", log)
	}
	if line := log.Lines[0]; !line.Time.Equal(hour(1)) || line.Text != "no room left" || !strings.HasSuffix(line.Source, "/main") {
		t.Errorf("line %+v", line)
	}
}

func TestLiveAndDeletedRunsAreSortedAndSelectedTogether(t *testing.T) {
	var live, deleted []runtime.Object
	for i, minutes := range []time.Duration{3, 1, 4, 2, 9} {
		start := time.Duration(i) * time.Hour
		j := clitest.Job(fmt.Sprint("j", i), clitest.Complete(start+minutes*time.Minute))
		j.Status.StartTime, j.Labels = new(metav1.NewTime(clitest.Epoch.Add(start))), map[string]string{"selected": fmt.Sprint(i < 4)}
		if i%2 == 0 {
			live = append(live, j)
		} else {
			deleted = append(deleted, j)
		}
	}
	ix := newIndex(t, fake.NewClientset(live...), deleted...)
	for order, want := range map[archive.Order]string{
		archive.Newest: "j3 j2 j1 j0", archive.Oldest: "j0 j1 j2 j3", archive.Longest: "j2 j0 j3 j1", archive.Shortest: "j1 j3 j0 j2",
	} {
		var got []string
		for cursor, more := "", true; more; more = cursor != "" {
			list, err := ix.Runs(t.Context(), query.Filter{Labels: "selected=true", RunOrder: order, Cursor: cursor, Limit: 1})
			must(t, err)
			got, cursor = append(got, names(list.Runs)...), list.Next
		}
		if strings.Join(got, " ") != want {
			t.Errorf("order %q: %s, want %s", order, got, want)
		}
	}
}
