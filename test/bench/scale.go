// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	indexKills       = 20
	indexParallelism = 2000
)

// indexesUnderKills runs one Indexed Job in which 1% of the indexes fail once, and kills the controller at even steps of its progress.
func (c *cluster) indexesUnderKills(ctx context.Context) ([]metric, error) {
	spec := jobSpec(0)
	spec.CompletionMode, spec.BackoffLimitPerIndex = new(batchv1.IndexedCompletion), new(int32(1))
	spec.Completions, spec.Parallelism = new(int32(c.indexes)), new(int32(min(c.indexes/indexKills+1, indexParallelism)))
	indexes := indexKeys(c.indexes)
	begin := time.Now()
	if err := c.createJobs(ctx, loadNamespace, spec, "indexed"); err != nil {
		return nil, err
	}
	for kill := 1; kill <= indexKills; kill++ {
		step := indexes[kill*c.indexes/(indexKills+1)/100*100:][:1] // an index that does not fail
		if err := c.await(ctx, "the Job's progress", func() bool { none, _ := c.seen.successes(step); return none == 0 }); err != nil {
			return nil, err
		}
		c.stopController()
		if err := c.startJobController(); err != nil {
			return nil, err
		}
	}
	if err := c.await(ctx, "the Job to complete", c.seen.reached(statusComplete, "indexed")); err != nil {
		return nil, err
	}
	seconds := time.Since(begin).Seconds()
	j, err := c.client.BatchV1().Jobs(loadNamespace).Get(ctx, "indexed", metav1.GetOptions{})
	if err != nil {
		return nil, err
	}
	none, several := c.seen.successes(indexes)
	miscounted := func(got int32, want int) float64 { return float64(max(int(got)-want, want-int(got))) }
	return []metric{
		{"Indexes that did not succeed exactly once", float64(none + several), atMost(0)},
		{"Pods miscounted in the status", miscounted(j.Status.Succeeded, c.indexes) + miscounted(j.Status.Failed, c.indexes/100), atMost(0)},
		{"Indexes per second", float64(c.indexes) / seconds, nil},
		c.peakMemory(),
	}, nil
}

// indexKeys returns the keys under which the timeline counts the pods of the Job "indexed".
func indexKeys(n int) []string {
	keys := make([]string, n)
	for i := range keys {
		keys[i] = fmt.Sprint("indexed/", i)
	}
	return keys
}

// podsWithoutJobs measures the memory of a restarted controller with and without pods that no Job owns. Half of them have another
// owner, and the others could be adopted.
func (c *cluster) podsWithoutJobs(ctx context.Context) ([]metric, error) {
	before := c.controller.residentMiB()
	c.stopController()
	owner, err := c.client.CoreV1().ConfigMaps(loadNamespace).Create(ctx, &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: "web"}}, metav1.CreateOptions{})
	if err != nil {
		return nil, err
	}
	err = forEach(numbered("web-5d78c9869d", c.otherPods), func(name string) error {
		pod := &corev1.Pod{Spec: jobSpec(0).Template.Spec}
		pod.Name, pod.Labels = name, map[string]string{"app.kubernetes.io/name": "web", "pod-template-hash": "5d78c9869d"}
		pod.Spec.Containers[0].Resources.Requests = oneCPU
		if strings.ContainsAny(name[len(name)-1:], "02468") {
			pod.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(owner, corev1.SchemeGroupVersion.WithKind("ConfigMap"))}
		}
		_, err := c.client.CoreV1().Pods(loadNamespace).Create(ctx, pod, metav1.CreateOptions{})
		return err
	})
	if err := errors.Join(err, c.startJobController()); err != nil {
		return nil, err
	}
	err = c.runJobs(ctx, otherNamespace, jobSpec(0), uniqueName())
	return []metric{{"Resident memory per pod (bytes)", (c.controller.residentMiB() - before) * (1 << 20) / float64(c.otherPods), atMost(1000)}}, err
}

// scheduledPods runs Jobs of equal size whose pods kube-scheduler binds.
func (c *cluster) scheduledPods(ctx context.Context, jobs, pods int) ([]metric, error) {
	spec := jobSpec(0)
	spec.Completions, spec.Parallelism = new(int32(pods)), new(int32(pods))
	spec.Template.Spec.NodeName, spec.Template.Spec.NodeSelector = "", map[string]string{simulatedLabel: "true"}
	metrics, err := c.measureLoad(ctx, jobs*pods, "pod", func() error { return c.runJobs(ctx, loadNamespace, spec, numbered("job", jobs)...) })
	if err != nil {
		return nil, err
	}
	metrics[0].target = ratioAtLeast(1)
	return slices.DeleteFunc(metrics, func(m metric) bool { return strings.HasPrefix(m.name, "Writes per pod:") }), nil
}
