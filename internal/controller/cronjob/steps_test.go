// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"math"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/drover-dev/drover/internal/apis/drover/v1alpha1"
)

func TestUpstreamIsDecodedOnlyWhenItHasChanged(t *testing.T) {
	w := newCronWorld(t, Config{})
	w.cluster.SubmitCronJob(aCronJob("c", "1 * * * *"))
	w.cluster.SubmitCronJob(aCronJob("dependent", "1 * * * *", after("cronjob/c")))
	w.pass(time.Minute)
	for _, change := range []struct {
		name  string
		apply func()
	}{
		{"a Job", func() { w.cluster.EndJob("default", jobAt("c", "12:01:00"), batchv1.JobComplete) }},
		{"the CronJob", func() { w.edit(suspended) }},
		{"the CronJobHistory", func() { w.histories.Delete("default", "c") }},
		{"a Backfill", func() { w.apply("b", func(*v1alpha1.BackfillSpec) {}) }},
	} {
		w.settle()
		before := w.c.step("default/c", nil)
		same(t, "reused before the change of "+change.name, true, w.c.step("default/c", nil) == before)
		change.apply()
		w.deliverCrons(math.MaxInt)
		w.deliverJobs(math.MaxInt)
		w.deliverResources(math.MaxInt)
		same(t, "reused after the change of "+change.name, false, w.c.step("default/c", nil) == before)
	}
}
