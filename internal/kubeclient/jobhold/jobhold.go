// SPDX-License-Identifier: Apache-2.0

// Package jobhold has the requests that keep Jobs from the built-in controllers, mostly with spec.RecordFinalizer. Package cronjob
// decides when to send them.
package jobhold

import (
	"context"
	"fmt"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/util/retry"

	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/run"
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

// MarkPruned takes a Job from the built-in controller; see run.IsPruned. It fails if the Job or its owner has changed. Like ReleaseJob,
// it writes through the status subresource.
func (c Client) MarkPruned(ctx context.Context, namespace, name string, uid, cronJob types.UID) error {
	patch := fmt.Appendf(nil, `{"metadata":{"uid":%q,"annotations":{%q:%[1]q},"ownerReferences":[{"uid":%[3]q,"controller":false}]}}`,
		uid, run.PrunedAnnotation, cronJob)
	_, err := c.Kube.BatchV1().Jobs(namespace).Patch(ctx, name, types.StrategicMergePatchType, patch, metav1.PatchOptions{}, "status")
	return err
}

// UnmarkPruned gives a Job back to the built-in controller, which then prunes it. It ignores a Job that no longer exists.
func (c Client) UnmarkPruned(ctx context.Context, j *batchv1.Job) error {
	patch := fmt.Appendf(nil, `{"metadata":{"uid":%q,"annotations":{%q:null},"ownerReferences":[{"uid":%q,"controller":true}]}}`,
		j.UID, run.PrunedAnnotation, run.OwnerOf(j).UID)
	_, err := c.Kube.BatchV1().Jobs(j.Namespace).Patch(ctx, j.Name, types.StrategicMergePatchType, patch, metav1.PatchOptions{}, "status")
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

// RecordStart makes the status of the CronJob that controls j show it, for the commands that act while Drover may be down. The built-in
// controller of Kubernetes 1.34 does not record a Job that it has not created, and starts that time as soon as the name is free.
func (c Client) RecordStart(ctx context.Context, j *batchv1.Job) error {
	owner := run.OwnerOf(j)
	if owner.Kind != run.KindCronJob {
		return nil
	}
	crons := c.Kube.BatchV1().CronJobs(j.Namespace)
	err := retry.RetryOnConflict(retry.DefaultBackoff, func() error {
		cron, err := crons.Get(ctx, owner.Name, metav1.GetOptions{})
		if err != nil || cron.UID != owner.UID {
			return err
		}
		status := withStart(cron, j)
		if equality.Semantic.DeepEqual(status, cron.Status) {
			return nil
		}
		cron.Status = status
		_, err = crons.UpdateStatus(ctx, cron, metav1.UpdateOptions{})
		return err
	})
	if err != nil && !apierrors.IsNotFound(err) {
		return fmt.Errorf("recording it in the status of CronJob %s: %w", owner.Name, err)
	}
	return nil
}

// RecordStarts calls RecordStart for each regular Job of cron whose scheduled time the status of cron lacks.
func (c Client) RecordStarts(ctx context.Context, cron *batchv1.CronJob) error {
	jobs, err := c.Kube.BatchV1().Jobs(cron.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return fmt.Errorf("listing its Jobs: %w", err)
	}
	recorded := spec.FromBatch(cron).Status.LastSchedule
	for i := range jobs.Items {
		j := &jobs.Items[i]
		if child := spec.ChildFromBatch(j); child.Controller != cron.UID || !child.ScheduledBy(cron.Name) || !child.Due.After(recorded) {
			continue
		}
		if err := c.RecordStart(ctx, j); err != nil {
			return fmt.Errorf("the start of Job %s is not stored: %w", j.Name, err)
		}
	}
	return nil
}

func withStart(cron *batchv1.CronJob, j *batchv1.Job) batchv1.CronJobStatus {
	status, child := *cron.Status.DeepCopy(), spec.ChildFromBatch(j)
	regular := child.ScheduledBy(cron.Name)
	if regular && (status.LastScheduleTime == nil || child.Due.After(status.LastScheduleTime.Time)) {
		status.LastScheduleTime = &metav1.Time{Time: child.Due}
	}
	// The built-in controller keeps the entry of an earlier Job for as long as its name exists, which under Forbid can be forever.
	status.Active = slices.DeleteFunc(status.Active, func(ref corev1.ObjectReference) bool { return ref.Name == j.Name && ref.UID != j.UID })
	wasListed := len(status.Active) < len(cron.Status.Active)
	if (regular || wasListed) && !child.Finished() && !child.Deleting && !spec.Lists(status.Active, j.UID) {
		status.Active = append(status.Active, corev1.ObjectReference{
			APIVersion: batchv1.SchemeGroupVersion.String(), Kind: "Job", Namespace: j.Namespace, Name: j.Name, UID: j.UID,
		})
	}
	return status
}
