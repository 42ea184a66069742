// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	schedulingv1beta1 "k8s.io/api/scheduling/v1beta1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/kubeclient/volcano/client"
)

var oneCPU = corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("1")}

// setUpVolcano starts the side's Volcano controllers in a --gang mode, and waits until they have opened the default queue.
func (c *cluster) setUpVolcano(ctx context.Context, gang string) error {
	if err := c.startSimulated(ctx, c.nodes); err != nil || c.side == scheduler {
		return err
	}
	if err := c.startController("--gang="+gang, "--install-crds", "--controllers=job,vcjob,queue,podgroup"); err != nil {
		return err
	}
	return c.await(ctx, "the default queue", func() bool {
		q, err := c.volcano.Queues().Get(ctx, batch.DefaultQueue, metav1.GetOptions{})
		return err == nil && q.Status.State != ""
	})
}

func (c *cluster) manyVolcanoJobs(ctx context.Context) ([]metric, error) {
	template := jobSpec(c.podRuntime).Template
	template.Spec.Containers[0].Resources.Requests = oneCPU
	return c.runVolcanoJobs(ctx, c.vcjobs, "Job", numbered("job", c.vcjobs), batch.TaskSpec{Name: "main", Replicas: 1, Template: template})
}

// largeVolcanoJob has as many pods as scenario indexed, in four tasks.
func (c *cluster) largeVolcanoJob(ctx context.Context) ([]metric, error) {
	var tasks []batch.TaskSpec
	for i, name := range numbered("task", 4) {
		tasks = append(tasks, batch.TaskSpec{Name: name, Replicas: int32((c.vcjobPods + i) / 4), Template: jobSpec(0).Template})
	}
	return c.runVolcanoJobs(ctx, c.vcjobPods, "pod", []string{"large"}, tasks...)
}

// runVolcanoJobs measures from the first create until all Jobs are Completed.
func (c *cluster) runVolcanoJobs(ctx context.Context, n int, unit string, names []string, tasks ...batch.TaskSpec) ([]metric, error) {
	watchCtx, stopWatch := context.WithCancel(ctx)
	defer stopWatch()
	observe := func(o any) {
		if j := o.(*batch.Job); j.Status.State.Phase == batch.Completed {
			c.seen.record(j.Name, statusComplete, time.Now())
		}
	}
	informer := client.NewInformer(c.volcano.Jobs(loadNamespace), &batch.Job{}, 0, nil)
	if _, err := informer.AddEventHandler(cache.ResourceEventHandlerFuncs{AddFunc: observe, UpdateFunc: func(_, o any) { observe(o) }}); err != nil {
		return nil, err
	}
	go informer.RunWithContext(watchCtx)
	return c.measureLoad(ctx, n, unit, func() error {
		if err := c.createVolcanoJobs(ctx, batch.DefaultQueue, names, tasks...); err != nil {
			return err
		}
		return c.await(ctx, "Volcano Jobs to complete", c.seen.reached(statusComplete, names...))
	})
}

func (c *cluster) createVolcanoJobs(ctx context.Context, queue string, names []string, tasks ...batch.TaskSpec) error {
	spec := batch.JobSpec{Queue: queue, SchedulerName: corev1.DefaultSchedulerName, Tasks: tasks}
	for _, task := range tasks {
		spec.MinAvailable += task.Replicas
	}
	var created atomic.Int64
	return forEach(names, func(name string) error {
		spec := *spec.DeepCopy()
		// Admission lets a Job wait for the node that it names, so the Jobs must not all name the same one.
		node := fmt.Sprint("simulated-", created.Add(1)%int64(c.nodes))
		for i := range spec.Tasks {
			if pod := &spec.Tasks[i].Template.Spec; pod.NodeName != "" {
				pod.NodeName = node
			}
		}
		_, err := c.volcano.Jobs(loadNamespace).Create(ctx, &batch.Job{
			TypeMeta: metav1.TypeMeta{APIVersion: batch.GroupVersion.String(), Kind: "Job"}, ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: spec,
		}, metav1.CreateOptions{})
		return err
	})
}

// gangTask has pods that the scheduler must bind, and that never run.
func (c *cluster) gangTask() batch.TaskSpec {
	pod := jobSpec(0).Template.Spec
	pod.NodeName, pod.NodeSelector, pod.Containers[0].Resources.Requests = "", map[string]string{simulatedLabel: "true"}, oneCPU
	return batch.TaskSpec{Name: "main", Replicas: int32(c.gangSize), Template: corev1.PodTemplateSpec{Spec: pod}}
}

// manyGangs submits all gangs at once, and measures until every pod is bound.
func (c *cluster) manyGangs(ctx context.Context) ([]metric, error) {
	gangs := numbered("gang", c.gangs)
	var pods []string
	for _, gang := range gangs {
		pods = append(pods, numbered(gang+"-main", c.gangSize)...)
	}
	return c.measureLoad(ctx, c.gangs, "gang", func() (err error) {
		if c.side == scheduler {
			err = forEach(gangs, func(name string) error { return c.createNativeGang(ctx, name) })
		} else {
			err = c.createVolcanoJobs(ctx, batch.DefaultQueue, gangs, c.gangTask())
		}
		if err != nil {
			return err
		}
		return c.await(ctx, "the pods to be bound", c.seen.reached(podBound, pods...))
	})
}

// createNativeGang creates a Kubernetes PodGroup and its pods, which gives the rate that the scheduler allows.
func (c *cluster) createNativeGang(ctx context.Context, name string) error {
	group := &schedulingv1beta1.PodGroup{ObjectMeta: metav1.ObjectMeta{Name: name}}
	group.Spec.SchedulingPolicy.Gang = &schedulingv1beta1.GangSchedulingPolicy{MinCount: int32(c.gangSize)}
	_, err := c.client.SchedulingV1beta1().PodGroups(loadNamespace).Create(ctx, group, metav1.CreateOptions{})
	for i := 0; i < c.gangSize && err == nil; i++ {
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint(name, "-main-", i)}, Spec: c.gangTask().Template.Spec}
		pod.Spec.SchedulingGroup = &corev1.PodSchedulingGroup{PodGroupName: &name}
		_, err = c.client.CoreV1().Pods(loadNamespace).Create(ctx, pod, metav1.CreateOptions{})
	}
	return err
}

// gangsInFullQueue measures what gangs cost while they only wait.
func (c *cluster) gangsInFullQueue(ctx context.Context) ([]metric, error) {
	if _, err := c.volcano.Queues().Create(ctx, &scheduling.Queue{
		TypeMeta:   metav1.TypeMeta{APIVersion: scheduling.GroupVersion.String(), Kind: "Queue"},
		ObjectMeta: metav1.ObjectMeta{Name: "full"}, Spec: scheduling.QueueSpec{Weight: 1, Capability: oneCPU},
	}, metav1.CreateOptions{}); err != nil {
		return nil, err
	}
	if err := c.createVolcanoJobs(ctx, "full", numbered("waiting", c.waitingGangs), c.gangTask()); err != nil {
		return nil, err
	}
	err := c.await(ctx, "the PodGroups, and then five quiet seconds", func() bool {
		before := c.controller.cpuMillis()
		groups, err := c.volcano.PodGroups(loadNamespace).List(ctx, metav1.ListOptions{Limit: 1})
		sleep(ctx, 5*time.Second)
		return err == nil && count(groups, len(groups.Items)) >= c.waitingGangs && c.controller.cpuMillis()-before < 250
	})
	c.beginLoad(ctx)
	sleep(ctx, c.idle)
	used := c.costOfLoad()
	return []metric{
		{"Controller CPU (% of one core)", used.controllerMillis / used.seconds / 10, nil},
		{"Controller memory (MiB)", c.controller.residentMiB(), nil},
		{"Server CPU (% of one core)", used.serverMillis / used.seconds / 10, nil},
	}, err
}
