// SPDX-License-Identifier: Apache-2.0

package job

import (
	"errors"
	"fmt"
	"maps"
	"strconv"
	"strings"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/core/indexset"
	"github.com/drover-dev/drover/internal/core/pipeline/start"
	"github.com/drover-dev/drover/internal/core/run"
)

// Reasons why there is nothing to retry.
var (
	ErrNotFinished   = errors.New("it has not finished yet")
	ErrNothingFailed = errors.New("it has no failures to retry")
)

// Remainder is the unfinished work of a finished Job.
type Remainder struct {
	Job *batchv1.Job // to be created
	// Done is the status to set before Job is resumed, so that it skips completed indexes. If it is nil, Job is not suspended.
	Done *batchv1.JobStatus
	Text string // describes the work, for messages
}

// Rerun returns a new Job that repeats all of old's work, for the same scheduled time. It drops the generated selector and labels,
// which would match old's pods.
func Rerun(old *batchv1.Job, name string) *batchv1.Job {
	j := &batchv1.Job{
		ObjectMeta: metav1.ObjectMeta{
			Name: name, Namespace: old.Namespace, Labels: maps.Clone(old.Labels), Annotations: maps.Clone(old.Annotations),
		},
		Spec: *old.Spec.DeepCopy(),
	}
	j.Spec.Suspend = nil
	for _, key := range []string{
		corev1.LastAppliedConfigAnnotation, batchv1.CronJobScheduledTimestampAnnotation, "batch.kubernetes.io/job-tracking",
		run.RetryOfAnnotation, run.RerunOfAnnotation, run.PrunedAnnotation, RetryStateAnnotation,
	} {
		delete(j.Annotations, key)
	}
	start.ForRepeat(old, j.Annotations)
	run.KeepScheduledTime(old, &j.ObjectMeta)
	if HasGeneratedSelector(old) {
		j.Spec.Selector, j.Spec.ManualSelector = nil, nil
	}
	for _, labels := range []map[string]string{j.Labels, j.Spec.Template.Labels} {
		for _, key := range []string{batchv1.ControllerUidLabel, batchv1.JobNameLabel, "controller-uid", "job-name"} {
			delete(labels, key)
		}
	}
	j.Annotations = with(j.Annotations, run.RerunOfAnnotation, old.Name)
	return j
}

// Retry returns a new Job for the work that old did not complete: the same index numbers for an Indexed Job, and otherwise the missing
// number of completions. It fails with ErrNotFinished or ErrNothingFailed.
func Retry(old *batchv1.Job, name string) (*Remainder, error) {
	end := Finished(old)
	if end == nil {
		return nil, ErrNotFinished
	}
	if end.Type == batchv1.JobComplete && (old.Status.FailedIndexes == nil || *old.Status.FailedIndexes == "") {
		return nil, ErrNothingFailed
	}
	j := Rerun(old, name)
	delete(j.Annotations, run.RerunOfAnnotation)
	j.Annotations = with(j.Annotations, run.RetryOfAnnotation, old.Name)
	if !IsIndexed(old) {
		if old.Spec.Completions == nil {
			return &Remainder{Job: j, Text: "the work queue again"}, nil
		}
		left := max(1, *old.Spec.Completions-old.Status.Succeeded)
		j.Spec.Completions = &left
		return &Remainder{Job: j, Text: fmt.Sprintf("%d of %d completions", left, *old.Spec.Completions)}, nil
	}
	completions := 0
	if old.Spec.Completions != nil {
		completions = int(*old.Spec.Completions)
	}
	done := indexset.Parse(old.Status.CompletedIndexes, completions)
	var left indexset.Set
	for i := range done.Missing(completions) {
		left.Add(i)
	}
	if left.Len() == 0 {
		return nil, ErrNothingFailed
	}
	if successRule(j.Spec.SuccessPolicy, &done) >= 0 {
		j.Spec.SuccessPolicy = nil // already satisfied, so the retry would finish without running a pod
	}
	r := &Remainder{Job: j, Text: "indexes " + left.String()}
	if left.Len() == 1 {
		r.Text = "index " + left.String()
	}
	if done.Len() > 0 {
		suspended := true
		j.Spec.Suspend = &suspended
		r.Done = &batchv1.JobStatus{CompletedIndexes: done.String(), Succeeded: int32(done.Len())}
	}
	return r, nil
}

// RepeatName returns the name of the nth retry or rerun of a Job. With what set to "retry", "train" becomes "train-retry-1", and that
// becomes "train-retry-2".
func RepeatName(name, what string, n int) string {
	if at := strings.LastIndex(name, "-"+what+"-"); at > 0 {
		if before, err := strconv.Atoi(name[at+len(what)+2:]); err == nil && before > 0 {
			name, n = name[:at], n+before
		}
	}
	suffix := "-" + what + "-" + strconv.Itoa(n)
	return strings.TrimRight(cut(name, maxJobName-len(suffix)), "-.") + suffix
}

// maxJobName is the longest Job name that fits a label value and a pod's host name.
const maxJobName = 63
