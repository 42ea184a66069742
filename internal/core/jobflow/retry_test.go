// SPDX-License-Identifier: Apache-2.0

package jobflow

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/flow"
)

func TestRetryResumesAtTheFailedStep(t *testing.T) {
	probing := func(step flow.Flow, tasks ...string) flow.Flow {
		step.DependsOn.Probe = &flow.Probe{}
		for _, task := range tasks {
			step.DependsOn.Probe.TCPSocketList = append(step.DependsOn.Probe.TCPSocketList, flow.TCPSocket{TaskName: task})
		}
		return step
	}
	f := withPhase(newFlow(flow.Flow{Name: "a"}, after("b", "a"), after("c", "a"), probing(after("d", "b", "c"), "t", "only-in-c")), flow.Failed)
	f.Status.JobStatusList = []flow.JobStatus{{Name: "f-a", State: batch.Completed}} // its Job has expired
	o := Observed{Flow: f, Templates: templates("a", "b", "c", "d"), Jobs: jobs(jobIn(f, "b", batch.Failed), jobIn(f, "c", batch.Running))}
	if _, unfinished := Retry(o); !slices.Equal(unfinished, []string{"f-c"}) {
		t.Errorf("unfinished %v, want f-c", unfinished)
	}
	o.Jobs["f-c"] = jobIn(f, "c", batch.Completed)
	spec, unfinished := Retry(o)
	if diff := cmp.Diff([]flow.Flow{{Name: "b"}, probing(after("d", "b"), "t")}, spec.Flows); diff != "" || len(unfinished) > 0 {
		t.Errorf("unfinished %v, steps (-want +got):\n%s", unfinished, diff)
	}
}
