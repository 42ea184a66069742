// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/flow"
	"github.com/drover-dev/drover/internal/core/jobflow"
	"github.com/drover-dev/drover/internal/core/run"
)

// JobFlow is the type name of Volcano JobFlows.
const JobFlow = run.KindJobFlow

func jobFlowKind() *Kind {
	return &Kind{
		Name:             JobFlow,
		Plural:           "jobflows",
		Aliases:          []string{"jf"},
		GroupVersionKind: flow.GroupVersion.WithKind("JobFlow"),
		Summarize:        func(o runtime.Object) Summary { return SummarizeJobFlow(o.(*flow.JobFlow)) },
		Columns:          []string{"PHASE", "DONE", "RUNNING", "FAILED", "DURATION"},
		Cells:            func(o runtime.Object, now time.Time) []string { return jobFlowCells(o.(*flow.JobFlow), now) },
		Open:             func(client kubernetes.Interface, namespace string) Client { return JobFlows(client, namespace) },
	}
}

// JobFlows returns the client for JobFlows. Without the CRD, its lists are empty.
func JobFlows(client kubernetes.Interface, namespace string) Client {
	return openVolcano(client, flow.GroupVersion, "jobflows", namespace,
		func() *flow.JobFlow { return &flow.JobFlow{} }, func() *flow.JobFlowList { return &flow.JobFlowList{} })
}

// JobTemplates returns the client of JobTemplates.
func JobTemplates(client kubernetes.Interface, namespace string) Client {
	return openVolcano(client, flow.GroupVersion, "jobtemplates", namespace,
		func() *flow.JobTemplate { return &flow.JobTemplate{} }, func() *flow.JobTemplateList { return &flow.JobTemplateList{} })
}

// SummarizeJobFlow returns the Summary of a JobFlow.
func SummarizeJobFlow(f *flow.JobFlow) Summary {
	s := newSummary(run.Of(f), string(cmp.Or(f.Status.State.Phase, flow.Pending)), nil)
	for _, j := range f.Status.JobStatusList {
		s.Retries += int(j.RestartCount)
	}
	return s
}

func jobFlowCells(f *flow.JobFlow, now time.Time) []string {
	s := SummarizeJobFlow(f)

	return []string{s.Status, s.Done, strconv.Itoa(len(f.Status.RunningJobs)), strconv.Itoa(len(f.Status.FailedJobs) + len(f.Status.TerminatedJobs)), s.HumanDuration(now)}
}

// ObserveFlow reads a JobFlow with the JobTemplates and Jobs of its namespace. It does not probe pods.
func ObserveFlow(ctx context.Context, client kubernetes.Interface, namespace, name string, now time.Time) (jobflow.Observed, error) {
	object, err := JobFlows(client, namespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return jobflow.Observed{}, err
	}
	o := jobflow.Observed{Flow: object.(*flow.JobFlow), Templates: map[string]*flow.JobTemplate{}, Jobs: map[string]*batch.Job{}, Now: now}
	templates, err := JobTemplates(client, namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return o, fmt.Errorf("listing its JobTemplates: %w", err)
	}
	for i := range templates.(*flow.JobTemplateList).Items {
		t := &templates.(*flow.JobTemplateList).Items[i]
		o.Templates[t.Name] = t
	}
	jobs, err := VCJobs(client, namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return o, fmt.Errorf("listing its Jobs: %w", err)
	}
	for i := range jobs.(*batch.JobList).Items {
		j := &jobs.(*batch.JobList).Items[i]
		o.Jobs[j.Name] = j
	}
	return o, nil
}
