// SPDX-License-Identifier: Apache-2.0

package podgroup

import (
	"cmp"
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/gang"
	"github.com/drover-dev/drover/internal/core/podstate"
)

// recreateDelay gives a new PodGroup time to reach the cache before it is considered deleted.
const recreateDelay = time.Second

func (c *Controller) podChanged(p *corev1.Pod) {
	switch {
	case !c.needsGroup(p):
	case informers.GroupOfPod(p) == "":
		c.queue.Add(reconcile.KeyOf(p))
	default:
		c.queue.AddAfter(reconcile.KeyOf(p), recreateDelay)
	}
}

// groupDeleted enqueues the remaining members. A set may be scaled up just as its PodGroup is deleted for having no replicas.
func (c *Controller) groupDeleted(g *scheduling.PodGroup) {
	pods, _ := c.pods.ByIndex(informers.PodsOfGroup, reconcile.KeyOf(g)) // New adds the index
	for _, o := range pods {
		c.podChanged(o.(*corev1.Pod))
	}
}

// selects reports whether p uses the configured scheduler, or was gated under an earlier --scheduler-name.
func (c *Controller) selects(p *corev1.Pod) bool {
	return cmp.Or(p.Spec.SchedulerName, corev1.DefaultSchedulerName) == c.schedulerName || gang.IsGated(p) // the cache omits the default
}

// needsGroup reports whether p has no PodGroup, or its generated one is gone.
func (c *Controller) needsGroup(p *corev1.Pod) bool {
	if !c.selects(p) || p.DeletionTimestamp != nil {
		return false
	}
	name := p.Annotations[batch.GroupNameKey]
	return name == "" || name == gang.PlainName(p) && c.group(informers.GroupOfPod(p)) == nil && !podstate.IsFinished(p)
}

// syncPod adds a pod to its PodGroup, after creating or updating that.
func (c *Controller) syncPod(ctx context.Context, key string) error {
	o, exists, err := c.pods.GetByKey(key)
	if err != nil || !exists || !c.needsGroup(o.(*corev1.Pod)) {
		return err
	}
	p, err := c.api.Pod(ctx, o.(*corev1.Pod).Namespace, o.(*corev1.Pod).Name) // the cache has only part of it
	if apierrors.IsNotFound(err) || err == nil && !c.needsGroup(p) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("reading pod %s: %w", key, err)
	}
	inherited, err := c.api.OwnerAnnotations(ctx, p)
	if err != nil {
		return err
	}
	name := cmp.Or(gang.NamedGroup(p, inherited), gang.PlainName(p))
	if name == gang.PlainName(p) {
		if _, err := gang.MinResources(p, inherited); err != nil {
			c.events.Event(reference(p), corev1.EventTypeWarning, "InvalidAnnotation", err.Error())
		}
		if err := c.ensureGroup(ctx, gang.PlainGroup(p, inherited)); err != nil {
			return err
		}
	}
	if err := c.api.Join(ctx, p, name); err != nil && !reconcile.IsGone(err) {
		return fmt.Errorf("adding pod %s to PodGroup %q: %w", key, name, err)
	}
	c.log.Debug("Added pod to PodGroup", "pod", key, "podGroup", name)
	return nil
}

// reference is needed because the event recorder's scheme has only Volcano's types.
func reference(p *corev1.Pod) *corev1.ObjectReference {
	return &corev1.ObjectReference{APIVersion: "v1", Kind: "Pod", Namespace: p.Namespace, Name: p.Name, UID: p.UID}
}

func (c *Controller) ensureGroup(ctx context.Context, want *scheduling.PodGroup) error {
	have := c.group(reconcile.KeyOf(want))
	if have == nil {
		if _, err := c.api.CreateGroup(ctx, want); err != nil && !apierrors.IsAlreadyExists(err) {
			return fmt.Errorf("creating PodGroup %q: %w", want.Name, err)
		}
		return nil
	}
	if next := gang.UpdatedPlain(have, want); next != nil {
		if _, err := c.api.PatchGroup(ctx, have, next); err != nil {
			return fmt.Errorf("updating PodGroup %q: %w", want.Name, err)
		}
	}
	return nil
}
