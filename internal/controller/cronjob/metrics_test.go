// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/component-base/metrics/legacyregistry"

	"github.com/drover-dev/drover/internal/controller/reconciletest"
)

// scrape returns the per-CronJob metrics without their prefix, timestamps as times of day.
func (w *cronWorld) scrape() map[string]string {
	registerMetrics()
	objectMetrics.sources.Store(w.c, w.c.collect)
	defer objectMetrics.sources.Delete(w.c)
	families, err := legacyregistry.DefaultGatherer.Gather()
	reconciletest.Must(w.t, err)
	got := map[string]string{}
	for _, f := range families {
		name, ours := strings.CutPrefix(f.GetName(), "drover_cronjob_")
		if name, isTime := strings.CutSuffix(name, "_timestamp_seconds"); ours && isTime {
			got[name] = time.Unix(int64(f.Metric[0].GetGauge().GetValue()), 0).UTC().Format(time.TimeOnly)
		} else if ours {
			got[name] = fmt.Sprint(f.Metric[0].GetCounter().GetValue())
		}
	}
	return got
}

func TestPerCronJobMetrics(t *testing.T) {
	w := newCronWorld(t, Config{})
	w.cluster.SubmitCronJob(aCronJob("c", "* * * * *", withLimits(0, 0), withPolicy(batchv1.ForbidConcurrent)))
	w.settle()
	same(t, "at first", map[string]string{"next_run": "12:01:00", "missed_runs_total": "0", "skipped_runs_total": "0"}, w.scrape())

	w.pass(190 * time.Second)
	w.cluster.EndJob("default", jobAt("c", "12:01:00"), batchv1.JobFailed)
	w.pass(10 * time.Second)
	w.cluster.EndJob("default", jobAt("c", "12:03:00"), batchv1.JobComplete)
	w.settle()
	w.c.api = denyingAPI{simulatedCronAPI{w.cluster}, http.StatusForbidden}
	w.pass(3 * time.Minute)
	want := map[string]string{
		"last_failure": "12:03:10", "last_success": "12:03:20", "last_missed": "12:05:00", "next_run": "12:06:00",
		"missed_runs_total": "2", "skipped_runs_total": "1",
	}
	same(t, "while Jobs are rejected", want, w.scrape())

	w.c.flush(t.Context())
	w.stopped(0, nil)
	want["next_run"], want["missed_runs_total"], want["skipped_runs_total"] = "12:07:00", "0", "0"
	same(t, "after a restart", want, w.scrape())

	w.cluster.RemoveCronJob("default", "c")
	w.settle()
	same(t, "after deletion", map[string]string{}, w.scrape())
}
