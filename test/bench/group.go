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
	"k8s.io/apimachinery/pkg/types"

	"github.com/drover-dev/drover/internal/core/pipeline"
)

// largeGroup fills a concurrency group behind one running Job, restarts the controller, and then lets the members run one by one.
func (c *cluster) largeGroup(ctx context.Context) ([]metric, error) {
	emptyStart, err := c.cpuWhenIdle(ctx) // a start and one Job, like the restart
	if err != nil {
		return nil, err
	}
	if err := c.createMembers(ctx, time.Hour, "holder"); err != nil {
		return nil, err
	}
	if err := c.await(ctx, "the first member to run", c.seen.reached(statusReady, "holder")); err != nil {
		return nil, err
	}
	members, n := numbered("member", c.members), float64(c.members)
	whileFilling, err := c.probeDuring(ctx, func() error {
		if err := c.createMembers(ctx, 0, members...); err != nil {
			return err
		}
		return c.await(ctx, "the members to wait", c.seen.reached(statusWaiting, members...))
	})
	if err != nil {
		return nil, err
	}

	c.stopController()
	unrelated := uniqueName()
	if err := errors.Join(c.createJobs(ctx, otherNamespace, jobSpec(0), unrelated), c.startJobController()); err != nil {
		return nil, err
	}
	if err := c.await(ctx, "the unrelated Job", c.seen.reached(statusComplete, unrelated)); err != nil {
		return nil, err
	}
	restart, err := c.cpuWhenIdle(ctx)
	if err != nil {
		return nil, err
	}
	fmt.Fprintf(os.Stderr, "  a start took %.0f ms of CPU with the group, and %.0f ms without; draining\n", restart, emptyStart)

	c.beginLoad(ctx)
	whileDraining, err := c.probeDuring(ctx, func() error {
		if err := c.finishPods(ctx); err != nil {
			return err
		}
		for fifth := 1; fifth <= 5; fifth++ { // members run roughly in the order of their creation
			done := members[:len(members)*fifth/5]
			if err := c.await(ctx, "the members to complete", c.seen.reached(statusComplete, done...)); err != nil {
				return err
			}
			fmt.Fprintf(os.Stderr, "  %d members complete after %.0f s\n", len(done), time.Since(c.loadStart).Seconds())
		}
		return c.await(ctx, "their pods", c.seen.reached(podSucceeded, members...)) // that watch can be behind
	})
	drain := c.costOfLoad()
	return []metric{
		{"Members that started before the previous one had finished", float64(c.seen.overlaps(append(members, "holder"))), atMost(0)},
		{"Restart: controller CPU per member (ms)", max(0, restart-emptyStart) / n, nil},
		{"Drain: controller CPU per member (ms)", drain.controllerMillis / n, nil},
		{"Drain: API server CPU per member (ms)", drain.serverMillis / n, nil},
		{"Drain: members per second", n / drain.seconds, nil},
		{"Other namespace: restart to pod (s)", c.seen.delays(submitted, podCreated, unrelated)[0], nil},
		{"Other namespace: Job to pod while the group fills, max (s)", whileFilling, atMost(1)},
		{"Other namespace: Job to pod while it drains, max (s)", whileDraining, atMost(1)},
		c.peakMemory(),
	}, err
}

func (c *cluster) createMembers(ctx context.Context, runtime time.Duration, names ...string) error {
	return forEach(names, func(name string) error {
		_, err := c.client.BatchV1().Jobs(loadNamespace).Create(ctx, &batchv1.Job{
			ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: map[string]string{pipeline.GroupAnnotation: "one-at-a-time"}},
			Spec:       jobSpec(runtime),
		}, metav1.CreateOptions{})
		return err
	})
}

// finishPods reports the pods of the load namespace as succeeded.
func (c *cluster) finishPods(ctx context.Context) error {
	pods := c.client.CoreV1().Pods(loadNamespace)
	list, err := pods.List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	patch := []byte(`{"status":{"phase":"Succeeded","conditions":[{"type":"Ready","status":"False"}]}}`)
	for _, p := range list.Items {
		if _, err := pods.Patch(ctx, p.Name, types.StrategicMergePatchType, patch, metav1.PatchOptions{}, "status"); err != nil {
			return err
		}
	}
	return nil
}

// cpuWhenIdle returns the controller's CPU time once it has all but stopped growing. A sync that writes nothing shows in no watch.
func (c *cluster) cpuWhenIdle(ctx context.Context) (millis float64, err error) {
	err = c.await(ctx, "the controller to be idle", func() bool {
		before := c.controller.cpuMillis()
		sleep(ctx, time.Second)
		millis = c.controller.cpuMillis()
		return millis-before <= 10
	})
	return millis, err
}

// probeDuring creates a Job in the other namespace every second until load returns. It returns their longest wait for a pod.
func (c *cluster) probeDuring(ctx context.Context, load func() error) (seconds float64, err error) {
	done := make(chan error, 1)
	go func() { done <- load() }()
	var jobs []string
	for {
		job := uniqueName()
		jobs = append(jobs, job)
		if err := c.createJobs(ctx, otherNamespace, jobSpec(0), job); err != nil {
			return 0, errors.Join(err, <-done)
		}
		select {
		case <-time.After(time.Second):
		case err := <-done:
			err = errors.Join(err, c.await(ctx, "the unrelated Jobs", c.seen.reached(podCreated, jobs...)))
			return slices.Max(c.seen.delays(submitted, podCreated, jobs...)), err
		}
	}
}
