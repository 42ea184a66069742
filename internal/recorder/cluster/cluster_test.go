// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/klauspost/compress/zstd"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/rest"

	"github.com/drover-dev/drover/internal/archive"
	"github.com/drover-dev/drover/internal/core/run"
	"github.com/drover-dev/drover/internal/podlogs"
	"github.com/drover-dev/drover/internal/recorder"
)

type world struct {
	*testing.T
	*apiServer
	cfg      Config
	store    *archive.Store
	reader   *archive.Reader
	recorder *recorder.Recorder
	stop     func()
}

// warmUp creates the channels of the archive's shared compressors, which must be outside of any bubble.
var warmUp sync.Once

func inWorld(t *testing.T, test func(*world)) {
	t.Helper()
	warmUp.Do(func() {
		w := &world{T: t}
		writer, err := archive.OpenWriter(t.Context(), t.TempDir())
		w.must(err)
		defer writer.Close()
		w.must(writer.Update(t.Context(), func(tx *archive.Tx) error {
			return errors.Join(tx.Put(&batchv1.Job{}, time.Now()), tx.Get("", &batchv1.Job{}))
		}))
	})
	synctest.Test(t, func(t *testing.T) {
		w := &world{T: t, apiServer: newAPIServer(), store: archive.SQLite(t.TempDir()), stop: func() {}}
		w.reader = w.store.NewReader()
		defer w.reader.Close()
		defer func() { w.stop() }()
		w.write(watch.Added, &corev1.Namespace{ObjectMeta: newMeta("ns")})
		test(w)
	})
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func settle() {
	time.Sleep(2 * time.Second)
	synctest.Wait()
}

func (w *world) start() {
	source, err := New(&rest.Config{Host: "http://cluster.invalid", Transport: w.apiServer}, w.cfg)
	w.must(err)
	r, err := recorder.New(recorder.Config{Store: w.store}, source)
	w.must(err)
	ctx, cancel := context.WithCancel(w.Context())
	var running sync.WaitGroup
	running.Go(func() { r.Run(ctx) })
	w.recorder, w.stop = r, func() {
		cancel()
		running.Wait()
	}
	settle()
}

func newMeta(name string) metav1.ObjectMeta {
	return metav1.ObjectMeta{Namespace: "ns", Name: name, UID: types.UID(name), CreationTimestamp: metav1.Now()}
}

// startedJob is a Job with one pod.
type startedJob struct {
	*world
	job *batchv1.Job
	pod *corev1.Pod
}

func ttlZero(j *batchv1.Job) { j.Spec.TTLSecondsAfterFinished = new(int32(0)) }

// launch starts a run that prints its name.
func (w *world) launch(name string, options ...func(*batchv1.Job)) *startedJob {
	return w.launchSilently(name, options...).print(name)
}

func (w *world) launchSilently(name string, options ...func(*batchv1.Job)) *startedJob {
	r := &startedJob{w, &batchv1.Job{ObjectMeta: newMeta(name)}, &corev1.Pod{ObjectMeta: newMeta(name + "-pod")}}
	r.job.Spec.Template.Spec.RestartPolicy = corev1.RestartPolicyNever
	for _, option := range options {
		option(r.job)
	}
	r.pod.Spec, r.pod.OwnerReferences = r.job.Spec.Template.Spec, []metav1.OwnerReference{
		*metav1.NewControllerRef(r.job, batchv1.SchemeGroupVersion.WithKind("Job")),
	}
	r.pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "c", State: running()}}
	w.write(watch.Added, r.job)
	synctest.Wait()
	w.write(watch.Added, r.pod)
	synctest.Wait()
	return r
}

func (r *startedJob) print(line string) *startedJob {
	return r.onLog(func(l *containerLog) { l.records = append(l.records, record{at: time.Now(), text: line + "\n"}) })
}

func running() corev1.ContainerState {
	return corev1.ContainerState{Running: &corev1.ContainerStateRunning{StartedAt: metav1.Now()}}
}

func exited(code int32) corev1.ContainerState {
	return corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: code, FinishedAt: metav1.Now()}}
}

// finish completes the run. With vanish, the recorder gets no chance to request the log.
func (r *startedJob) finish(vanish bool) *startedJob {
	state := &r.pod.Status.ContainerStatuses[0].State
	started := state.Running.StartedAt
	r.pod.Status.Phase, *state = corev1.PodSucceeded, exited(0)
	state.Terminated.StartedAt = started
	r.job.Status.Conditions = []batchv1.JobCondition{{Type: batchv1.JobComplete, Status: corev1.ConditionTrue, LastTransitionTime: metav1.Now()}}
	r.write(watch.Modified, r.job)
	if vanish {
		r.remove()
	} else {
		r.write(watch.Modified, r.pod)
	}
	synctest.Wait()
	return r
}

func (r *startedJob) remove() {
	r.write(watch.Deleted, r.job)
	r.write(watch.Deleted, r.pod)
}

// expect compares "NAME deleted=BOOL lost=N: LOG" of each run, and the number of gaps.
func (w *world) expect(gaps int, want ...string) {
	w.Helper()
	settle()
	reader := w.reader.Within([]archive.Namespace{{Name: "ns", UID: "ns"}})
	runs, err := reader.Runs(w.Context(), archive.Filter{})
	w.must(err)
	var got []string
	for _, run := range runs {
		got = append(got, fmt.Sprintf("%s deleted=%t lost=%d: %s", run.Name, run.Deleted, run.LostLogs, w.log(run.UID, false)))
	}
	slices.Sort(got)
	if stored, err := reader.Gaps(w.Context(), archive.Filter{}); err != nil || len(stored) != gaps || !slices.Equal(got, want) {
		w.Errorf("got  %q with gaps %v, %v\nwant %q with %d", got, stored, err, want, gaps)
	}
}

func (w *world) log(run types.UID, previous bool) string {
	pods, err := w.reader.Pods(w.Context(), run, 0)
	w.must(err)
	var text strings.Builder
	if err := w.reader.Log(w.Context(), pods[0], "c", previous, podlogs.Options{}, &text); err != nil {
		return strings.TrimPrefix(err.Error(), archive.ErrLogUnavailable.Error()+": ")
	}
	return strings.ReplaceAll(strings.TrimSpace(text.String()), "\n", "|")
}

func TestLogsOfPodsThatVanishAreFollowed(t *testing.T) {
	inWorld(t, func(w *world) {
		w.start()
		cron := &batchv1.CronJob{ObjectMeta: newMeta("cron"), Spec: batchv1.CronJobSpec{SuccessfulJobsHistoryLimit: new(int32(0))}}
		w.write(watch.Added, cron)
		w.launch("ttl", ttlZero).print("end").finish(true)
		w.launch("deadline", func(j *batchv1.Job) { j.Spec.ActiveDeadlineSeconds = new(int64(9)) }).finish(true)
		w.launch("history", func(j *batchv1.Job) {
			j.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(cron, batchv1.SchemeGroupVersion.WithKind("CronJob"))}
		}).finish(true)
		terminating := w.launch("terminating")
		terminating.pod.DeletionTimestamp = new(metav1.Now())
		w.write(watch.Modified, terminating.pod)
		terminating.print("SIGTERM").finish(true)
		w.launch("kept").finish(false)
		w.launch("unexpected").finish(true)
		w.expect(0, "deadline deleted=true lost=0: deadline", "history deleted=true lost=0: history", "kept deleted=false lost=0: kept",
			"terminating deleted=true lost=0: terminating|SIGTERM", "ttl deleted=true lost=0: ttl|end",
			"unexpected deleted=true lost=0: unexpected")
		if h := w.recorder.Health(); !h.Recording {
			w.Errorf("without Volcano's CRDs: %+v", h)
		}
	})
}

func TestOptOutOnTheJobIsRespected(t *testing.T) {
	inWorld(t, func(w *world) {
		w.start()
		optOut := func(j *batchv1.Job) { j.Annotations = map[string]string{run.RetainFailedLogsAnnotation: "false"} }
		w.launch("private", ttlZero, optOut).finish(false)
		late := w.launch("late", ttlZero)
		optOut(late.job)
		w.write(watch.Modified, late.job)
		late.print("more").finish(false)
		w.expect(0, "late deleted=false lost=0: "+noteOptedOut, "private deleted=false lost=0: "+noteOptedOut)
		if n := w.requests["private-pod"]; n != 0 {
			w.Errorf("the log was requested %d times", n)
		}
	})
}

func TestRestartResumesOrShowsAGap(t *testing.T) {
	inWorld(t, func(w *world) {
		w.start()
		before, across := w.launch("before").finish(false), w.launch("across", ttlZero)
		settle()
		w.stop()
		requests := w.requests["before-pod"]
		w.launch("down", ttlZero).finish(true)
		w.launch("waiting").finish(false)
		w.start()
		across.print("end").finish(true)
		recorded := []string{
			"across deleted=true lost=0: across|end", "before deleted=false lost=0: before",
			"down deleted=true lost=1: it was lost: the pod was deleted first", "waiting deleted=false lost=0: waiting",
		}
		w.expect(0, recorded...)
		if n := w.requests["before-pod"]; n != requests {
			w.Errorf("a stored log was requested %d more times", n-requests)
		}

		w.stop()
		w.launch("missed").finish(true)
		before.remove()
		w.launch("yet").finish(false)
		w.do(func() { w.compacted = len(w.events) })
		w.start()
		recorded[1] = "before deleted=true lost=0: before"
		w.expect(1, append(recorded, "yet deleted=false lost=0: yet")...)
	})
}

func TestShutdownKeepsWhatWasFollowed(t *testing.T) {
	inWorld(t, func(w *world) {
		w.start()
		r := w.launch("a", ttlZero)
		w.stop()
		r.print("unseen").finish(true)
		w.start()
		w.expect(0, "a deleted=true lost=1: a|[drover: the end of this log may have been lost: the recorder stopped first]")
	})
}

func TestRestoredClusterIsListedAgain(t *testing.T) {
	inWorld(t, func(w *world) {
		w.start()
		w.launch("a").finish(false)
		w.launch("b").finish(false)
		settle()
		w.stop()
		w.do(func() { w.events = w.events[:1] })
		w.launch("c").finish(false)
		w.start()
		w.expect(1, "a deleted=true lost=0: a", "b deleted=true lost=0: b", "c deleted=false lost=0: c")
	})
}

func TestBrokenStreamResumesOrIsMarked(t *testing.T) {
	inWorld(t, func(w *world) {
		w.start()
		resumed, cut := w.launch("resumed", ttlZero).print("same second"), w.launch("cut", ttlZero)
		w.do(func() { w.resets++ })
		resumed.print("meanwhile")
		settle()
		resumed.print("end").finish(true)
		w.do(func() { w.resets, w.logError = w.resets+1, apierrors.NewServiceUnavailable("node is down") })
		settle()
		cut.print("unseen").finish(true)
		w.expect(0, "cut deleted=true lost=1: cut|[drover: the end of this log may have been lost: node is down]",
			"resumed deleted=true lost=0: resumed|same second|meanwhile|end")
	})
}

func TestEachAttemptOfARestartedContainerIsKept(t *testing.T) {
	inWorld(t, func(w *world) {
		w.start()
		r := w.launch("first", func(j *batchv1.Job) { j.Spec.Template.Spec.RestartPolicy = corev1.RestartPolicyOnFailure })
		status := &r.pod.Status.ContainerStatuses[0]
		status.RestartCount, status.LastTerminationState = 1, exited(1)
		w.write(watch.Modified, r.pod)
		r.print("second").finish(true)
		w.expect(0, "first deleted=true lost=0: second")
		if got := w.log("first", true); got != "first" {
			w.Errorf("previous log: %q", got)
		}
	})
}

func TestMissingPermissionIsAProblem(t *testing.T) {
	inWorld(t, func(w *world) {
		w.logError = apierrors.NewForbidden(corev1.Resource("pods/log"), "", io.EOF)
		w.start()
		w.launch("a").finish(false)
		if got := fmt.Sprint(w.recorder.Health().Problems); got != "[reading logs fails: an RBAC permission is missing]" {
			w.Errorf("problems: %s", got)
		}
		w.do(func() { w.logError = nil })
		w.expect(0, "a deleted=false lost=0: a")
		if h := w.recorder.Health(); !h.Recording {
			w.Errorf("after the fix: %+v", h)
		}
	})
}

func TestStreamsAreLimited(t *testing.T) {
	inWorld(t, func(w *world) {
		w.cfg.MaxLogStreams = 1
		w.start()
		first, second, third := w.launch("a", ttlZero), w.launch("b", ttlZero), w.launch("c", ttlZero)
		if w.following != 1 {
			w.Errorf("%d streams", w.following)
		}
		third.finish(false).remove()
		first.finish(true)
		second.finish(true)
		w.expect(0, "a deleted=true lost=0: a", "b deleted=true lost=0: b", "c deleted=true lost=0: c")
	})
}

func TestBusyNamespaceLeavesSlotsForOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, granted := newSlots(10), make(chan string, 100)
		request := func(namespace string, n int) {
			for range n {
				go func() {
					if s.acquire(t.Context(), claim{namespace, true}, nil) {
						granted <- namespace
					}
				}()
			}
			synctest.Wait()
		}
		request("busy", 20)
		request("second", 5)
		request("third", 1)
		if got := fmt.Sprint(s.held); got != "map[busy:8 second:2]" {
			t.Fatalf("held: %s", got)
		}
		s.release("busy")
		if got := fmt.Sprint(s.held); got != "map[busy:7 second:2 third:1]" {
			t.Errorf("after a release: %s", got)
		}
	})
}

func TestLogCutAtAnyByteIsJoinedWithoutRepeats(t *testing.T) {
	long := strings.Repeat("x", maxRecordBytes+10)
	lines := []string{"00.5Z a\n", "01.1Z b\n", "01.3Z \n", "01.2Z out of order\n", "01.3Z " + long + "\n", "02Z no newline"}
	response := func(since *metav1.Time) (text string) {
		for _, line := range lines {
			line = "2030-01-01T00:00:" + line
			if at, _ := time.Parse(time.RFC3339Nano, strings.Fields(line)[0]); since == nil || !at.Before(since.Time) {
				text += line
			}
		}
		return text
	}
	decoder, _ := zstd.NewReader(nil)
	defer decoder.Close()
	whole := response(nil)
	for cut := range len(whole) + 1 {
		if cut > 200 && cut < len(whole)-100 {
			continue
		}
		text, life := newLogText(1<<20), lifetime{started: time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)}
		if _, err := text.read(io.MultiReader(strings.NewReader(whole[:cut]), iotest.ErrReader(io.ErrUnexpectedEOF)), life, false); err == nil {
			t.Fatalf("cut at %d: no error", cut)
		}
		again := response(text.resumeAt())
		text.read(strings.NewReader(again[:min(len(again), cut+7)]), life, false) // the API server ends this one normally
		_, err := text.read(strings.NewReader(response(text.resumeAt())), life, false)
		text.flush()
		records, _ := decoder.DecodeAll(text.buffer.Data(), nil)
		var got strings.Builder
		podlogs.Format(records, podlogs.Options{}, &got)
		if want := "a\nb\n\nout of order\n" + long + "\nno newline"; err != nil || got.String() != want {
			t.Fatalf("cut at %d: %q, %v", cut, strings.ReplaceAll(got.String(), long, "LONG"), err)
		}
	}
}

func TestErrorInTheBodyIsNotALog(t *testing.T) {
	text := newLogText(1 << 20)
	_, err := text.read(strings.NewReader("unable to retrieve container logs for containerd://1"), lifetime{}, false)
	if !strings.Contains(fmt.Sprint(err), "unable to retrieve") || text.buffer.Data() != nil {
		t.Errorf("got %v", err)
	}
}
