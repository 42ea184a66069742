// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"sigs.k8s.io/yaml"

	"github.com/drover-dev/drover/internal/apis/drover/v1alpha1"
	"github.com/drover-dev/drover/internal/controller/reconciletest"
	"github.com/drover-dev/drover/internal/core/cronjob/backfill"
)

// The files in testdata hold the objects that the controllers of released commits left in the simulated cluster. Do not regenerate
// them. Each begins with its story.

// newUpgradedWorld loads such a file. The controller that it starts has not synced anything yet.
func newUpgradedWorld(t *testing.T, cfg Config, file string) *cronWorld {
	t.Helper()
	var stored struct {
		Now       time.Time
		CronJobs  []*batchv1.CronJob
		Jobs      []*batchv1.Job
		Backfills []*v1alpha1.Backfill
		Histories []*v1alpha1.CronJobHistory
	}
	text, err := os.ReadFile(filepath.Join("testdata", file))
	reconciletest.Must(t, err)
	reconciletest.Must(t, yaml.UnmarshalStrict(text, &stored))
	w := newCronWorld(t, cfg)
	for _, c := range stored.CronJobs {
		w.cluster.SubmitCronJob(c)
		w.cluster.EditCronJob("default", c.Name, func(next *batchv1.CronJob) {
			next.ObjectMeta = c.ObjectMeta
			next.Generation-- // the edit adds one
		})
		w.cluster.EditCronJobStatus("default", c.Name, func(s *batchv1.CronJobStatus) { *s = c.Status })
	}
	for _, j := range stored.Jobs {
		w.cluster.Submit(j)
		w.cluster.Edit("default", j.Name, func(next *batchv1.Job) { next.ObjectMeta = j.ObjectMeta })
	}
	for _, b := range stored.Backfills {
		w.backfills.Put(b)
	}
	for _, h := range stored.Histories {
		w.histories.Put(h)
	}
	w.setTime(stored.Now.Add(time.Minute))
	w.start()
	return w
}

// statesOf returns the states of a step for a range of days in March.
func (w *cronWorld) statesOf(step string, first, last int) (states []string) {
	for d := first; d <= last; d++ {
		states = append(states, w.stateOf(step, night(d)))
	}
	return states
}

func TestAReleasedBackfillContinues(t *testing.T) {
	for _, file := range []string{"7fc41fb-backfill.yaml", "4c8c9ba-backfill.yaml"} {
		t.Run(file, func(t *testing.T) {
			w := newUpgradedWorld(t, Config{}, file)
			scheduled := []string{"succeeded", "failed", "missed", "succeeded"}
			same(t, "scheduled runs before the first sync", scheduled, w.statesOf("c", 2, 5))
			w.pass(time.Minute)
			same(t, "active runs", []string{"c 02-26 02:00", "c 02-27 02:00"}, w.active())
			same(t, "progress", "1 succeeded, 1 failed, 2 active, 2 pending", w.backfill().Progress())
			same(t, "backfilled runs", []string{"failed", "running", "running", "waiting", "waiting"}, w.statesOf("c", -3, 1))

			w.completeJobs(2)
			w.stopped(time.Minute, nil)
			same(t, "final progress", "5 succeeded, 1 failed, 0 active, 0 pending", w.backfill().Progress())
			same(t, "starts since the upgrade", 2, w.cluster.Started())
			same(t, "scheduled runs", scheduled, w.statesOf("c", 2, 5))
			same(t, "failed times", []time.Time{night(-3), night(3)}, w.failedTimes("c"))

			// Neither backfill is repeated, although only the range of the first is left.
			w.mustBackfill("c", night(-10), night(5), backfill.Request{MaxParallel: 20})
			same(t, "runs of a wider backfill",
				[]string{"c 02-20 02:00", "c 02-21 02:00", "c 02-22 02:00", "c 02-23 02:00", "c 03-04 02:00"}, w.active())
			w.checkInvariants()
		})
	}
}

func TestAReleasedPipelineContinues(t *testing.T) {
	for name, deploy := range map[string]func(*cronWorld){
		"unchanged": func(*cronWorld) {},
		"replaced after the upgrade": func(w *cronWorld) {
			w.replaceCronJob(nightly("extract"))
			w.replaceCronJob(nightlyLoad())
			w.start()
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newUpgradedWorld(t, Config{}, "4c8c9ba-pipeline.yaml")
			for range 2 { // commands may come before the controller
				same(t, "extract from 24 February", []string{
					"succeeded", "failed", "succeeded", "running", "running", "waiting", "succeeded", "succeeded", "failed", "running",
				}, w.statesOf("extract", -4, 5))
				same(t, "load from 24 February", []string{
					"succeeded", "skipped", "running", "waiting", "waiting", "waiting", "succeeded", "failed", "skipped", "waiting",
				}, w.statesOf("load", -4, 5))
				same(t, "the deleted backfill", []string{"succeeded", "failed"}, w.statesOf("extract", -10, -9))
				w.pass(time.Minute)
			}
			same(t, "starts at the upgrade", 0, w.cluster.Started())

			deploy(w)
			w.completeJobs(4)
			same(t, "starts since the upgrade", 5, w.cluster.Started())
			same(t, "load at the end", []string{
				"succeeded", "skipped", "succeeded", "succeeded", "succeeded", "succeeded", "succeeded", "failed", "skipped", "succeeded",
			}, w.statesOf("load", -4, 5))
			same(t, "failed times of extract", []time.Time{night(-9), night(-3), night(4)}, w.failedTimes("extract"))
			same(t, "failed times of load", []time.Time{night(-3), night(3)}, w.failedTimes("load"))
			w.checkInvariants()
		})
	}
}

func TestAReleasedHistoryOfTheBuiltInControllerReleasesItsDependent(t *testing.T) {
	w := newUpgradedWorld(t, Config{Marked: true}, "4c8c9ba-observed.yaml")
	w.optIn("default")
	w.pass(time.Hour)
	same(t, "active runs", []string{"d 03-02 03:00"}, w.active())
	same(t, "state", "succeeded", w.stateOf("c", night(2)))
}
