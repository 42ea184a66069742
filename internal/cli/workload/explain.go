// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/drover-dev/drover/internal/cli/cmdutil"
	"github.com/drover-dev/drover/internal/core/diagnosis"
	"github.com/drover-dev/drover/internal/query"
	"github.com/drover-dev/drover/internal/query/workload"
)

type explainOptions struct {
	Factory *cmdutil.Factory
	Ref     workload.Ref
	UID     string // a prefix that selects one of the runs with that name
	Output  string // "", "json" or "yaml"
}

// NewCmdExplain returns the explain command.
func NewCmdExplain(f *cmdutil.Factory) *cobra.Command {
	o := &explainOptions{Factory: f}
	cmd := &cobra.Command{
		Use:   "explain TARGET",
		Short: "Explain a workload's status and what it is waiting for",
		Long: `Explain a workload's status: the cause of a failure and the next step, what it waits for, and what the controller
does next. For a Volcano Job it also shows queue admission, preemption, restarts, the policy that fired and delayed
actions. For a JobFlow it shows every step, and explains the Jobs that failed. For a CronJob it shows which
controller schedules it, its recent and next runs, and explains the last finished run.

TARGET is NAME (a Job) or TYPE/NAME. With a run archive (a standalone cluster, or drover-server), deleted runs are
explained too. If several runs had the name, the newest is explained and the others are listed for --uid.

` + cmdutil.ExitCodesHelp(cmdutil.ExitOK, cmdutil.ExitFailed, cmdutil.ExitDeleted, cmdutil.ExitUsage, cmdutil.ExitUnreachable),
		Example: `  drover explain job/pi
  drover explain vcjob/train
  drover explain jobflow/nightly
  drover explain cronjob/backup

  # The category of the cause, for a script
  drover explain pi -o json | jq -r .diagnosis.category`,
		Args: func(_ *cobra.Command, args []string) error {
			refs, err := workload.ParseRefs(args)
			switch {
			case err != nil:
				return cmdutil.Usage(err)
			case len(refs) != 1:
				return cmdutil.Usagef("specify one NAME or TYPE/NAME")
			case o.Output != "" && o.Output != "json" && o.Output != "yaml":
				return cmdutil.Usagef("--output %s: use json or yaml, or omit the flag for text", o.Output)
			case o.UID != "" && refs[0].Kind.Endless:
				return cmdutil.Usagef("--uid selects a run: use it with the name of one of the CronJob's Jobs")
			}
			o.Ref = refs[0]
			return nil
		},
		ValidArgsFunction: cmdutil.CompleteKind(f, workload.Job),
		RunE:              func(cmd *cobra.Command, _ []string) error { return o.run(cmd.Context()) },
	}
	cmd.Flags().StringVarP(&o.Output, "output", "o", "", "Output format: json or yaml (default is text)")
	addUIDFlag(cmd, &o.UID)
	return cmd
}

func (o *explainOptions) run(ctx context.Context) error {
	f := o.Factory
	src, err := cmdutil.OpenSource(f)
	if err != nil {
		return err
	}
	defer src.Close()
	namespace, err := f.Namespace()
	if err != nil {
		return err
	}
	ref := query.RefOf(namespace, o.Ref)
	ref.UID = o.UID
	e, err := src.ExplainRef(ctx, ref)
	if err != nil {
		return runNotFound(ctx, f, o.Ref, o.UID, "explaining", err)
	}
	src.AddQueuePosition(ctx, e)
	if o.Output != "" {
		return cmdutil.Record(f.Streams.Out, o.Output, e)
	}
	if _, err = fmt.Fprint(f.Streams.Out, f.Hint(e.Text)); err != nil {
		return err
	}
	hasLog := e.Kind == o.Ref.Kind.Name && e.LostLogs == 0
	if d := e.Diagnosis; d != nil && d.ExitCode != nil && d.Category != diagnosis.StartError && hasLog {
		line := f.Line("logs %s --failed", o.Ref.Arg())
		if o.UID != "" {
			line += " --uid " + query.ShortUID(e.UID)
		}
		f.Printf("Try: %s\n", line)
	}
	return nil
}

func addUIDFlag(cmd *cobra.Command, uid *string) {
	cmd.Flags().StringVar(uid, "uid", "", "Select the run whose UID starts with this `prefix`, if several had the name (default: the newest)")
}

// runNotFound is cmdutil.ExplainNotFound for a run that may have been selected by uid.
func runNotFound(ctx context.Context, f *cmdutil.Factory, ref workload.Ref, uid, doing string, err error) error {
	if uid == "" || !apierrors.IsNotFound(err) {
		return cmdutil.ExplainNotFound(ctx, f, ref, doing, err)
	}
	return cmdutil.WrapNotFound(f, ref, doing, &cmdutil.Error{
		Err: fmt.Errorf("no run of that name has a UID that starts with %q", uid), Code: cmdutil.ExitDeleted,
		Try: []string{f.Line("explain %s   # lists its runs", ref.Arg())},
	})
}
