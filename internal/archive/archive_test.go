// SPDX-License-Identifier: Apache-2.0

package archive_test

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/flow"
	. "github.com/drover-dev/drover/internal/archive"
	"github.com/drover-dev/drover/internal/archive/postgres"
	"github.com/drover-dev/drover/internal/core/vcjob"
	"github.com/drover-dev/drover/internal/podlogs"
	"github.com/drover-dev/drover/internal/testutil/testpostgres"
)

var server testpostgres.Shared

func TestMain(m *testing.M) { os.Exit(server.Run(m)) }

func must(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}

func at(second int) metav1.Time { return metav1.Unix(1_800_000_000+int64(second), 0) }

func meta(name string, second int, ownerKind, owner string) metav1.ObjectMeta {
	m := metav1.ObjectMeta{Namespace: "ns", Name: name, UID: types.UID(name), CreationTimestamp: at(second)}
	if owner != "" {
		m.OwnerReferences = []metav1.OwnerReference{{APIVersion: "batch/v1", Kind: ownerKind, Name: owner, UID: types.UID(owner), Controller: new(true)}}
	}
	return m
}

// newJob returns a Job that ran for one second.
func newJob(name, cronJob string, second int, result batchv1.JobConditionType) *batchv1.Job {
	return &batchv1.Job{ObjectMeta: meta(name, second, "CronJob", cronJob), Status: batchv1.JobStatus{Conditions: []batchv1.JobCondition{
		{Type: result, Status: corev1.ConditionTrue, Reason: "Why", LastTransitionTime: at(second + 1)},
	}}}
}

func newPod(name, job string, second int, exitCode int32) *corev1.Pod {
	pod := &corev1.Pod{ObjectMeta: meta(name, second, "Job", job), Status: corev1.PodStatus{
		Phase: corev1.PodFailed, ContainerStatuses: []corev1.ContainerStatus{{Name: "c", State: corev1.ContainerState{
			Terminated: &corev1.ContainerStateTerminated{ExitCode: exitCode, FinishedAt: at(second + 1)},
		}}},
	}}
	if exitCode == 0 {
		pod.Status.Phase = corev1.PodSucceeded
	}
	return pod
}

type fixture struct {
	*Reader
	tb    testing.TB
	store *Store
	w     *Writer
}

func newFixture(tb testing.TB, store *Store) *fixture {
	tb.Helper()
	w, err := store.OpenWriter(tb.Context())
	must(tb, err)
	f := &fixture{store.NewReader(), tb, store, w}
	tb.Cleanup(func() { must(tb, errors.Join(f.Close(), w.Close())) })
	return f
}

func newSQLite(tb testing.TB) *Store {
	tb.Helper()
	return SQLite(filepath.Join(tb.TempDir(), "odd ?#% name"))
}

func newPostgres(tb testing.TB) *Store {
	tb.Helper()
	store, err := postgres.New(server.Get(tb).NewSchema(tb))
	must(tb, err)
	return store
}

func inBothStores(t *testing.T, test func(*testing.T, *fixture)) {
	t.Helper()
	t.Run("sqlite", func(t *testing.T) { test(t, newFixture(t, newSQLite(t))) })
	t.Run("postgres", func(t *testing.T) { test(t, newFixture(t, newPostgres(t))) })
}

func (f *fixture) update(change func(*Tx) error) { must(f.tb, f.w.Update(f.tb.Context(), change)) }

// column returns the results of a query, separated by spaces.
func (f *fixture) column(query string) string {
	db, err := f.store.Open(f.tb.Context(), false)
	must(f.tb, err)
	defer db.Close()
	rows, err := db.Query(query)
	must(f.tb, err)
	var values []string
	for rows.Next() {
		values = append(values, "")
		must(f.tb, rows.Scan(&values[len(values)-1]))
	}
	must(f.tb, rows.Err())
	return strings.Join(values, " ")
}

func (f *fixture) put(deletedAt time.Time, objects ...runtime.Object) {
	must(f.tb, f.w.Update(f.tb.Context(), func(tx *Tx) (err error) {
		for _, obj := range objects {
			err = errors.Join(err, tx.Put(obj, deletedAt))
		}
		return err
	}))
}

func (f *fixture) putLog(pod *corev1.Pod, records string) {
	f.put(time.Time{}, pod)
	must(f.tb, f.w.Update(f.tb.Context(), func(tx *Tx) error { return tx.PutLog(pod.UID, "c", 0, strings.NewReader(records)) }))
}

func (f *fixture) log(pod *corev1.Pod, o podlogs.Options) (string, error) {
	var out strings.Builder
	err := f.Log(f.tb.Context(), pod, "c", false, o, &out)
	return out.String(), err
}

func (f *fixture) names(filter Filter) string {
	runs, err := f.Runs(f.tb.Context(), filter)
	must(f.tb, err)
	var names []string
	for _, run := range runs {
		names = append(names, run.Name)
	}
	return strings.Join(names, " ")
}

func TestRunsOfEveryKind(t *testing.T) {
	inBothStores(t, func(t *testing.T, f *fixture) {
		volcanoJob := func(name string, second int, phase batch.JobPhase, reason string) *batch.Job {
			return &batch.Job{ObjectMeta: meta(name, second, "", ""), Status: batch.JobStatus{State: batch.JobState{Phase: phase, Reason: reason, LastTransitionTime: at(second + 1)}}}
		}
		killed := newPod("killed", "failed", 5, 137)
		killed.DeletionTimestamp = new(at(5))
		for range 2 { // as after a crash
			f.put(time.Time{}, newPod("cause", "failed", 0, 3), newJob("failed", "nightly", 0, batchv1.JobFailed), killed,
				newJob("retried", "", 10, batchv1.JobComplete), newPod("first", "retried", 10, 1), newPod("second", "retried", 11, 0),
				volcanoJob("canceled", 20, batch.Terminated, vcjob.ReasonCommandIssued),
				&flow.JobFlow{ObjectMeta: meta("flow", 30, "", ""), Status: flow.JobFlowStatus{
					State: flow.State{Phase: flow.Succeed}, JobStatusList: []flow.JobStatus{{EndTimestamp: at(31)}},
				}},
				volcanoJob("resumable", 0, batch.Aborted, ""), newJob("active", "", 0, batchv1.JobFailureTarget))
			f.put(at(41).Time, newJob("deleted", "", 40, batchv1.JobSuspended))
		}
		want := []Run{
			{Name: "deleted", Kind: "job", Outcome: Canceled, Reason: ReasonDeleted, Message: "Deleted before it finished", Progress: "0/1", Deleted: true},
			{Name: "flow", Kind: "jobflow", Outcome: Succeeded, Progress: "0/0"},
			{Name: "canceled", Kind: "vcjob", Outcome: Canceled, Reason: vcjob.ReasonCommandIssued, Progress: "0/0"},
			{Name: "retried", Kind: "job", Outcome: Succeeded, Reason: "Why", Progress: "0/1", Attempts: 2, ExitCode: new(int32(0))},
			{Name: "failed", Kind: "job", Outcome: Failed, Reason: "Why", Progress: "0/1", Attempts: 2, ExitCode: new(int32(3)), OwnerKind: "cronjob", OwnerName: "nightly"},
		}
		for i := range want {
			r, start := &want[i], 40-10*i
			r.UID, r.Namespace, r.Created, r.Start, r.End = types.UID(r.Name), "ns", at(start).Time, at(start).Time, at(start+1).Time
		}
		got, err := f.Runs(t.Context(), Filter{})
		must(t, err)
		if diff := cmp.Diff(want, got, cmpopts.IgnoreFields(Run{}, "Cursor", "Diagnosis")); diff != "" {
			t.Errorf("runs (-want +got):\n%s", diff)
		}
		if pods, err := f.Pods(t.Context(), "failed", 1); err != nil || len(pods) != 1 || pods[0].Name != "cause" {
			t.Errorf("first pod: %v, %v", pods, err)
		}
	})
}

func TestFiltersCountsAndGroups(t *testing.T) {
	inBothStores(t, func(t *testing.T, f *fixture) {
		f.put(at(99).Time, newJob("a-1", "a", 10, batchv1.JobFailed))
		f.put(time.Time{}, newJob("a-2", "a", 20, batchv1.JobFailed), newJob("a-3", "a", 20, batchv1.JobComplete), newJob("b", "", 15, batchv1.JobFailed))
		for filter, want := range map[*Filter]string{
			{}:                                    "a-3 a-2 b a-1",
			{Limit: 2}:                            "a-3 a-2",
			{Until: at(20).Time}:                  "b a-1",
			{Name: "a-2", UIDPrefix: "a"}:         "a-2",
			{Search: "\x00\xff'"}:                 "",
			{UID: "b"}:                            "b",
			{Name: "a-1"}:                         "a-1",
			{Search: "-2"}:                        "a-2",
			{Search: "%"}:                         "",
			{Namespace: "other"}:                  "",
			{Kind: "vcjob"}:                       "",
			{DeletedOnly: true}:                   "a-1",
			{Outcome: Failed, Since: at(16).Time}: "a-2 b",
			{Namespace: "ns", OwnerKind: "cronjob", OwnerName: "a"}: "a-3 a-2 a-1",
		} {
			if got := f.names(*filter); got != want {
				t.Errorf("%+v: got %q, want %q", filter, got, want)
			}
		}
		if counts, err := f.Count(t.Context(), Filter{Limit: 1}); err != nil || !cmp.Equal(counts, map[Outcome]int{Failed: 3, Succeeded: 1}) {
			t.Errorf("counts: %v, %v", counts, err)
		}
		if groups, total, err := f.Groups(t.Context(), Filter{Limit: 1}); err != nil || total != 2 || len(groups) != 1 || groups[0].Name != "a-3" || groups[0].Count != 3 {
			t.Errorf("groups: %+v of %d, %v", groups, total, err)
		}
		timeline, err := f.Timeline(t.Context(), Filter{}, 10*time.Second)
		if err != nil || len(timeline) != 2 || timeline[0].Name != "a-2" || timeline[0].Count != 2 {
			t.Errorf("timeline: %+v, %v", timeline, err)
		}
	})
}

func TestCredentialsAreNotArchived(t *testing.T) {
	inBothStores(t, func(t *testing.T, f *fixture) {
		const secret = "hunter2"
		containers := []corev1.Container{{
			Name: "c", Env: []corev1.EnvVar{{Name: "PASSWORD", Value: secret}},
			LivenessProbe: &corev1.Probe{ProbeHandler: corev1.ProbeHandler{HTTPGet: &corev1.HTTPGetAction{HTTPHeaders: []corev1.HTTPHeader{{Value: secret}}}}},
		}}
		annotations := map[string]string{corev1.LastAppliedConfigAnnotation: secret, "example.com/original": secret}
		template := corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Annotations: annotations}, Spec: corev1.PodSpec{
			Containers: containers, InitContainers: containers,
			EphemeralContainers: []corev1.EphemeralContainer{{EphemeralContainerCommon: corev1.EphemeralContainerCommon(containers[0])}},
		}}
		spec := batch.JobSpec{Tasks: []batch.TaskSpec{{Template: template}}, Plugins: map[string][]string{"ssh": {"--ssh-private-key=" + secret}}}
		for name, obj := range map[string]runtime.Object{
			"pod":   &corev1.Pod{ObjectMeta: meta("pod", 0, "Job", "job"), Spec: template.Spec},
			"job":   &batchv1.Job{Spec: batchv1.JobSpec{Template: template}},
			"vcjob": &batch.Job{Spec: spec},
			"flow":  &flow.JobFlow{Spec: flow.JobFlowSpec{Flows: []flow.Flow{{Patch: &flow.Patch{JobSpec: spec}}}}},
		} {
			obj.(metav1.Object).SetUID(types.UID(name))
			obj.(metav1.Object).SetAnnotations(annotations)
			f.put(at(0).Time, obj)
			read, err := f.Object(t.Context(), types.UID(name))
			if name == "pod" {
				read, err = f.Pod(t.Context(), "pod")
			}
			must(t, err)
			stored, err := json.Marshal(read)
			must(t, err)
			if strings.Contains(string(stored), secret) {
				t.Errorf("%s: %s", name, stored)
			}
		}
	})
}

const stamp = "2027-01-15T08:00:00Z stdout "

func TestLogs(t *testing.T) {
	inBothStores(t, func(t *testing.T, f *fixture) {
		pod := newPod("p", "j", 0, 1)
		for range 2 {
			f.putLog(pod, strings.Repeat(stamp+"F line\n", 40_000)+stamp+"P la\n"+stamp+"F st\n")
		}
		for want, options := range map[string]podlogs.Options{
			strings.Repeat("line\n", 40_000) + "last\n": {},
			"line\nlast\n": {Tail: new(int64(2))},
			"":             {Tail: new(int64(0))},
			"lin":          {LimitBytes: new(int64(3))},
		} {
			if got, err := f.log(pod, options); err != nil || got != want {
				t.Errorf("got %.30q (%d bytes, %v), want %.30q", got, len(got), err, want)
			}
		}
		if size, err := f.w.LogSize(t.Context()); err != nil || size > 10_000 {
			t.Errorf("compressed to %d bytes, %v", size, err)
		}
	})
}

func TestExpiryRemovesEverythingOfARun(t *testing.T) {
	inBothStores(t, func(t *testing.T, f *fixture) {
		f.put(time.Time{}, newJob("old", "", 0, batchv1.JobFailed), newJob("long", "", 100, batchv1.JobFailed))
		for _, job := range []string{"old", "long", "active"} {
			f.putLog(newPod(job+"-pod", job, 0, 1), stamp+"F line\n")
		}
		must(t, f.w.Expire(t.Context(), at(50).Time))
		left := f.column("SELECT uid FROM runs UNION SELECT uid FROM pods UNION SELECT uid FROM objects UNION SELECT pod_uid FROM logs ORDER BY 1")
		if left != "long long-pod" {
			t.Errorf("left: %s", left)
		}
	})
}

func TestSizeCapRemovesSuccessfulLogsThenOldRuns(t *testing.T) {
	inBothStores(t, func(t *testing.T, f *fixture) {
		shrink := func(limit int64) {
			f.shrink(limit)
			if size, err := f.w.Size(t.Context()); err != nil || size > limit {
				t.Fatalf("%d bytes exceed %d: %v", size, limit, err)
			}
			if info, err := os.Stat(f.store.Name); f.store.DataDir != "" && (err != nil || info.Size() > limit) {
				t.Fatalf("the file exceeds %d bytes: %+v, %v", limit, info, err)
			}
		}
		var jobs []runtime.Object
		for i := range 300 {
			jobs = append(jobs, newJob(fmt.Sprint("job", i), "", i, batchv1.JobComplete))
		}
		f.put(time.Time{}, jobs...)
		noise := make([]byte, 2<<20)
		rand.Read(noise)
		failed, succeeded := newPod("failed", "job0", 0, 1), newPod("succeeded", "job1", 1, 0)
		f.putLog(failed, string(noise))
		f.putLog(succeeded, string(noise))

		shrink(3 << 20)
		_, errFailed := f.log(failed, podlogs.Options{})
		_, errSucceeded := f.log(succeeded, podlogs.Options{})
		if errFailed != nil || !errors.Is(errSucceeded, ErrLogUnavailable) || f.names(Filter{Name: "job0"}) == "" {
			t.Errorf("log of the failed pod: %v; of the successful pod: %v; runs: %s", errFailed, errSucceeded, f.names(Filter{}))
		}
		must(t, f.w.PruneLogs(t.Context(), 1<<30))
		size, err := f.w.Size(t.Context())
		must(t, err)
		shrink(size - 30<<10)
		if names := f.names(Filter{}); !strings.HasPrefix(names, "job299 ") || strings.HasSuffix(names, " job0") {
			t.Errorf("runs: %s", names)
		}
		f.shrink(1)
		if names := f.names(Filter{}); names != "" {
			t.Errorf("runs: %s", names)
		}
	})
}

func TestSnapshotOfAnOpenArchive(t *testing.T) {
	f, dataDir := newFixture(t, newSQLite(t)), t.TempDir()
	restored := NewReader(dataDir)
	defer restored.Close()
	if _, err := restored.Object(t.Context(), "job"); !errors.Is(err, ErrNotFound) {
		t.Errorf("without an archive: %v", err)
	}
	f.put(time.Time{}, newJob("job", "", 0, batchv1.JobComplete))
	must(t, Snapshot(t.Context(), f.store.DataDir, Dir(dataDir)))
	if obj, err := restored.Object(t.Context(), "job"); err != nil || obj.(*batchv1.Job).Name != "job" {
		t.Errorf("from the snapshot: %v, %v", obj, err)
	}
}

func TestDamageIsReportedWithTheFix(t *testing.T) {
	for name, intact := range map[string]int{"header": 0, "pages": 100} {
		t.Run(name, func(t *testing.T) {
			f, dataDir := newFixture(t, newSQLite(t)), t.TempDir()
			must(t, Snapshot(t.Context(), f.store.DataDir, Dir(dataDir)))
			data, err := os.ReadFile(SQLite(dataDir).Name)
			must(t, err)
			clear(data[intact:])
			must(t, os.WriteFile(SQLite(dataDir).Name, data, 0o600))
			r := NewReader(dataDir)
			defer r.Close()
			_, err = r.Runs(t.Context(), Filter{})
			for _, err := range []error{err, Check(t.Context(), dataDir), Snapshot(t.Context(), dataDir, t.TempDir())} {
				if !errors.Is(err, ErrDamaged) || !strings.Contains(fmt.Sprint(err), `move "archive" out`) {
					t.Errorf("got %v", err)
				}
			}
		})
	}
}

func TestNewerSchemaIsRejected(t *testing.T) {
	inBothStores(t, func(t *testing.T, f *fixture) {
		must(t, f.w.Close())
		db, err := f.store.Open(t.Context(), f.store.DataDir != "")
		must(t, err)
		defer db.Close()
		statement := "PRAGMA user_version = 99"
		if f.store.DataDir == "" {
			statement = "UPDATE drover_schema SET version = 99"
		}
		_, err = db.Exec(statement)
		must(t, err)
		for _, err = f.store.OpenWriter(t.Context()); errors.Is(err, ErrLocked); time.Sleep(10 * time.Millisecond) {
			_, err = f.store.OpenWriter(t.Context()) // the server releases the lock after Close has returned
		}
		if _, readErr := f.Runs(t.Context(), Filter{}); !strings.Contains(fmt.Sprint(err), "upgrade Drover") || readErr == nil {
			t.Errorf("got %v", err)
		}
	})
}

func TestSidecarShutdownIsNotTheExitCodeOfARun(t *testing.T) {
	for name, tc := range map[string]struct{ main, sidecar int32 }{
		"the main container failed":                     {1, 143},
		"the main container exited cleanly on SIGTERM":  {0, 143},
		"the sidecar exited with 1 when it was stopped": {143, 1},
	} {
		t.Run(name, func(t *testing.T) {
			f, pod := newFixture(t, newSQLite(t)), newPod("p", "j", 0, tc.main)
			pod.DeletionTimestamp, pod.Status.Phase = new(at(1)), corev1.PodFailed
			pod.Spec.InitContainers = []corev1.Container{{Name: "proxy", RestartPolicy: new(corev1.ContainerRestartPolicyAlways)}}
			pod.Status.InitContainerStatuses = []corev1.ContainerStatus{{Name: "proxy", State: corev1.ContainerState{
				Terminated: &corev1.ContainerStateTerminated{ExitCode: tc.sidecar},
			}}}
			f.put(time.Time{}, newJob("j", "", 0, batchv1.JobFailed), pod)
			runs, err := f.Runs(t.Context(), Filter{})
			must(t, err)
			if got := ptr.Deref(runs[0].ExitCode, 0); got != tc.main {
				t.Errorf("exit code %d, want %d", got, tc.main)
			}
		})
	}
}
