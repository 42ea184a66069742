// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/drover-dev/drover/internal/apis/drover/v1alpha1"
	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/controller/reconciletest"
	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
)

// These tests take the stored record of runs away from the controller, or change it.

func (w *cronWorld) editHistory(name string, change func(*v1alpha1.CronJobHistory)) {
	for _, h := range w.histories.All() {
		if h.Name == name {
			change(h)
			w.histories.Put(h)
		}
	}
}

func TestAnEditedRecordNeitherStopsNorRepeatsTheSchedule(t *testing.T) {
	const attempt = `{"due":"2026-03-02T02:00:00Z","job":"x","by":"retry","created":"2026-03-02T03:00:00Z"}`
	for name, fields := range map[string]string{
		"not JSON":            `"`,
		"billions of results": `"failed":"1*1700000000","blocked":"1*1700000000"`,
		"too many attempts":   `"attempts":[` + strings.Repeat(attempt+",", 600) + attempt + "]",
		"an escape sequence":  `"attempts":[` + strings.Replace(attempt, `"x"`, `"\u001b[2J"`, 1) + "]",
		"invalid schedules":   `"schedules":[{"from":"2026-01-01T00:00:00Z","schedule":"x"},{"from":"2026-01-02T00:00:00Z","timeZone":"?"}]`,
		"a dense schedule":    `"schedules":[{"from":"1970-01-02T00:00:00Z","schedule":"@every 1s"}]`,
	} {
		t.Run(name, func(t *testing.T) {
			w := newNightlyWorld(t)
			w.passUntil(night(2))
			w.finish("extract", night(2), batchv1.JobComplete)
			w.finish("load", night(2), batchv1.JobComplete)
			w.stopped(time.Minute, func() {
				w.editHistory("extract", func(h *v1alpha1.CronJobHistory) { h.Annotations[spec.RunsAnnotation] = `{"version":1,` + fields + "}" })
			})
			same(t, "state", "succeeded", w.stateOf("extract", night(2)))
			w.passUntil(night(3))
			w.finish("extract", night(3), batchv1.JobComplete)
			same(t, "active runs", []string{"load 03-03 02:00"}, w.active())
			w.checkInvariants()
		})
	}
}

func TestARepairUnderAnEarlierReleaseCountsAfterTheNextUpgrade(t *testing.T) {
	w := newNightlyWorld(t)
	w.passUntil(night(2))
	w.finish("extract", night(2), batchv1.JobFailed)
	w.stopped(time.Minute, func() {
		// That release adds the success to the ledger, and removes its copy from the CronJobHistory.
		w.cluster.EditCronJob("default", "extract", func(c *batchv1.CronJob) {
			l, err := record.DecodeLedger(c.Annotations[spec.LedgerAnnotation], c.UID)
			reconciletest.Must(t, err)
			l.Results.Succeeded = l.Results.Succeeded.With(night(2))
			c.Annotations[spec.LedgerAnnotation] = l.Encode(c.UID)
		})
		w.editHistory("extract", func(h *v1alpha1.CronJobHistory) { h.Ledger, h.Supersedes = "", "" })
	})
	same(t, "state", "succeeded", w.stateOf("extract", night(2)))
	same(t, "active runs", []string{"load 03-02 02:00"}, w.active())
}

func TestADeletedRecordIsWrittenAgain(t *testing.T) {
	w := newNightlyWorld(t)
	w.passUntil(night(2))
	first := w.finish("extract", night(2), batchv1.JobFailed)
	_, err := w.repeat(first, false)
	reconciletest.Must(t, err)
	second := w.finish("extract", night(2), batchv1.JobComplete)
	w.cluster.Remove("default", second.Name)
	w.histories.Delete("default", "extract")
	w.pass(time.Minute)
	same(t, "attempts", []string{first.Name + " failed", second.Name + " succeeded"}, w.look().attempts("extract", night(2)))
}

func TestWithoutTheCRDsJobsArePrunedAndPipelinesRun(t *testing.T) {
	w := newCronWorld(t, Config{})
	w.crds = informers.Missing
	for _, c := range []*batchv1.CronJob{nightly("extract"), nightlyLoad(), nightly("alone")} {
		w.cluster.SubmitCronJob(c)
	}
	w.passUntil(night(2))
	for _, step := range []string{"extract", "alone"} {
		w.finish(step, night(2), batchv1.JobFailed)
		_, err := w.triggerFor(step, night(2), false)
		reconciletest.Must(t, err)
		w.finish(step, night(2), batchv1.JobComplete)
	}
	w.stopped(time.Minute, nil)
	w.finish("load", night(2), batchv1.JobComplete)
	same(t, "Jobs", nil, w.jobs())
	same(t, "state", "succeeded", w.stateOf("extract", night(2)))
}
