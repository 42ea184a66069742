// SPDX-License-Identifier: Apache-2.0

package job

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/job"
	"github.com/drover-dev/drover/internal/kubeclient/limiter"
)

// An orphan queue key names one pod, "<namespace>/pod/<name>", or all pods of a finished or deleted Job,
// "<namespace>/job/<UID>".

func podOrphanKey(p metav1.Object) string { return p.GetNamespace() + "/pod/" + p.GetName() }
func jobOrphanKey(j *batchv1.Job) string  { return j.Namespace + "/job/" + string(j.UID) }
func splitOrphanKey(key string) (kind, namespace, value string) {
	namespace, rest, _ := strings.Cut(key, "/")
	kind, value, _ = strings.Cut(rest, "/")
	return kind, namespace, value
}

// syncOrphans removes the tracking finalizer from pods that no Job will count.
func (c *Controller) syncOrphans(ctx context.Context, key string) error {
	kind, namespace, value := splitOrphanKey(key)
	if kind == "pod" {
		o, exists, err := c.pods.GetByKey(namespace + "/" + value)
		if err != nil || !exists {
			return err
		}
		return c.freeOrphan(ctx, o.(*corev1.Pod))
	}
	pods, err := c.pods.ByIndex(informers.PodsOfJob, value)
	if err != nil {
		return fmt.Errorf("reading the pods of a former Job from the cache: %w", err)
	}
	// Each call waits for a permit, and most pods of a large Job need no request.
	pods = slices.DeleteFunc(pods, func(o any) bool { return !job.IsTracked(o.(*corev1.Pod)) })
	limiter.Each(ctx, limiter.Cleanup, len(pods), func(i int) {
		p := pods[i].(*corev1.Pod)
		if c.freeOrphan(ctx, p) != nil {
			c.orphans.AddRateLimited(podOrphanKey(p))
		}
	})
	return nil // failed pods are retried under their own keys
}

// freeOrphan removes the tracking finalizer unless a Job will still count p.
func (c *Controller) freeOrphan(ctx context.Context, p *corev1.Pod) error {
	if !job.IsTracked(p) || c.freed.Has(p.UID, untracked) {
		return nil
	}
	owner := c.controllingJob(p)
	elsewhere := owner == nil && c.cfg.OnlyMarked || owner != nil && c.managedElsewhere(owner)
	if !job.IsOrphan(p, owner, elsewhere) {
		return nil
	}
	if owner == nil {
		if c.willBeAdopted(p) {
			return nil
		}
		if gone, err := c.confirmOwnerDeleted(ctx, p); err != nil || !gone {
			return err
		}
	}
	err := c.api.Untrack(ctx, p.Namespace, job.PodKey{Name: p.Name, UID: p.UID}, p.ResourceVersion)
	if err != nil && !apierrors.IsNotFound(err) {
		return fmt.Errorf("removing the tracking finalizer from orphan pod %s: %w", reconcile.KeyOf(p), err)
	}
	return nil
}

// willBeAdopted reports whether an unfinished Job selects the ownerless pod p.
//
// Differs: upstream removes the finalizer and restores it on adoption, losing a pod that finishes in between.
func (c *Controller) willBeAdopted(p *corev1.Pod) bool {
	return metav1.GetControllerOfNoCopy(p) == nil && slices.ContainsFunc(c.claimants(p), func(j *batchv1.Job) bool {
		return job.Finished(j) == nil && j.DeletionTimestamp == nil && !c.managedElsewhere(j)
	})
}

// errOwnerNotCached means that the Job cache lags behind the pod cache.
var errOwnerNotCached = errors.New("its Job exists and is not in the cache yet")

// confirmOwnerDeleted asks the API server whether p's Job is gone. A Job that is only missing from the cache must still
// be able to count the pod.
//
// Differs: upstream trusts its cache.
func (c *Controller) confirmOwnerDeleted(ctx context.Context, p *corev1.Pod) (bool, error) {
	ref := metav1.GetControllerOfNoCopy(p)
	if ref == nil || c.deleted.IsGone(ref.UID) {
		return true, nil
	}
	j, err := c.api.Job(ctx, p.Namespace, ref.Name)
	switch {
	case apierrors.IsNotFound(err), err == nil && j.UID != ref.UID:
		if c.jobByUID(ref.UID) == nil { // a pod can carry the UID of a live Job in another namespace
			c.markGone(ref.UID)
		}
		return true, nil
	case err != nil:
		return false, fmt.Errorf("checking that the Job of orphan pod %s is gone: %w", reconcile.KeyOf(p), err)
	}
	return false, fmt.Errorf("releasing pod %s: %w", reconcile.KeyOf(p), errOwnerNotCached)
}

// untracked marks a pod whose tracking finalizer was removed.
const untracked reconcile.Mark = "untracked"

// noteFreed prevents a second finalizer removal while the pod cache lags behind the Job cache.
func (c *Controller) noteFreed(namespace string, pod job.PodKey) {
	c.freed.Mark(pod.UID, untracked, "")
	o, exists, err := c.pods.GetByKey(namespace + "/" + pod.Name)
	if err != nil || !exists || o.(*corev1.Pod).UID != pod.UID || !job.IsTracked(o.(*corev1.Pod)) {
		c.freed.Unmark(pod.UID, untracked) // the watch event came before the response
	}
}
