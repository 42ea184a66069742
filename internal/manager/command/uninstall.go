// SPDX-License-Identifier: Apache-2.0

package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"
	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	batchv1 "k8s.io/api/batch/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/pager"
	"k8s.io/client-go/util/retry"
	"k8s.io/utils/ptr"

	"github.com/drover-dev/drover/internal/apis/drover/v1alpha1"
	"github.com/drover-dev/drover/internal/core/cronjob"
	"github.com/drover-dev/drover/internal/core/cronjob/backfill"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/job"
	"github.com/drover-dev/drover/internal/kubeclient/droverclient"
	"github.com/drover-dev/drover/internal/kubeclient/jobhold"
	"github.com/drover-dev/drover/internal/webhook"
)

const (
	// propagationDelay lets the API servers observe the disabled webhook and store the Jobs that it has already changed.
	propagationDelay = 2 * time.Second
	// restoreTimeout bounds the requests that undo or complete a change after the command was interrupted.
	restoreTimeout = 30 * time.Second
)

var errDependents = errors.New("the objects above depend on Drover; resolve them and run this command again")

func newPrepareUninstall(o *Options) *cobra.Command {
	var restore bool
	cmd := &cobra.Command{
		Use:   "prepare-uninstall",
		Short: "Stop assigning new Jobs to Drover and list the objects that still depend on it",
		Long: `Disable the namespace opt-in webhook, then list the unfinished Jobs and Backfills and the CronJobs that depend on Drover.
A Job's spec.managedBy is immutable, so no other controller can finish it. This command deletes nothing.
Once nothing depends on Drover, it removes the finalizer ` + spec.RecordFinalizer + ` from all Jobs.
Opt-in stays disabled while you wait for those Jobs, unless you pass --restore-opt-in.
Pass --opt-in-webhook-name= (empty) for an installation without that webhook.

Exit codes: 0 safe to uninstall, 1 objects depend on Drover or a request failed, 2 invalid usage.`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			kube, err := newClient(o)
			if err != nil {
				return err
			}
			return prepareUninstall(cmd.Context(), kube, o, restore, cmd.OutOrStdout(), cmd.ErrOrStderr())
		},
	}
	cmd.Flags().BoolVar(&restore, "restore-opt-in", false, "If the check fails, leave namespace opt-in as it was")
	return cmd
}

func prepareUninstall(ctx context.Context, kube kubernetes.Interface, o *Options, restore bool, out, errOut io.Writer) error {
	name := o.OptIn.Name
	if name == "" {
		return reportDependents(ctx, kube, o, out)
	}
	var before *admissionregistrationv1.MutatingWebhookConfiguration
	// Deleting the configuration would not do, because a running replica may recreate it.
	err := updateWebhooks(ctx, kube, name, func(c *admissionregistrationv1.MutatingWebhookConfiguration) {
		before, c.Webhooks = c.DeepCopy(), nil
		metav1.SetMetaDataAnnotation(&c.ObjectMeta, webhook.DisabledAnnotation, "true")
	})
	if apierrors.IsNotFound(err) {
		fmt.Fprintf(errOut, "There is no MutatingWebhookConfiguration %s to disable.\n", name)
		return reportDependents(ctx, kube, o, out)
	}
	if err != nil {
		return fmt.Errorf("disabling the namespace opt-in webhook: %w", err)
	}
	if len(before.Webhooks) > 0 {
		select {
		case <-ctx.Done():
		case <-time.After(propagationDelay):
		}
	}
	undo := fmt.Sprintf("kubectl annotate mutatingwebhookconfiguration %s %s-", name, webhook.DisabledAnnotation)
	refusal := reportDependents(ctx, kube, o, out)
	if refusal == nil {
		fmt.Fprintf(errOut, "Namespace opt-in is disabled. To undo: %s\n", undo)
		return nil
	}
	if restore && before.Annotations[webhook.DisabledAnnotation] != "true" {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), restoreTimeout) // also after SIGTERM
		defer cancel()
		err := updateWebhooks(ctx, kube, name, func(c *admissionregistrationv1.MutatingWebhookConfiguration) {
			c.Webhooks = before.Webhooks
			delete(c.Annotations, webhook.DisabledAnnotation)
		})
		if err == nil {
			return refusal
		}
		refusal = errors.Join(refusal, fmt.Errorf("restoring the namespace opt-in webhook: %w", err))
	}
	return fmt.Errorf("%w\nNamespace opt-in is disabled, so new Jobs go to the built-in controller. To keep using Drover, run: %s", refusal, undo)
}

func updateWebhooks(ctx context.Context, kube kubernetes.Interface, name string, change func(*admissionregistrationv1.MutatingWebhookConfiguration)) error {
	configurations := kube.AdmissionregistrationV1().MutatingWebhookConfigurations()
	return retry.RetryOnConflict(retry.DefaultRetry, func() error {
		c, err := configurations.Get(ctx, name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		change(c)
		_, err = configurations.Update(ctx, c, metav1.UpdateOptions{})
		return err
	})
}

// reportDependents prints the objects that stop working without Drover, and returns errDependents if there are any.
func reportDependents(ctx context.Context, kube kubernetes.Interface, o *Options, out io.Writer) error {
	namespaces := o.Controllers.Namespaces
	if len(namespaces) == 0 {
		namespaces = []string{metav1.NamespaceAll}
	}
	found := false
	var held, pruned []*batchv1.Job
	report := func(object runtime.Object) error {
		if j, ok := object.(*batchv1.Job); ok && slices.Contains(j.Finalizers, spec.RecordFinalizer) {
			held = append(held, j.DeepCopy())
		}
		if j, ok := object.(*batchv1.Job); ok && spec.ChildFromBatch(j).Pruned {
			pruned = append(pruned, j.DeepCopy())
		}
		if line := describeDependent(object); line != "" {
			found = true
			fmt.Fprintln(out, line)
		}
		return nil
	}
	for _, namespace := range namespaces {
		jobs := pager.New(func(ctx context.Context, page metav1.ListOptions) (runtime.Object, error) {
			return kube.BatchV1().Jobs(namespace).List(ctx, page)
		})
		if err := jobs.EachListItem(ctx, metav1.ListOptions{}, report); err != nil {
			return fmt.Errorf("listing Jobs: %w", err)
		}
		cronJobs := pager.New(func(ctx context.Context, page metav1.ListOptions) (runtime.Object, error) {
			return kube.BatchV1().CronJobs(namespace).List(ctx, page)
		})
		if err := cronJobs.EachListItem(ctx, metav1.ListOptions{}, report); err != nil {
			return fmt.Errorf("listing CronJobs: %w", err)
		}
		unfinished, err := reportBackfills(ctx, kube, namespace, out)
		if err != nil {
			return err
		}
		found = found || unfinished
	}
	if found {
		return errDependents
	}
	// Not before: while Drover still schedules a CronJob, the finalizer may be all that keeps a run from starting again.
	if err := releaseJobs(ctx, jobhold.Client{Kube: kube}, held, out); err != nil {
		return err
	}
	for _, j := range pruned {
		if err := (jobhold.Client{Kube: kube}).UnmarkPruned(ctx, j); err != nil {
			return fmt.Errorf("giving Job %s/%s back to the built-in controller: %w", j.Namespace, j.Name, err)
		}
	}
	fmt.Fprintln(out, "No Job or CronJob is assigned to Drover.")
	return nil
}

// reportBackfills prints the unfinished Backfills. An uninstall would drop their runs, and strand the finalizer of the next Job.
func reportBackfills(ctx context.Context, kube kubernetes.Interface, namespace string, out io.Writer) (found bool, err error) {
	backfills, _, err := droverclient.Backfills(kube).List(ctx, namespace, metav1.ListOptions{})
	if apierrors.IsForbidden(err) { // as for an installation without the cronjob controller
		fmt.Fprintf(out, "Backfills were not checked: %v\n", err)
	} else if err != nil && !apierrors.IsNotFound(err) {
		return false, fmt.Errorf("listing Backfills: %w", err)
	}
	for _, b := range backfills {
		if phase := b.Status.Phase; phase == "" || phase == v1alpha1.BackfillPending || phase == v1alpha1.BackfillRunning {
			found = true
			fmt.Fprintf(out, "Backfill %[1]s/%[2]s is unfinished: wait for it, or run kubectl delete backfill -n %[1]s %[2]s\n", b.Namespace, b.Name)
		}
	}
	return found, nil
}

// releaseJobs removes the finalizer from the Jobs, once the built-in controller can no longer start their scheduled times.
func releaseJobs(ctx context.Context, holds jobhold.Client, jobs []*batchv1.Job, out io.Writer) error {
	scheduled := false
	for _, j := range jobs {
		if err := holds.RecordStart(ctx, j); err != nil {
			return fmt.Errorf("releasing Job %s/%s: %w", j.Namespace, j.Name, err)
		}
		child, owner := spec.ChildFromBatch(j), metav1.GetControllerOfNoCopy(j)
		scheduled = scheduled || owner != nil && child.ScheduledBy(owner.Name)
	}
	if scheduled {
		fmt.Fprintf(out, "Waiting %.0f seconds for the built-in controller to see the last runs that Drover started.\n", cronjob.ReleaseMargin.Seconds())
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(cronjob.ReleaseMargin):
		}
	}
	for _, j := range jobs {
		if err := holds.ReleaseJob(ctx, j.Namespace, j.Name, j.UID); err != nil {
			return fmt.Errorf("removing the finalizer of Job %s/%s: %w", j.Namespace, j.Name, err)
		}
	}
	return nil
}

// describeDependent returns why the object needs Drover and how to resolve that, or "".
func describeDependent(object runtime.Object) string {
	switch o := object.(type) {
	case *batchv1.Job:
		if job.Finished(o) == nil && ptr.Deref(o.Spec.ManagedBy, "") == job.MarkedManager {
			return fmt.Sprintf("Job %s/%s is unfinished: wait for it, or stop Drover and run drover-controller hand-back", o.Namespace, o.Name)
		}
	case *batchv1.CronJob:
		if o.Annotations[spec.AnnotationScheduledBy] == "drover" {
			return fmt.Sprintf("CronJob %[1]s/%[2]s is scheduled by Drover: run kubectl drover release -n %[1]s %[2]s", o.Namespace, o.Name)
		}
		if ptr.Deref(o.Spec.JobTemplate.Spec.ManagedBy, "") == job.MarkedManager {
			return fmt.Sprintf("CronJob %s/%s creates Jobs for Drover: remove spec.jobTemplate.spec.managedBy", o.Namespace, o.Name)
		}
		// Only Drover's CRDs record that this request has run. After they are reinstalled, it would run again.
		if b, _ := backfill.FromAnnotation(spec.FromBatch(o)); !b.Done() {
			return fmt.Sprintf("CronJob %[1]s/%[2]s has a backfill request: once it has finished, run kubectl annotate cronjob -n %[1]s %[2]s %[3]s-",
				o.Namespace, o.Name, spec.BackfillAnnotation)
		}
	}
	return ""
}
