// SPDX-License-Identifier: Apache-2.0

package explain

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/drover-dev/drover/internal/cli/command"
	"github.com/drover-dev/drover/internal/cli/gone"
	"github.com/drover-dev/drover/internal/core/gang"
	"github.com/drover-dev/drover/internal/core/vcjob"
	"github.com/drover-dev/drover/internal/query/explain"
	"github.com/drover-dev/drover/internal/query/workload"
)

// explainVolcanoJob returns Text, followed by the last pod failure, the last preemption and the last other warning.
func explainVolcanoJob(ctx context.Context, f *command.Factory, client kubernetes.Interface, namespace, name string) (string, error) {
	o, err := explain.Observe(ctx, client, namespace, name, f.Clock.Now())
	if err != nil {
		return "", err
	}
	var r explain.Report
	r.WriteString(explain.Text(o))
	deleted, _, _ := gone.Pods(f, namespace, o.Job) // optional detail
	if p := workload.LastFailed(slices.Concat(o.Pods, deleted)); p != nil {
		r.Line("failed", "pod %s: %s", p.Name, workload.PodFailure(p))
	}
	var preemptions, others []corev1.Event
	for _, e := range eventsOf(ctx, client, o.Job) {
		switch e.Reason {
		case gang.ReasonPreempted:
			preemptions = append(preemptions, e)
		case vcjob.ReasonPodGroupPending: // the status has the current message
		default:
			others = append(others, e)
		}
	}
	r.Warning(workload.NewestWarning(preemptions), o.Now)
	r.Warning(workload.NewestWarning(others), o.Now)
	return r.String(), nil
}
