// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"syscall"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/schedule"
)

const (
	// recoveryTime is how long after a takeover runs still count as part of the failover.
	recoveryTime = 20 * time.Second
	// minKillInterval lets the lease expire and the new leader recover.
	minKillInterval = 20*time.Second + recoveryTime
)

// failover is the time from a kill to the standby's taking the lease.
type failover struct{ killed, acquired time.Time }

// spreadCronJobs runs hourly CronJobs that are spread over the hour on two replicas, and kills the leader at even intervals.
func (c *cluster) spreadCronJobs(ctx context.Context) (_ []metric, err error) {
	c.stopController()
	c.leaderElect = true
	if err := c.startJobController(); err != nil {
		return nil, err
	}
	begin, due, err := c.createSpreadCronJobs(ctx)
	if err != nil {
		return nil, err
	}
	var failovers []failover
	var memory float64
	for kill := 1; kill <= c.leaderKills; kill++ {
		f, peak, err := c.killLeaderAt(ctx, begin.Add(c.spreadTime*time.Duration(kill)/time.Duration(c.leaderKills+1)))
		if err != nil {
			return nil, err
		}
		failovers, memory = append(failovers, f), max(memory, peak)
	}
	all, limit := slices.Collect(maps.Keys(due)), begin.Add(c.spreadTime+time.Minute)
	succeeded := c.seen.reached(podSucceeded, all...)
	if err := c.await(ctx, "the last runs", func() bool { return succeeded() || time.Now().After(limit) }); err != nil {
		return nil, err
	}

	var undisturbed []string
	var latest float64
	for job, at := range due {
		latest = max(latest, delayAfterLease(failovers, at, c.seen.delays(submitted, jobCreated, job)[0]))
		if !slices.ContainsFunc(failovers, func(f failover) bool {
			return at.After(f.killed.Add(-time.Second)) && at.Before(f.acquired.Add(recoveryTime))
		}) {
			undisturbed = append(undisturbed, job)
		}
	}
	var slowest float64
	for _, f := range failovers {
		slowest = max(slowest, c.seen.secondsToFirst(jobCreated, f.acquired))
	}
	missed, _ := c.seen.successes(all)
	return []metric{
		{"Runs", float64(len(all)), nil},
		{"Missed or doubled runs", float64(missed + c.seen.doubled(all)), atMost(0)},
		{"Due time to Job outside failovers, p99 (s)", quantile(c.seen.delays(submitted, jobCreated, undisturbed...), 0.99), atMost(1)},
		{"Due time to Job, max (s)", quantile(c.seen.delays(submitted, jobCreated, all...), 1), nil},
		{"Lease taken to first start, max (s)", slowest, atMost(2)},
		{"Latest overdue run after the lease was taken (s)", latest, atMost(5)},
		{"Controller peak memory (MiB)", max(memory, c.controller.peakResidentMiB()), atMost(953)},
	}, nil
}

// delayAfterLease returns how long a run that started late by that many seconds waited for a new leader that held the lease. A run
// that became due after the takeover counts from its due time, so the leader's first pass is covered however long it takes.
func delayAfterLease(failovers []failover, due time.Time, late float64) float64 {
	for _, f := range slices.Backward(failovers) {
		if late > f.killed.Sub(due).Seconds() {
			return max(0, late-max(0, f.acquired.Sub(due).Seconds()))
		}
	}
	return 0
}

// createSpreadCronJobs returns the start of the measurement, and the due time of each Job that is expected in it.
//
// A CronJob must exist before its scheduled time, and the time to create all of them is hard to predict. Those whose offset is beyond
// the measurement therefore come first, with a distant scheduled time. The start then has to allow only for the others.
func (c *cluster) createSpreadCronJobs(ctx context.Context) (begin time.Time, due map[string]time.Time, err error) {
	offset := func(name string) time.Duration { return schedule.Spread(loadNamespace+"/"+name, time.Hour) }
	create := func(names []string, at time.Time) error {
		return forEach(names, func(name string) error {
			_, err := c.client.BatchV1().CronJobs(loadNamespace).Create(ctx, &batchv1.CronJob{
				ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: map[string]string{spec.AnnotationSpread: "1h"}},
				Spec:       batchv1.CronJobSpec{Schedule: everyMinuteFrom(at, 1), JobTemplate: batchv1.JobTemplateSpec{Spec: jobSpec(0)}},
			}, metav1.CreateOptions{})
			return err
		})
	}
	var measured, others []string
	for _, name := range numbered("hourly", c.hourlyCronJobs) {
		if offset(name) <= c.spreadTime {
			measured = append(measured, name)
		} else {
			others = append(others, name)
		}
	}
	started := time.Now()
	distant := started.Add(30 * time.Minute).Truncate(time.Minute)
	if err := create(others, distant); err != nil {
		return begin, nil, err
	}
	begin = firstScheduledTime(len(measured))
	if err := errors.Join(create(measured, begin), c.runJobs(ctx, otherNamespace, jobSpec(0), uniqueName())); err != nil {
		return begin, nil, err
	}
	if time.Now().After(begin) || begin.After(distant) {
		return begin, nil, errSlowSetup
	}
	fmt.Fprintf(os.Stderr, "  created the CronJobs in %.0f s; they start in %.0f s\n",
		time.Since(started).Seconds(), time.Until(begin).Seconds())
	due = map[string]time.Time{}
	for _, name := range measured {
		for hour := time.Duration(0); hour+offset(name) <= c.spreadTime; hour += time.Hour {
			job := scheduledJob(name, begin.Add(hour))
			due[job] = begin.Add(hour + offset(name))
			c.seen.record(job, submitted, due[job])
		}
	}
	return begin, due, nil
}

// killLeaderAt starts a standby, kills the leader at that time, and waits for the takeover. It also returns the leader's peak memory.
func (c *cluster) killLeaderAt(ctx context.Context, at time.Time) (f failover, peakMiB float64, err error) {
	holder := func() (identity string) {
		lease, err := c.client.CoordinationV1().Leases(otherNamespace).Get(ctx, "drover-controller", metav1.GetOptions{})
		if err != nil || lease.Spec.AcquireTime == nil {
			return ""
		}
		f.acquired = lease.Spec.AcquireTime.Time
		return ptr.Deref(lease.Spec.HolderIdentity, "")
	}
	leader := c.controller
	defer leader.stop(syscall.SIGKILL)
	if err := c.startJobController(); err != nil {
		return f, 0, err
	}
	sleep(ctx, time.Until(at))
	if err := leader.exitError(); err != nil {
		return f, 0, fmt.Errorf("the leader has exited by itself: %w", err)
	}
	old, peakMiB := holder(), leader.peakResidentMiB()
	f.killed = time.Now()
	leader.stop(syscall.SIGKILL)
	err = c.await(ctx, "the standby to take the lease", func() bool {
		sleep(ctx, time.Second)
		now := holder()
		return now != "" && now != old
	})
	return f, peakMiB, err
}
