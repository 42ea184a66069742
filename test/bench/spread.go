// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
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
	leaderKills = 3
	// recoveryTime is how long after a takeover runs still count as part of the failover.
	recoveryTime = 20 * time.Second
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
	names, begin := numbered("hourly", c.hourlyCronJobs), firstScheduledTime(c.hourlyCronJobs)
	err = forEach(names, func(name string) error {
		_, err := c.client.BatchV1().CronJobs(loadNamespace).Create(ctx, &batchv1.CronJob{
			ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: map[string]string{spec.AnnotationSpread: "1h"}},
			Spec:       batchv1.CronJobSpec{Schedule: everyMinuteFrom(begin, 1), JobTemplate: batchv1.JobTemplateSpec{Spec: jobSpec(0)}},
		}, metav1.CreateOptions{})
		return err
	})
	if err := errors.Join(err, c.runJobs(ctx, otherNamespace, jobSpec(0), uniqueName())); err != nil {
		return nil, err
	}
	if time.Now().After(begin) {
		return nil, errSlowSetup
	}
	var failovers []failover
	var memory float64
	for kill := 1; kill <= leaderKills; kill++ {
		f, peak, err := c.killLeaderAt(ctx, begin.Add(c.spreadTime*time.Duration(kill)/(leaderKills+1)))
		if err != nil {
			return nil, err
		}
		failovers, memory = append(failovers, f), max(memory, peak)
	}
	end := begin.Add(c.spreadTime)
	sleep(ctx, time.Until(end.Add(recoveryTime)))

	var all, undisturbed []string
	for _, name := range names {
		offset := schedule.Spread(loadNamespace+"/"+name, time.Hour)
		for hour := begin; hour.Before(end); hour = hour.Add(time.Hour) {
			due, job := hour.Add(offset), scheduledJob(name, hour)
			if due.After(end) {
				continue
			}
			c.seen.record(job, submitted, due)
			all = append(all, job)
			if !slices.ContainsFunc(failovers, func(f failover) bool {
				return due.After(f.killed.Add(-time.Second)) && due.Before(f.acquired.Add(recoveryTime))
			}) {
				undisturbed = append(undisturbed, job)
			}
		}
	}
	var slowest float64
	for _, f := range failovers {
		slowest = max(slowest, c.seen.secondsToFirst(jobCreated, f.acquired))
	}
	missed, doubled := c.seen.successes(all)
	return []metric{
		{"Runs", float64(len(all)), nil},
		{"Missed or doubled runs", float64(missed + doubled), atMost(0)},
		{"Due time to Job outside failovers, p99 (s)", quantile(c.seen.delays(submitted, jobCreated, undisturbed...), 0.99), atMost(1)},
		{"Due time to Job, max (s)", quantile(c.seen.delays(submitted, jobCreated, all...), 1), nil},
		{"Lease taken to first start, max (s)", slowest, atMost(2)},
		{"Controller peak memory (MiB)", max(memory, c.controller.peakResidentMiB()), atMost(953)},
	}, nil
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
