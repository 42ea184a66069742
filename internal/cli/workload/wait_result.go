// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/cli/cmdutil"
	"github.com/drover-dev/drover/internal/core/diagnosis"
	"github.com/drover-dev/drover/internal/core/run"
	"github.com/drover-dev/drover/internal/query"
	"github.com/drover-dev/drover/internal/query/workload"
)

// waitResult is the result of waiting for one workload.
type waitResult struct {
	Ref     workload.Ref
	Summary workload.Summary
	Object  runtime.Object // the last observed state; nil if it never existed
	Deleted bool
}

// Code returns the exit code for the result.
func (v waitResult) Code() cmdutil.ExitCode {
	switch {
	case v.Deleted:
		return cmdutil.ExitDeleted
	case v.Summary.State == run.Failed:
		return cmdutil.ExitFailed
	case v.Summary.State == run.Canceled, v.Summary.State.IsPaused():
		return cmdutil.ExitStopped
	default:
		return cmdutil.ExitOK
	}
}

// String returns the line that is printed: "job.batch/pi Complete".
func (v waitResult) String() string {
	if v.Deleted {
		return v.Ref.String() + " Deleted"
	}
	return v.Ref.String() + " " + v.Summary.Status
}

// suggestNextStep prints the command that shows why a workload failed, and the retry of one that failed only because of an upstream.
func suggestNextStep(f *cmdutil.Factory, v waitResult) {
	if v.Code() != cmdutil.ExitFailed || deletedAtOnce(v.Object) {
		return
	}
	switch arg := v.Ref.Arg(); {
	case v.isFailedByUpstream():
		f.Printf("Try: %s\n", f.Line("explain %s", arg))
		f.Printf("Try: %s\n", f.Line("retry %s --failed   # once the upstream is fixed", arg))
	case v.Ref.Kind.PodSelector == nil:
		f.Printf("Try: %s\n", f.Line("tree %s", arg))
	default:
		f.Printf("Try: %s\n", f.Line("logs %s --failed", arg))
	}
}

func (v waitResult) isFailedByUpstream() bool {
	return isFailedByUpstream(diagnosis.Diagnose(diagnosis.Observed{Workload: v.Object}))
}

// isFailedByUpstream reports whether d, which may be nil, is of a Job that failed without a pod because of an upstream.
func isFailedByUpstream(d *diagnosis.Diagnosis) bool {
	return d != nil && d.State == diagnosis.Failed && d.Category == diagnosis.Dependency
}

// deletedAtOnce reports whether a workload has a TTL of 0, so that nothing is left to inspect.
func deletedAtOnce(o runtime.Object) bool {
	var ttl *int32
	switch o := o.(type) {
	case *batchv1.Job:
		ttl = o.Spec.TTLSecondsAfterFinished
	case *batch.Job:
		ttl = o.Spec.TTLSecondsAfterFinished
	}
	return ttl != nil && *ttl == 0
}

// explainResult prints the cause of a failure and the next step to standard error.
func explainResult(ctx context.Context, f *cmdutil.Factory, namespace string, v waitResult) {
	src, err := cmdutil.OpenSource(f)
	if err != nil {
		return
	}
	defer src.Close()
	warnOfLostOutput(ctx, f, src, namespace, v)
	if v.Deleted || v.Object == nil || v.Code() == cmdutil.ExitOK {
		return
	}
	d := src.Diagnose(ctx, query.Live(v.Ref.Kind, v.Object))
	if d == nil {
		return
	}
	f.Printf("%s: %s\n", v.Ref, d.Detail())
	if d.Category != diagnosis.ExitCode && d.Category != diagnosis.Unknown { // for those it is the log, which suggestNextStep names
		f.Printf("%s\n", d.NextStep)
	}
}

// warnOfLostOutput reports file writes and log lines that a standalone node has discarded. It checks only the first pods.
func warnOfLostOutput(ctx context.Context, f *cmdutil.Factory, src *query.Source, namespace string, v waitResult) {
	if !src.IsStandalone() || v.Object == nil || v.Ref.Kind.PodSelector == nil {
		return
	}
	list, err := src.Client.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{LabelSelector: v.Ref.Kind.PodSelector(v.Object), Limit: maxInspectedPods})
	if err != nil {
		return
	}
	for _, warning := range src.OutputWarnings(ctx, podsOf(list)) {
		f.Printf("Warning: %s\n", cmdutil.Escape(warning))
	}
}

func podsOf(list *corev1.PodList) []*corev1.Pod {
	pods := make([]*corev1.Pod, len(list.Items))
	for i := range pods {
		pods[i] = &list.Items[i]
	}
	return pods
}

// severity orders the exit codes of results, the best first.
var severity = []cmdutil.ExitCode{cmdutil.ExitOK, cmdutil.ExitStopped, cmdutil.ExitDeleted, cmdutil.ExitFailed, cmdutil.ExitTimeout}

func worse(a, b cmdutil.ExitCode) cmdutil.ExitCode {
	return severity[max(slices.Index(severity, a), slices.Index(severity, b))]
}
