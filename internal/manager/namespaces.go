// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	authorizationv1 "k8s.io/api/authorization/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/utils/clock"

	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/manager/config"
)

// accessCheckPeriod is the interval between permission checks in the selected namespaces.
const accessCheckPeriod = 10 * time.Second

// eachOnce returns namespaces sorted and without duplicates.
func eachOnce(namespaces []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(namespaces)))
}

// RunControllers runs the enabled controllers until ctx is canceled or one fails. It calls created before starting them.
//
// It skips selected namespaces in which it has no permissions, so that they do not block the others. When that set changes, it
// replaces the controllers and calls created again. Only the first use standby, which may be nil.
func RunControllers(ctx context.Context, cfg config.Controllers, rc *rest.Config, standby *informers.Standby, log *slog.Logger,
	created func(c *Controllers),
) error {
	run := func(ctx context.Context, namespaces []string) (err error) {
		cfg.Namespaces = namespaces
		var c *Controllers
		if standby == nil {
			c, err = NewControllers(cfg, rc, log)
		} else {
			c, err = takeOver(ctx, standby, cfg, rc, log)
			standby = nil
		}
		if err != nil {
			return err
		}
		created(c)
		return c.Run(ctx)
	}
	if len(cfg.Namespaces) == 0 {
		return run(ctx, nil)
	}
	kube, err := kubernetes.NewForConfig(controllerConfig(cfg, rc))
	if err != nil {
		return fmt.Errorf("creating the API client: %w", err)
	}
	s := &selection{permissions: accessReviewer{kube}, clock: clock.RealClock{}, log: log, namespaces: eachOnce(cfg.Namespaces)}
	return s.run(ctx, run)
}

// permissions checks access to namespaces.
type permissions interface {
	// MayWork reports whether this process may work in a namespace.
	MayWork(ctx context.Context, namespace string) (bool, error)
	// IsMissing reports whether the namespace is known not to exist.
	IsMissing(ctx context.Context, namespace string) bool
}

type accessReviewer struct{ kube kubernetes.Interface }

// MayWork checks the permission that every controller needs.
func (r accessReviewer) MayWork(ctx context.Context, namespace string) (bool, error) {
	review, err := r.kube.AuthorizationV1().SelfSubjectAccessReviews().Create(ctx, &authorizationv1.SelfSubjectAccessReview{
		Spec: authorizationv1.SelfSubjectAccessReviewSpec{
			ResourceAttributes: &authorizationv1.ResourceAttributes{Namespace: namespace, Verb: "list", Resource: "pods"},
		},
	}, metav1.CreateOptions{})
	if apierrors.IsForbidden(err) {
		return true, nil // access reviews are denied; the informers report missing permissions
	}
	if err != nil {
		return false, fmt.Errorf("checking permissions in namespace %q: %w", namespace, err)
	}
	return review.Status.Allowed, nil
}

func (r accessReviewer) IsMissing(ctx context.Context, namespace string) bool {
	_, err := r.kube.CoreV1().Namespaces().Get(ctx, namespace, metav1.GetOptions{})
	return apierrors.IsNotFound(err)
}

// selection tracks which of the selected namespaces are accessible.
type selection struct {
	permissions permissions
	clock       clock.WithTicker
	log         *slog.Logger
	namespaces  []string
}

// run calls work with the accessible namespaces, and restarts it when they change.
func (s *selection) run(ctx context.Context, work func(ctx context.Context, namespaces []string) error) error {
	allowed, denied := s.partition(ctx, s.namespaces)
	for _, namespace := range denied {
		s.log.Warn("Skipping a selected namespace until it exists and grants permissions", "namespace", namespace)
	}
	for _, namespace := range allowed {
		if s.permissions.IsMissing(ctx, namespace) {
			s.log.Info("A selected namespace does not exist yet", "namespace", namespace)
		}
	}
	for {
		if len(allowed) == 0 {
			allowed, denied = s.awaitChange(ctx, allowed, denied)
		}
		select {
		case <-ctx.Done():
			return nil
		default:
		}
		s.log.Info("Reconciling selected namespaces", "namespaces", strings.Join(allowed, ","))
		more, left, err := s.runUntilChange(ctx, allowed, denied, work)
		if err != nil || slices.Equal(more, allowed) {
			return err
		}
		allowed, denied = more, left
	}
}

// runUntilChange runs work until it returns or access changes. It returns the allowed and the denied namespaces.
func (s *selection) runUntilChange(ctx context.Context, allowed, denied []string, work func(ctx context.Context, namespaces []string) error) (more, left []string, err error) {
	ctx, stop := context.WithCancel(ctx)
	more, left = allowed, denied
	var watching sync.WaitGroup
	watching.Go(func() {
		more, left = s.awaitChange(ctx, allowed, denied)
		stop() // the next controllers resume the work
	})
	err = work(ctx, allowed)
	stop()
	watching.Wait()
	return more, left, err
}

// awaitChange waits until access to a namespace is granted or revoked. It returns the allowed and the denied namespaces.
func (s *selection) awaitChange(ctx context.Context, allowed, denied []string) (more, left []string) {
	ticker := s.clock.NewTicker(accessCheckPeriod)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return allowed, denied
		case <-ticker.C():
		}
		var lost []string
		for _, namespace := range allowed {
			if may, err := s.permissions.MayWork(ctx, namespace); err == nil && !may {
				s.log.Warn("Lost permissions in a selected namespace; continuing in the others", "namespace", namespace,
					"hint", "if it stays Terminating, remove the finalizers as in docs/runbook.md#unblock-a-drain-or-a-namespace-deletion")
				lost = append(lost, namespace)
			}
		}
		opened, left := s.partition(ctx, denied)
		if len(opened)+len(lost) == 0 {
			continue
		}
		still := slices.DeleteFunc(slices.Clone(allowed), func(namespace string) bool { return slices.Contains(lost, namespace) })
		return eachOnce(slices.Concat(still, opened)), slices.Concat(left, lost)
	}
}

// partition splits namespaces into allowed and denied. A failed check counts as denied and is repeated later.
func (s *selection) partition(ctx context.Context, namespaces []string) (allowed, denied []string) {
	for _, namespace := range namespaces {
		may, err := s.permissions.MayWork(ctx, namespace)
		if err != nil && ctx.Err() == nil {
			s.log.Warn("Checking permissions in a selected namespace failed, retrying", "namespace", namespace, "err", err)
		}
		if may {
			allowed = append(allowed, namespace)
		} else {
			denied = append(denied, namespace)
		}
	}
	return allowed, denied
}
