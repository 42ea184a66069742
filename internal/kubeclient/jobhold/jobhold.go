// SPDX-License-Identifier: Apache-2.0

// Package jobhold has the requests for Jobs with spec.RecordFinalizer. Package cronjob decides when to send them.
package jobhold

import (
	"context"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"

	"github.com/drover-dev/drover/internal/core/cronjob/spec"
)

// Client sends the requests. Errors are those of client-go.
type Client struct{ Kube kubernetes.Interface }

// ReleaseJob removes the finalizer. It succeeds if the Job no longer exists under that UID.
//
// It writes through the status subresource. The roles of every release allow that, and admission rules for Jobs, which could strand
// the finalizer by denying an update, rarely match it.
func (c Client) ReleaseJob(ctx context.Context, namespace, name string, uid types.UID) error {
	jobs := c.Kube.BatchV1().Jobs(namespace)
	patch := fmt.Appendf(nil, `{"metadata":{"uid":%q,"$deleteFromPrimitiveList/finalizers":[%q]}}`, uid, spec.RecordFinalizer)
	_, err := jobs.Patch(ctx, name, types.StrategicMergePatchType, patch, metav1.PatchOptions{}, "status")
	if apierrors.IsInvalid(err) { // as for a patch that would change the UID
		if job, getErr := jobs.Get(ctx, name, metav1.GetOptions{}); getErr == nil && job.UID != uid {
			return nil
		}
	}
	if apierrors.IsNotFound(err) {
		return nil
	}
	return err
}

// StopJob turns the background deletion of a Job into a foreground deletion, which deletes its pods although the Job stays.
func (c Client) StopJob(ctx context.Context, namespace, name string, uid types.UID) error {
	return c.Kube.BatchV1().Jobs(namespace).Delete(ctx, name, metav1.DeleteOptions{
		PropagationPolicy: new(metav1.DeletePropagationForeground), Preconditions: &metav1.Preconditions{UID: &uid},
	})
}
