// SPDX-License-Identifier: Apache-2.0

package reconcile

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/clock"

	"github.com/drover-dev/drover/internal/core/cronjob/spec"
)

func TestExpiredJobWaitsForItsOwner(t *testing.T) {
	cronJobs := batchv1.Resource("cronjobs")
	for name, tc := range map[string]struct {
		recordedAfter    time.Duration
		err              error
		earliest, latest time.Duration
	}{
		"the owner has recorded it":  {},
		"the owner records it later": {recordedAfter: 3 * time.Second, earliest: 3 * time.Second, latest: 6 * time.Second},
		"the owner never records it": {recordedAfter: time.Hour, earliest: time.Minute, latest: 65 * time.Second},
		"the owner is gone":          {err: apierrors.NewNotFound(cronJobs, "c")},
		"the owner may not be read":  {err: apierrors.NewForbidden(cronJobs, "c", nil)},
		"reading the owner fails":    {err: apierrors.NewServiceUnavailable("down"), earliest: time.Minute, latest: 70 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start, j, log := time.Now(), &batchv1.Job{}, slog.New(slog.DiscardHandler)
				ctx, deleted := context.WithCancel(t.Context())
				ttl := &TTL[*batchv1.Job]{
					Queue: NewFairQueue("", 1, clock.RealClock{}), Clock: clock.RealClock{}, Log: log,
					Expiry: func(*batchv1.Job) (time.Time, bool) { return start.Add(-time.Hour), true }, // while no controller ran
					Cached: func(string) (*batchv1.Job, error) { return j, nil },
					Get:    func(context.Context, string, string) (*batchv1.Job, error) { return j, nil },
					Recorded: func(context.Context, *batchv1.Job) (bool, error) {
						return time.Since(start) >= tc.recordedAfter, tc.err
					},
					Delete: func(context.Context, *batchv1.Job) error { deleted(); return nil },
				}
				ttl.Enqueue(j)
				if err := NewRunner(log).Run(ctx, Spec{Loops: []Loop{ttl.Loop()}}); err != nil {
					t.Fatal(err)
				}
				if got := time.Since(start); got < tc.earliest || got > tc.latest {
					t.Errorf("deleted after %v, want %v to %v", got, tc.earliest, tc.latest)
				}
			})
		})
	}
}

func TestCronJobRecords(t *testing.T) {
	due := metav1.Unix(29539441*60, 0)
	earlier := metav1.NewTime(due.Add(-time.Minute))
	cron := &batchv1.CronJob{ObjectMeta: metav1.ObjectMeta{Name: "c", UID: "cron"}}
	owner := []metav1.OwnerReference{*metav1.NewControllerRef(cron, batchv1.SchemeGroupVersion.WithKind("CronJob"))}
	for name, tc := range map[string]struct {
		job          string
		owner        []metav1.OwnerReference
		active       []corev1.ObjectReference
		lastSchedule *metav1.Time
		want         bool
	}{
		"start and result are stored":       {"c-29539441", owner, nil, &due, true},
		"the Job is still listed as active": {"c-29539441", owner, []corev1.ObjectReference{{UID: "job"}}, &due, false},
		"the start was never stored":        {"c-29539441", owner, nil, &earlier, false},
		"no start was ever stored":          {"c-29539441", owner, nil, nil, false},
		"a manual Job has no time":          {"c-manual", owner, nil, nil, true},
		"the CronJob was recreated":         {"c-29539441", nil, nil, nil, true},
	} {
		j := &batchv1.Job{ObjectMeta: metav1.ObjectMeta{Name: tc.job, UID: "job", OwnerReferences: tc.owner}}
		cron.Status = batchv1.CronJobStatus{Active: tc.active, LastScheduleTime: tc.lastSchedule}
		// Without a record of runs, no CronJobHistory is read.
		if got, err := CronJobRecords(t.Context(), nil, spec.FromBatch(cron), spec.ChildFromBatch(j)); got != tc.want || err != nil {
			t.Errorf("%s: got %t, %v, want %t", name, got, err, tc.want)
		}
	}
}
