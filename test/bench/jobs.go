// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
)

func (c *cluster) startJobController() error {
	return c.startController("--manage=all", "--controllers=job,cronjob")
}

// setUpJobs starts the side's Job and CronJob controllers, and runs one Job to show that they are ready.
func (c *cluster) setUpJobs(ctx context.Context) error { return c.setUpJobsOn(ctx, 1) }

func (c *cluster) setUpJobsOn(ctx context.Context, nodes int) error {
	if c.server == nil {
		if err := c.startSimulated(ctx, nodes); err != nil || c.side == floor {
			return err
		}
	}
	if err := c.startJobController(); err != nil {
		return err
	}
	return c.runJobs(ctx, otherNamespace, jobSpec(0), uniqueName())
}

func (c *cluster) manyJobs(ctx context.Context) ([]metric, error) {
	jobs := numbered("job", c.jobs)
	c.beginLoad(ctx)
	err := c.runJobs(ctx, loadNamespace, jobSpec(c.podRuntime), jobs...)
	used, n := c.costOfLoad(), float64(c.jobs)
	return []metric{
		{"Pod created to Job status, p99 (s)", quantile(c.seen.delays(podCreated, statusStarted, jobs...), 0.99), atMost(1)},
		{"Pod ready to Job status, p99 (s)", quantile(c.seen.delays(podReady, statusReady, jobs...), 0.99), ratioAtMost(1)},
		{"Pod succeeded to Job Complete, p99 (s)", quantile(c.seen.delays(podSucceeded, statusComplete, jobs...), 0.99), ratioAtMost(1)},
		{"Jobs per second", n / used.seconds, ratioAtLeast(1.2)},
		{"Controller CPU per Job (ms)", used.controllerMillis / n, ratioAtMost(0.7)},
		{"API server CPU per Job (ms)", used.serverMillis / n, nil},
		c.peakMemory(),
	}, err
}

func (c *cluster) indexedJob(ctx context.Context) ([]metric, error) {
	spec := jobSpec(0)
	spec.CompletionMode, spec.Completions = new(batchv1.IndexedCompletion), new(int32(c.indexedPods))
	spec.Parallelism = new(int32(min(c.indexedPods, 2000)))
	metrics, err := c.measureLoad(ctx, c.indexedPods, "pod", func() error {
		if err := c.runJobs(ctx, loadNamespace, spec, "indexed"); err != nil {
			return err
		}
		// A side that removes finalizers after it has reported completion must not look cheaper.
		tracked := func(o any) bool { return len(o.(*corev1.Pod).Finalizers) > 0 }
		return c.await(ctx, "the finalizers to be removed", func() bool { return !slices.ContainsFunc(c.podStore.List(), tracked) })
	})
	none, several := c.seen.successes(indexKeys(c.indexedPods))
	return append(metrics, metric{"Indexes that did not succeed exactly once", float64(none + several), atMost(0)}), err
}

func (c *cluster) idleJob(ctx context.Context) ([]metric, error) {
	c.beginLoad(ctx)
	seconds, err := c.runSingly(ctx, c.singleJobs, jobSpec(0))
	return []metric{{"Create to Complete, p50 (s)", quantile(seconds, 0.5), ratioAtMost(0.05)}, c.peakMemory()}, err
}

// restart measures from the start of the process to the pod of a Job that was submitted while it was down.
func (c *cluster) restart(ctx context.Context) ([]metric, error) {
	if jobs := numbered("finished", c.finishedJobs); !c.seen.reached(statusComplete, jobs...)() {
		if err := c.runJobs(ctx, loadNamespace, jobSpec(0), jobs...); err != nil {
			return nil, err
		}
		sleep(ctx, 2*time.Second) // for the last finalizers
	}
	c.stopController()
	job := uniqueName()
	if err := c.createJobs(ctx, loadNamespace, jobSpec(0), job); err != nil {
		return nil, err
	}
	if err := c.startJobController(); err != nil {
		return nil, err
	}
	c.beginLoad(ctx)
	err := c.await(ctx, "the new Job", c.seen.reached(statusComplete, job))
	return []metric{{"Time to the first new pod (s)", c.seen.delays(submitted, podCreated, job)[0], nil}, c.peakMemory()}, err
}
