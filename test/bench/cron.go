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
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	// scheduleMinutes is how many consecutive minutes a schedule can list. With "* * * * *", the first CronJobs would
	// fire while the rest are being created, and runs would start from different backlogs.
	scheduleMinutes = 30
	// setupPerCronJob is the time allowed for creating one CronJob.
	setupPerCronJob = 4 * time.Millisecond
)

var errSlowSetup = errors.New("the CronJobs were not created before their first scheduled time; use an idle machine")

// firstScheduledTime returns the first minute by which n CronJobs can have been created.
func firstScheduledTime(n int) time.Time {
	return time.Now().Add(2*time.Second + time.Duration(n)*setupPerCronJob).Truncate(time.Minute).Add(time.Minute)
}

// eventsPerRun is SuccessfulCreate and SawCompletedJob of the CronJob, and SuccessfulCreate and Completed of the Job.
const eventsPerRun = 4

// manyCronJobs measures a burst from the scheduled time. podRatio is the target for the pods.
func (c *cluster) manyCronJobs(ctx context.Context, podRatio float64) ([]metric, error) {
	jobs, unrelated, err := c.runCronJobs(ctx, c.cronJobs, jobSpec(0), podCreated)
	if err != nil {
		return nil, err
	}
	since := func(m milestone) float64 { return quantile(c.seen.delays(submitted, m, jobs...), 0.99) }
	metrics := []metric{
		{"Scheduled time to pod, p99 (s)", since(podCreated), ratioAtMost(podRatio)},
		{"API server CPU per run, until the last pod (ms)", c.costOfLoad().serverMillis / float64(len(jobs)), nil},
	}
	if c.side == floor {
		return metrics, nil
	}
	complete, limit := c.seen.reached(statusComplete, jobs...), time.Now().Add(time.Minute)
	if err := c.await(ctx, "the Jobs to complete", func() bool { return complete() || time.Now().After(limit) }); err != nil {
		return nil, err
	}
	events, err := c.finalEventCount(ctx, limit.Add(time.Minute))
	return append(metrics,
		c.missedRuns(jobs),
		metric{"Scheduled time to status.active, p99 (s)", since(listedActive), ratioAtMost(1)},
		metric{"Scheduled time to Complete, p99 (s)", since(statusComplete), ratioAtMost(1)},
		metric{"Events written per run", float64(events) / float64(len(jobs)), &target{limit: eventsPerRun, atLeast: true}},
		metric{"Unrelated Job: create to pod, max (s)", quantile(c.seen.delays(submitted, podCreated, unrelated...), 1), atMost(1)},
		c.peakMemory(),
	), err
}

// finalEventCount returns the number of events in the load namespace once it has stopped growing.
func (c *cluster) finalEventCount(ctx context.Context, limit time.Time) (n int, err error) {
	for before := -1; n != before && time.Now().Before(limit); {
		sleep(ctx, 2*time.Second)
		list, err := c.client.CoreV1().Events(loadNamespace).List(ctx, metav1.ListOptions{Limit: 1})
		if err != nil {
			return 0, err
		}
		before, n = n, count(list, len(list.Items))
	}
	return n, nil
}

func (c *cluster) manySuspended(ctx context.Context, n int) ([]metric, error) {
	spec := jobSpec(0)
	spec.Suspend = new(true)
	jobs, _, err := c.runCronJobs(ctx, n, spec, jobCreated)
	return []metric{
		c.missedRuns(jobs),
		{"Scheduled time to Job, p99 (s)", quantile(c.seen.delays(submitted, jobCreated, jobs...), 0.99), nil},
	}, err
}

// createRuns is the side floor: it creates each Job and then its pod, and nothing else.
func (c *cluster) createRuns(ctx context.Context, jobs []string, spec batchv1.JobSpec) error {
	return forEach(jobs, func(name string) error {
		j, err := c.client.BatchV1().Jobs(loadNamespace).Create(ctx, &batchv1.Job{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: spec}, metav1.CreateOptions{})
		if err != nil {
			return err
		}
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: j.Spec.Template.Labels}, Spec: j.Spec.Template.Spec}
		_, err = c.client.CoreV1().Pods(loadNamespace).Create(ctx, pod, metav1.CreateOptions{})
		return err
	})
}

// missedRuns counts the Jobs that did not exist by the next scheduled time.
func (c *cluster) missedRuns(jobs []string) metric {
	return metric{"Missed runs", float64(c.lateByAMinute(jobCreated, jobs)), atMost(0)}
}

func (c *cluster) lateByAMinute(m milestone, jobs []string) int {
	return len(slices.DeleteFunc(c.seen.delays(submitted, m, jobs...), func(seconds float64) bool { return seconds < 60 }))
}

// runCronJobs runs n CronJobs until the Jobs of the last minute reach a milestone, or that minute is over. It returns
// the expected Jobs, and the unrelated Jobs that it submitted during each burst.
func (c *cluster) runCronJobs(ctx context.Context, n int, spec batchv1.JobSpec, until milestone) (jobs, unrelated []string, err error) {
	var template batchv1.CronJob
	template.Spec.JobTemplate.Spec = spec
	at, minutes, err := c.scheduleEveryMinute(ctx, n, c.minutes, &template)
	if err != nil {
		return nil, nil, err
	}
	sleep(ctx, time.Until(at))
	c.beginLoad(ctx)
	for _, minute := range minutes {
		jobs = append(jobs, minute...)
		if c.side == floor {
			sleep(ctx, time.Until(at))
			if err := c.createRuns(ctx, minute, spec); err != nil {
				return nil, nil, err
			}
		}
		for _, offset := range []time.Duration{500 * time.Millisecond, 2 * time.Second, 5 * time.Second} {
			if c.side == floor {
				break
			}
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

// scheduleEveryMinute creates n copies of template that run in consecutive minutes. It returns the first of those, and the Jobs
// that are expected in each.
func (c *cluster) scheduleEveryMinute(ctx context.Context, n, minutes int, template *batchv1.CronJob) (time.Time, [][]string, error) {
	first, names := firstScheduledTime(n), numbered("cron", n)
	err := forEach(names, func(name string) error {
		cronJob := template.DeepCopy()
		cronJob.Name, cronJob.Spec.Schedule = name, everyMinuteFrom(first, minutes)
		_, err := c.client.BatchV1().CronJobs(loadNamespace).Create(ctx, cronJob, metav1.CreateOptions{})
		return err
	})
	if err == nil && time.Now().After(first) {
		err = errSlowSetup
	}
	jobs := make([][]string, minutes)
	for i := range jobs {
		at := first.Add(time.Duration(i) * time.Minute)
		for _, name := range names {
			job := scheduledJob(name, at)
			jobs[i] = append(jobs[i], job)
			c.seen.record(job, submitted, at)
		}
	}
	return first, jobs, err
}

func (c *cluster) createCronJob(ctx context.Context, namespace, name, schedule string, spec batchv1.JobSpec) error {
	_, err := c.client.BatchV1().CronJobs(namespace).Create(ctx, &batchv1.CronJob{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec:       batchv1.CronJobSpec{Schedule: schedule, JobTemplate: batchv1.JobTemplateSpec{Spec: spec}},
	}, metav1.CreateOptions{})
	return err
}

func everyMinuteFrom(first time.Time, n int) string {
	minutes := make([]string, n)
	for i := range minutes {
		minutes[i] = strconv.Itoa((first.Minute() + i) % 60)
	}
	return strings.Join(minutes, ",") + " * * * *"
}

func scheduledJob(cronJob string, at time.Time) string { return fmt.Sprint(cronJob, "-", at.Unix()/60) }
