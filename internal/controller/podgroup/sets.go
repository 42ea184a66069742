// SPDX-License-Identifier: Apache-2.0

package podgroup

import (
	"context"
	"fmt"

	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/gang"
)

// trimSet keeps the identity and replica count of a ReplicaSet or StatefulSet.
func trimSet(obj any) (any, error) {
	switch s := obj.(type) {
	case *appsv1.ReplicaSet:
		*s = appsv1.ReplicaSet{ObjectMeta: trimMeta(s), Spec: appsv1.ReplicaSetSpec{Replicas: s.Spec.Replicas}}
	case *appsv1.StatefulSet:
		*s = appsv1.StatefulSet{ObjectMeta: trimMeta(s), Spec: appsv1.StatefulSetSpec{Replicas: s.Spec.Replicas}}
	}
	return obj, nil
}

func trimMeta(o metav1.Object) metav1.ObjectMeta {
	return metav1.ObjectMeta{Namespace: o.GetNamespace(), Name: o.GetName(), UID: o.GetUID(), ResourceVersion: o.GetResourceVersion()}
}

func isScaledToZero(set any) bool {
	switch s := set.(type) {
	case *appsv1.ReplicaSet:
		return ptr.Deref(s.Spec.Replicas, 1) == 0
	case *appsv1.StatefulSet:
		return ptr.Deref(s.Spec.Replicas, 1) == 0
	}
	return false
}

func (c *Controller) setChanged(set metav1.Object) {
	if isScaledToZero(set) {
		c.emptySets.Add(reconcile.KeyOf(set))
	}
}

// groupAdded covers a set that was scaled to zero before its PodGroup reached the cache.
func (c *Controller) groupAdded(g *scheduling.PodGroup) {
	if ref := metav1.GetControllerOfNoCopy(g); ref != nil && ref.APIVersion == appsv1.SchemeGroupVersion.String() {
		c.emptySets.Add(g.Namespace + "/" + ref.Name)
	}
}

// syncEmptySet deletes the generated PodGroup of a set with no replicas, as Volcano does.
func (c *Controller) syncEmptySet(ctx context.Context, key string) error {
	for _, sets := range c.sets {
		o, _, _ := sets.GetByKey(key) // informer stores return no errors
		if !isScaledToZero(o) {
			continue
		}
		set := o.(metav1.Object)
		if g := c.group(set.GetNamespace() + "/" + gang.PlainNameOf(set.GetUID())); g != nil {
			if err := c.api.DeleteGroup(ctx, g); err != nil && !reconcile.IsGone(err) {
				return fmt.Errorf("deleting PodGroup %q: %w", g.Name, err)
			}
		}
	}
	return nil
}
