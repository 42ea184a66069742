// SPDX-License-Identifier: Apache-2.0

package archive_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/flow"
	. "github.com/drover-dev/drover/internal/archive"
	"github.com/drover-dev/drover/internal/archive/postgres"
	"github.com/drover-dev/drover/internal/core/diagnosis"
	"github.com/drover-dev/drover/internal/podlogs"
)

func namespace(name string, uid types.UID, second int) *corev1.Namespace {
	return &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name, UID: uid, CreationTimestamp: at(second)}}
}

func (f *fixture) putNamespace(uid types.UID, second int) {
	f.update(func(tx *Tx) error { return tx.PutNamespace(namespace("ns", uid, second), time.Time{}) })
}

func (f *fixture) within(namespaces ...Namespace) *fixture {
	return &fixture{f.Within(namespaces), f.tb, f.store, f.w}
}

func (f *fixture) run(uid types.UID) Run {
	runs, err := f.Runs(f.tb.Context(), Filter{UID: uid})
	if err != nil || len(runs) != 1 {
		f.tb.Fatalf("run %s: %v, %v", uid, runs, err)
	}
	return runs[0]
}

// visible lists what each method discloses of a run and its pod.
func (f *fixture) visible(run string) string {
	ctx, uid := f.tb.Context(), types.UID(run)
	runs, _ := f.Runs(ctx, Filter{Name: run})
	total, _, _ := f.Total(ctx, Filter{Search: run})
	groups, _, _ := f.Groups(ctx, Filter{Search: run})
	object, _ := f.Object(ctx, uid)
	pods, _ := f.Pods(ctx, uid, 0)
	pod, _ := f.Pod(ctx, uid+"-pod")
	log, _ := f.log(newPod(run+"-pod", run, 0, 1), podlogs.Options{})
	return fmt.Sprint(len(runs), total, len(groups), object != nil, len(pods), pod != nil, log != "")
}

func TestRecreatedNamespaceDoesNotInheritHistory(t *testing.T) {
	const all, none, podsOnly = "1 1 1 true 1 true true", "0 0 0 false 0 false false", "0 0 0 false 1 true true"
	inBothStores(t, func(t *testing.T, f *fixture) {
		putRun := func(name string, second int) {
			f.put(time.Time{}, newJob(name, "", second, batchv1.JobFailed))
			f.putLog(newPod(name+"-pod", name, second, 1), stamp+"F line\n")
		}
		putRun("early", 5) // before its namespace is stored
		f.putNamespace("first", 0)
		putRun("tie", 100)
		putRun("lagging", 101)
		f.putLog(newPod("unfinished-pod", "unfinished", 6, 1), stamp+"F line\n")
		first, second := f.within(Namespace{Name: "ns", UID: "first"}), f.within(Namespace{Name: "ns", UID: "second"})
		if got := second.names(Filter{}); got != "" {
			t.Errorf("before the recorder knows the new namespace: %s", got)
		}
		f.putNamespace("second", 100)
		putRun("replayed", 50)
		putRun("fresh", 100)
		for run, want := range map[string][2]string{
			"early": {all, none}, "tie": {all, none}, "replayed": {all, none}, "unfinished": {podsOnly, none},
			"lagging": {none, all}, "fresh": {none, all},
		} {
			if got := [2]string{first.visible(run), second.visible(run)}; got != want {
				t.Errorf("%s: got %q, want %q", run, got, want)
			}
		}
		for _, view := range []*fixture{
			f.within(), f.within(Namespace{Name: "other"}), f.within(Namespace{Name: "ns", Kinds: []string{"vcjob"}}),
			first.within(Namespace{Name: "ns", UID: "second"}),
		} {
			if got := view.visible("fresh"); got != none {
				t.Errorf("a view shows %s", got)
			}
		}
		if counts, err := second.Count(t.Context(), Filter{}); err != nil || counts[Failed] != 2 {
			t.Errorf("counts: %v, %v", counts, err)
		}
	})
}

func TestPodCannotJoinARunOfAnotherNamespace(t *testing.T) {
	inBothStores(t, func(t *testing.T, f *fixture) {
		foreign := newPod("foreign", "job", 9, 7)
		foreign.Namespace = "other"
		f.put(time.Time{}, newJob("job", "", 0, batchv1.JobFailed), newPod("own", "job", 0, 3), foreign)
		for namespace, want := range map[string]string{"ns": "own", "other": "foreign"} {
			if pods, err := f.within(Namespace{Name: namespace}).Pods(t.Context(), "job", 0); err != nil || len(pods) != 1 || pods[0].Name != want {
				t.Errorf("pods in %s: %v, %v", namespace, pods, err)
			}
		}
		if d := f.run("job").Diagnosis; d.Pod != "own" {
			t.Errorf("diagnosis: %+v", d)
		}
	})
}

func TestDiagnosisFollowsLatePodsAndSteps(t *testing.T) {
	inBothStores(t, func(t *testing.T, f *fixture) {
		step := &batch.Job{ObjectMeta: meta("flow-a", 0, "JobFlow", "flow"), Status: batch.JobStatus{State: batch.JobState{Phase: batch.Failed}}}
		step.OwnerReferences[0].APIVersion = flow.GroupVersion.String()
		job := newJob("job", "", 0, batchv1.JobFailed)
		job.Status.Conditions[0].Reason, job.Status.Conditions[0].Message = batchv1.JobReasonBackoffLimitExceeded, "text with \x00"
		f.put(time.Time{}, job, &flow.JobFlow{
			ObjectMeta: meta("flow", 0, "", ""), Status: flow.JobFlowStatus{State: flow.State{Phase: flow.Failed}, FailedJobs: []string{"flow-a"}},
		})
		f.put(time.Time{}, step)
		f.put(time.Time{}, newPod("pod", "job", 0, 3), newPod("step-pod", "flow-a", 0, 4))
		for uid, want := range map[types.UID]string{"job": "code 3", "flow-a": "code 4", "flow": "code 4"} {
			if d := f.run(uid).Diagnosis; d == nil || !strings.Contains(d.Summary, want) {
				t.Errorf("%s: %+v, want %q", uid, d, want)
			}
			if stored := f.column(fmt.Sprintf("SELECT diagnosis FROM runs WHERE uid = '%s'", uid)); !strings.Contains(stored, want) {
				t.Errorf("%s: stored %s", uid, stored)
			}
		}
	})
}

func TestDeadlineKeepsWhyThePodCouldNotStart(t *testing.T) {
	f, job, pod := newFixture(t, newSQLite(t)), newJob("job", "", 0, batchv1.JobFailed), newPod("pod", "job", 0, 137)
	job.Status.Conditions[0].Reason = batchv1.JobReasonDeadlineExceeded
	pod.DeletionTimestamp, pod.Spec.Containers = new(at(1)), []corev1.Container{{Name: "c"}}
	pod.Status.ContainerStatuses[0].State.Terminated.Reason = "ContainerStatusUnknown"
	stuck := pod.DeepCopy()
	stuck.Status.Phase, stuck.Status.ContainerStatuses[0].State = corev1.PodPending, corev1.ContainerState{
		Waiting: &corev1.ContainerStateWaiting{Reason: "CreateContainerConfigError", Message: `secret "absent" not found`},
	}
	f.put(time.Time{}, stuck, pod, job)
	f.put(at(2).Time, pod)
	if d := f.run("job").Diagnosis; !strings.Contains(d.Summary, `secret "absent" not found`) {
		t.Errorf("diagnosis: %+v", d)
	}
}

func TestCapturedLogOnlyImproves(t *testing.T) {
	inBothStores(t, func(t *testing.T, f *fixture) {
		pod := newPod("pod", "job", 0, 1)
		f.put(at(9).Time, newJob("job", "", 0, batchv1.JobFailed))
		text := NewLogBuffer(0)
		text.Append(at(0).Time, []byte("cut of"), true)
		partial := Log{State: LogPartial, Note: "timeout", Data: text.Data()}
		text.Append(at(0).Time, []byte("f"), false)
		for _, step := range []struct {
			log  Log
			want string
			lost int
		}{
			{Log{State: LogPending}, "it was lost: the recorder had not read it", 1},
			{Log{State: LogLost, Note: "node is down"}, "it was lost: node is down", 1},
			{partial, "cut of\n[drover: the end of this log may have been lost: timeout]\n", 1},
			{Log{Data: text.Data()}, "cut off\n<nil>", 0},
			{Log{State: LogPending}, "cut off\n<nil>", 0},
			{partial, "cut off\n<nil>", 0},
		} {
			step.log.Container = "c"
			f.update(func(tx *Tx) error { return tx.PutCaptured(pod, step.log) })
			text, err := f.log(pod, podlogs.Options{})
			if got := fmt.Sprint(text, err); !strings.Contains(got, step.want) || f.run("job").LostLogs != step.lost || err != nil && !errors.Is(err, ErrLogLost) {
				t.Errorf("after state %d: %q with %d lost, want %q", step.log.State, got, f.run("job").LostLogs, step.want)
			}
		}
	})
}

func TestLongLogKeepsItsHeadAndTail(t *testing.T) {
	f, pod, text := newFixture(t, newSQLite(t)), newPod("pod", "job", 0, 1), NewLogBuffer(MinLogLimit)
	for i := range 10_000 {
		text.Append(at(i).Time, fmt.Append(nil, "line ", i), false)
	}
	f.update(func(tx *Tx) error { return tx.PutCaptured(pod, Log{Container: "c", Data: text.Data()}) })
	got, err := f.log(pod, podlogs.Options{Timestamps: true})
	must(t, err)
	if !strings.Contains(got[:50], "line 0\n") || !strings.HasSuffix(got, "line 9999\n") || strings.Count(got, "[drover: the middle") != 1 ||
		len(got) > MinLogLimit || len(got) < MinLogLimit/2 {
		t.Errorf("%d bytes: %s", len(got), got)
	}
}

func TestListingMarksOnlyItsOwnRunsDeleted(t *testing.T) {
	inBothStores(t, func(t *testing.T, f *fixture) {
		other := newJob("other", "", 0, batchv1.JobFailed)
		other.Namespace = "other"
		f.put(time.Time{}, newJob("gone", "", 0, batchv1.JobFailed), newJob("kept", "", 0, batchv1.JobFailed), other)
		f.update(func(tx *Tx) error {
			return errors.Join(tx.MarkDeleted("job", "ns", map[types.UID]bool{"kept": true}), tx.MarkDeleted("vcjob", "", nil))
		})
		if n, _, _ := f.Total(t.Context(), Filter{DeletedOnly: true}); n != 1 || f.names(Filter{DeletedOnly: true}) != "gone" {
			t.Errorf("%d deleted: %s", n, f.names(Filter{DeletedOnly: true}))
		}
	})
}

func TestGapsAreMergedScopedAndExpired(t *testing.T) {
	inBothStores(t, func(t *testing.T, f *fixture) {
		gap := func(from, to int, namespace string) Gap {
			return Gap{From: at(from).Time, To: at(to).Time, Namespace: namespace}
		}
		for _, g := range []Gap{gap(0, 1, ""), gap(10, 20, ""), gap(15, 25, ""), gap(30, 40, "other"), gap(50, 60, "ns")} {
			f.update(func(tx *Tx) error { return tx.PutGap(g) })
		}
		must(t, f.w.Expire(t.Context(), at(5).Time))
		got, err := f.within(Namespace{Name: "ns"}).Gaps(t.Context(), Filter{})
		if diff := cmp.Diff([]Gap{gap(50, 60, "ns"), gap(10, 25, "")}, got); diff != "" || err != nil {
			t.Errorf("gaps (-want +got): %v\n%s", err, diff)
		}
	})
}

func TestPostgresAdmitsOneWriter(t *testing.T) {
	store := newPostgres(t)
	f := newFixture(t, store)
	if _, err := store.OpenWriter(t.Context()); !errors.Is(err, ErrLocked) {
		t.Fatalf("second writer: %v", err)
	}
	server.Get(t).Exec(t, "SELECT pg_terminate_backend(pid, 60000) FROM pg_locks WHERE locktype = 'advisory'")
	newFixture(t, store)
	write := func() error { return f.w.Update(t.Context(), func(tx *Tx) error { return tx.PutGap(Gap{}) }) }
	if first, second := write(), write(); first == nil || !errors.Is(second, ErrLocked) {
		t.Errorf("the replaced writer got %v, then %v", first, second)
	}
}

func TestDatabasePasswordIsNotDisclosed(t *testing.T) {
	_, err := postgres.New("postgres://user:hunter2%zz@host:port/db")
	store, _ := postgres.New("postgres://user:hunter2@db.invalid/runs?password=hunter2")
	if err == nil || strings.Contains(err.Error()+store.Name, "hunter2") {
		t.Errorf("error %v, name %s", err, store.Name)
	}
}

func TestSecondSchemaOnTheSearchPathIsNeverUsed(t *testing.T) {
	schemaOf := func(url string) string { return url[strings.LastIndex(url, "=")+1:] }
	firstURL, secondURL := server.Get(t).NewSchema(t), server.Get(t).NewSchema(t)
	open := func(url string) *Store {
		store, err := postgres.New(url)
		must(t, err)
		return store
	}
	newFixture(t, open(firstURL)).putRuns("ns", 0, 1, 0)
	if names := newFixture(t, open(secondURL+","+schemaOf(firstURL))).names(Filter{}); names != "" {
		t.Errorf("the second archive has %s", names)
	}
	_, err := open(secondURL + "typo," + schemaOf(firstURL)).OpenWriter(t.Context())
	if !strings.Contains(fmt.Sprint(err), "does not exist") {
		t.Errorf("with a missing schema: %v", err)
	}
}

func TestWarningsAreStoredWithTheCause(t *testing.T) {
	inBothStores(t, func(t *testing.T, f *fixture) {
		job := newJob("job", "", 0, batchv1.JobFailed)
		job.Status.Conditions[0].Reason = batchv1.JobReasonDeadlineExceeded
		f.put(time.Time{}, job)
		warning := WarningOf(&corev1.Event{
			InvolvedObject: corev1.ObjectReference{Kind: "Job", UID: "job"}, Reason: "FailedCreate", LastTimestamp: at(0),
			Message: `Error creating: pods "a" is forbidden: exceeded quota: team` + "\x00\xff" + noise(8000),
		})
		f.update(func(tx *Tx) error {
			return tx.PutWarnings("ns", "job", func(types.UID) []Warning { return []Warning{warning} })
		})
		f.put(at(9).Time, job) // its deletion computes the diagnosis again
		events, err := f.Warnings(t.Context(), "job")
		if d := f.run("job").Diagnosis; err != nil || len(events) != 1 || d.Category != diagnosis.Quota {
			t.Errorf("diagnosis %+v, events %v, %v", d, events, err)
		}
	})
}
