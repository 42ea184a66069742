// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"context"
	"fmt"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/apis/drover/v1alpha1"
	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/cronjob"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
)

// This file keeps a record of runs for spec.HistoryRetention after its CronJob was deleted.

// keepBeyondCronJob makes the Namespace a second owner of a record of runs, so that the garbage collector leaves it. The CronJob
// remains its controller, by which earlier releases recognize it. A finalizer would block the namespace once Drover is uninstalled.
func (c *Controller[C, J]) keepBeyondCronJob(ctx context.Context, h *v1alpha1.CronJobHistory) error {
	isNamespace := func(ref metav1.OwnerReference) bool { return ref.Kind == "Namespace" }
	if h.Annotations[spec.RunsAnnotation] == "" || slices.ContainsFunc(h.OwnerReferences, isNamespace) {
		return nil
	}
	uid, err := c.namespaceUID(ctx, h.Namespace)
	if apierrors.IsForbidden(err) || apierrors.IsNotFound(err) {
		c.log.Warn("Cannot read the Namespace, so the record of runs is deleted with its CronJob",
			"history", reconcile.KeyOf(h), "err", err)
		return nil
	}
	if err != nil {
		return fmt.Errorf("reading the Namespace: %w", err)
	}
	owner := metav1.OwnerReference{APIVersion: "v1", Kind: "Namespace", Name: h.Namespace, UID: uid}
	h.OwnerReferences = append(slices.Clip(h.OwnerReferences), owner)
	return nil
}

// expireHistory marks the record of a CronJob that the cache lacks, and deletes it when its time is over.
func (c *Controller[C, J]) expireHistory(ctx context.Context, key string) error {
	namespace, name, _ := strings.Cut(key, "/")
	h := c.cachedHistory(&spec.CronJob{Namespace: namespace, Name: name, Volcano: c.kind.volcano})
	if h == nil || c.histories.in(namespace) != informers.Available {
		return nil
	}
	if target, volcano := spec.HistoryTarget(h); target != name || volcano != c.kind.volcano {
		return nil
	}
	now := c.clock.Now()
	next, expiry := cronjob.ReviewOrphan(h, now)
	if next == nil && (expiry.IsZero() || expiry.After(now)) {
		c.alarms.set(alarm{key: key, time: expiry, priority: reconcile.Low})
		return nil
	}
	if _, err := c.api.CronJob(ctx, namespace, name); !apierrors.IsNotFound(err) {
		return err // if it exists, a watch event follows
	}
	var err error
	if next != nil {
		_, err = c.histories.api.Update(ctx, next)
	} else {
		err = c.histories.api.DeleteIfUnchanged(ctx, h)
	}
	if err != nil && !reconcile.IsGone(err) { // any change brings a watch event
		return withHint(fmt.Errorf("expiring the CronJobHistory: %w", err))
	}
	return nil
}
