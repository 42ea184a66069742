// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/apis/drover/v1alpha1"
	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/cronjob"
	"github.com/drover-dev/drover/internal/core/cronjob/backfill"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
)

// maxBackfillWrites limits the Backfills that one sync admits, so that many of them do not delay the schedule. Each write
// causes another sync.
const maxBackfillWrites = 10

// importBackfill turns a request in the CronJob's annotation into a Backfill. It reports whether one is yet to reach the cache.
func (s *cronSync[C, J]) importBackfill(ctx context.Context) (pending bool, err error) {
	create, cancel := backfill.Import(s.facts)
	if cancel != nil {
		_, err := s.patchBackfill(ctx, cancel, nil, map[string]any{"cancel": true})
		return false, err
	}
	if create == nil {
		return false, nil
	}
	if err := s.refreshAll(ctx); err != nil {
		return true, err
	}
	switch _, err := s.c.backfills.api.Create(ctx, create); {
	case apierrors.IsAlreadyExists(err):
	case err != nil:
		err = withHint(fmt.Errorf("creating Backfill %s: %w", create.Name, err))
		s.c.events.Event(s.cron, corev1.EventTypeWarning, "BackfillBlocked", err.Error())
		return true, err
	default:
		s.c.events.Event(s.cron, corev1.EventTypeNormal, "BackfillImported", "The progress is in Backfill "+create.Name)
	}
	return true, nil
}

// admitBackfills makes the CronJob the owner of its Backfills, and accepts, queues or rejects the new ones. Imports go first,
// because they may already have Jobs.
func (s *cronSync[C, J]) admitBackfills(ctx context.Context) error {
	isImport := func(b *v1alpha1.Backfill) bool { return b.Annotations[spec.BackfillAnnotation] != "" }
	backfills := slices.Concat(
		slices.DeleteFunc(slices.Clone(s.facts.Backfills), func(b *v1alpha1.Backfill) bool { return !isImport(b) }),
		slices.DeleteFunc(slices.Clone(s.facts.Backfills), isImport))
	for _, b := range backfills {
		if b.DeletionTimestamp != nil || s.backfillWrites >= maxBackfillWrites {
			continue
		}
		if s.facts.Owns(b) && metav1.GetControllerOfNoCopy(b) == nil { // new, or replaced by kubectl
			var err error
			if b, err = s.patchBackfill(ctx, b, append(slices.Clone(b.OwnerReferences), s.facts.OwnerReference()), nil); err != nil {
				return err
			}
		}
		if !backfill.IsSettled(b) && (b.Status.ID == 0 || !s.facts.Owns(b)) {
			if err := s.admitBackfill(ctx, b); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *cronSync[C, J]) admitBackfill(ctx context.Context, b *v1alpha1.Backfill) error {
	status, wake := cronjob.AdmitBackfill(s.observe(s.c.clock.Now()), b)
	s.state.wakeBackfill(wake)
	if status.Phase != v1alpha1.BackfillPending { // the other results are final, and a stale cache could hide runs
		if err := s.refreshAll(ctx); err != nil {
			return err
		}
	}
	if err := s.writeBackfillStatus(ctx, b, status); err != nil {
		return err
	}
	if status.Phase == v1alpha1.BackfillInvalid {
		s.c.events.Event(s.cron, corev1.EventTypeWarning, "InvalidBackfill", fmt.Sprintf("Backfill %s: %s", b.Name, backfill.Rejection(&status)))
	}
	return nil
}

// refreshAll is refresh for the CronJob and its CronJobHistory.
func (s *cronSync[C, J]) refreshAll(ctx context.Context) error {
	if err := s.refresh(ctx); err != nil {
		return err
	}
	return s.refreshHistory(ctx)
}

// reportMissingCronJob updates the Backfills whose CronJob does not exist.
func (c *Controller[C, J]) reportMissingCronJob(ctx context.Context, key string) error {
	namespace, name, _ := strings.Cut(key, "/")
	if c.backfills.in(namespace) != informers.Available {
		return nil
	}
	for _, b := range c.cachedBackfills(key) {
		next := *b
		next.Status = backfill.WithoutCronJob(b, c.clock.Now())
		if backfill.IsSettled(b) || equality.Semantic.DeepEqual(next.Status, b.Status) {
			continue
		}
		if _, err := c.api.CronJob(ctx, namespace, name); !apierrors.IsNotFound(err) {
			return err // if it exists, a watch event follows
		}
		if _, err := c.backfills.api.UpdateStatus(ctx, &next); err != nil && !reconcile.IsGone(err) {
			return withHint(fmt.Errorf("writing the status of Backfill %s: %w", b.Name, err))
		}
	}
	return nil
}

func (s *cronSync[C, J]) writeBackfillStatus(ctx context.Context, b *v1alpha1.Backfill, status v1alpha1.BackfillStatus) error {
	if equality.Semantic.DeepEqual(b.Status, status) {
		return nil
	}
	next := *b
	next.Status = status
	stored, err := s.c.backfills.api.UpdateStatus(ctx, &next)
	return s.afterBackfillWrite(ctx, b, stored, err)
}

// patchBackfill sets the owner references or fields of the spec, and returns the new version.
func (s *cronSync[C, J]) patchBackfill(ctx context.Context, b *v1alpha1.Backfill, owners []metav1.OwnerReference, spec map[string]any) (*v1alpha1.Backfill, error) {
	fields := map[string]any{"metadata": metav1.ObjectMeta{ResourceVersion: b.ResourceVersion, OwnerReferences: owners}}
	if spec != nil {
		fields["spec"] = spec
	}
	patch, err := json.Marshal(fields)
	if err != nil {
		return nil, err
	}
	stored, err := s.c.backfills.api.Patch(ctx, b.Namespace, b.Name, patch)
	return stored, s.afterBackfillWrite(ctx, b, stored, err)
}

func (s *cronSync[C, J]) afterBackfillWrite(ctx context.Context, b, stored *v1alpha1.Backfill, err error) error {
	if err != nil {
		if reconcile.IsGone(err) {
			err = cmp.Or(s.refreshBackfill(ctx, b), err)
		}
		return withHint(fmt.Errorf("updating Backfill %s: %w", b.Name, err))
	}
	s.backfillWrites++
	s.state.backfills.RecordWrite(stored)
	s.attach()
	return nil
}

// refreshBackfill reads a Backfill from the API server, and returns errOutdated if that has a newer version.
func (s *cronSync[C, J]) refreshBackfill(ctx context.Context, b *v1alpha1.Backfill) error {
	live, err := s.c.backfills.api.Get(ctx, b.Namespace, b.Name)
	switch {
	case apierrors.IsNotFound(err), err == nil && live.UID != b.UID:
		return errDeleted
	case err != nil:
		return withHint(fmt.Errorf("reading Backfill %s: %w", b.Name, err))
	case reconcile.IsAsNew(b, live):
		return nil
	}
	s.state.backfills.RecordRead(live)
	return errOutdated
}
