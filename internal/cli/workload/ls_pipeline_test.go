// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/runtime"

	. "github.com/drover-dev/drover/internal/cli/clitest"
	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/pipeline"
	"github.com/drover-dev/drover/internal/core/run"
)

func TestLsShowsTheResultOfARetry(t *testing.T) {
	var objects []runtime.Object
	for name, result := range map[string]JobOption{"failed": Failed(time.Hour), "fixed": Complete(time.Hour), "retrying": Running(1, 0, 0)} {
		c := CronJob(name, "0 0 * * *", InZone("Etc/UTC"), LastScheduled(0), Ledger(record.Tick{Due: Epoch, Outcome: record.Started, Result: spec.Failed}))
		first := DueAt(c, 0, Failed(time.Minute))
		retry := Job(first.Name+"-retry-1", result, func(j *batchv1.Job) { run.KeepScheduledTime(first, &j.ObjectMeta) })
		objects = append(objects, c, first, retry)
	}
	bench := standaloneBench(t, "", objects...)
	Golden(t, "ls/cronjobs-retried", bench.Transcript(Execute(t.Context(), NewCmdLs(bench.Factory), "cronjobs")))
}

func TestTheNextRunPassesOverTheSkippedDatesOfAnUpstream(t *testing.T) {
	objects := []runtime.Object{
		CronJob("extract", "0 2 * * *", InZone("Etc/UTC"), Annotated(pipeline.SkipDatesAnnotation, "01-01..01-03")),
		CronJob("load", "0 2 * * *", InZone("Etc/UTC"), Annotated(pipeline.AfterAnnotation, "cronjob/extract")),
	}
	bench := standaloneBench(t, "", objects...)
	if err := Execute(t.Context(), NewCmdLs(bench.Factory), "cronjobs"); err != nil || strings.Count(bench.Out.String(), " 3d1h ") != 2 {
		t.Errorf("ls printed %q, error %v; want both runs in 3d1h", bench.Out, err)
	}
	bench = standaloneBench(t, "", objects...)
	if err := Execute(t.Context(), NewCmdExplain(bench.Factory), "cronjob/load"); err != nil || !strings.Contains(bench.Out.String(), "2000-01-04T02:00:00Z (in 3d1h)") {
		t.Errorf("explain printed %q, error %v; want the next run on 4 January", bench.Out, err)
	}
}
