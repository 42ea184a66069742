// SPDX-License-Identifier: Apache-2.0

package vcjob

import (
	"context"
	"errors"
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/vcjob"
	"github.com/drover-dev/drover/internal/core/vcjob/plugin"
)

// prepare creates the claims and plugin objects that the pods need. On failure, reason is the event reason.
func (s *jobSync) prepare(ctx context.Context) (reason string, err error) {
	if err := s.prepareClaims(ctx); err != nil {
		return vcjob.ReasonPVCError, err
	}
	objects, err := vcjob.Objects(s.job)
	if err != nil {
		return vcjob.ReasonPluginError, errors.Join(errBlocked, err)
	}
	for _, o := range objects {
		if err := s.ensure(ctx, o); err != nil {
			return vcjob.ReasonPluginError, err
		}
	}
	s.state.prepared, s.state.dropped, s.verified = s.generation(), false, true
	return "", nil
}

// prepareClaims creates the Job's claims and records their names in its spec.
func (s *jobSync) prepareClaims(ctx context.Context) error {
	var named *batch.Job
	for _, claim := range vcjob.Claims(s.job) {
		if claim.Make != nil {
			if _, err := s.createOrFind(ctx, claim.Make); err != nil {
				return fmt.Errorf("creating claim %q: %w", claim.Name, err)
			}
		} else if _, err := s.c.api.Get(ctx, &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: s.job.Namespace, Name: claim.Name}}); apierrors.IsNotFound(err) {
			return fmt.Errorf("%w: pvc %s is not found, the job will be in the Pending state until the PVC is created", errBlocked, claim.Name)
		} else if err != nil {
			return fmt.Errorf("reading claim %q: %w", claim.Name, err)
		}
		if claim.Unnamed >= 0 {
			if named == nil {
				named = s.job.DeepCopy()
			}
			named.Spec.Volumes[claim.Unnamed].VolumeClaimName = claim.Name
		}
	}
	if named == nil {
		return nil
	}
	stored, err := s.c.api.NameClaims(ctx, named)
	if err != nil {
		return fmt.Errorf("recording claim names in Job %s: %w", s.key, err)
	}
	s.adopt(stored)
	return nil
}

// ensure creates or updates one plugin object.
func (s *jobSync) ensure(ctx context.Context, want plugin.Object) error {
	o, ok := want.Object.(metav1.Object)
	if !ok {
		return fmt.Errorf("plugin %s: %T is not an API object", want.Plugin, want.Object)
	}
	have, err := s.createPluginObject(ctx, want, o)
	if err != nil || have == nil {
		return err
	}
	switch ref := metav1.GetControllerOfNoCopy(have); {
	case metav1.IsControlledBy(have, s.job):
	case ref != nil:
		return fmt.Errorf("%w: %s belongs to %s %s", errBlocked, describe(o), ref.Kind, ref.Name)
	case want.Keep:
		return nil // provided by the user
	default:
		return fmt.Errorf("%w: %s already exists and has no owner; delete it or rename the Job", errBlocked, describe(o))
	}
	if want.NeedsKeys {
		if err := s.addKeys(o, have); err != nil {
			return err
		}
	}
	if want.Keep || !updateData(have, o) {
		return nil
	}
	if err := s.c.api.Update(ctx, have); err != nil {
		return fmt.Errorf("updating %s: %w", describe(o), err)
	}
	return nil
}

// createPluginObject creates a plugin object, or returns the existing object of that name.
func (s *jobSync) createPluginObject(ctx context.Context, want plugin.Object, o metav1.Object) (have metav1.Object, err error) {
	if want.NeedsKeys { // generating keys is slow, so check first
		have, err := s.c.api.Get(ctx, o)
		if err == nil {
			return have, nil
		}
		if !apierrors.IsNotFound(err) {
			return nil, fmt.Errorf("reading %s: %w", describe(o), err)
		}
		if err := s.addKeys(o, nil); err != nil {
			return nil, err
		}
	}
	if have, err = s.createOrFind(ctx, o); err != nil {
		return nil, fmt.Errorf("creating %s: %w", describe(o), err)
	}
	return have, nil
}

// createOrFind creates an object, or returns the existing object of that name. It reads first if the object probably exists: the API
// server checks quotas before it detects a duplicate, so a repeated create is either rejected or charged twice.
func (s *jobSync) createOrFind(ctx context.Context, o metav1.Object) (have metav1.Object, err error) {
	if s.state.prepared != "" || s.group() != nil {
		if have, err = s.c.api.Get(ctx, o); err == nil {
			return have, nil
		}
		if !apierrors.IsNotFound(err) {
			return nil, err
		}
	}
	err = s.c.api.Create(ctx, o)
	if reconcile.OutcomeOf(err) != reconcile.Rejected {
		return nil, err
	}
	have, getErr := s.c.api.Get(ctx, o)
	if getErr != nil {
		return nil, err
	}
	return have, nil
}

// addKeys adds an SSH key pair to the Secret o: that of the stored Secret have, which may be nil, or else a new one.
func (s *jobSync) addKeys(o, have metav1.Object) error {
	secret, ok := o.(*corev1.Secret)
	if !ok {
		return fmt.Errorf("generating keys for %s: not a Secret", describe(o))
	}
	if stored, ok := have.(*corev1.Secret); ok {
		if keys, ok := plugin.KeysOf(stored); ok {
			keys.Into(secret)
			return nil
		}
	}
	keys, err := s.c.generateKeys()
	if err != nil {
		return fmt.Errorf("generating keys for %s: %w", describe(o), err)
	}
	keys.Into(secret)
	return nil
}

// updateData gives have the data of want, and reports whether they were different.
func updateData(have, want metav1.Object) bool {
	switch have := have.(type) {
	case *corev1.ConfigMap:
		if want, ok := want.(*corev1.ConfigMap); ok && !equality.Semantic.DeepEqual(have.Data, want.Data) {
			have.Data = want.Data
			return true
		}
	case *corev1.Secret:
		if want, ok := want.(*corev1.Secret); ok && !equality.Semantic.DeepEqual(have.Data, want.Data) {
			have.Data = want.Data
			return true
		}
	}
	return false
}

func describe(o metav1.Object) string {
	kind := strings.TrimPrefix(fmt.Sprintf("%T", o), "*v1.")
	return fmt.Sprintf("%s %q", kind, o.GetName())
}

// dropObjects deletes the objects of the plugins that belong to the Job.
func (s *jobSync) dropObjects(ctx context.Context) error {
	objects, err := vcjob.Objects(s.job)
	if err != nil {
		return fmt.Errorf("listing the plugin objects of Job %s: %w", s.key, err)
	}
	for _, each := range objects {
		o, ok := each.Object.(metav1.Object)
		if !ok {
			continue
		}
		have, err := s.c.api.Get(ctx, o)
		if apierrors.IsNotFound(err) {
			continue
		}
		if err != nil {
			return fmt.Errorf("reading %s: %w", describe(o), err)
		}
		if !metav1.IsControlledBy(have, s.job) {
			continue
		}
		if err := s.c.api.Delete(ctx, o, have.GetUID()); err != nil && !reconcile.IsGone(err) {
			return fmt.Errorf("deleting %s: %w", describe(o), err)
		}
	}
	s.state.dropped, s.state.prepared = true, ""
	return nil
}
