// SPDX-License-Identifier: Apache-2.0

package job

import (
	"context"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/drover-dev/drover/internal/controller/reconciletest"
	"github.com/drover-dev/drover/internal/core/job"
	"github.com/drover-dev/drover/internal/kubeclient/limiter"
	"github.com/drover-dev/drover/internal/testutil/simulate"
)

// Regression tests. k#N is an issue of kubernetes/kubernetes.

func TestOrphanedPodsLoseTheFinalizerWhenTheJobWatchLags(t *testing.T) {
	s := newStory(t, Config{})
	s.turn("a user creates a Job of two", func() {
		s.submit(func(j *batchv1.Job) { j.Spec.Parallelism, j.Spec.Completions = ptr.To[int32](2), ptr.To[int32](2) })
	})
	s.after(time.Second)
	for _, p := range s.cluster.Pods() {
		s.cluster.EditPod(p, func(p *corev1.Pod) { p.OwnerReferences = nil })
	}
	s.cluster.Remove("default", "j")
	s.deliverPods(math.MaxInt)
	for s.Work(1) {
	}
	s.Pass(time.Minute)
	for _, p := range s.cluster.Pods() {
		if job.IsTracked(p) {
			t.Errorf("pod %s keeps the tracking finalizer, although its Job is gone; transcript:\n%s", p.Name, s.recorded.String())
		}
	}
	s.CheckInvariants()
}

func TestPodsLoseTheFinalizerWhenTheFinalStatusResponseIsLost(t *testing.T) {
	s := newStory(t, Config{})
	s.turn("a user creates a Job of two", func() {
		s.submit(func(j *batchv1.Job) { j.Spec.Parallelism, j.Spec.Completions = ptr.To[int32](2), ptr.To[int32](2) })
	})
	s.c.api = &finalResponseLost{jobAPI: s.c.api, first: func() { s.deliverJobs(math.MaxInt) }}
	s.finishAll(0)
	s.Pass(time.Minute)
	for _, p := range s.cluster.Pods() {
		if job.IsTracked(p) {
			t.Errorf("pod %s keeps the tracking finalizer; transcript:\n%s", p.Name, s.recorded.String())
		}
	}
	s.CheckInvariants()
}

// finalResponseLost is an API server that loses the response to a Job's terminal status write, after running a hook.
type finalResponseLost struct {
	jobAPI

	first func()
	lost  int
}

func (a *finalResponseLost) StoreStatus(ctx context.Context, j *batchv1.Job, before *batchv1.JobStatus) (string, error) {
	version, err := a.jobAPI.StoreStatus(ctx, j, before)
	if err != nil || job.Finished(j) == nil {
		return version, err
	}
	a.first()
	a.lost++
	return "", apierrors.NewInternalError(fmt.Errorf("response %d was lost", a.lost))
}

// finishAll finishes every active pod.
func (s *story) finishAll(exitCode int32) {
	for _, p := range s.activePods() {
		s.cluster.Finish(p, exitCode)
	}
}

// want fails the test unless the Job has the given status line.
func (s *story) want(status string) {
	s.t.Helper()
	if got := s.status("j"); got != status {
		s.t.Fatalf("the Job's status is\n  %s, want\n  %s; transcript:\n%s", got, status, s.recorded.String())
	}
}

// podsEver returns the total number of pods created.
func (s *story) podsEver() int {
	ever := map[types.UID]bool{}
	for _, ch := range s.cluster.Changes(0) {
		if ch.Pod != nil {
			ever[ch.Pod.UID] = true
		}
	}
	return len(ever)
}

func (s *story) wantPodsEver(n int) {
	s.t.Helper()
	if got := s.podsEver(); got != n {
		s.t.Errorf("%d pods were created, want %d; transcript:\n%s", got, n, s.recorded.String())
	}
}

// k#70251: 64 pods of a Job with parallelism 10 and backoffLimit 10 failed before it did.
func TestBackoffLimitBoundsPodCreation(t *testing.T) {
	t.Run("the first wave exceeds the limit", func(t *testing.T) {
		s := newStory(t, Config{})
		s.turn("a user creates a Job", func() {
			s.submit(func(j *batchv1.Job) {
				j.Spec.Parallelism, j.Spec.Completions, j.Spec.BackoffLimit = ptr.To[int32](4), ptr.To[int32](4), ptr.To[int32](2)
			})
		})
		s.turn("all its pods fail", func() { s.finishAll(1) })
		s.after(time.Hour)
		s.want("active=0 succeeded=0 failed=4 FailureTarget=True/BackoffLimitExceeded Failed=True/BackoffLimitExceeded")
		s.wantPodsEver(4)
		s.CheckInvariants()
	})
	t.Run("the second wave exceeds the limit", func(t *testing.T) {
		s := newStory(t, Config{})
		s.turn("a user creates a Job", func() {
			s.submit(func(j *batchv1.Job) { j.Spec.Parallelism, j.Spec.BackoffLimit = ptr.To[int32](10), ptr.To[int32](10) })
		})
		s.turn("all its pods fail", func() { s.finishAll(1) })
		s.after(9 * time.Minute)
		s.want("active=0 succeeded=0 failed=10")
		s.after(2 * time.Minute) // ten failures in a row wait for ten minutes
		s.want("active=10 succeeded=0 failed=10")
		s.turn("all its pods fail again", func() { s.finishAll(1) })
		s.after(time.Hour)
		s.want("active=0 succeeded=0 failed=20 FailureTarget=True/BackoffLimitExceeded Failed=True/BackoffLimitExceeded")
		s.wantPodsEver(20)
		s.CheckInvariants()
	})
}

func TestIndexWhosePodsNeverStartIsNotRetriedForever(t *testing.T) {
	s := newStory(t, Config{})
	s.turn("a user creates a Job whose pods must start within a minute", func() {
		s.submit(func(j *batchv1.Job) {
			j.Annotations = map[string]string{job.StartTimeoutAnnotation: "1m"}
			j.Spec.CompletionMode = ptr.To(batchv1.IndexedCompletion)
			j.Spec.Parallelism, j.Spec.Completions, j.Spec.BackoffLimitPerIndex = ptr.To[int32](2), ptr.To[int32](2), ptr.To[int32](1)
		})
	})
	s.after(61 * time.Second)
	s.after(time.Hour)
	s.want("active=0 succeeded=0 failed=4 completed=\"\" failedIndexes=\"0,1\" FailureTarget=True/FailedIndexes Failed=True/FailedIndexes")
	s.wantPodsEver(4)
	s.CheckInvariants()
}

// k#74848, k#54870: restarts in place were not counted, or the Job failed one too late.
func TestContainerRestartsCountTowardBackoffLimit(t *testing.T) {
	for name, tc := range map[string]struct{ limit, restarts int32 }{
		"a backoffLimit of 2 is reached by the second restart": {2, 2},
		"a backoffLimit of 0 is reached by the first restart":  {0, 1},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStory(t, Config{})
			s.turn("a user creates a Job", func() {
				s.submit(func(j *batchv1.Job) {
					j.Spec.BackoffLimit, j.Spec.Template.Spec.RestartPolicy = &tc.limit, corev1.RestartPolicyOnFailure
				})
			})
			s.turn("its pod runs", func() { s.cluster.Start(s.firstPod(), false) })
			s.after(time.Second)
			for range tc.restarts - 1 {
				s.turn("the container fails and is restarted", func() { s.cluster.Restart(s.firstPod()) })
				s.after(time.Minute)
			}
			s.want("active=1 succeeded=0 failed=0")
			s.turn("the container fails and is restarted", func() { s.cluster.Restart(s.firstPod()) })
			s.after(time.Second)
			s.want("active=0 terminating=1 succeeded=0 failed=1 FailureTarget=True/BackoffLimitExceeded")
			s.turn("the pod exits on SIGTERM", func() {
				for _, p := range s.cluster.Pods() {
					s.cluster.Finish(p, 143)
				}
			})
			s.after(time.Second)
			s.want("active=0 succeeded=0 failed=1 FailureTarget=True/BackoffLimitExceeded Failed=True/BackoffLimitExceeded")
			s.wantPodsEver(1)
			s.CheckInvariants()
		})
	}
	t.Run("with restartPolicy Never the failed pods stay", func(t *testing.T) {
		s := newStory(t, Config{})
		s.turn("a user creates a Job", func() { s.submit(func(j *batchv1.Job) { j.Spec.BackoffLimit = ptr.To[int32](0) }) })
		s.turn("its pod fails", func() { s.finishAll(1) })
		s.after(time.Hour)
		if pods := s.cluster.Pods(); len(pods) != 1 || pods[0].Status.Phase != corev1.PodFailed {
			t.Errorf("the failed pod is gone: there are %d pods", len(pods))
		}
	})
}

// k#62134: after a controller restart, a deadline was noticed only when the pod exited.
func TestDeadlineSurvivesControllerRestart(t *testing.T) {
	for name, back := range map[string]time.Duration{
		"the controller is back before the deadline": 10 * time.Second,
		"the controller is back after the deadline":  40 * time.Second,
	} {
		t.Run(name, func(t *testing.T) {
			s := newStory(t, Config{})
			began := s.Clock.Now()
			s.turn("a user creates a Job with 20 s to run", func() { s.submit(func(j *batchv1.Job) { j.Spec.ActiveDeadlineSeconds = ptr.To[int64](20) }) })
			s.turn("its pod runs", func() { s.cluster.Start(s.firstPod(), true) })
			s.after(5 * time.Second)
			s.SetTime(began.Add(back)) // no controller runs meanwhile
			s.turn("the controller is restarted", s.start)
			if due := began.Add(20 * time.Second); s.Clock.Now().Before(due) {
				s.after(due.Add(-time.Second).Sub(s.Clock.Now()))
				s.want("active=1 ready=1 succeeded=0 failed=0")
				s.after(time.Second)
			}
			s.want("active=0 terminating=1 succeeded=0 failed=1 FailureTarget=True/DeadlineExceeded")
			if grace := s.cluster.Pods()[0].DeletionGracePeriodSeconds; grace == nil || *grace == 0 {
				t.Error("the pod has no grace period")
			}
			s.turn("the pod exits on SIGTERM", func() {
				for _, p := range s.cluster.Pods() {
					s.cluster.Finish(p, 143)
				}
			})
			s.after(time.Second)
			s.want("active=0 succeeded=0 failed=1 FailureTarget=True/DeadlineExceeded Failed=True/DeadlineExceeded")
			s.wantPodsEver(1)
			s.CheckInvariants()
		})
	}
}

// k#73118: a sidecar kept a Job from completing.
func TestJobWithSidecarCompletes(t *testing.T) {
	s := newStory(t, Config{})
	s.turn("a user creates a Job with a sidecar, which fails on every exit code", func() {
		s.submit(func(j *batchv1.Job) {
			j.Spec.Template.Spec.InitContainers = []corev1.Container{{Name: "proxy", RestartPolicy: ptr.To(corev1.ContainerRestartPolicyAlways)}}
			j.Spec.PodFailurePolicy = &batchv1.PodFailurePolicy{Rules: []batchv1.PodFailurePolicyRule{{
				Action:      batchv1.PodFailurePolicyActionFailJob,
				OnExitCodes: &batchv1.PodFailurePolicyOnExitCodesRequirement{Operator: batchv1.PodFailurePolicyOnExitCodesOpNotIn, Values: []int32{0}},
			}}}
		})
	})
	s.turn("its pod runs", func() { s.cluster.Start(s.firstPod(), true) })
	s.after(3 * time.Second)
	s.want("active=1 ready=1 succeeded=0 failed=0")
	s.turn("the main container succeeds, and the kubelet kills the proxy", func() {
		p := s.firstPod()
		s.cluster.EditPod(p, func(p *corev1.Pod) {
			p.Status.InitContainerStatuses = []corev1.ContainerStatus{{
				Name: "proxy", State: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: 137}},
			}}
		})
		s.cluster.Finish(p, 0)
	})
	s.after(time.Second)
	s.want("active=0 succeeded=1 failed=0 SuccessCriteriaMet=True/CompletionsReached Complete=True/CompletionsReached")
	s.CheckInvariants()
}

// k#105200: a pod was counted twice from a stale cache, and the Job was complete too early.
func TestControllerRestartDoesNotCompleteJobEarly(t *testing.T) {
	s := newStory(t, Config{})
	s.submit(func(j *batchv1.Job) { j.Spec.Parallelism, j.Spec.Completions = ptr.To[int32](20), ptr.To[int32](100) })
	s.Settle()
	for turn := 0; s.cluster.FindJob("default", "j").Status.CompletionTime == nil; turn++ {
		if turn == 300 {
			t.Fatalf("the Job does not finish: %s", s.status("j"))
		}
		for n, p := range s.activePods() {
			if n%3 == turn%3 { // some now, some later
				s.cluster.Finish(p, 0)
			}
		}
		if turn%5 == 1 { // the pod watch lags, and then the controller restarts
			s.deliverJobs(math.MaxInt)
			s.Work(2)
			s.deliverPods(3)
			s.Work(2)
			s.start()
		}
		s.Pass(700 * time.Millisecond)
	}
	s.Pass(time.Minute)
	s.want("active=0 succeeded=100 failed=0 SuccessCriteriaMet=True/CompletionsReached Complete=True/CompletionsReached")
	s.wantPodsEver(100)
	s.CheckInvariants()
}

// k#111646: a pod was counted as failed, then as succeeded, and the API server rejected every later status.
func TestPodThatSucceedsAfterItsJobFailedCountsOnce(t *testing.T) {
	s := newStory(t, Config{})
	s.turn("a user creates a Job of two that may not fail", func() {
		s.submit(func(j *batchv1.Job) {
			j.Spec.Parallelism, j.Spec.Completions, j.Spec.BackoffLimit = ptr.To[int32](2), ptr.To[int32](2), ptr.To[int32](0)
		})
	})
	s.turn("both pods run", func() {
		for _, p := range s.activePods() {
			s.cluster.Start(p, true)
		}
	})
	s.after(2 * time.Second)
	s.turn("one fails", func() { s.cluster.Finish(s.firstPod(), 1) })
	s.after(2 * time.Second)
	s.turn("the other traps SIGTERM and succeeds", func() {
		for _, p := range s.cluster.Pods() {
			s.cluster.Finish(p, 0)
		}
	})
	s.after(time.Minute)
	s.want("active=0 succeeded=0 failed=2 FailureTarget=True/BackoffLimitExceeded Failed=True/BackoffLimitExceeded")
	for _, p := range s.cluster.Pods() {
		if job.IsTracked(p) {
			t.Errorf("pod %s keeps the tracking finalizer", p.Name)
		}
	}
	s.wantPodsEver(2)
	s.CheckInvariants() // a status that the API server rejects is a violation
}

// k#139281: the scheduling directives of a suspended Job could not be changed until it had the Suspended condition.
func TestTemplateChangeBeforeSuspendedConditionTakesEffect(t *testing.T) {
	s := newStory(t, Config{})
	s.submit(func(j *batchv1.Job) { j.Spec.Suspend = ptr.To(true) })
	s.edit(func(j *batchv1.Job) { j.Spec.Template.Spec.NodeSelector = map[string]string{"pool": "a"} })
	s.turn("the controller starts", s.start)
	s.want("active=0 succeeded=0 failed=0 Suspended=True/JobSuspended")
	s.turn("the user resumes the Job", func() { s.edit(func(j *batchv1.Job) { j.Spec.Suspend = ptr.To(false) }) })
	if got := s.firstPod().Spec.NodeSelector; got["pool"] != "a" {
		t.Errorf("the pod's node selector is %v, want that of the changed template", got)
	}
	s.CheckInvariants()
}

// k#134521: the API server rejected the start time of a resumed Job, so its status stopped updating.
func TestResumedJobUpdatesItsStatus(t *testing.T) {
	s := newStory(t, Config{})
	began := s.Clock.Now()
	s.turn("a user creates a Job with 60 s to run", func() { s.submit(func(j *batchv1.Job) { j.Spec.ActiveDeadlineSeconds = ptr.To[int64](60) }) })
	s.turn("its pod runs", func() { s.cluster.Start(s.firstPod(), true) })
	s.after(10 * time.Second)
	s.turn("the user suspends it", func() { s.edit(func(j *batchv1.Job) { j.Spec.Suspend = ptr.To(true) }) })
	s.turn("the pod exits on SIGTERM", func() {
		for _, p := range s.cluster.Pods() {
			s.cluster.Finish(p, 143)
		}
	})
	s.after(20 * time.Second)
	s.want("active=0 succeeded=0 failed=0 Suspended=True/JobSuspended")
	if start := s.cluster.FindJob("default", "j").Status.StartTime; start != nil {
		t.Errorf("the suspended Job has the start time %v, want none", start)
	}
	s.turn("the user resumes it", func() { s.edit(func(j *batchv1.Job) { j.Spec.Suspend = ptr.To(false) }) })
	s.after(time.Second)
	s.want("active=1 succeeded=0 failed=0 Suspended=False/JobResumed")
	if start := s.cluster.FindJob("default", "j").Status.StartTime; start == nil || !start.Time.Equal(began.Add(30*time.Second)) {
		t.Errorf("the resumed Job has the start time %v, want the time of its resumption", start)
	}
	s.after(58 * time.Second) // 89 s after the creation
	s.want("active=1 succeeded=0 failed=0 Suspended=False/JobResumed")
	s.after(time.Second)
	if got := s.status("j"); !strings.Contains(got, "FailureTarget=True/DeadlineExceeded") && !strings.Contains(got, "Failed=True/DeadlineExceeded") {
		t.Errorf("60 s after its resumption the Job's status is %s, want DeadlineExceeded", got)
	}
	var recorded []string
	for _, e := range s.Events {
		if strings.Contains(e, "Suspended") || strings.Contains(e, "Resumed") {
			recorded = append(recorded, e)
		}
	}
	if diff := cmp.Diff([]string{"j Normal Suspended: Job suspended", "j Normal Resumed: Job resumed"}, recorded); diff != "" {
		t.Errorf("events (-want +got):\n%s", diff)
	}
	s.CheckInvariants()
}

func TestFinalizerIsRemovedOnceWhenThePodWatchLags(t *testing.T) {
	s := newStory(t, Config{})
	s.turn("a user creates a Job of two", func() {
		s.submit(func(j *batchv1.Job) { j.Spec.Parallelism, j.Spec.Completions = ptr.To[int32](2), ptr.To[int32](2) })
	})
	s.after(time.Second)
	s.finishAll(0)
	s.deliverPods(math.MaxInt)
	for range 10 { // the worker finishes the Job, and the Job watch reports it first
		s.Work(1)
		s.deliverJobs(math.MaxInt)
	}
	s.want("active=0 succeeded=2 failed=0 SuccessCriteriaMet=True/CompletionsReached Complete=True/CompletionsReached")
	if n := s.cluster.Requests()["PATCH pod"]; n != 2 {
		s.t.Errorf("two pods have lost their finalizers in %d requests: %v", n, s.cluster.Requests())
	}
	s.Pass(time.Minute)
	if n := s.c.freed.Len(); n != 0 {
		s.t.Errorf("%d pods are never forgotten", n)
	}
	s.CheckInvariants()
}

// Each finished pod used to extend the backoff, which delayed the retry by half a minute.
func TestFinishedPodsDoNotExtendQuotaBackoff(t *testing.T) {
	s := newStory(t, Config{})
	s.cluster.Quota = 4
	s.submit(func(j *batchv1.Job) { j.Spec.Parallelism, j.Spec.Completions = ptr.To[int32](8), ptr.To[int32](8) })
	s.Settle()
	s.cluster.Quota = 1
	for range 3 {
		s.cluster.Finish(s.activePods()[0], 0)
		s.Pass(50 * time.Millisecond)
	}
	s.Pass(5 * time.Second) // a retry has failed, and the next is after 7 s
	s.cluster.Quota = 0
	s.Pass(3 * time.Second)
	if n := len(s.activePods()); n != 5 {
		t.Errorf("%d pods run three seconds after there was room for all 5", n)
	}
}

// replaced is a jobAPI whose pods were replaced by others with the same names.
type replaced struct{ jobAPI }

func (replaced) Untrack(_ context.Context, _ string, p job.PodKey, _ string) error {
	return apierrors.NewConflict(corev1.Resource("pods"), p.Name, nil)
}

func (replaced) Pod(context.Context, string, string) (*corev1.Pod, error) { return &corev1.Pod{}, nil }

// This test is for the race detector: the requests run concurrently.
func TestJobIsRequeuedWhenManyPodsChangeConcurrently(t *testing.T) {
	tracker, err := job.NewPodTracker(&batchv1.Job{})
	reconciletest.Must(t, err)
	s := &jobSync{c: &Controller{api: replaced{}}, job: &batchv1.Job{}, state: &jobState{tracker: tracker}}
	deletions := make([]job.Deletion, 100)
	for i := range deletions {
		deletions[i] = job.Deletion{Pod: job.PodKey{Name: fmt.Sprint(i), UID: types.UID(fmt.Sprint(i))}, Untrack: true}
	}
	ctx, _ := limiter.New().NewFlow(t.Context(), "", func() {})
	s.delete(ctx, deletions)
	if s.wakeIn != time.Millisecond {
		t.Errorf("the Job is requeued after %v, want 1ms", s.wakeIn)
	}
}

// failsByExitCode makes the Job fail on any exit code but 42, and wait for terminating pods.
func failsByExitCode(j *batchv1.Job) {
	j.Spec.Parallelism, j.Spec.Completions = ptr.To[int32](2), ptr.To[int32](2)
	j.Spec.PodReplacementPolicy = ptr.To(batchv1.Failed)
	j.Spec.PodFailurePolicy = &batchv1.PodFailurePolicy{Rules: []batchv1.PodFailurePolicyRule{{
		Action:      batchv1.PodFailurePolicyActionFailJob,
		OnExitCodes: &batchv1.PodFailurePolicyOnExitCodesRequirement{Operator: batchv1.PodFailurePolicyOnExitCodesOpNotIn, Values: []int32{42}},
	}}}
}

func TestSuspendAndScaleDownDoNotFailTheJob(t *testing.T) {
	for name, tc := range map[string]struct {
		edit func(*batchv1.Job)
		want string
	}{
		"suspended":   {func(j *batchv1.Job) { j.Spec.Suspend = ptr.To(true) }, "active=0 succeeded=0 failed=0 Suspended=True/JobSuspended"},
		"scaled down": {func(j *batchv1.Job) { j.Spec.Parallelism = ptr.To[int32](1) }, "active=1 ready=1 succeeded=0 failed=0"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStory(t, Config{})
			s.turn("two pods run", func() {
				s.submit(failsByExitCode)
				s.Settle()
				for _, p := range s.activePods() {
					s.cluster.Start(p, true)
				}
			})
			s.turn("the Job is edited", func() { s.edit(tc.edit) })
			s.turn("the kubelet reports the exit code before the pod is removed", func() {
				for _, p := range s.cluster.Pods() {
					if p.DeletionTimestamp != nil {
						s.cluster.Finish(p, 143)
					}
				}
				s.deliverPods(1)
				s.Work(1)
			})
			s.after(time.Minute)
			s.want(tc.want)
		})
	}
}

func TestJobFailsEvenIfAPodDeletionIsDelayed(t *testing.T) {
	s := newStory(t, Config{})
	s.turn("two pods run", func() {
		s.submit(func(j *batchv1.Job) {
			failsByExitCode(j)
			j.Spec.PodFailurePolicy.Rules[0].OnExitCodes = nil
			j.Spec.PodFailurePolicy.Rules[0].OnPodConditions = []batchv1.PodFailurePolicyOnPodConditionsPattern{{Type: "ConfigIssue", Status: corev1.ConditionTrue}}
		})
	})
	s.after(5 * time.Second)
	rejected := false
	s.cluster.Fault = func(request string) simulate.Fault {
		if request != "DELETE pod" || rejected {
			return simulate.None
		}
		rejected = true
		return simulate.Refuse
	}
	s.turn("one fails and matches the FailJob rule", func() {
		s.cluster.EditPod(s.firstPod(), func(p *corev1.Pod) {
			p.Status.Phase = corev1.PodFailed
			p.Status.Conditions = append(p.Status.Conditions, corev1.PodCondition{Type: "ConfigIssue", Status: corev1.ConditionTrue})
		})
	})
	s.after(time.Minute)
	if got := s.status("j"); !rejected || !strings.Contains(got, "FailureTarget=True/PodFailurePolicy") {
		t.Errorf("the Job's status is %s; transcript:\n%s", got, s.recorded.String())
	}
	s.wantPodsEver(2)
}

func TestPodCountsAfterAnInterruptedSuspension(t *testing.T) {
	s := newStory(t, Config{})
	s.turn("a pod runs", func() { s.submit(func(*batchv1.Job) {}) })
	s.cluster.Fault = func(request string) simulate.Fault {
		if request != "DELETE pod" {
			return simulate.None
		}
		s.cluster.Fault = nil
		s.edit(func(j *batchv1.Job) { j.Spec.Suspend = ptr.To(false) })
		return simulate.CrashBefore // the pod has lost its finalizer by now
	}
	s.turn("the Job is suspended, the controller killed, and the Job resumed", func() { s.edit(func(j *batchv1.Job) { j.Spec.Suspend = ptr.To(true) }) })
	s.after(time.Minute)
	s.turn("the pod succeeds", func() { s.finishAll(0) })
	s.want(completeOnce)
	s.wantPodsEver(1)
	s.CheckInvariants()
}

func TestFailedPodCountsOnceAfterFailoverWithStalePodCache(t *testing.T) {
	s := newStory(t, Config{})
	s.turn("a pod fails", func() {
		s.submit(func(j *batchv1.Job) { j.Spec.BackoffLimit = ptr.To[int32](1) })
		s.Settle()
		s.cluster.Finish(s.firstPod(), 1)
	})
	s.after(5 * time.Second)
	s.want("active=0 succeeded=0 failed=1")
	s.start()
	for _, ch := range s.cluster.Changes(0) {
		if ch.Pod != nil && ch.Pod.Status.Phase == corev1.PodFailed && job.IsTracked(ch.Pod) { // as it was before it was counted
			reconciletest.Must(t, s.podCache.Update(ch.Pod.DeepCopy()))
			s.seenPods = ch.Version
			s.podCache.Bookmark(fmt.Sprint(ch.Version))
			break
		}
	}
	for s.Work(1) {
	}
	s.after(time.Minute)
	s.want("active=1 succeeded=0 failed=1")
}

func TestLargeJobContinuesAfterResume(t *testing.T) {
	s := newStory(t, Config{})
	s.submit(func(j *batchv1.Job) {
		j.Spec.Parallelism, j.Spec.Completions, j.Spec.Suspend = ptr.To[int32](1500), ptr.To[int32](1500), ptr.To(true)
	})
	s.Pass(time.Minute)
	s.edit(func(j *batchv1.Job) { j.Spec.Suspend = ptr.To(false) })
	s.Pass(time.Second)
	if n := len(s.activePods()); n != 1500 {
		t.Errorf("%d of 1500 pods were created within a second", n)
	}
}

func TestSyncOfFinishedJobLeaksNoState(t *testing.T) {
	s := newStory(t, Config{})
	s.submit(func(*batchv1.Job) {})
	s.Settle()
	s.finishAll(0)
	s.Pass(time.Minute)
	s.c.queue.Add("default/j") // an earlier timer
	s.Settle()
	if n := len(s.c.states.Keys()); n != 0 {
		t.Errorf("%d Jobs are remembered, want 0", n)
	}
}
