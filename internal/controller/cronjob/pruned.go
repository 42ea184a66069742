// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"context"
	"fmt"
	"log/slog"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"

	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/cronjob"
	"github.com/drover-dev/drover/internal/core/job"
	"github.com/drover-dev/drover/internal/core/podstate"
	"github.com/drover-dev/drover/internal/core/run"
	"github.com/drover-dev/drover/internal/kubeclient/limiter"
)

// prunedJobs deletes the Jobs that were taken from the built-in controller; see run.IsPruned. The mark is on the Job, so a deletion
// survives a restart, and the release of its CronJob. It has its own queue, so that no start waits for the pods of a large Job.
type prunedJobs struct {
	client  kubernetes.Interface
	jobs    cache.Store
	pods    cache.Indexer // of Drover's Job controller; nil if that is off
	queue   reconcile.Queue
	deleted func(*batchv1.Job)
	log     *slog.Logger
}

// watchPruned sets up c.pruned.
func (c *Controller[C, J]) watchPruned(client kubernetes.Interface, caches *informers.KubeCaches) error {
	c.pruned = &prunedJobs{
		client: client, jobs: c.jobs, queue: reconcile.NewFairQueue("cronjob_pruned", defaultWorkers, c.clock), log: c.log,
		deleted: func(j *batchv1.Job) {
			owner := run.OwnerOf(j)
			if cron, exists := c.cached(j.Namespace + "/" + owner.Name); exists && cron.GetUID() == owner.UID {
				c.reportDeleted(cron, j.Name)
			}
		},
	}
	if !c.cfg.BuiltInTTL {
		c.pruned.pods = caches.Pods().GetIndexer()
	}
	if _, err := caches.Jobs().AddEventHandler(c.pruned.handler()); err != nil {
		return fmt.Errorf("watching pruned Jobs: %w", err)
	}
	return nil
}

func (c *Controller[C, J]) reportDeleted(cron C, name string) {
	e := cronjob.DeletedEvent(name)
	c.events.Event(cron, e.Type, e.Reason, e.Message)
}

func (p *prunedJobs) handler() cache.ResourceEventHandler {
	enqueue := func(j *batchv1.Job) {
		if awaitsDeletion(j) {
			p.queue.AddAfter(reconcile.KeyOf(j), cronjob.DeletionDelay)
		}
	}
	return reconcile.HandlerOf(enqueue, func(before, after *batchv1.Job) {
		if !awaitsDeletion(before) {
			enqueue(after)
		}
	}, func(*batchv1.Job) {})
}

// awaitsDeletion does not trust the mark on a running Job, because users can set it.
func awaitsDeletion(j *batchv1.Job) bool {
	return run.IsPruned(j) && job.Finished(j) != nil && j.DeletionTimestamp == nil
}

func (p *prunedJobs) sync(ctx context.Context, key string) error {
	item, _, _ := p.jobs.GetByKey(key) // fails only for malformed keys
	j, exists := item.(*batchv1.Job)
	if !exists || !awaitsDeletion(j) {
		return nil
	}
	p.deletePods(ctx, j)
	switch err := (cronClient{client: p.client}).DeleteJobWithPods(ctx, j.Namespace, j.Name, j.UID); {
	case err == nil:
		p.deleted(j)
	case !reconcile.IsGone(err):
		return fmt.Errorf("deleting the pruned Job: %w", err)
	}
	return nil
}

// deletePods relieves the garbage collector, which has a rate limit too and needs up to three requests for each pod. That leaves it the
// pods that it would treat differently, and those whose deletion fails. It keeps up with the built-in Job controller in any case.
func (p *prunedJobs) deletePods(ctx context.Context, j *batchv1.Job) {
	if p.pods == nil || len(j.Finalizers) > 0 { // a finalizer keeps the pods too
		return
	}
	items, _ := p.pods.ByIndex(informers.PodsOfJob, string(j.UID)) // fails only for an unknown index
	pods := slices.DeleteFunc(reconcile.Typed[*corev1.Pod](items), func(pod *corev1.Pod) bool {
		return pod.Namespace != j.Namespace || len(pod.OwnerReferences) > 1 || !podstate.IsFinished(pod) || pod.DeletionTimestamp != nil
	})
	limiter.Each(ctx, limiter.Cleanup, len(pods), func(i int) {
		options := metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &pods[i].UID}}
		if err := p.client.CoreV1().Pods(j.Namespace).Delete(ctx, pods[i].Name, options); err != nil && !reconcile.IsGone(err) {
			p.log.Debug("Pod left to the garbage collector", "pod", reconcile.KeyOf(pods[i]), "err", err)
		}
	})
}
