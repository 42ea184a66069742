// SPDX-License-Identifier: Apache-2.0

// Package handover implements the adopt and release commands, which move the scheduling of a CronJob between the
// built-in controller and Drover.
package handover

import (
	"context"
	"time"

	"github.com/spf13/cobra"
	batchv1 "k8s.io/api/batch/v1"

	"github.com/drover-dev/drover/internal/cli/command"
	"github.com/drover-dev/drover/internal/cli/pick"
	"github.com/drover-dev/drover/internal/query/workload"
)

const defaultTimeout = 30 * time.Second

// Options holds the parsed command line.
type Options struct {
	Factory *command.Factory
	Pick    pick.Pick
	Adopt   bool // otherwise release
	DryRun  bool
	Force   bool          // release only
	Timeout time.Duration // adopt only; 0 does not wait
}

// NewAdoptCommand returns the adopt command, which calls run with its options.
func NewAdoptCommand(f *command.Factory, run func(context.Context, *Options) error) *cobra.Command {
	o := &Options{Factory: f, Adopt: true}
	cmd := newCommand(o, run, &cobra.Command{
		Use:   "adopt CRONJOB...",
		Short: "Have Drover schedule a CronJob instead of the built-in controller",
		Long: `Have Drover schedule a CronJob on a cluster that also runs the built-in CronJob controller. This enables the
annotations for DST rules, catch-up, spread and Enqueue.

The command sets spec.suspend to true, which stops the built-in controller, and the annotation
drover.dev/scheduled-by to drover. Other tools then show the CronJob as suspended. A CronJob that was suspended
stays suspended. If no Drover controller confirms the adoption within --timeout, it is reverted.`,
		Example: `  drover adopt backup

  # Print the patch, to commit it to Git
  drover adopt backup --dry-run`,
	})
	cmd.Flags().DurationVar(&o.Timeout, "timeout", defaultTimeout, "How long to wait for a Drover controller to confirm; 0 neither waits nor reverts")
	return cmd
}

// NewReleaseCommand returns the release command, which calls run with its options.
func NewReleaseCommand(f *command.Factory, run func(context.Context, *Options) error) *cobra.Command {
	o := &Options{Factory: f}
	cmd := newCommand(o, run, &cobra.Command{
		Use:   "release CRONJOB...",
		Short: "Hand an adopted CronJob back to the built-in controller",
		Long: `Hand an adopted CronJob back to the built-in CronJob controller. A CronJob that was suspended with
"drover suspend" stays suspended.

The built-in controller starts only the latest scheduled time and ignores Drover's annotations. The command fails if
that would drop a queued run, or start one that Drover skipped on purpose.`,
		Example: `  drover release backup

  # Before uninstalling Drover, in each namespace
  drover release --all`,
	})
	cmd.Flags().BoolVar(&o.Force, "force", false, "Release even if that drops or adds a run")
	return cmd
}

func newCommand(o *Options, run func(context.Context, *Options) error, cmd *cobra.Command) *cobra.Command {
	cmd.Long += "\n\n" + command.ExitCodesHelp(command.ExitOK, command.ExitFailed, command.ExitDeleted, command.ExitUsage, command.ExitUnreachable)
	cmd.ValidArgsFunction = pick.CompleteKind(o.Factory, "cronjob")
	cmd.Args = func(_ *cobra.Command, args []string) error { return o.parse(args) }
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return run(cmd.Context(), o) }
	o.Pick.AddFlags(cmd)
	cmd.Flags().BoolVar(&o.DryRun, "dry-run", false, "Print the patch as YAML instead of applying it")
	return cmd
}

func (o *Options) parse(args []string) error {
	switch selects := o.Pick.All || o.Pick.Selector != ""; {
	case o.Timeout < 0:
		return command.Usagef("--timeout %s: must not be negative", o.Timeout)
	case selects == (len(args) > 0):
		return command.Usagef("specify either CronJob names, --selector or --all")
	case selects:
		return o.Pick.Parse([]string{"cronjobs"})
	}
	var err error
	if o.Pick.Refs, err = workload.CronJobNames(args); err != nil {
		return &command.Error{Err: err, Code: command.ExitUsage}
	}
	for _, ref := range o.Pick.Refs {
		if ref.Kind.GroupVersionKind.Group != batchv1.GroupName {
			return command.Usagef("%s: only batch/v1 CronJobs can be adopted and released", ref)
		}
	}
	return nil
}
