// SPDX-License-Identifier: Apache-2.0

package recorder

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/drover-dev/drover/internal/archive"
	"github.com/drover-dev/drover/internal/archive/spool"
	"github.com/drover-dev/drover/internal/core/run"
	"github.com/drover-dev/drover/internal/podlogs"
	"github.com/drover-dev/drover/internal/recorder"
)

// fakeStore keeps every change. Revision n is changes[n-1].
type fakeStore struct {
	mu        sync.Mutex
	changes   []change
	compacted int64
}

type change struct {
	key   string
	value []byte
}

// write deletes key if obj is nil.
func (s *fakeStore) write(key string, obj any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := change{key: key}
	if obj != nil {
		c.value, _ = json.Marshal(obj)
	}
	s.changes = append(s.changes, c)
}

func (s *fakeStore) history() []change {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.changes
}

func (s *fakeStore) at(revision int64) map[string][]byte {
	values := map[string][]byte{}
	for i, c := range s.history() {
		if revision == 0 || int64(i) < revision {
			values[c.key] = c.value
		}
	}
	return values
}

func (s *fakeStore) Revisions() (int64, int64) { return max(s.compacted, 1), int64(len(s.history())) }

func (s *fakeStore) Get(_ context.Context, key string, revision int64) ([]byte, error) {
	return s.at(revision)[key], nil
}

func (s *fakeStore) List(_ context.Context, prefix string, revision int64, visit func(string, []byte) error) (err error) {
	for key, value := range s.at(revision) {
		if err == nil && value != nil && strings.HasPrefix(key, prefix) {
			err = visit(key, value)
		}
	}
	return err
}

func (s *fakeStore) Watch(ctx context.Context, after int64, visit func(string, []byte, int64) error) error {
	for ; ctx.Err() == nil; time.Sleep(time.Second) {
		for _, c := range s.history()[after:] {
			after++
			if err := visit(c.key, c.value, after); err != nil {
				return err
			}
		}
	}
	return ctx.Err()
}

type world struct {
	*testing.T
	cfg       Config
	store     fakeStore
	spool     spool.Dir
	shortfall atomic.Int64
}

func inWorld(t *testing.T, test func(*world)) {
	t.Helper()
	// The archive's shared compressors hold channels, which must be created outside of any bubble.
	warm := newWorld(t)
	w, err := archive.OpenWriter(t.Context(), warm.cfg.DataDir)
	warm.must(err)
	defer w.Close()
	warm.must(w.Update(t.Context(), func(tx *archive.Tx) error {
		warm.must(tx.Put(newPod("warm"), time.Now()))
		return tx.Get("warm-pod", &corev1.Pod{})
	}))
	synctest.Test(t, func(t *testing.T) { test(newWorld(t)) })
}

func newWorld(t *testing.T) *world {
	t.Helper()
	dir := t.TempDir()
	w := &world{T: t, cfg: Config{DataDir: dir, Retention: DefaultRetention}, spool: spool.In(archive.NodeDir(dir))}
	w.store.write("/registry/namespaces/ns", "")
	return w
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

// record runs a recorder, and lets it settle before and after each step.
func (w *world) record(steps ...func()) {
	r, err := New(w.cfg, &w.store)
	w.must(err)
	r.shortfall = w.shortfall.Load
	ctx, cancel := context.WithCancel(w.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() { r.Run(ctx) })
	for _, step := range append(steps, func() {}) {
		time.Sleep(2 * recorder.PruneInterval)
		synctest.Wait()
		step()
	}
}

func newPod(jobName string) *corev1.Pod {
	return &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{
			Namespace: "ns", Name: jobName, UID: types.UID(jobName + "-pod"), CreationTimestamp: metav1.Now(),
			OwnerReferences: []metav1.OwnerReference{{APIVersion: "batch/v1", Kind: "Job", Name: jobName, UID: types.UID(jobName), Controller: new(true)}},
		},
		Status: corev1.PodStatus{Phase: corev1.PodFailed, ContainerStatuses: []corev1.ContainerStatus{{Name: "c"}}},
	}
}

// finish completes the Job of pod.
func (w *world) finish(pod *corev1.Pod) {
	w.store.write("/registry/pods/ns/"+pod.Name, pod)
	w.store.write(jobPrefix+"ns/"+pod.Name, &batchv1.Job{
		ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: pod.Name, UID: types.UID(pod.Name), CreationTimestamp: metav1.Now()},
		Status:     batchv1.JobStatus{Conditions: []batchv1.JobCondition{{Type: batchv1.JobComplete, Status: corev1.ConditionTrue}}},
	})
}

// finishAndDelete is a run with a TTL of zero. seen is the pod as the node last saw it, or nil.
func (w *world) finishAndDelete(pod, seen *corev1.Pod) {
	w.finish(pod)
	w.store.write(jobPrefix+"ns/"+pod.Name, nil)
	w.store.write("/registry/pods/ns/"+pod.Name, nil)
	w.must(w.spool.Add(w.writeLog(w.TempDir(), pod), seen))
}

func (w *world) writeLog(root string, pod *corev1.Pod) (dir string) {
	dir = podlogs.PodDir(root, pod)
	path := podlogs.Path(dir, "c", 0)
	w.must(os.MkdirAll(filepath.Dir(path), 0o700))
	w.must(os.WriteFile(path+".1", []byte("2000-01-01T00:00:00Z stdout P out\n"), 0o600))
	w.must(os.WriteFile(path, []byte("2000-01-01T00:00:00Z stdout P put\n"), 0o600))
	return dir
}

// expect compares "OWNER/NAME OUTCOME DELETED LOG" of each run, and the number of pods in the spool.
func (w *world) expect(spooled int, want ...string) {
	w.Helper()
	reader := archive.NewReader(w.cfg.DataDir)
	defer reader.Close()
	runs, err := reader.Runs(w.Context(), archive.Filter{})
	w.must(err)
	var got []string
	for _, run := range runs {
		pods, err := reader.Pods(w.Context(), run.UID, 0)
		w.must(err)
		var log strings.Builder
		pods[0].Annotations = nil // read whatever was stored
		reader.Log(w.Context(), pods[0], "c", false, podlogs.Options{}, &log)
		got = append(got, fmt.Sprintf("%s/%s %s %t %s", run.OwnerName, run.Name, run.Outcome, run.Deleted, &log))
	}
	slices.Sort(got)
	if entries, _ := w.spool.Entries(); !slices.Equal(got, want) || len(entries) != spooled {
		w.Errorf("got %q with %d in the spool, want %q with %d", got, len(entries), want, spooled)
	}
}

func TestRunsDeletedWhileTheRecorderWasDownAreRecorded(t *testing.T) {
	inWorld(t, func(w *world) {
		w.record()
		private := newPod("private")
		private.Annotations = map[string]string{run.RetainFailedLogsAnnotation: "False"}
		w.store.write(jobPrefix+"ns/broken", map[string]int{"spec": 1})
		w.finishAndDelete(private, nil)
		w.finishAndDelete(newPod("seen"), newPod("seen"))
		w.finishAndDelete(newPod("unseen"), nil)
		w.record()
		w.expect(0, "/private succeeded true ", "/seen succeeded true output", "/unseen succeeded true output")

		time.Sleep(DefaultRetention)
		w.record()
		w.expect(0)
	})
}

func TestLogIsReadableOnItsWayIntoTheArchive(t *testing.T) {
	inWorld(t, func(w *world) {
		pod := newPod("a")
		w.finish(pod)
		w.record()
		dir := w.writeLog(filepath.Join(archive.NodeDir(w.cfg.DataDir), "logs"), pod)
		w.expect(0, "/a succeeded false output")
		w.must(w.spool.Add(dir, pod))
		w.expect(1, "/a succeeded false output")
	})
}

func TestCompactedHistoryIsReplacedByAListing(t *testing.T) {
	inWorld(t, func(w *world) {
		w.finish(newPod("a"))
		w.finish(newPod("b"))
		w.record()
		w.store.write(jobPrefix+"ns/a", nil)
		w.finish(newPod("c"))
		_, w.store.compacted = w.store.Revisions()
		w.record()
		w.expect(0, "/a succeeded true ", "/b succeeded false ", "/c succeeded false ")
		reader := archive.NewReader(w.cfg.DataDir)
		defer reader.Close()
		if gaps, err := reader.Gaps(w.Context(), archive.Filter{}); err != nil || len(gaps) != 1 || !gaps[0].From.Before(gaps[0].To) {
			w.Errorf("gaps: %v, %v", gaps, err)
		}
	})
}

func TestRecorderRecoversFromFailures(t *testing.T) {
	inWorld(t, func(w *world) {
		dir := archive.Dir(w.cfg.DataDir)
		execute := func(statement string) {
			db, err := sql.Open("sqlite", filepath.Join(dir, "runs.db"))
			w.must(err)
			defer db.Close()
			_, err = db.Exec(statement)
			w.must(err)
		}
		w.must(os.WriteFile(dir, nil, 0o600))
		w.finishAndDelete(newPod("a"), nil)
		w.record(
			func() { w.must(os.Remove(dir)) },
			func() {
				execute("CREATE TRIGGER fail BEFORE INSERT ON objects BEGIN SELECT raise(FAIL, 'disk full'); END")
				w.finishAndDelete(newPod("b"), newPod("b"))
			},
			func() {
				w.expect(1, "/a succeeded true output")
				if err := archive.Check(w.Context(), w.cfg.DataDir); !errors.Is(err, archive.ErrNotRecording) {
					w.Errorf("check: %v", err)
				}
				execute("DROP TRIGGER fail")
			},
		)
		w.expect(0, "/a succeeded true output", "/b succeeded true output")
	})
}

func TestSpoolIsLimitedWhileTheArchiveFails(t *testing.T) {
	inWorld(t, func(w *world) {
		w.cfg.MaxBytes = 1
		w.must(os.WriteFile(archive.Dir(w.cfg.DataDir), nil, 0o600))
		w.finishAndDelete(newPod("old"), nil)
		time.Sleep(time.Hour)
		w.finishAndDelete(newPod("recent"), nil)
		w.record()
		w.must(os.Remove(archive.Dir(w.cfg.DataDir)))
		w.expect(1)
	})
}

func TestRetainedLogsOfEarlierVersionsAreMigrated(t *testing.T) {
	inWorld(t, func(w *world) {
		for _, name := range []string{"active", "finished", "nightly-29970000"} {
			data, _ := json.Marshal(newPod(name))
			w.must(os.WriteFile(filepath.Join(w.writeLog(string(w.spool), newPod(name)), "pod.json"), data, 0o600))
		}
		w.store.write(jobPrefix+"ns/active", &batchv1.Job{ObjectMeta: metav1.ObjectMeta{UID: "active"}})
		w.finish(newPod("finished"))
		w.must(w.spool.Add(w.writeLog(w.TempDir(), newPod("new")), newPod("new")))

		w.cfg.Retention = 0
		w.record()
		w.expect(3)
		w.cfg.Retention = DefaultRetention
		w.record()
		w.expect(0, "/finished succeeded false output", "nightly/nightly-29970000 failed true output")
	})
}

func TestDiskPressureRemovesLogsOnlyIfThatHelps(t *testing.T) {
	inWorld(t, func(w *world) {
		w.finishAndDelete(newPod("a"), nil)
		w.shortfall.Store(1 << 30)
		w.record()
		w.expect(0, "/a succeeded true output")
		w.shortfall.Store(1)
		w.record()
		w.expect(0, "/a succeeded true ")
	})
}
