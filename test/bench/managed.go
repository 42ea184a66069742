// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/job"
)

const defaultHistoryLimit = 3

func managedScenarios(o *options) []scenario {
	managed := func(name, variant string, policy batchv1.ConcurrencyPolicy, historyLimit int32) scenario {
		return scenario{
			name:     name,
			workload: fmt.Sprintf("%d adopted CronJobs for %d minutes%s", o.managedCronJobs, o.managedMinutes, variant),
			sides:    []string{drover, manageAll},
			setUp:    (*cluster).setUpManaged,
			run: func(c *cluster, ctx context.Context) ([]metric, error) {
				return c.adoptedCronJobs(ctx, policy, historyLimit)
			},
		}
	}
	return []scenario{
		managed("managed", "", batchv1.AllowConcurrent, defaultHistoryLimit),
		managed("managed-forbid", ", Forbid", batchv1.ForbidConcurrent, defaultHistoryLimit),
		managed("managed-no-history", ", history limit 0", batchv1.AllowConcurrent, 0),
	}
}

// setUpManaged starts Drover next to the built-in controllers, and runs a Job with each. The side manageAll has only Drover.
func (c *cluster) setUpManaged(ctx context.Context) (err error) {
	if c.side == manageAll {
		return c.setUpJobs(ctx)
	}
	if err := c.startSimulated(ctx, 1); err != nil {
		return err
	}
	args := append(builtInArgs(), "--kubeconfig="+c.kubeconfig(), "--leader-elect=false")
	if c.builtIn, err = startProcess(c.controllerEnv(), c.builtInBinary(), args...); err != nil {
		return err
	}
	if err := c.startController("--manage=marked", "--controllers=job,cronjob"); err != nil {
		return err
	}
	marked := jobSpec(0)
	marked.ManagedBy = new(job.MarkedManager)
	return errors.Join(c.runJobs(ctx, otherNamespace, marked, uniqueName()), c.runJobs(ctx, otherNamespace, jobSpec(0), uniqueName()))
}

// adoptedCronJobs runs every-minute CronJobs. It ends when the last runs are complete and pruned, or when their minute is over.
func (c *cluster) adoptedCronJobs(ctx context.Context, policy batchv1.ConcurrencyPolicy, historyLimit int32) ([]metric, error) {
	var template batchv1.CronJob
	template.Spec.ConcurrencyPolicy, template.Spec.SuccessfulJobsHistoryLimit = policy, &historyLimit
	template.Spec.JobTemplate.Spec = jobSpec(0)
	if c.side != manageAll {
		template.Annotations = map[string]string{spec.AnnotationScheduledBy: "drover"}
		template.Spec.Suspend, template.Spec.JobTemplate.Spec.ManagedBy = new(true), new(job.MarkedManager)
	}
	first, minutes, err := c.scheduleEveryMinute(ctx, c.managedCronJobs, c.managedMinutes, &template)
	if err != nil {
		return nil, err
	}
	jobs := slices.Concat(minutes...)
	allowed := c.managedCronJobs * min(int(historyLimit), c.managedMinutes)
	sleep(ctx, time.Until(first.Add(-5*time.Second))) // leaves time to read the API server's counters
	builtInCPU := c.builtIn.cpuMillis()
	cost, err := c.measureLoad(ctx, len(jobs), "run", func() error { return c.awaitPruned(ctx, first, minutes, allowed) })
	if err != nil {
		return nil, err
	}
	finished, pods := c.leftInLoadNamespace()
	builtInCPU = c.builtIn.cpuMillis() - builtInCPU
	confused, err := c.countEventsWithReason(ctx, "FailedDelete", "MissingJob")
	if err != nil {
		return nil, err
	}
	withoutSuccess, _ := c.seen.successes(jobs)
	metrics := []metric{
		c.missedRuns(jobs),
		{"Runs without a pod that succeeded", float64(withoutSuccess), atMost(0)},
		{"Doubled runs", float64(c.seen.doubled(jobs)), atMost(0)},
		{"Scheduled time to pod, p99 (s)", quantile(c.seen.delays(submitted, podCreated, jobs...), 0.99), ratioAtMost(1.2)},
		{"Scheduled time to Complete, p99 (s)", quantile(c.seen.delays(submitted, statusComplete, jobs...), 0.99), nil},
		{"Finished Jobs left", float64(finished), atMost(float64(allowed))},
		{"Pods left", float64(pods), atMost(float64(allowed))},
		{"Events FailedDelete and MissingJob", float64(confused), atMost(0)}, // signs of two controllers that prune the same Jobs
	}
	if c.builtIn != nil {
		metrics = append(metrics, metric{"Built-in controllers' CPU per run (ms)", builtInCPU / float64(len(jobs)), nil})
	}
	return append(metrics, cost[1:]...), nil // the schedule sets the rate
}

func (c *cluster) countEventsWithReason(ctx context.Context, reasons ...string) (n int, err error) {
	for _, reason := range reasons {
		list, err := c.client.CoreV1().Events(loadNamespace).List(ctx, metav1.ListOptions{FieldSelector: "reason=" + reason})
		if err != nil {
			return 0, err
		}
		n += len(list.Items)
	}
	return n, nil
}

// awaitPruned waits in each minute until its Jobs are complete and at most allowed are left, or the minute is over.
func (c *cluster) awaitPruned(ctx context.Context, first time.Time, minutes [][]string, allowed int) error {
	for i, jobs := range minutes {
		complete, end := c.seen.reached(statusComplete, jobs...), first.Add(time.Duration(i+1)*time.Minute)
		var finished, pods int
		err := c.await(ctx, "the Jobs to complete", func() bool {
			sleep(ctx, min(250*time.Millisecond, time.Until(end))) // counting takes CPU time from the sides
			done := complete()
			finished, pods = c.leftInLoadNamespace()
			return done && max(finished, pods) <= allowed || time.Now().After(end)
		})
		if err != nil {
			return err
		}
		fmt.Fprintf(os.Stderr, "  minute %d: pod p99 %s s, %d finished Jobs and %d pods left\n",
			i+1, formatValue(quantile(c.seen.delays(submitted, podCreated, jobs...), 0.99)), finished, pods)
	}
	return nil
}
