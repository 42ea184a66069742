// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"slices"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clocktesting "k8s.io/utils/clock/testing"

	. "github.com/drover-dev/drover/internal/cli/clitest"
	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/pipeline"
	"github.com/drover-dev/drover/internal/core/run"
)

func TestExplain(t *testing.T) {
	waitsFor := func(upstream string) JobOption {
		return func(j *batchv1.Job) {
			j.Annotations = map[string]string{pipeline.AfterAnnotation: upstream}
			j.Status.Conditions = []batchv1.JobCondition{{
				Type: run.AdmittedCondition, Status: corev1.ConditionFalse, Reason: run.ReasonWaitingForDependency, Message: "waiting for " + upstream,
			}}
		}
	}
	step := func(name, upstream string) *batchv1.CronJob {
		waiting := Ledger(record.Tick{Due: Epoch.Add(time.Hour), Outcome: record.Waiting, Detail: "cronjob/extract failed"})
		return CronJob(name, "0 * * * *", InZone("UTC"), waiting, func(c *batchv1.CronJob) { c.Annotations[pipeline.AfterAnnotation] = upstream })
	}
	extract := CronJob("extract", "0 * * * *", InZone("UTC"), LastScheduled(time.Hour),
		Ledger(record.Tick{Due: Epoch.Add(time.Hour), Outcome: record.Started, Result: spec.Failed}))
	failed := DueAt(extract, time.Hour, Failed(61*time.Minute))
	isEvent := func(o runtime.Object) bool { _, is := o.(*corev1.Event); return is } // the fake client ignores field selectors
	world := append(slices.DeleteFunc(troubledWorld(), isEvent),
		Job("load", waitsFor("job/typo")), Job("publish", waitsFor("job/load")),
		extract, failed, Pod(failed, "extract-1", OOMKilled("1Gi")), step("merge", "cronjob/extract"), step("report", "cronjob/merge"),
	)
	for name, args := range map[string]string{
		"retrying":            "flaky",
		"json":                "hungry -o json",
		"first-cause-of-job":  "publish",
		"first-cause-of-cron": "cronjob/report",
		"unknown-uid":         "hungry --uid 99",
		"uid-of-a-cronjob":    "cronjob/report --uid 99",
		"unknown-format":      "hungry -o xml",
	} {
		t.Run(name, func(t *testing.T) {
			bench := New(world...)
			bench.Target.Kubeconfig, bench.Clock = "a cluster", clocktesting.NewFakeClock(Epoch.Add(90*time.Minute))
			Golden(t, "explain/"+name, bench.Transcript(Execute(t.Context(), NewCmdExplain(bench.Factory), strings.Fields(args)...)))
		})
	}
}
