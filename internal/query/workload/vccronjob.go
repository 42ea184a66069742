// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"fmt"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/core/cronjob"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/run"
)

func vcCronJobKind() *Kind {
	return &Kind{
		Name:             "cronvcjob",
		Plural:           "cronvcjobs",
		Aliases:          []string{"cronvj", "cronjob.batch.volcano.sh", "cronjobs.batch.volcano.sh"},
		GroupVersionKind: batch.GroupVersion.WithKind("CronJob"),
		Endless:          true,
		Summarize:        func(o runtime.Object) Summary { return SummarizeVCCronJob(o.(*batch.CronJob)) },
		Columns:          cronJobKind().Columns,
		SuspendPatch: func(suspend bool) []byte {
			return fmt.Appendf(nil, `{"spec":{"suspend":%t}}`, suspend)
		},
		Cron: &Cron{
			Jobs: VCJob, Options: cronjob.VolcanoOptions(),
			Facts: func(o runtime.Object) *spec.CronJob { return spec.FromVolcano(o.(*batch.CronJob)) },
			Child: func(o runtime.Object) spec.Child { return spec.ChildFromVolcano(o.(*batch.Job)) },
		},
		Open: func(client kubernetes.Interface, namespace string) Client {
			return openVolcano(client, batch.GroupVersion, "cronjobs", namespace, func() *batch.CronJob { return &batch.CronJob{} }, func() *batch.CronJobList { return &batch.CronJobList{} })
		},
	}
}

// SummarizeVCCronJob summarizes a Volcano CronJob.
func SummarizeVCCronJob(c *batch.CronJob) Summary {
	return summarizeCron(run.Of(c), spec.FromVolcano(c).Spec.Suspend, taskContainers(&c.Spec.JobTemplate.Spec))
}
