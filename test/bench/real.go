// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
)

// realJobsAtOnce keeps the node below Kubernetes' default limit of 110 pods.
const realJobsAtOnce = 100

// checkRealCluster returns what this machine lacks to run hack/cluster.sh.
func checkRealCluster() error {
	if _, err := exec.LookPath("micromamba"); err != nil || os.Geteuid() != 0 {
		return errors.New("scenario real-jobs needs root and micromamba")
	}
	return nil
}

func (c *cluster) clusterScript(args ...string) *exec.Cmd {
	cmd := exec.Command("hack/cluster.sh", args...)
	cmd.Env = append(os.Environ(), "CLUSTER="+c.dataDir(), "DROVER=none", fmt.Sprint("OWNER=", os.Getpid()),
		"KUBE_CONTROLLER_MANAGER_FLAGS=--controllers=*,-job-controller,-cronjob-controller,-ttl-after-finished-controller")
	return cmd
}

// setUpReal starts a real cluster without its Job controller, and the side's controller outside it.
func (c *cluster) setUpReal(ctx context.Context) error {
	if err := run(c.clusterScript("up")); err != nil {
		return err
	}
	// The one in -bin is newer than this API server, which Kubernetes does not support.
	path, err := c.clusterScript("exec", "sh", "-c", "command -v kube-controller-manager").Output()
	c.realControllerManager = strings.TrimSpace(string(path))
	if err != nil {
		return fmt.Errorf("finding the cluster's kube-controller-manager: %w", err)
	}
	if err := c.connect(ctx); err != nil {
		return err
	}
	if err := c.startJobController(); err != nil {
		return err
	}
	return c.runJobs(ctx, otherNamespace, realJob(), uniqueName())
}

func (c *cluster) stopReal() {
	if c.realControllerManager == "" {
		return
	}
	if err := run(c.clusterScript("down")); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
	}
}

func realJob() batchv1.JobSpec {
	return batchv1.JobSpec{Template: corev1.PodTemplateSpec{Spec: corev1.PodSpec{
		RestartPolicy: corev1.RestartPolicyNever,
		Containers:    []corev1.Container{{Name: "main", Image: "busybox:local", Command: []string{"true"}}},
	}}}
}

// manyRealJobs creates a Job whenever fewer than realJobsAtOnce are unfinished.
func (c *cluster) manyRealJobs(ctx context.Context) ([]metric, error) {
	jobs := numbered("job", c.realJobs)
	var unfinished []string
	hasRoom := func() bool {
		unfinished = slices.DeleteFunc(unfinished, func(job string) bool { return c.seen.reached(statusComplete, job)() })
		return len(unfinished) < realJobsAtOnce
	}
	c.beginLoad(ctx)
	for i, job := range jobs {
		if err := c.await(ctx, "room on the node", hasRoom); err != nil {
			return nil, err
		}
		if err := c.createJobs(ctx, loadNamespace, realJob(), job); err != nil {
			return nil, err
		}
		unfinished = append(unfinished, job)
		if i > 0 && i%realJobsAtOnce == 0 {
			fmt.Fprintf(os.Stderr, "  %s: %d Jobs complete after %.0f s\n", c.side, i+1-len(unfinished), c.costOfLoad().seconds)
		}
	}
	err := c.await(ctx, "Jobs to complete", c.seen.reached(statusComplete, jobs...))
	used, n := c.costOfLoad(), float64(len(jobs))
	return []metric{
		{"Jobs per second", n / used.seconds, nil},
		{"Job created to pod, p99 (s)", quantile(c.seen.delays(submitted, podCreated, jobs...), 0.99), nil},
		{"Pod succeeded to Job Complete, p99 (s)", quantile(c.seen.delays(podSucceeded, statusComplete, jobs...), 0.99), nil},
		{"Controller CPU per Job (ms)", used.controllerMillis / n, nil},
		c.peakMemory(),
	}, err
}
