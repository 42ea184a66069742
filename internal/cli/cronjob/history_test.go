// SPDX-License-Identifier: Apache-2.0

package cronjob_test

import (
	"testing"
	"time"
	_ "time/tzdata" // the same zones on every machine

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clocktesting "k8s.io/utils/clock/testing"
	"k8s.io/utils/ptr"

	. "github.com/drover-dev/drover/internal/cli/clitest"
	cronjobcmd "github.com/drover-dev/drover/internal/cli/cronjob"
	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/run"
)

func historyWorld() []runtime.Object {
	at := func(d time.Duration) time.Time { return Epoch.Add(d) }
	hourly := CronJob("hourly", "0 * * * *", InZone("Europe/Berlin"), LastScheduled(9*time.Hour), Ledger(
		record.Tick{Due: at(time.Hour), Outcome: record.Started, Late: 12 * time.Millisecond, Result: spec.Complete, Took: 63 * time.Second},
		record.Tick{Due: at(2 * time.Hour), Outcome: record.SkippedActive, Detail: "hourly-1"},
		record.Tick{Due: at(3 * time.Hour), Through: at(5 * time.Hour), Count: 3, Outcome: record.MissedAway},
		record.Tick{Due: at(6 * time.Hour), Outcome: record.Started, Late: 20 * time.Minute, Result: spec.Failed, Took: time.Second},
		record.Tick{Due: at(7 * time.Hour), Outcome: record.FailedStart, Detail: "exceeded quota"},
		record.Tick{Due: at(8 * time.Hour), Outcome: record.Started, Result: spec.Replaced, Took: time.Hour},
		record.Tick{Due: at(9 * time.Hour), Outcome: record.Started, Late: 3 * time.Millisecond},
	))
	repaired := CronJob("repaired", "0 * * * *", InZone("UTC"), LastScheduled(2*time.Hour), Ledger(
		record.Tick{Due: at(time.Hour), Outcome: record.Started, Result: spec.Failed, Took: time.Second},
		record.Tick{Due: at(2 * time.Hour), Outcome: record.Started, Result: spec.Complete, Took: time.Second},
		record.Tick{Due: at(3 * time.Hour), Through: at(9 * time.Hour), Count: 7, Outcome: record.MissedAway},
	))
	failed := DueAt(repaired, time.Hour, Failed(time.Hour+time.Second))
	repeat := func(old *batchv1.Job, name, link string, created time.Duration, result JobOption) *batchv1.Job {
		j := Job(name, result)
		j.CreationTimestamp.Time, j.Annotations = at(created), map[string]string{link: old.Name}
		run.KeepScheduledTime(old, &j.ObjectMeta)
		return j
	}
	return []runtime.Object{
		hourly,
		DueAt(hourly, 9*time.Hour, Running(1, 0, 1)), Pod(DueAt(hourly, 9*time.Hour), "retried", Ended(3)),
		DueAt(hourly, 6*time.Hour, Failed(6*time.Hour+time.Second)), Pod(DueAt(hourly, 6*time.Hour), "killed", OOMKilled("1Gi")),
		DueAt(hourly, -time.Hour, Complete(time.Minute), func(j *batchv1.Job) { j.Name = "hourly-b1-15778020" }),
		DueAt(hourly, 90*time.Minute, func(j *batchv1.Job) { j.Name, j.Annotations = "by-hand", nil }),
		repaired, failed,
		repeat(failed, "repaired-15778140-retry-1", run.RetryOfAnnotation, 7*time.Hour, Complete(time.Minute)),
		repeat(DueAt(repaired, 2*time.Hour), "again", run.RerunOfAnnotation, 8*time.Hour, Failed(time.Minute)),
		DueAt(repaired, 4*time.Hour, Complete(time.Minute), func(j *batchv1.Job) { j.Name = "repaired-mkxq1" }),
		CronJob("refused", "0 * * * *", InZone("UTC")),
		CronJob("new", "@yearly", InZone("UTC")),
		CronJob("paused", "* * * * *", InZone("UTC"), func(c *batchv1.CronJob) { c.Spec.Suspend = ptr.To(true) }),
	}
}

func TestHistoryCommand(t *testing.T) {
	cases := map[string][]string{
		"table":        {"hourly"},
		"typed":        {"cronjob/hourly", "--last", "1"},
		"utc":          {"cj/hourly", "--utc", "--last", "2"},
		"yaml":         {"hourly", "--last", "2", "-o", "yaml"},
		"repairs":      {"repaired"},
		"repairs-yaml": {"repaired", "-o", "yaml"},
		"untold":       {"cronjob", "refused"},
		"not-due":      {"new"},
		"mistyped":     {"hourli"},
		"a-job":        {"job/hourly"},
		"two":          {"a", "b"},
		"odd-output":   {"hourly", "-o", "xml"},
		"count-below":  {"hourly", "--last", "-1"},
	}
	for name, args := range cases {
		t.Run(name, func(t *testing.T) {
			bench := New(historyWorld()...)
			bench.Target.Kubeconfig = "a cluster"
			bench.Clock = clocktesting.NewFakeClock(Epoch.Add(9*time.Hour + 30*time.Minute))
			cmd := cronjobcmd.NewCmdHistory(bench.Factory)
			cmd.SetArgs(args)
			cmd.SilenceErrors, cmd.SilenceUsage = true, true
			Golden(t, "history/"+name, bench.Transcript(cmd.ExecuteContext(t.Context())))
		})
	}
}
