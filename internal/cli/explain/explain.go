// SPDX-License-Identifier: Apache-2.0

// Package explain implements the explain command. It reports a workload's state and next step, using the same decision
// functions as the controllers. Start reading at Run.
package explain

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/drover-dev/drover/internal/cli/command"
	"github.com/drover-dev/drover/internal/cli/datasource"
	"github.com/drover-dev/drover/internal/cli/pick"
	"github.com/drover-dev/drover/internal/query"
	"github.com/drover-dev/drover/internal/query/workload"
)

// Options is what the command line asks for.
type Options struct {
	Factory *command.Factory
	Ref     workload.Ref
}

// NewCommand returns the explain command, which calls run with its options.
func NewCommand(f *command.Factory, run func(context.Context, *Options) error) *cobra.Command {
	o := &Options{Factory: f}
	return &cobra.Command{
		Use:   "explain TARGET",
		Short: "Explain a workload's status and what it is waiting for",
		Long: `Explain a workload's status: why pods failed or are pending, which requests were rejected, and what the controller
does next. For a Volcano Job it also shows queue admission, preemption, restarts, the policy that fired and delayed
actions. For a JobFlow it shows every step, and explains the Jobs that failed. For a CronJob it shows which
controller schedules it, its recent and next runs, and explains the last finished run.

TARGET is NAME (a Job) or TYPE/NAME. On a standalone cluster, a deleted run is read from the run archive.

` + command.ExitCodesHelp(command.ExitOK, command.ExitFailed, command.ExitDeleted, command.ExitUsage, command.ExitUnreachable),
		Example: `  drover explain job/pi
  drover explain vcjob/train
  drover explain jobflow/nightly
  drover explain cronjob/backup`,
		Args: func(_ *cobra.Command, args []string) error {
			ref, err := One(args)
			o.Ref = ref
			return err
		},
		ValidArgsFunction: pick.CompleteKind(f, workload.Job),
		RunE:              func(cmd *cobra.Command, _ []string) error { return run(cmd.Context(), o) },
	}
}

// One parses arguments that name exactly one workload.
func One(args []string) (workload.Ref, error) {
	refs, err := workload.ParseRefs(args)
	switch {
	case err != nil:
		return workload.Ref{}, &command.Error{Err: err, Code: command.ExitUsage}
	case len(refs) != 1:
		return workload.Ref{}, command.Usagef("specify one NAME or TYPE/NAME")
	}
	return refs[0], nil
}

// Run prints the explanation.
func Run(ctx context.Context, o *Options) error {
	f := o.Factory
	src, err := datasource.Open(f)
	if err != nil {
		return err
	}
	defer src.Close()
	namespace, err := f.Namespace()
	if err != nil {
		return err
	}
	text, err := src.ExplainRef(ctx, query.RefOf(namespace, o.Ref))
	if err != nil {
		return pick.Explain(ctx, f, o.Ref, "explaining", err)
	}
	_, err = fmt.Fprint(f.Streams.Out, text)
	return err
}
