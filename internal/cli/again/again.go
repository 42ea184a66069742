// SPDX-License-Identifier: Apache-2.0

// Package again has the commands that do a Job's work once more: all of it, or what has failed. Start reading at Run; what the new Job
// looks like is decided by package job.
package again

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	batchv1 "k8s.io/api/batch/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/flow"
	"github.com/drover-dev/drover/internal/cli/command"
	"github.com/drover-dev/drover/internal/cli/pick"
	"github.com/drover-dev/drover/internal/cli/printer"
	"github.com/drover-dev/drover/internal/cli/run"
	"github.com/drover-dev/drover/internal/cli/workload"
	"github.com/drover-dev/drover/internal/core/job"
)

// maxNames is how many names are tried.
const maxNames = 1000

// Options is what the command line asks for.
type Options struct {
	Factory *command.Factory
	Ref     workload.Ref // of the Job to do again
	Failed  bool         // only what has failed
	Name    string       // of the new Job; "" to have one made
	Wait    bool
	Timeout time.Duration // of waiting; 0: none
	Logs    bool
	Output  *printer.Flags
}

// NewRetry returns the retry command, which calls run with its options.
func NewRetry(f *command.Factory, run func(context.Context, *Options) error) *cobra.Command {
	o := &Options{Factory: f, Failed: true}
	failed := false
	cmd := newCommand(o, run, cobra.Command{
		Use:   "retry JOB --failed",
		Short: "Do what has failed of a Job again, as a new Job",
		Long: `Make a new Job that does what an ended Job has not: of an Indexed Job the indexes that have not succeeded, under the same
numbers; of another as many completions as are missing. The annotation ` + job.RetryOfAnnotation + ` links it to the old one, which stays.`,
		Example: `  # Run the failed indexes of a Job again, and wait
  drover retry render --failed --wait`,
	})
	cmd.Flags().BoolVar(&failed, "failed", false, `do only what has failed (required: "drover rerun" does everything)`)
	parse := cmd.Args
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if err := parse(cmd, args); err != nil {
			return err
		}
		if !failed {
			return command.Usagef("retry needs --failed; to do all of the work again: %s", f.Line("rerun %s", o.Ref.Arg()))
		}
		return nil
	}
	return cmd
}

// NewRerun returns the rerun command, which calls run with its options.
func NewRerun(f *command.Factory, run func(context.Context, *Options) error) *cobra.Command {
	return newCommand(&Options{Factory: f}, run, cobra.Command{
		Use:   "rerun JOB",
		Short: "Do all of a Job's work again, as a new Job",
		Long: `Make a new Job that is like an old one, whether that has ended or not. The annotation ` + job.RerunOfAnnotation + ` links it to the
old one, which stays.`,
		Example: `  # Run a Job once more, and see what it prints
  drover rerun render --logs`,
	})
}

func newCommand(o *Options, run func(context.Context, *Options) error, c cobra.Command) *cobra.Command {
	cmd := &c
	cmd.Long += "\n\nWithout --wait the command returns as soon as the new Job is accepted; with it, and with --logs, the exit code is that of \"drover wait\".\n\n" +
		command.ExitCodesHelp()
	cmd.ValidArgsFunction = pick.Complete(o.Factory)
	o.Output = printer.NewFlags(false)
	cmd.Args = func(_ *cobra.Command, args []string) error {
		refs, err := workload.ParseRefs(args)
		if err != nil {
			return &command.Error{Err: err, Code: command.ExitUsage}
		}
		if len(refs) != 1 || refs[0].Kind.Cron != nil {
			return command.Usagef("%s takes one of NAME, job/NAME, vcjob/NAME or jobflow/NAME", cmd.Name())
		}
		o.Ref = refs[0]
		o.Wait = o.Wait || o.Logs
		return nil
	}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return run(cmd.Context(), o) }
	flags := cmd.Flags()
	flags.StringVar(&o.Name, "name", "", "name of the new Job (default: that of the old one with a number)")
	flags.BoolVar(&o.Wait, "wait", false, "wait until the new Job has ended; the exit code tells how")
	flags.DurationVar(&o.Timeout, "timeout", 0, "give up waiting after this long (default: never)")
	flags.BoolVar(&o.Logs, "logs", false, "show what the pods print, until the Job has ended; implies --wait")
	o.Output.AddFlags(cmd)
	return cmd
}

// Run makes the new Job, and does what else is asked for.
func Run(ctx context.Context, o *Options) error {
	structured, err := o.Output.Printer()
	if err != nil {
		return &command.Error{Err: err, Code: command.ExitUsage}
	}
	f := o.Factory
	client, err := f.Kubernetes()
	if err != nil {
		return err
	}
	namespace, err := f.Namespace()
	if err != nil {
		return err
	}
	old, err := o.Ref.Kind.Open(client, namespace).Get(ctx, o.Ref.Name, metav1.GetOptions{})
	if err != nil {
		return pick.Explain(ctx, f, o.Ref, o.doing(), err)
	}
	made, scope, err := o.repeat(ctx, client, old)
	if err != nil {
		return o.explain(err)
	}
	ref := workload.Ref{Kind: o.Ref.Kind, Name: made.GetName()}
	if !o.Wait {
		if structured != nil {
			return structured.PrintObj(made, f.Streams.Out)
		}
		_, err := fmt.Fprintf(f.Streams.Out, "%s created: %s of %s\n", ref, scope, o.Ref.Name)
		return err
	}
	see := run.Options{Factory: f, Output: o.Output, Logs: o.Logs, Timeout: o.Timeout}
	v, err := see.Await(ctx, client, namespace, ref, made)
	if err != nil {
		return err
	}
	if v.Object != nil && structured != nil {
		if err := structured.PrintObj(v.Object, f.Streams.Out); err != nil {
			return err
		}
	}
	return command.ExitWith(v.Code())
}

func (o *Options) doing() string {
	if o.Failed {
		return "retrying"
	}
	return "rerunning"
}

func (o *Options) explain(err error) error {
	problem := pick.Wrap(o.Factory, o.Ref, o.doing(), err)
	switch {
	case errors.Is(err, job.ErrGoesOn):
		problem.Try = []string{o.Factory.Line("wait %s", o.Ref.Arg())}
	case errors.Is(err, job.ErrNothingFailed):
		problem.Try = []string{o.Factory.Line("rerun %s   # does all of it again", o.Ref.Arg())}
	}
	return problem
}

// object is an API object of any kind.
type object interface {
	runtime.Object
	metav1.Object
}

// scopeAll is the scope of a workload that repeats all the work.
const scopeAll = "everything"

// repeat creates the new workload. scope describes which part of old it runs.
func (o *Options) repeat(ctx context.Context, client kubernetes.Interface, old runtime.Object) (created object, scope string, err error) {
	if o.Failed && !o.Ref.Kind.Summarize(old).Outcome.Ended() {
		return nil, "", job.ErrGoesOn
	}
	switch old := old.(type) {
	case *batch.Job:
		return o.repeatVolcanoJob(ctx, client, old)
	case *flow.JobFlow:
		return o.repeatFlow(ctx, client, old)
	default:
		return o.repeatJob(ctx, client, old.(*batchv1.Job))
	}
}

// createNamed names next and calls create. Without --name, it tries numbered names until one is free.
func (o *Options) createNamed(next object, create func() error) error {
	verb := "rerun"
	if o.Failed {
		verb = "retry"
	}
	for n := 1; ; n++ {
		next.SetName(cmp.Or(o.Name, job.NameAgain(o.Ref.Name, verb, n)))
		err := create()
		if err == nil {
			return nil
		}
		if !apierrors.IsAlreadyExists(err) || o.Name != "" || n == maxNames {
			return fmt.Errorf("creating %s %q: %w", o.Ref.Kind.Name, next.GetName(), err)
		}
	}
}
