// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/schedule"
)

// newCrowdedWorld returns a world in which 40 CronJobs with nothing to do are listed before the given ones. Each has a finished Job.
func newCrowdedWorld(t *testing.T, crons ...*batchv1.CronJob) *cronWorld {
	t.Helper()
	w := newCronWorld(t, Config{})
	for i := range 40 {
		w.cluster.SubmitCronJob(aCronJob(fmt.Sprint("idle-", i), "1 * * * *"))
	}
	w.pass(time.Minute)
	for _, name := range w.jobs() {
		w.cluster.EndJob("default", name, batchv1.JobComplete)
	}
	for _, c := range crons {
		w.cluster.SubmitCronJob(c)
	}
	w.settle()
	return w
}

// startsInNextSync runs one sync, and reports whether the Job of that CronJob and time then exists.
func (w *cronWorld) startsInNextSync(name, at string) bool {
	w.work(1)
	return slices.Contains(w.jobs(), jobAt(name, at))
}

func TestOverdueRunsGoFirstAfterAFailover(t *testing.T) {
	w := newCrowdedWorld(t, aCronJob("later", "4 * * * *"), aCronJob("oldest", "3 * * * *"),
		aCronJob("expired", "2 * * * *", withDeadline(10)), aCronJob("paused", "2 * * * *", suspended))
	w.setTime(w.clock.Now().Add(3*time.Minute + 15*time.Second))
	w.start()
	same(t, "the first sync starts the oldest", true, w.startsInNextSync("oldest", "12:03:00"))
	same(t, "the second sync starts the other", true, w.startsInNextSync("later", "12:04:00"))
	w.settle()
	same(t, "CronJobs synced in the end", 44, len(w.c.states.Keys()))
}

func TestRunThatBecomesDueDoesNotWaitForTheFirstPass(t *testing.T) {
	w := newCrowdedWorld(t, aCronJob("spread", "2 * * * *", withAnnotation(spec.AnnotationSpread, "1m")))
	w.setTime(w.clock.Now().Add(time.Minute + schedule.Spread("default/spread", time.Minute) - time.Second))
	w.start()
	w.work(5)
	w.setTime(w.clock.Now().Add(time.Second))
	same(t, "started", true, w.startsInNextSync("spread", "12:02:00"))
}

func TestRunThatAJobUnblocksDoesNotWaitForTheFirstPass(t *testing.T) {
	w := newCrowdedWorld(t, aCronJob("serial", "* * * * *", withPolicy(batchv1.ForbidConcurrent)))
	w.pass(2 * time.Minute)
	w.start()
	w.work(5)
	w.setTime(w.clock.Now().Add(5 * time.Second))
	w.cluster.EndJob("default", jobAt("serial", "12:02:00"), batchv1.JobComplete)
	w.deliverJobs(math.MaxInt)
	same(t, "started", true, w.startsInNextSync("serial", "12:03:00"))
}
