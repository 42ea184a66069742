// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/cli/cmdutil"
	"github.com/drover-dev/drover/internal/query/workload"
)

type cancelOptions struct {
	Factory *cmdutil.Factory
	Select  cmdutil.Select
}

// NewCmdCancel returns the cancel command.
func NewCmdCancel(f *cmdutil.Factory) *cobra.Command {
	o := &cancelOptions{Factory: f}
	cmd := &cobra.Command{
		Use:   "cancel TARGET...",
		Short: "Terminate Volcano Jobs",
		Long: `Terminate Volcano Jobs with a TerminateJob Command. They cannot be resumed. Unfinished pods are deleted; finished pods
and their logs are kept.

TARGET is vcjob/NAME. To stop other workloads, use "drover delete".

` + cmdutil.ExitCodesHelp(cmdutil.ExitOK, cmdutil.ExitFailed, cmdutil.ExitDeleted, cmdutil.ExitUsage, cmdutil.ExitUnreachable),
		Example: `  # Terminate one Job
  drover cancel vcjob/train`,
		ValidArgsFunction: cmdutil.CompleteTyped(f, workload.VCJob),
		Args:              func(_ *cobra.Command, args []string) error { return o.Select.Parse(args) },
		RunE:              func(cmd *cobra.Command, _ []string) error { return o.run(cmd.Context()) },
	}
	o.Select.AddFlags(cmd)
	return cmd
}

func (o *cancelOptions) run(ctx context.Context) error {
	f := o.Factory
	client, namespace, err := f.Connect()
	if err != nil {
		return err
	}
	if o.Select.DefaultKinds { // no other type can be canceled, so this one must not be left out
		o.Select.Kinds, o.Select.DefaultKinds = []*workload.Kind{workload.Lookup(workload.VCJob)}, false
	}
	refs, err := o.Select.Resolve(ctx, f)
	if err != nil {
		return err
	}
	return cmdutil.ForEach(ctx, f, refs, func(ctx context.Context, ref workload.Ref) (string, error) {
		if ref.Kind.Command == nil && len(o.Select.Refs) == 0 {
			return "", nil // matched by a selector, not named
		}
		if ref.Kind.Command == nil {
			return "", cmdutil.WrapNotFound(f, ref, "cancelling", fmt.Errorf("a %s can only be deleted", ref.Kind.Name))
		}
		object, err := ref.Kind.Open(client, namespace).Get(ctx, ref.Name, metav1.GetOptions{})
		if err == nil {
			if s := ref.Kind.Summarize(object); s.State.IsFinal() {
				return ref.String() + " has already finished (" + s.Status + ")", nil
			}
			err = ref.Kind.Command(ctx, client, object, string(batch.TerminateJobAction))
		}
		if err != nil {
			return "", cmdutil.ExplainNotFound(ctx, f, ref, "cancelling", err)
		}
		return ref.String() + " is being cancelled", nil
	})
}
