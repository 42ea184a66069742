// SPDX-License-Identifier: Apache-2.0

package pipeline

import (
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/core/run"
)

// RunOf returns the CronJob and the scheduled time that a Job or Volcano Job runs for. ok is false unless it has both.
func RunOf(job metav1.Object) (cronJob Ref, scheduled time.Time, ok bool) {
	cronJob, scheduled = run.CronJobOf(job), run.ScheduledTime(job)
	if cronJob.Name == "" || scheduled.IsZero() {
		return Ref{}, time.Time{}, false
	}
	return cronJob, scheduled, true
}

// KeepRun is run.KeepScheduledTime.
func KeepRun(old metav1.Object, next *metav1.ObjectMeta) { run.KeepScheduledTime(old, next) }
