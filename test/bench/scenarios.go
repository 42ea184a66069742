// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/test/bench/usage"
)

// scenario is one workload. run is called with a controller that has already completed one Job.
type scenario struct {
	name, workload string
	run            func(*cluster, context.Context) ([]metric, error)
	reuseCluster   bool // all runs share one API server; otherwise each gets a new one
}

func scenarios(o *options) []scenario {
	return []scenario{
		{"webhook-jobs", fmt.Sprintf("%d Jobs behind a %v pod webhook", o.stuck, o.webhookDelay), (*cluster).stuckJobs, false},
		{"webhook-cronjobs", fmt.Sprintf("%d CronJobs behind a %v Job webhook", o.stuck, o.webhookDelay), (*cluster).stuckCronJobs, false},
		{"jobs", fmt.Sprintf("%d Jobs whose pods run %v", o.jobs, o.podRuntime), (*cluster).manyJobs, false},
		{"idle", "One Job on an idle cluster", (*cluster).idleJob, true},
		{"indexed", fmt.Sprintf("One Indexed Job of %d pods", o.indexedPods), (*cluster).indexedJob, false},
		{"cron", fmt.Sprintf("%d every-minute CronJobs for %d min", o.cronJobs, o.minutes), (*cluster).manyCronJobs, false},
		{"cron-suspended", fmt.Sprintf("%d every-minute CronJobs with suspended Jobs for %d min", o.suspendedCronJobs, o.minutes), (*cluster).manySuspended, false},
		{"restart", fmt.Sprintf("Restart with %d finished Jobs and their pods", o.finishedJobs), (*cluster).restart, true},
	}
}

func scenarioNames() string {
	var names []string
	for _, s := range scenarios(&options{}) {
		names = append(names, s.name)
	}
	return strings.Join(names, ",")
}

func (c *cluster) manyJobs(ctx context.Context) ([]metric, error) {
	jobs := numbered("job", c.jobs)
	c.beginLoad(ctx)
	err := c.runJobs(ctx, loadNamespace, jobSpec(c.podRuntime), jobs...)
	used, n := c.costOfLoad(), float64(c.jobs)
	return []metric{
		{"Pod created to Job status, p99 (s)", quantile(c.seen.delays(podCreated, statusStarted, jobs...), 0.99), atMost(1)},
		{"Pod ready to Job status, p99 (s)", quantile(c.seen.delays(podReady, statusReady, jobs...), 0.99), nil},
		{"Pod succeeded to Job Complete, p99 (s)", quantile(c.seen.delays(podSucceeded, statusComplete, jobs...), 0.99), nil},
		{"Jobs per second", n / used.seconds, ratioAtLeast(1.2)},
		{"Controller CPU per Job (ms)", used.controllerMillis / n, ratioAtMost(0.7)},
		{"API server CPU per Job (ms)", used.serverMillis / n, nil},
		c.peakMemory(ratioAtMost(0.65)),
	}, err
}

func (c *cluster) indexedJob(ctx context.Context) ([]metric, error) {
	spec := jobSpec(0)
	spec.CompletionMode, spec.Completions = new(batchv1.IndexedCompletion), new(int32(c.indexedPods))
	spec.Parallelism = new(int32(min(c.indexedPods, 2000)))
	c.beginLoad(ctx)
	err := c.runJobs(ctx, loadNamespace, spec, "indexed")
	used, n := c.costOfLoad(), float64(c.indexedPods)
	return []metric{
		{"Pods per second", n / used.seconds, nil},
		{"Controller CPU per pod (ms)", used.controllerMillis / n, nil},
		c.peakMemory(nil),
	}, err
}

func (c *cluster) idleJob(ctx context.Context) (_ []metric, err error) {
	c.beginLoad(ctx)
	seconds := make([]float64, c.idleJobs)
	for i := range seconds {
		if seconds[i], err = c.runOneJob(ctx); err != nil {
			return nil, err
		}
	}
	return []metric{{"Create to Complete, p50 (s)", quantile(seconds, 0.5), ratioAtMost(0.05)}, c.peakMemory(nil)}, nil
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
	if err := c.startController(); err != nil {
		return nil, err
	}
	c.beginLoad(ctx)
	err := c.await(ctx, "the new Job", c.seen.reached(statusComplete, job))
	return []metric{{"Time to the first new pod (s)", c.seen.delays(submitted, podCreated, job)[0], ratioAtMost(1)}, c.peakMemory(nil)}, err
}

func (c *cluster) peakMemory(t *target) metric {
	return metric{"Controller peak memory (MiB)", usage.PeakResident(c.controllerProcess.cmd.Process.Pid), t}
}

// cost is the wall time and CPU time of a workload.
type cost struct{ seconds, controllerMillis, serverMillis float64 }

// beginLoad starts the profiles and the period that costOfLoad covers.
func (c *cluster) beginLoad(ctx context.Context) {
	c.startProfiles(ctx)
	c.loadStart, c.controllerCPU, c.serverCPU = time.Now(), c.controllerProcess.cpuMillis(), c.serverProcess.cpuMillis()
}

func (c *cluster) costOfLoad() cost {
	return cost{time.Since(c.loadStart).Seconds(), c.controllerProcess.cpuMillis() - c.controllerCPU, c.serverProcess.cpuMillis() - c.serverCPU}
}

func (p *process) cpuMillis() float64 { return float64(usage.CPU(p.cmd.Process.Pid).Milliseconds()) }

// runJobs creates Jobs and waits until they are complete.
func (c *cluster) runJobs(ctx context.Context, namespace string, spec batchv1.JobSpec, names ...string) error {
	if err := c.createJobs(ctx, namespace, spec, names...); err != nil {
		return err
	}
	return c.await(ctx, "Jobs to complete", c.seen.reached(statusComplete, names...))
}

func (c *cluster) runOneJob(ctx context.Context) (seconds float64, err error) {
	job := uniqueName()
	err = c.runJobs(ctx, otherNamespace, jobSpec(0), job)
	return c.seen.delays(submitted, statusComplete, job)[0], err
}

func (c *cluster) createJobs(ctx context.Context, namespace string, spec batchv1.JobSpec, names ...string) error {
	return forEach(names, func(name string) error {
		c.seen.record(name, submitted, time.Now())
		_, err := c.client.BatchV1().Jobs(namespace).Create(ctx, &batchv1.Job{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: spec}, metav1.CreateOptions{})
		return err
	})
}

func jobSpec(runtime time.Duration) batchv1.JobSpec {
	return batchv1.JobSpec{Template: corev1.PodTemplateSpec{
		ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{runtimeAnnotation: runtime.String()}},
		Spec: corev1.PodSpec{
			NodeName: nodeName, RestartPolicy: corev1.RestartPolicyNever, AutomountServiceAccountToken: new(false),
			Containers: []corev1.Container{{Name: "main", Image: "bench", Command: []string{"true"}}},
		},
	}}
}

// clients is the number of concurrent requests that submit a workload.
const clients = 16

func forEach(names []string, f func(name string) error) error {
	var group errgroup.Group
	group.SetLimit(clients)
	for _, name := range names {
		group.Go(func() error { return f(name) })
	}
	return group.Wait()
}

func numbered(prefix string, n int) []string {
	names := make([]string, n)
	for i := range names {
		names[i] = fmt.Sprint(prefix, "-", i)
	}
	return names
}

func uniqueName() string { return fmt.Sprint("single-", time.Now().UnixNano()) }
