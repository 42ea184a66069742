// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	// scheduleMinutes is how many consecutive minutes a schedule lists. With "* * * * *", the first CronJobs would
	// fire while the rest are being created, and runs would start from different backlogs.
	scheduleMinutes = 30
	// setupPerCronJob is the time allowed for creating one CronJob.
	setupPerCronJob = 4 * time.Millisecond
)

func (c *cluster) manyCronJobs(ctx context.Context) ([]metric, error) {
	jobs, unrelated, err := c.runCronJobs(ctx, c.cronJobs, jobSpec(0), podCreated)
	return []metric{
		c.missedRuns(jobs),
		{"Unrelated Job: create to pod, max (s)", quantile(c.seen.delays(submitted, podCreated, unrelated...), 1), atMost(1)},
		{"Scheduled time to pod, p99 (s)", quantile(c.seen.delays(submitted, podCreated, jobs...), 0.99), ratioAtMost(0.5)},
		{"API server CPU per run, until the last pod (ms)", c.costOfLoad().serverMillis / float64(len(jobs)), nil},
	}, err
}

func (c *cluster) manySuspended(ctx context.Context) ([]metric, error) {
	spec := jobSpec(0)
	spec.Suspend = new(true)
	jobs, _, err := c.runCronJobs(ctx, c.suspendedCronJobs, spec, jobCreated)
	return []metric{
		c.missedRuns(jobs),
		{"Scheduled time to Job, p99 (s)", quantile(c.seen.delays(submitted, jobCreated, jobs...), 0.99), nil},
	}, err
}

// missedRuns counts the Jobs that did not exist by the next scheduled time.
func (c *cluster) missedRuns(jobs []string) metric {
	late := slices.DeleteFunc(c.seen.delays(submitted, jobCreated, jobs...), func(seconds float64) bool { return seconds < 60 })
	return metric{"Missed runs", float64(len(late)), atMost(0)}
}

// runCronJobs runs n CronJobs until the Jobs of the last minute reach a milestone, or that minute is over. It returns
// the expected Jobs, and the unrelated Jobs that it submitted during each burst.
func (c *cluster) runCronJobs(ctx context.Context, n int, spec batchv1.JobSpec, until milestone) (jobs, unrelated []string, err error) {
	at := time.Now().Add(2*time.Second + time.Duration(n)*setupPerCronJob).Truncate(time.Minute).Add(time.Minute)
	cronJobs := numbered("cron", n)
	err = forEach(cronJobs, func(name string) error { return c.createCronJob(ctx, loadNamespace, name, everyMinuteFrom(at), spec) })
	if err != nil {
		return nil, nil, err
	}
	if time.Now().After(at) {
		return nil, nil, errors.New("the CronJobs were not created before their first scheduled time; use an idle machine")
	}
	sleep(ctx, time.Until(at))
	c.beginLoad(ctx)
	for range c.minutes {
		for _, name := range cronJobs {
			job := scheduledJob(name, at)
			jobs = append(jobs, job)
			c.seen.record(job, submitted, at)
		}
		for _, offset := range []time.Duration{500 * time.Millisecond, 2 * time.Second, 5 * time.Second} {
			sleep(ctx, time.Until(at.Add(offset)))
			job := uniqueName()
			unrelated = append(unrelated, job)
			if err := c.createJobs(ctx, otherNamespace, jobSpec(0), job); err != nil {
				return nil, nil, err
			}
		}
		at = at.Add(time.Minute)
	}
	started, served := c.seen.reached(until, jobs...), c.seen.reached(podCreated, unrelated...)
	return jobs, unrelated, c.await(ctx, "the scheduled Jobs", func() bool { return started() && served() || time.Now().After(at) })
}

func (c *cluster) createCronJob(ctx context.Context, namespace, name, schedule string, spec batchv1.JobSpec) error {
	_, err := c.client.BatchV1().CronJobs(namespace).Create(ctx, &batchv1.CronJob{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec:       batchv1.CronJobSpec{Schedule: schedule, JobTemplate: batchv1.JobTemplateSpec{Spec: spec}},
	}, metav1.CreateOptions{})
	return err
}

func everyMinuteFrom(first time.Time) string {
	minutes := make([]string, scheduleMinutes)
	for i := range minutes {
		minutes[i] = strconv.Itoa((first.Minute() + i) % 60)
	}
	return strings.Join(minutes, ",") + " * * * *"
}

func scheduledJob(cronJob string, at time.Time) string { return fmt.Sprint(cronJob, "-", at.Unix()/60) }
