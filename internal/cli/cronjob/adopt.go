// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/kubernetes"
	typedbatchv1 "k8s.io/client-go/kubernetes/typed/batch/v1"

	"github.com/drover-dev/drover/internal/cli/cmdutil"
	"github.com/drover-dev/drover/internal/core/cronjob"
	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/query/workload"
)

const (
	defaultConfirmTimeout = 30 * time.Second
	confirmPollPeriod     = 200 * time.Millisecond
	quietPollPeriod       = 2 * time.Second
	revertTimeout         = 10 * time.Second
)

type adoptOptions struct {
	handoverOptions
	timeout time.Duration // 0 does not wait
}

// NewCmdAdopt returns the adopt command.
func NewCmdAdopt(f *cmdutil.Factory) *cobra.Command {
	o := &adoptOptions{handoverOptions: handoverOptions{factory: f}}
	cmd := &cobra.Command{
		Use:   "adopt CRONJOB...",
		Short: "Have Drover schedule a CronJob instead of the built-in controller",
		Long: `Have Drover schedule a CronJob on a cluster that also runs the built-in CronJob controller. This enables the
annotations for DST rules, catch-up, spread, Enqueue, dependencies and skipped dates.

The command sets spec.suspend to true, which stops the built-in controller, and the annotation
drover.dev/scheduled-by to drover. Other tools then show the CronJob as suspended. A CronJob that was suspended
stays suspended. If no Drover controller confirms the adoption within --timeout, it is reverted.

If a deployment tool such as Helm, Argo CD or Flux owns spec.suspend, the command fails and prints the change to
commit instead: the tool would undo the adoption, and "suspend: true" in its manifest would not pause the CronJob.`,
		Example: `  drover adopt backup

  # Print the patch, to commit it to Git
  drover adopt backup --dry-run`,
		PreRunE: func(*cobra.Command, []string) error {
			if o.timeout < 0 {
				return cmdutil.Usagef("--timeout %s: must not be negative", o.timeout)
			}
			return nil
		},
	}
	o.bind(cmd, "adopting", o.adopt)
	cmd.Flags().DurationVar(&o.timeout, "timeout", defaultConfirmTimeout, "How long to wait for a Drover controller to confirm; 0 neither waits nor reverts")
	cmd.Flags().BoolVar(&o.force, "force", false, "Adopt even if a deployment tool owns spec.suspend")
	return cmd
}

func (o *adoptOptions) adopt(ctx context.Context, client kubernetes.Interface, ref workload.Ref, cron *batchv1.CronJob) (string, error) {
	change, err := formatPatch(cron, true)
	owner := spec.SuspendOwner(cron)
	switch {
	case err != nil || o.dryRun:
		return change, err
	case spec.IsAdopted(cron):
		return ref.String() + " already adopted", nil
	case owner != "" && !o.force:
		return "", fmt.Errorf("spec.suspend is owned by %q, whose next sync could undo the adoption; "+
			"commit this change to the CronJob's manifest instead, or use --force:\n%s", owner, change)
	}
	if err := o.awaitQuiet(ctx, client, ref, cron); err != nil {
		return "", err
	}
	crons := client.BatchV1().CronJobs(cron.Namespace)
	if err := setAdopted(ctx, crons, cron.Name, true); err != nil {
		return "", err
	}
	if err := o.confirmOrRevert(ctx, crons, cron.Name); err != nil {
		return "", err
	}
	if owner != "" {
		o.warn(ref, "a sync by %q may hand it back or fail with a conflict, and \"suspend: true\" in its manifest no longer pauses it", owner)
	}
	if admitsIneffectivePause(ctx, crons, cron.Name) {
		o.warn(ref, "no admission policy protects its pauses, so pause it only with \"drover suspend\", or apply deploy/base/pause-policy.yaml")
	}
	return ref.String() + " adopted", nil
}

// awaitQuiet waits, for at most the timeout, until the built-in controller is not about to start a Job that it may also delete at once.
// The adoption would make its status write conflict. If Drover is down until the Job is gone, nothing then shows that it ran.
func (o *adoptOptions) awaitQuiet(ctx context.Context, client kubernetes.Interface, ref workload.Ref, cron *batchv1.CronJob) error {
	if o.timeout == 0 || cronjob.KeepsNewestJob(spec.FromBatch(cron)) {
		return nil
	}
	err := wait.PollUntilContextTimeout(ctx, quietPollPeriod, o.timeout, true, func(context.Context) (bool, error) {
		observed, _, err := workload.Observe(ctx, client, cron.Namespace, ref, o.factory.Clock.Now().In(o.factory.ControllerZone()))
		return err == nil && !cronjob.QuietAt(observed).After(observed.Now), err
	})
	if wait.Interrupted(err) && ctx.Err() == nil {
		o.warn(ref, "adopted while a run was due, which can start twice if Drover is down until its Job has been deleted")
		return nil
	}
	return err
}

// confirmOrRevert keeps an adoption from silently stopping a CronJob that no Drover controller watches.
func (o *adoptOptions) confirmOrRevert(ctx context.Context, crons typedbatchv1.CronJobInterface, name string) error {
	if o.timeout == 0 {
		return nil
	}
	err := wait.PollUntilContextTimeout(ctx, confirmPollPeriod, o.timeout, true, func(ctx context.Context) (bool, error) {
		cron, err := crons.Get(ctx, name, metav1.GetOptions{})
		return err == nil && record.AdoptionConfirmed(spec.FromBatch(cron)), nil
	})
	if err == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), revertTimeout) // also after Ctrl-C
	defer cancel()
	if err := setAdopted(ctx, crons, name, false); err != nil {
		return &cmdutil.Error{
			Err: fmt.Errorf("no Drover controller confirmed the adoption, and reverting it failed: %w", err),
			Try: []string{o.factory.Line("release %s --force", name)},
		}
	}
	return errors.New("no Drover controller confirmed the adoption, so it was reverted; " +
		"check that drover-controller runs the cronjob controller for this namespace")
}

// admitsIneffectivePause reports whether a dry run passes that the pause policy rejects. Unlike reading the policy, that needs no
// cluster-wide permission.
func admitsIneffectivePause(ctx context.Context, crons typedbatchv1.CronJobInterface, name string) bool {
	patch := fmt.Appendf(nil, `{"metadata":{"annotations":{%q:null,%q:"true"}},"spec":{"suspend":false}}`,
		spec.AnnotationScheduledBy, spec.AnnotationSuspend)
	_, err := crons.Patch(ctx, name, types.MergePatchType, patch, metav1.PatchOptions{DryRun: []string{metav1.DryRunAll}})
	return err == nil
}
