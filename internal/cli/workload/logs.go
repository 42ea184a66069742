// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"math"
	"time"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/drover-dev/drover/internal/cli/cmdutil"
	"github.com/drover-dev/drover/internal/core/indexset"
	"github.com/drover-dev/drover/internal/podlogs"
	"github.com/drover-dev/drover/internal/query"
	"github.com/drover-dev/drover/internal/query/workload"
)

type logsOptions struct {
	Factory    *cmdutil.Factory
	Ref        workload.Ref
	UID        string // a prefix that selects one of the runs with that name
	Follow     bool
	Indexes    indexset.Set // only pods of these completion indexes; empty means all
	Container  string       // "" for all regular ones
	All        bool         // init containers, sidecars and earlier runs too
	Failed     bool         // only failed pods and attempts
	FromStart  bool         // when following a new workload, include attempts before the first one observed
	Tail       int64        // lines from the end of each log; negative means all
	Since      time.Duration
	Timestamps bool
	Prefix     *bool // nil: only if there may be several logs

	Open podlogs.Opener       // nil: the API server
	Seen func(runtime.Object) // called with each state of a followed workload; may be nil
}

// NewCmdLogs returns the logs command.
func NewCmdLogs(f *cmdutil.Factory) *cobra.Command { return (&logsOptions{Factory: f}).command() }

func (o *logsOptions) command() *cobra.Command {
	f := o.Factory
	var prefix bool
	var indexes []string
	cmd := &cobra.Command{
		Use:   "logs TARGET",
		Short: "Print the logs of all pods of a workload",
		Long: `Print the logs of all pods of a Job, Volcano Job or JobFlow, including earlier attempts, ordered by step, task, index
and age. For a CronJob, print its latest started run or, with --failed, its latest failed run.

With a run archive (a standalone cluster, or drover-server), deleted Jobs and pods are read from it. A failed pod that
was deleted and replaced is printed only with --failed or --all. If several runs had the name, the newest is printed
or, with --failed, the newest that had a failure; "drover explain" lists the others for --uid.

TARGET is NAME (a Job) or TYPE/NAME. If the workload can have several pods, each line starts with the completion index,
"[3] ", or the pod name, "[render-x7k2p] ", plus the container name if the pod has several. Prefixes are coloured on a
terminal unless NO_COLOR is set. The logs themselves are not altered.

With -f, the command also follows new pods and container restarts, and reconnects, until the workload finishes. It
streams at most 200 containers of a Job at a time, and says so when others have to wait.

` + cmdutil.ExitCodesHelp(cmdutil.ExitOK, cmdutil.ExitFailed, cmdutil.ExitDeleted, cmdutil.ExitUsage, cmdutil.ExitUnreachable, cmdutil.ExitInterrupted),
		Example: `  # Follow a Job until it finishes
  drover logs render -f

  # Why did it fail?
  drover logs render --failed --tail 20

  # Why did the last backup fail?
  drover logs cronjob/backup --failed

  # What did index 3 print, earlier attempts included?
  drover logs render --index 3`,
		ValidArgsFunction: cmdutil.Complete(f),
		Args: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("prefix") {
				o.Prefix = &prefix
			}
			return o.parse(args, indexes)
		},
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd.Context()) },
	}
	flags := cmd.Flags()
	flags.BoolVarP(&o.Follow, "follow", "f", false, "Stream the logs until the workload finishes")
	flags.StringSliceVar(&indexes, "index", nil, "Only pods with these completion or task indexes, such as 3 or 1,4-7")
	flags.StringVarP(&o.Container, "container", "c", "", "Only this container (default: all but init containers and sidecars)")
	flags.BoolVar(&o.All, "all", false, "Include init containers, sidecars, and runs before a restart")
	flags.BoolVar(&o.Failed, "failed", false, "Only pods that failed, and runs that failed before a restart")
	flags.Int64Var(&o.Tail, "tail", -1, "Number of lines to print from the end of each log; -1 prints all")
	flags.DurationVar(&o.Since, "since", 0, "Only lines newer than this duration, such as 5m (default: all)")
	flags.BoolVar(&o.Timestamps, "timestamps", false, "Prefix each line with its timestamp")
	flags.BoolVar(&prefix, "prefix", false, "Begin each line with its index or pod (default: if there may be several pods)")
	addUIDFlag(cmd, &o.UID)
	return cmd
}

func (o *logsOptions) parse(args, indexes []string) error {
	refs, err := workload.ParseRefs(args)
	if err != nil {
		return cmdutil.Usage(err)
	}
	if len(refs) != 1 {
		return cmdutil.Usagef("logs takes one NAME or TYPE/NAME, got %d", len(refs))
	}
	o.Ref = refs[0]
	if o.UID != "" && o.Ref.Kind.Endless {
		return cmdutil.Usagef("--uid selects a run: use it with the name of one of the CronJob's Jobs")
	}
	if o.Since < 0 {
		return cmdutil.Usagef("--since %s: must not be negative", o.Since)
	}
	for _, text := range indexes {
		set, ok := indexset.ParseStrict(text)
		if !ok || set.Len() == 0 {
			return cmdutil.Usagef("--index %q: must be non-negative numbers or ranges, such as 3 or 1,4-7", text)
		}
		set.Clip(math.MaxInt32) // no pod has a higher index
		if set.Len() == 0 {
			return cmdutil.Usagef("--index %q: indexes are below %d", text, math.MaxInt32)
		}
		o.Indexes.AddSet(&set)
	}
	return nil
}

func (o *logsOptions) run(ctx context.Context) error {
	src, err := cmdutil.OpenSource(o.Factory)
	if err != nil {
		return err
	}
	defer src.Close()
	ctx, warn := cmdutil.CollectWarnings(ctx, o.Factory)
	defer warn()
	w, err := o.find(ctx, src)
	if err != nil {
		return runNotFound(ctx, o.Factory, o.Ref, o.UID, "reading the logs of", err)
	}
	if o = o.forWorkload(w); o.Follow && !w.Archived {
		end, err := followLogs(ctx, o, w.Object)
		if err == nil && end.Deleted {
			o.Factory.Printf("%s was deleted.\n", o.Ref)
		}
		return err
	}
	if err := printLogs(ctx, o, src, w); err != nil {
		return cmdutil.WrapNotFound(o.Factory, o.Ref, "reading the logs of", err)
	}
	return nil
}

// copies returns the places that can have the logs of a pod that exists.
func (o *logsOptions) copies(src *query.Source) podlogs.Copies {
	copies := src.LogCopies()
	if o.Open != nil {
		copies.Node = o.Open
	}
	return copies
}

func (o *logsOptions) podLogOptions(s logSource) *corev1.PodLogOptions {
	opts := &corev1.PodLogOptions{Container: s.container, Previous: s.previous, Timestamps: o.Timestamps}
	if o.Tail >= 0 {
		opts.TailLines = &o.Tail
	}
	if o.Since > 0 {
		seconds := int64((o.Since + time.Second - 1) / time.Second)
		opts.SinceSeconds = &seconds
	}
	return opts
}
