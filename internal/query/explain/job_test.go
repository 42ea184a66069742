// SPDX-License-Identifier: Apache-2.0

package explain_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/drover-dev/drover/internal/cli/clitest"
	"github.com/drover-dev/drover/internal/core/diagnosis"
	"github.com/drover-dev/drover/internal/query/explain"
)

var noon = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

func at(ago time.Duration) metav1.Time { return metav1.NewTime(noon.Add(-ago)) }

func newJob(edit func(*batchv1.Job)) *batchv1.Job {
	j := &batchv1.Job{
		ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: "j", UID: "u", CreationTimestamp: at(time.Minute)},
		Spec: batchv1.JobSpec{
			Parallelism: new(int32(1)), Completions: new(int32(1)), BackoffLimit: new(int32(6)),
			CompletionMode: new(batchv1.NonIndexedCompletion),
			Selector:       &metav1.LabelSelector{MatchLabels: map[string]string{batchv1.ControllerUidLabel: "u"}},
			Template:       corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{batchv1.ControllerUidLabel: "u"}}},
		},
		Status: batchv1.JobStatus{StartTime: new(at(time.Minute)), Ready: new(int32(0))},
	}
	edit(j)
	return j
}

func newPod(j *batchv1.Job, name string, phase corev1.PodPhase, edit func(*corev1.Pod)) *corev1.Pod {
	p := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{
			Namespace: j.Namespace, Name: name, UID: types.UID(name), CreationTimestamp: at(30 * time.Second), Labels: j.Spec.Template.Labels,
			OwnerReferences: []metav1.OwnerReference{*metav1.NewControllerRef(j, batchv1.SchemeGroupVersion.WithKind("Job"))},
			Finalizers:      []string{batchv1.JobTrackingFinalizer},
		},
		Status: corev1.PodStatus{Phase: phase},
	}
	edit(p)
	return p
}

func ended(code int32, ago time.Duration) func(*corev1.Pod) {
	return func(p *corev1.Pod) {
		p.Finalizers = nil
		p.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "main", State: corev1.ContainerState{
			Terminated: &corev1.ContainerStateTerminated{ExitCode: code, Reason: "Error", FinishedAt: at(ago)},
		}}}
	}
}

func TestJobText(t *testing.T) {
	retrying := newJob(func(j *batchv1.Job) { j.Status.Failed, j.Spec.ActiveDeadlineSeconds = 2, new(int64(600)) })
	waiting := newJob(func(j *batchv1.Job) { j.Status.Active = 1 })
	rejected := newJob(func(*batchv1.Job) {})
	running := newJob(func(j *batchv1.Job) { j.Status.Active, j.Status.Ready = 1, new(int32(1)) })
	restarting := newJob(func(j *batchv1.Job) {
		j.Status.Active, j.Spec.Template.Spec.RestartPolicy = 1, corev1.RestartPolicyOnFailure
	})
	limited := newJob(func(j *batchv1.Job) {
		j.Spec.BackoffLimit, j.Spec.Template.Spec.RestartPolicy, j.Status.Failed = new(int32(1)), corev1.RestartPolicyOnFailure, 1
		j.Status.Conditions = []batchv1.JobCondition{{
			Type: batchv1.JobFailed, Status: corev1.ConditionTrue, Reason: "BackoffLimitExceeded", Message: "Job has reached the specified backoff limit",
			LastTransitionTime: at(5 * time.Second),
		}}
	})
	cases := map[string]struct{ view explain.JobView }{
		"the next pod is in backoff": {
			explain.JobView{Job: retrying, Pods: []*corev1.Pod{
				newPod(retrying, "j-a", corev1.PodFailed, func(p *corev1.Pod) {
					ended(1, 40*time.Second)(p)
					p.CreationTimestamp = at(time.Minute)
				}),
				newPod(retrying, "j-b", corev1.PodFailed, ended(3, 5*time.Second)),
			}},
		},
		"a pod is unschedulable": {
			explain.JobView{Job: waiting, Pods: []*corev1.Pod{newPod(waiting, "j-a", corev1.PodPending, func(p *corev1.Pod) {
				p.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodScheduled, Status: corev1.ConditionFalse, Message: "0/1 nodes are available: 1 Insufficient cpu."}}
			})}},
		},
		"pod creation is rejected": {
			explain.JobView{Job: rejected, Warning: &corev1.Event{
				Reason: "FailedCreate", Message: "Error creating: exceeded quota: q", LastTimestamp: at(8 * time.Second),
			}},
		},
		"an index has failed": {
			explain.JobView{Job: newJob(func(j *batchv1.Job) {
				j.Spec.CompletionMode, j.Spec.Completions = new(batchv1.IndexedCompletion), new(int32(3))
				j.Spec.BackoffLimitPerIndex, j.Spec.MaxFailedIndexes = new(int32(1)), new(int32(2))
				j.Status.Failed, j.Status.FailedIndexes, j.Status.Succeeded, j.Status.CompletedIndexes = 2, new("1"), 2, "0,2"
				j.Status.Conditions = []batchv1.JobCondition{{
					Type: batchv1.JobFailed, Status: corev1.ConditionTrue, Reason: "FailedIndexes", Message: "Job has failed indexes", LastTransitionTime: at(10 * time.Second),
				}}
			})},
		},
		"an init container cannot be created": {
			explain.JobView{Job: waiting, Pods: []*corev1.Pod{newPod(waiting, "j-a", corev1.PodPending, func(p *corev1.Pod) {
				p.Spec.NodeName = "n"
				stuck := func(reason, message string) []corev1.ContainerStatus {
					return []corev1.ContainerStatus{{Name: "c", Image: "x", State: corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: reason, Message: message}}}}
				}
				p.Status.InitContainerStatuses, p.Status.ContainerStatuses = stuck("ErrImagePull", "no such image"), stuck("PodInitializing", "")
			})}},
		},
		"a container is restarted again and again": {
			explain.JobView{Job: restarting, Pods: []*corev1.Pod{newPod(restarting, "j-a", corev1.PodRunning, func(p *corev1.Pod) {
				p.Status.ContainerStatuses = []corev1.ContainerStatus{{
					Name: "main", RestartCount: 2, State: corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "CrashLoopBackOff"}},
					LastTerminationState: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: 1, Reason: "Error"}},
				}}
			})}},
		},
		"the failed pod was deleted": {
			explain.JobView{Job: newJob(func(j *batchv1.Job) { j.Status.Failed = 2 })},
		},
		"its only pod was deleted with the last restart": {
			explain.JobView{Job: limited, Gone: []*corev1.Pod{newPod(limited, "j-a", corev1.PodRunning, func(p *corev1.Pod) {
				ended(3, 5*time.Second)(p)
				p.Status.ContainerStatuses[0].RestartCount = 1
			})}},
		},
		"its only pod was deleted, and its restarts are unknown": {
			explain.JobView{Job: limited},
		},
		"a helper container never exits": {
			explain.JobView{Job: running, Pods: []*corev1.Pod{newPod(running, "j-a", corev1.PodRunning, func(p *corev1.Pod) {
				p.Status.ContainerStatuses = []corev1.ContainerStatus{
					{Name: "main", State: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{}}},
					{Name: "side", State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}},
				}
			})}},
		},
		"it is marked for Drover": {
			explain.JobView{Job: newJob(func(j *batchv1.Job) { j.Spec.ManagedBy = new("drover.dev/job-controller") })},
		},
		"another controller manages it": {
			explain.JobView{Job: newJob(func(j *batchv1.Job) { j.Spec.ManagedBy = new("example.com/queue") })},
		},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			tc.view.Now, tc.view.Standalone = noon, true
			o := diagnosis.Observed{Workload: tc.view.Job, Pods: slices.Concat(tc.view.Pods, tc.view.Gone)}
			if e := tc.view.Warning; e != nil {
				e.Type, e.InvolvedObject.UID = corev1.EventTypeWarning, tc.view.Job.UID
				o.Events = []corev1.Event{*e}
			}
			tc.view.Diagnosis = diagnosis.Diagnose(o)
			clitest.Golden(t, "job/"+strings.NewReplacer(" ", "-", ",", "").Replace(name), explain.JobText(tc.view))
		})
	}
}

func TestObserveJobReadsOnlyItsOwnPodsAndEvents(t *testing.T) {
	j := newJob(func(*batchv1.Job) {})
	own, foreign := newPod(j, "j-a", corev1.PodRunning, func(*corev1.Pod) {}), newPod(j, "x", corev1.PodRunning, func(p *corev1.Pod) { p.OwnerReferences = nil })
	event := func(name, eventType string, ago time.Duration) *corev1.Event {
		return &corev1.Event{ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: name}, Type: eventType, InvolvedObject: corev1.ObjectReference{UID: j.UID}, LastTimestamp: at(ago)}
	}
	client := fake.NewClientset(j, own, foreign, event("old", corev1.EventTypeWarning, 9*time.Second), event("new", corev1.EventTypeWarning, 3*time.Second), event("newest", corev1.EventTypeNormal, time.Second))
	v, err := explain.ObserveJob(t.Context(), client, "ns", "j", noon)
	if err != nil {
		t.Fatal(err)
	}
	if len(v.Pods) != 1 || v.Pods[0].Name != "j-a" || v.Warning == nil || v.Warning.Name != "new" {
		t.Errorf("pods %d, told %v", len(v.Pods), v.Warning)
	}
	if _, err := explain.ObserveJob(t.Context(), client, "ns", "other", noon); err == nil {
		t.Error("a missing Job is explained")
	}
}

func TestExplainNamesTheFirstFailedItems(t *testing.T) {
	j := newJob(func(j *batchv1.Job) {
		j.Annotations = map[string]string{"drover.dev/items": "ok\n" + strings.Repeat("a \x1b.csv\n", 12)}
		j.Status.FailedIndexes = new("1-12")
	})
	text := explain.JobText(explain.JobView{Job: j, Now: noon})
	more := "\n  item      and 2 more; to print all: drover -n " + j.Namespace + " retry j --failed --list\n"
	if !strings.Contains(text, `index 10 failed: "a \x1b.csv"`+more) || strings.Count(text, " failed: ") != 10 {
		t.Errorf("want ten items and a count of the rest:\n%s", text)
	}
}
