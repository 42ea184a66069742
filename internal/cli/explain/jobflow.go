// SPDX-License-Identifier: Apache-2.0

package explain

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/kubernetes"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/cli/command"
	"github.com/drover-dev/drover/internal/core/jobflow"
	"github.com/drover-dev/drover/internal/query/explain"
	"github.com/drover-dev/drover/internal/query/workload"
)

// explainFlow explains a JobFlow, and then each of its Jobs that has failed.
func explainFlow(ctx context.Context, f *command.Factory, client kubernetes.Interface, namespace, name string) (string, error) {
	o, err := workload.ObserveFlow(ctx, client, namespace, name, f.Clock.Now())
	if err != nil {
		return "", err
	}
	var r explain.Report
	summary, plan := workload.SummarizeJobFlow(o.Flow), jobflow.Decide(o)
	fmt.Fprintf(&r, "%s is %s\n", name, summary.Status)
	if summary.Message != "" {
		r.Line("because", "%s", summary.Message)
	}
	r.Line("done", "%s steps", summary.Done)
	for _, e := range jobflow.InOrder(plan.Entries) {
		r.Line("step", "%s: %s", e.Name, describeStep(e, o.Jobs[e.Job]))
	}
	if !summary.Outcome.Ended() {
		r.Warning(workload.NewestWarning(eventsOf(ctx, client, o.Flow)), o.Now)
	}
	if summary.Outcome == workload.Failed {
		r.Line("next", "%s", f.Line("retry jobflow/%s --failed", name))
	}
	for _, failed := range slices.Concat(o.Flow.Status.FailedJobs, o.Flow.Status.TerminatedJobs) {
		switch text, err := explainVolcanoJob(ctx, f, client, namespace, failed); {
		case err == nil:
			r.WriteString("\n" + text)
		case !apierrors.IsNotFound(err):
			return "", err
		}
	}
	return r.String(), nil
}

// describeStep describes a step of a flow; j is its Job, or nil.
func describeStep(e jobflow.Entry, j *batch.Job) string {
	if !e.Made {
		return cmp.Or(e.Waits, "not started")
	}
	text := fmt.Sprintf("vcjob/%s is %s", e.Job, cmp.Or(e.Phase, batch.Pending))
	switch {
	case j == nil:
		return text + " and was deleted"
	case j.Status.State.Message != "" && e.Phase != batch.Completed:
		return text + ": " + j.Status.State.Message
	}
	return text
}
