// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"strconv"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/tools/cache"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/kubeclient/volcano/client"
	"github.com/drover-dev/drover/test/bench/usage"
)

// runShort has the controller with that process id, which may be anybody's, run single-pod Jobs of one kind on the API server of
// b.kubeconfig. It prints how many it gets done a second, and its CPU time for each in ms.
func (b *bench) runShort(ctx context.Context, plain bool, pid int) error {
	if err := b.connect(); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	end, err := b.finishPods(ctx)
	if err != nil {
		return err
	}
	defer end()
	done := make(chan struct{}, b.short)
	var followed cache.SharedIndexInformer
	if plain {
		followed = informers.NewSharedInformerFactoryWithOptions(b.kube, 0, informers.WithNamespace(namespace)).Batch().V1().Jobs().Informer()
	} else {
		followed = client.NewInformer(b.kinds.Jobs(namespace), &batch.Job{}, 0, cache.Indexers{})
	}
	_, err = followed.AddEventHandler(cache.ResourceEventHandlerFuncs{UpdateFunc: func(before, after any) {
		if !isDone(before) && isDone(after) {
			done <- struct{}{}
		}
	}})
	if err != nil {
		return fmt.Errorf("following Jobs: %w", err)
	}
	go followed.RunWithContext(ctx)
	if !cache.WaitForCacheSync(ctx.Done(), followed.HasSynced) {
		return ctx.Err()
	}
	begin, used := time.Now(), usage.CPU(pid)
	prefix := "short-" + strconv.FormatInt(begin.UnixNano(), 36) + "-"
	if err := inParallel(b.short, func(i int) error { return b.makeShort(ctx, prefix+strconv.Itoa(i), plain) }); err != nil {
		return fmt.Errorf("creating Jobs: %w", err)
	}
	for range b.short {
		select {
		case <-done:
		case <-time.After(limit):
			return fmt.Errorf("a Job has not ended in %v", limit)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	fmt.Printf("%.1f %.2f\n", float64(b.short)/time.Since(begin).Seconds(), (usage.CPU(pid)-used).Seconds()*1000/float64(b.short))
	return nil
}

func isDone(o any) bool {
	if j, ok := o.(*batch.Job); ok {
		return j.Status.State.Phase == batch.Completed
	}
	return o.(*batchv1.Job).Status.CompletionTime != nil
}

func (b *bench) makeShort(ctx context.Context, name string, plain bool) (err error) {
	spec := onNode()
	spec.Containers[0].Resources = corev1.ResourceRequirements{}
	template := corev1.PodTemplateSpec{Spec: spec}
	if plain {
		_, err = b.kube.BatchV1().Jobs(namespace).Create(ctx, &batchv1.Job{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: batchv1.JobSpec{Template: template}}, metav1.CreateOptions{})
		return err
	}
	_, err = b.kinds.Jobs(namespace).Create(ctx, &batch.Job{
		TypeMeta:   metav1.TypeMeta{APIVersion: batch.GroupVersion.String(), Kind: "Job"},
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: batch.JobSpec{
			Queue: "default", MinAvailable: 1, SchedulerName: corev1.DefaultSchedulerName, Tasks: []batch.TaskSpec{{Name: "main", Replicas: 1, Template: template}},
		},
	}, metav1.CreateOptions{})
	return err
}
