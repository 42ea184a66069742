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
)

// Keys of the orphan queue name one pod, "pod/<namespace>/<name>", or all pods of a Job that has ended or is gone,
// "job/<namespace>/<UID>".

func podOrphanKey(p metav1.Object) string { return p.GetNamespace() + "/pod/" + p.GetName() }
func jobOrphanKey(j *batchv1.Job) string  { return j.Namespace + "/job/" + string(j.UID) }
func splitOrphanKey(key string) (kind, namespace, value string) {
	namespace, rest, _ := strings.Cut(key, "/")
	kind, value, _ = strings.Cut(rest, "/")
	return kind, namespace, value
}

// syncOrphans lets go of pods that carry the tracking finalizer for nobody.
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
	c.slots.Each(namespace, len(pods), func(i int) {
		p := pods[i].(*corev1.Pod)
		if c.freeOrphan(ctx, p) != nil {
			c.orphans.AddRateLimited(podOrphanKey(p))
		}
	})
	return nil // each pod that is left has a key of its own now
}

// freeOrphan takes the tracking finalizer off p unless a Job will still count it.
func (c *Controller) freeOrphan(ctx context.Context, p *corev1.Pod) error {
	if !job.IsTracked(p) || c.freed.Get(p.UID) != nil {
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
		return fmt.Errorf("taking the tracking finalizer off orphan pod %s: %w", reconcile.KeyOf(p), err)
	}
	return nil
}

// willBeAdopted reports whether a Job that goes on selects the ownerless pod p, and will count it.
//
// Differs: upstream takes the finalizer off all the same, and puts it back when it adopts the pod; a pod that ends in between
// is lost.
func (c *Controller) willBeAdopted(p *corev1.Pod) bool {
	return metav1.GetControllerOfNoCopy(p) == nil && slices.ContainsFunc(c.claimants(p), func(j *batchv1.Job) bool {
		return job.Finished(j) == nil && j.DeletionTimestamp == nil && !c.managedElsewhere(j)
	})
}

// errOwnerNotCached says that the cache does not know a Job which exists.
var errOwnerNotCached = errors.New("its Job exists and is not in the cache yet")

// confirmOwnerDeleted reports whether the Job that p's controller reference means is gone, also according to the API server: a Job
// that the cache does not know yet would miss the pod in its count.
//
// Differs: upstream believes its cache.
func (c *Controller) confirmOwnerDeleted(ctx context.Context, p *corev1.Pod) (bool, error) {
	ref := metav1.GetControllerOfNoCopy(p)
	if ref == nil || c.states.isDeleted(ref.UID) {
		return true, nil
	}
	j, err := c.api.Job(ctx, p.Namespace, ref.Name)
	switch {
	case apierrors.IsNotFound(err), err == nil && j.UID != ref.UID:
		if c.jobByUID(ref.UID) == nil { // the reference of a pod in another namespace may name a Job that goes on
			c.states.markDeleted(ref.UID)
		}
		return true, nil
	case err != nil:
		return false, fmt.Errorf("making sure that the Job of orphan pod %s is gone: %w", reconcile.KeyOf(p), err)
	}
	return false, fmt.Errorf("letting go of pod %s: %w", reconcile.KeyOf(p), errOwnerNotCached)
}

// noteFreed has a pod that was let go not looked at again until the cache knows.
func (c *Controller) noteFreed(namespace string, pod job.PodKey) {
	c.freed.Ensure(pod.UID, nil)
	o, exists, err := c.pods.GetByKey(namespace + "/" + pod.Name)
	if err != nil || !exists || o.(*corev1.Pod).UID != pod.UID || !job.IsTracked(o.(*corev1.Pod)) {
		c.freed.Delete(pod.UID) // the watch was faster than the answer
	}
}
