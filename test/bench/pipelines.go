// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/core/pipeline"
)

// pipelineSteps is the length of a pipeline. Each step waits for the previous one.
const pipelineSteps = 5

// pipelineScenarios run pipelines of Jobs and of CronJobs: one on an idle cluster, n at once, and ten times as many.
func pipelineScenarios(n int) (all []scenario) {
	for _, kind := range []struct {
		name, objects string
		run           func(*cluster, context.Context, int) ([]metric, error)
	}{{"job-pipeline", "Jobs", (*cluster).jobPipelines}, {"cron-pipeline", "CronJobs", (*cluster).cronPipelines}} {
		for _, size := range []struct {
			suffix string
			count  int
		}{{"", 1}, {"s", n}, {"s-x10", 10 * n}} {
			all = append(all, scenario{
				name: kind.name + size.suffix, workload: fmt.Sprintf("%d × %d chained %s", size.count, pipelineSteps, kind.objects),
				sides: []string{drover}, setUp: (*cluster).setUpJobs,
				run: func(c *cluster, ctx context.Context) ([]metric, error) { return kind.run(c, ctx, size.count) },
			})
		}
	}
	return all
}

// pipelineStep is one Job or CronJob. upstream is "" for a first step.
type pipelineStep struct{ name, upstream string }

// chains returns the first and the later steps of n pipelines.
func chains(n int) (first, later []pipelineStep) {
	for _, name := range numbered("pipeline", n) {
		steps := numbered(name, pipelineSteps)
		first = append(first, pipelineStep{name: steps[0]})
		for i := 1; i < len(steps); i++ {
			later = append(later, pipelineStep{steps[i], steps[i-1]})
		}
	}
	return first, later
}

func (s pipelineStep) meta(kind string) metav1.ObjectMeta {
	m := metav1.ObjectMeta{Name: s.name}
	if s.upstream != "" {
		m.Annotations = map[string]string{pipeline.AfterAnnotation: kind + "/" + s.upstream}
	}
	return m
}

// pipelinePodRuntime is long enough for a step's first writes to be over when it completes.
const pipelinePodRuntime = 500 * time.Millisecond

func (c *cluster) jobPipelines(ctx context.Context, n int) ([]metric, error) {
	first, later := chains(n)
	create := func(s pipelineStep) error {
		j := &batchv1.Job{ObjectMeta: s.meta("job"), Spec: jobSpec(pipelinePodRuntime)}
		_, err := c.client.BatchV1().Jobs(loadNamespace).Create(ctx, j, metav1.CreateOptions{})
		return err
	}
	return c.measurePipelines(ctx, n, later, func(step string) string { return step }, func() error {
		return errors.Join(forEach(later, create), forEach(first, create))
	})
}

func (c *cluster) cronPipelines(ctx context.Context, n int) ([]metric, error) {
	first, later := chains(n)
	at := time.Now().Add(2*time.Second + time.Duration(n*pipelineSteps)*setupPerCronJob).Truncate(time.Minute).Add(time.Minute).UTC()
	err := forEach(append(first, later...), func(s pipelineStep) error {
		_, err := c.client.BatchV1().CronJobs(loadNamespace).Create(ctx, &batchv1.CronJob{
			ObjectMeta: s.meta("cronjob"),
			Spec: batchv1.CronJobSpec{
				Schedule: at.Format("4 15 * * *"), TimeZone: new("Etc/UTC"), JobTemplate: batchv1.JobTemplateSpec{Spec: jobSpec(pipelinePodRuntime)},
			},
		}, metav1.CreateOptions{})
		return err
	})
	if err != nil {
		return nil, err
	}
	if time.Now().After(at) {
		return nil, errors.New("the CronJobs were not created before their scheduled time; use an idle machine")
	}
	sleep(ctx, time.Until(at)-100*time.Millisecond) // the measurement includes the first writes
	return c.measurePipelines(ctx, n, later, func(step string) string { return scheduledJob(step, at) }, func() error { return nil })
}

// measurePipelines calls begin and waits for the later steps, whose Jobs jobOf names.
func (c *cluster) measurePipelines(ctx context.Context, n int, later []pipelineStep, jobOf func(string) string, begin func() error) ([]metric, error) {
	var jobs []string
	for _, s := range later {
		jobs = append(jobs, jobOf(s.name))
	}
	metrics, err := c.measureLoad(ctx, n*pipelineSteps, "run", func() error {
		if err := begin(); err != nil {
			return err
		}
		return c.await(ctx, "the pipelines to complete", c.seen.reached(statusComplete, jobs...))
	})
	if err != nil {
		return nil, err
	}
	c.seen.mu.Lock()
	defer c.seen.mu.Unlock()
	var delays []float64
	for _, s := range later {
		delays = append(delays, max(0, c.seen.times[podCreated][jobOf(s.name)].Sub(c.seen.times[statusComplete][jobOf(s.upstream)]).Seconds()))
	}
	if n == 1 {
		return []metric{{"Upstream Complete to downstream pod, max (s)", quantile(delays, 1), atMost(0.1)}}, nil
	}
	return append(metrics, metric{"Upstream Complete to downstream pod, p50 (s)", quantile(delays, 0.5), nil}), nil
}
