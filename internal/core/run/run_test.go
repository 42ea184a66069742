// SPDX-License-Identifier: Apache-2.0

package run

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/flow"
)

var created = time.Date(2027, 1, 5, 1, 0, 0, 0, time.UTC)

func at(seconds int) metav1.Time {
	return metav1.NewTime(created.Add(time.Duration(seconds) * time.Second))
}

func controlledBy(apiVersion, kind string) []metav1.OwnerReference {
	return []metav1.OwnerReference{{APIVersion: apiVersion, Kind: kind, Name: "c", UID: "uid-c", Controller: new(true)}}
}

func TestAnOwnerIsKnownByItsGroupAndKind(t *testing.T) {
	for _, tc := range []struct{ apiVersion, kind, want string }{
		{"batch/v1", "Job", KindJob},
		{"batch/v1", "CronJob", KindCronJob},
		{"batch/v1beta1", "CronJob", KindCronJob},
		{"batch.volcano.sh/v1alpha1", "Job", KindVolcanoJob},
		{"batch.volcano.sh/v1alpha1", "CronJob", KindVolcanoCronJob},
		{"flow.volcano.sh/v1alpha1", "JobFlow", KindJobFlow},
		{"example.com/v1", "Job", ""},
		{"batch.example.com/v1", "CronJob", ""},
		{"apps/v1", "ReplicaSet", ""},
	} {
		got := OwnerOf(&metav1.ObjectMeta{OwnerReferences: controlledBy(tc.apiVersion, tc.kind)})
		if want := (Owner{Ref{tc.want, "c"}, "uid-c"}); got != want || !got.Exists() {
			t.Errorf("%s %s: owner %+v, want %+v", tc.apiVersion, tc.kind, got, want)
		}
	}
	notController := []metav1.OwnerReference{{APIVersion: "batch/v1", Kind: "Job", Name: "c"}}
	if got := OwnerOf(&metav1.ObjectMeta{OwnerReferences: notController}); got.Exists() {
		t.Errorf("an owner that is not the controller counts: %+v", got)
	}
}

func TestSummaryOfABackfillJob(t *testing.T) {
	j := &batchv1.Job{
		ObjectMeta: metav1.ObjectMeta{
			Namespace: "ns", Name: "j", UID: "uid-j", CreationTimestamp: at(0), DeletionTimestamp: new(at(20)),
			OwnerReferences: controlledBy("batch/v1", "CronJob"),
			Labels:          map[string]string{BackfillLabel: "1"},
			Annotations: map[string]string{
				batchv1.CronJobScheduledTimestampAnnotation: "2027-01-05T02:00:00+01:00",
				InstantiateAnnotation:                       "manual",
			},
		},
		Spec: batchv1.JobSpec{Parallelism: new(int32(3))},
		Status: batchv1.JobStatus{
			StartTime: new(at(1)), CompletionTime: new(at(9)), Succeeded: 2,
			Conditions: []batchv1.JobCondition{
				{Type: batchv1.JobComplete, Status: corev1.ConditionFalse},
				{Type: batchv1.JobComplete, Status: corev1.ConditionTrue, Reason: "CompletionsReached", LastTransitionTime: at(10)},
			},
		},
	}
	want := Summary{
		Ref: Ref{KindJob, "j"}, Namespace: "ns", UID: "uid-j", Owner: Owner{Ref{KindCronJob, "c"}, "uid-c"},
		State: Succeeded, Reason: "CompletionsReached", Deleting: true, Progress: Progress{Done: 2, Wanted: 1, Workers: 3},
		Created: created, Started: at(1).Time, Ended: at(9).Time,
		CronJob: Ref{KindCronJob, "c"}, Scheduled: created, Manual: true, Backfill: true,
	}
	got := Of(j)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("summary (-want +got):\n%s", diff)
	}
	if got.Progress.String() != "2/1 of 3" {
		t.Errorf("a work queue's progress is %q", got.Progress)
	}
}

func TestAJobThatItsUpstreamFailedHasNotStarted(t *testing.T) {
	failed := batchv1.JobCondition{Type: batchv1.JobFailed, Status: corev1.ConditionTrue, Reason: ReasonDependencyFailed}
	s := Of(&batchv1.Job{Status: batchv1.JobStatus{StartTime: new(at(5)), Conditions: []batchv1.JobCondition{failed}}})
	if s.State != Failed || !s.Started.IsZero() {
		t.Errorf("state %s, started %v", s.State, s.Started)
	}
}

func TestStateOfAVolcanoJob(t *testing.T) {
	type result struct {
		State          State
		Started, Ended bool
	}
	for _, tc := range []struct {
		phase  batch.JobPhase
		reason string
		want   result
	}{
		{"", "", result{Pending, true, false}},
		{batch.Pending, ReasonWaitingForGroup, result{Held, false, false}},
		{batch.Running, "", result{Running, true, false}},
		{batch.Restarting, "PodFailed", result{Retrying, true, false}},
		{batch.Completing, "TaskCompleted", result{Completing, true, false}},
		{batch.Completed, "", result{Succeeded, true, true}},
		{batch.Failed, "MaxRetry", result{Failed, true, true}},
		{batch.Failed, ReasonDependencyFailed, result{Failed, false, true}},
		{batch.Terminating, "PodFailed", result{Failing, true, false}},
		{batch.Terminating, "CommandIssued", result{Stopping, false, false}},
		{batch.Terminated, "PodFailed", result{Failed, true, true}},
		{batch.Terminated, "CommandIssued", result{Canceled, false, true}},
		{batch.Aborting, "PodFailed", result{Failing, true, false}},
		{batch.Aborted, "PodFailed", result{AbortedByPolicy, true, true}},
		{batch.Aborted, "CommandIssued", result{Aborted, false, true}},
		// Volcano's own controller records no reason.
		{batch.Terminated, "", result{Failed, true, true}},
		{batch.Aborting, "", result{Stopping, true, false}},
		{batch.Aborted, "", result{Aborted, true, true}},
	} {
		s := Of(&batch.Job{
			ObjectMeta: metav1.ObjectMeta{CreationTimestamp: at(0)},
			Status:     batch.JobStatus{State: batch.JobState{Phase: tc.phase, Reason: tc.reason, LastTransitionTime: at(5)}},
		})
		if got := (result{s.State, !s.Started.IsZero(), !s.Ended.IsZero()}); got != tc.want {
			t.Errorf("phase %q, reason %q: got %+v, want %+v", tc.phase, tc.reason, got, tc.want)
		}
	}
}

func TestAJobFlowFailsWithItsFirstFailedJobAndSucceedsWithItsLast(t *testing.T) {
	f := &flow.JobFlow{
		Spec: flow.JobFlowSpec{Flows: []flow.Flow{{Name: "a"}, {Name: "b"}, {Name: "c"}, {Name: "c"}}},
		Status: flow.JobFlowStatus{
			State: flow.State{Phase: flow.Failed}, CompletedJobs: []string{"a"}, FailedJobs: []string{"c"}, TerminatedJobs: []string{"b"},
			JobStatusList: []flow.JobStatus{
				{Name: "a", EndTimestamp: at(3)},
				{Name: "b", EndTimestamp: at(5)},
				{Name: "c", RunningHistories: []flow.RunningHistory{{StartTimestamp: at(1)}, {StartTimestamp: at(9)}}},
			},
		},
	}
	if s := Of(f); s.State != Failed || !s.Ended.Equal(at(5).Time) || s.Message != "Failed Jobs: c, b" || s.Progress.String() != "1/3" {
		t.Errorf("a failed flow is %+v", s)
	}
	f.Status.State.Phase = flow.Succeed
	if s := Of(f); s.State != Succeeded || !s.Ended.Equal(at(9).Time) {
		t.Errorf("a successful flow is %+v", s)
	}
}

func TestRetriesKeepTheScheduledTime(t *testing.T) {
	for apiVersion, tc := range map[string]struct {
		key  string
		want Ref
		job  func(metav1.ObjectMeta) metav1.Object
	}{
		"batch/v1": {
			batchv1.CronJobScheduledTimestampAnnotation,
			Ref{KindCronJob, "c"},
			func(m metav1.ObjectMeta) metav1.Object { return &batchv1.Job{ObjectMeta: m} },
		},
		"batch.volcano.sh/v1alpha1": {
			batch.ScheduledKey,
			Ref{KindVolcanoCronJob, "c"},
			func(m metav1.ObjectMeta) metav1.Object { return &batch.Job{ObjectMeta: m} },
		},
	} {
		owner := controlledBy(apiVersion, "CronJob")
		first := tc.job(metav1.ObjectMeta{OwnerReferences: owner, Annotations: map[string]string{tc.key: "2027-01-05T02:00:00+01:00"}})
		var retry, second, ofTrigger metav1.ObjectMeta
		KeepScheduledTime(first, &retry)
		KeepScheduledTime(&retry, &second)
		if s := Of(tc.job(second)); s.CronJob != tc.want || !s.Scheduled.Equal(created) || !s.IsRepeat() || Of(first).IsRepeat() {
			t.Errorf("%s: the retry of a retry is %+v", apiVersion, s)
		}
		KeepScheduledTime(tc.job(metav1.ObjectMeta{OwnerReferences: owner}), &ofTrigger)
		if len(ofTrigger.Annotations) > 0 {
			t.Errorf("%s: the retry of a plain trigger has %v", apiVersion, ofTrigger.Annotations)
		}
	}
}

func TestAJobBelongsToNoCronJob(t *testing.T) {
	for name, m := range map[string]metav1.ObjectMeta{
		"of another project": {OwnerReferences: controlledBy("example.com/v1", "CronJob")},
		"of Volcano":         {Annotations: map[string]string{OfAnnotation: "cronvcjob/c"}},
		"without a name":     {Annotations: map[string]string{OfAnnotation: "cronjob/"}},
		"if something else controls it": {
			OwnerReferences: controlledBy("jobset.x-k8s.io/v1alpha2", "JobSet"), Annotations: map[string]string{OfAnnotation: "cronjob/c"},
		},
	} {
		if got := CronJobOf(&batchv1.Job{ObjectMeta: m}); got != (Ref{}) {
			t.Errorf("%s: it belongs to %s", name, got)
		}
	}
}

func TestEverySpellingOfFalseKeepsLogsPrivate(t *testing.T) {
	for text, want := range map[string]bool{"": true, "true": true, "maybe": true, "false": false, "False": false, "0": false} {
		if got := RetainsLogs(&metav1.ObjectMeta{Annotations: map[string]string{RetainFailedLogsAnnotation: text}}); got != want {
			t.Errorf("%q: got %t, want %t", text, got, want)
		}
	}
}
