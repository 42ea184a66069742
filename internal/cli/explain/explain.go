// SPDX-License-Identifier: Apache-2.0

// Package explain implements the explain command. It reports a workload's state and next step, using the same decision
// functions as the controllers. Start reading at Run.
package explain

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/drover-dev/drover/internal/cli/command"
	"github.com/drover-dev/drover/internal/cli/gone"
	"github.com/drover-dev/drover/internal/cli/pick"
	"github.com/drover-dev/drover/internal/core/job"
	"github.com/drover-dev/drover/internal/query/explain"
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
		Use:   "explain job/NAME|vcjob/NAME|jobflow/NAME",
		Short: "Explain a workload's status and what it is waiting for",
		Long: `Explain a workload's status: why pods failed or are pending, which requests were rejected, and what the controller
does next. For a Volcano Job it also shows queue admission, preemption, restarts, the policy that fired and delayed
actions. For a JobFlow it shows every step, and explains the Jobs that failed.

` + command.ExitCodesHelp(command.ExitOK, command.ExitFailed, command.ExitDeleted, command.ExitUsage, command.ExitUnreachable),
		Example: `  drover explain job/pi
  drover explain vcjob/train
  drover explain jobflow/nightly`,
		Args: func(_ *cobra.Command, args []string) error {
			ref, err := One(args)
			o.Ref = ref
			return err
		},
		ValidArgsFunction: pick.CompleteKind(f, workload.Job),
		RunE:              func(cmd *cobra.Command, _ []string) error { return run(cmd.Context(), o) },
	}
}

// One reads the arguments of a command that takes one Job: "vcjob/NAME" or "vcjob NAME", and for those of Kubernetes "NAME" as well.
func One(args []string) (workload.Ref, error) {
	refs, err := workload.ParseRefs(args)
	switch {
	case err != nil:
		return workload.Ref{}, &command.Error{Err: err, Code: command.ExitUsage}
	case len(refs) != 1 || refs[0].Kind.Cron != nil:
		return workload.Ref{}, command.Usagef("specify one of job/NAME, vcjob/NAME or jobflow/NAME")
	}
	return refs[0], nil
}

// Run prints the explanation.
func Run(ctx context.Context, o *Options) error {
	f := o.Factory
	client, err := f.Kubernetes()
	if err != nil {
		return err
	}
	namespace, err := f.Namespace()
	if err != nil {
		return err
	}
	text, err := describe(ctx, f, client, namespace, o.Ref)
	if err != nil {
		return pick.Explain(ctx, f, o.Ref, "explaining", err)
	}
	_, err = fmt.Fprint(f.Streams.Out, text)
	return err
}

func describe(ctx context.Context, f *command.Factory, client kubernetes.Interface, namespace string, ref workload.Ref) (string, error) {
	now := f.Clock.Now()
	if ref.Kind.Name == workload.Job {
		v, err := explain.ObserveJob(ctx, client, namespace, ref.Name, now)
		if err != nil {
			return "", err
		}
		v.Gone, _, _ = gone.Pods(f, namespace, v.Job) // what cannot be read is not known
		if f.Target.IsPlane() {
			v.MaxPendingPods = job.StandaloneMaxPendingPods
		}
		return explain.JobText(v), nil
	}
	if ref.Kind.Name == workload.JobFlow {
		return explainFlow(ctx, f, client, namespace, ref.Name)
	}
	return explainVolcanoJob(ctx, f, client, namespace, ref.Name)
}

// eventsOf returns the events of an object. An explanation is still useful without them, so it ignores errors.
func eventsOf(ctx context.Context, client kubernetes.Interface, o metav1.Object) []corev1.Event {
	events, err := client.CoreV1().Events(o.GetNamespace()).List(ctx, metav1.ListOptions{FieldSelector: "involvedObject.uid=" + string(o.GetUID())})
	if err != nil {
		return nil
	}
	return events.Items
}
