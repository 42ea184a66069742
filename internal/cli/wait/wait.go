// SPDX-License-Identifier: Apache-2.0

// Package wait implements the wait command, and the progress output of all commands that wait. Start reading at Run.
package wait

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/kubernetes"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/cli/command"
	"github.com/drover-dev/drover/internal/cli/datasource"
	"github.com/drover-dev/drover/internal/cli/feed"
	"github.com/drover-dev/drover/internal/cli/pick"
	"github.com/drover-dev/drover/internal/cli/printer"
	"github.com/drover-dev/drover/internal/query"
	"github.com/drover-dev/drover/internal/query/workload"
)

// Options is what the command line asks for.
type Options struct {
	Factory *command.Factory
	Pick    pick.Pick
	Timeout time.Duration // 0: none
}

// NewCommand returns the wait command, which calls run with its options.
func NewCommand(f *command.Factory, run func(context.Context, *Options) error) *cobra.Command {
	o := &Options{Factory: f}
	cmd := &cobra.Command{
		Use:   "wait TARGET...",
		Short: "Wait for workloads to finish and exit with their result",
		Long: `Wait for workloads to finish, and print the result of each as it does. For a failure, also report the last failed pod.

TARGET is NAME (a Job) or TYPE/NAME. Waiting for a suspended workload returns at once. A workload that is deleted counts
as deleted even if it is recreated. CronJobs never finish, so --all and --selector skip them.

After two seconds, progress goes to standard error, including image pulls and the reason why a pod cannot start. The
command tolerates an API server outage of up to two minutes.

With several targets the exit code is the worst: timeout, then failed, deleted, suspended, succeeded.

` + command.ExitCodesHelp(command.ExitOK, command.ExitFailed, command.ExitStopped, command.ExitDeleted,
			command.ExitUsage, command.ExitUnreachable, command.ExitTimeout, command.ExitInterrupted),
		Example: `  # Wait for the Job pi, five minutes at most
  drover wait pi --timeout 5m

  # Wait for all Jobs of a batch
  drover wait jobs -l batch=nightly`,
		ValidArgsFunction: pick.Complete(f),
		Args:              func(_ *cobra.Command, args []string) error { return o.parse(args) },
		RunE:              func(cmd *cobra.Command, _ []string) error { return run(cmd.Context(), o) },
	}
	o.Pick.AddFlags(cmd)
	cmd.Flags().DurationVar(&o.Timeout, "timeout", 0, "Maximum time to wait (default: no limit)")
	return cmd
}

// parse reads the arguments, after the flags. What goes on for ever is not waited for.
func (o *Options) parse(args []string) error {
	if err := o.Pick.Parse(args); err != nil {
		return err
	}
	for _, ref := range o.Pick.Refs {
		if ref.Kind.Endless {
			return command.Usagef("%s never finishes: wait for one of its Jobs, which drover history %s/%s lists", ref, ref.Kind.Name, ref.Name)
		}
	}
	named := len(o.Pick.Kinds)
	o.Pick.Kinds = slices.DeleteFunc(o.Pick.Kinds, func(k *workload.Kind) bool { return k.Endless })
	if named > 0 && len(o.Pick.Kinds) == 0 {
		return command.Usagef("%s never finish: wait for Jobs", strings.Join(args, ", "))
	}
	return nil
}

// Verdict is how waiting for one object ended.
type Verdict struct {
	Ref     workload.Ref
	Summary workload.Summary // the last one seen
	Object  runtime.Object   // the last state seen; nil if it was never there
	Deleted bool
}

// Code returns the exit code that the verdict stands for.
func (v Verdict) Code() command.ExitCode {
	switch {
	case v.Deleted:
		return command.ExitDeleted
	case v.Summary.Outcome == workload.Failed && !v.Summary.Cancelled:
		return command.ExitFailed
	case v.Summary.Cancelled, v.Summary.Outcome == workload.Stopped:
		return command.ExitStopped
	default:
		return command.ExitOK
	}
}

// String returns the line that is printed for the verdict: "job.batch/pi Complete".
func (v Verdict) String() string {
	if v.Deleted {
		return v.Ref.String() + " Deleted"
	}
	return v.Ref.String() + " " + v.Summary.Status
}

// Run waits for what o asks for, prints the verdicts, and returns the worst as an error that carries the exit code.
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
	refs, err := o.Pick.Resolve(ctx, f)
	if err != nil {
		return err
	}
	if len(refs) == 0 {
		return &command.Error{
			Doing: fmt.Sprintf("waiting in namespace %q", namespace),
			Err:   errors.New("nothing matches"),
			Code:  command.ExitDeleted,
		}
	}

	ctx, cancel := WithTimeout(ctx, o.Timeout)
	defer cancel()
	progress := NewProgress(f, refs)
	stop := progress.Start(ctx, client, namespace)
	defer stop()

	type result struct {
		ref     workload.Ref
		verdict Verdict
		err     error
	}
	results := make(chan result)
	var wg sync.WaitGroup
	for _, ref := range refs {
		wg.Go(func() {
			v, err := Await(ctx, f, ref.Kind.Open(client, namespace), ref, nil, progress)
			results <- result{ref, v, err}
		})
	}
	go func() {
		wg.Wait()
		close(results)
	}()
	worst := command.ExitOK
	var failure error
	for r := range results {
		if r.err == nil {
			progress.Done(r.ref)
			Report(ctx, f, client, namespace, r.verdict)
			worst = Worse(worst, r.verdict.Code())
			continue
		}
		err := pick.Explain(ctx, f, r.ref, "waiting for", r.err)
		code := command.CodeOf(err)
		if code == command.ExitDeleted && len(refs) > 1 { // the others are still of interest
			progress.Done(r.ref)
			command.Print(f, err)
			worst = Worse(worst, code)
			continue
		}
		if failure == nil {
			failure = err
			cancel() // no server, no verdicts: end the others too
		}
	}
	if TimedOut(ctx) && progress.Remaining() != "" {
		stop()
		return &command.Error{
			Doing: "waiting for " + progress.Remaining(),
			Err:   fmt.Errorf("not finished after %s", o.Timeout),
			Code:  command.ExitTimeout,
		}
	}
	if failure != nil {
		return failure
	}
	return command.ExitWith(worst)
}

// Await follows one object until it has ended, stopped or gone, and tells progress how it goes. known is its state as the
// server has just returned it, or nil. If the object is not there at the beginning, the error satisfies
// apierrors.IsNotFound.
func Await(ctx context.Context, f *command.Factory, client workload.Client, ref workload.Ref, known runtime.Object, progress *Progress) (Verdict, error) {
	v := Verdict{Ref: ref}
	news := feed.Feed{Source: client, Clock: f.Clock, Name: ref.Name, Known: known, Lost: progress.lost}
	var missing error
	err := news.Run(ctx, func(e feed.Event) bool {
		switch e.Type {
		case feed.Synced:
			if v.Object == nil {
				missing = apierrors.NewNotFound(schema.GroupResource{
					Group: ref.Kind.GroupVersionKind.Group, Resource: ref.Kind.Plural,
				}, ref.Name)
			}
			return missing != nil
		case feed.Gone:
			v.Deleted = true
			return true
		case feed.Present:
			v.Object, v.Summary = e.Object, ref.Kind.Summarize(e.Object)
			progress.Observe(ref, v.Summary, e.Object)
		}
		return v.Summary.Outcome != workload.Unfinished
	})
	return v, cmp.Or(err, missing)
}

// Report prints a verdict: the line to standard output, and for a failure the reason and what to try to standard error.
func Report(ctx context.Context, f *command.Factory, client kubernetes.Interface, namespace string, v Verdict) {
	_, _ = fmt.Fprintln(f.Streams.Out, v)
	Explain(ctx, f, client, namespace, v)
	Advise(f, v)
}

// Advise says where a person can see what went wrong, if something did.
func Advise(f *command.Factory, v Verdict) {
	if v.Code() != command.ExitFailed || deletedAtOnce(v.Object) {
		return
	}
	line := f.Line("logs %s --failed", v.Ref.Arg())
	if v.Ref.Kind.PodSelector == nil {
		line = f.Line("tree %s", v.Ref.Arg())
	}
	f.Printf("Try: %s\n", line)
}

// deletedAtOnce reports whether an object is deleted as soon as it has ended, so that there is nothing left to look at.
func deletedAtOnce(o runtime.Object) bool {
	var ttl *int32
	switch o := o.(type) {
	case *batchv1.Job:
		ttl = o.Spec.TTLSecondsAfterFinished
	case *batch.Job:
		ttl = o.Spec.TTLSecondsAfterFinished
	}
	return ttl != nil && *ttl == 0
}

// Explain prints the reason of a failure to standard error, and how the last pod failed.
func Explain(ctx context.Context, f *command.Factory, client kubernetes.Interface, namespace string, v Verdict) {
	src, err := datasource.Open(f)
	if err != nil {
		return
	}
	defer src.Close()
	warnOfLostOutput(ctx, f, src, namespace, v)
	if v.Code() != command.ExitFailed {
		return
	}
	why := v.Summary.Message
	pod := lastFailed(ctx, src, client, namespace, v)
	if pod != nil && !strings.Contains(why, pod.Name) { // else it is told already
		if why != "" {
			why += "; "
		}
		why += fmt.Sprintf("pod %s: %s", pod.Name, workload.PodFailure(pod))
	}
	if why != "" {
		f.Printf("%s: %s\n", v.Ref, why)
	}
}

// lastFailed returns the pod that failed last, also if it is gone; nil if it is not known or cannot be read. Those of a Job that is past its
// deadline did not fail: it has stopped them.
func lastFailed(ctx context.Context, src *query.Source, client kubernetes.Interface, namespace string, v Verdict) *corev1.Pod {
	if v.Ref.Kind.PodSelector == nil || strings.HasSuffix(v.Summary.Status, batchv1.JobReasonDeadlineExceeded) {
		return nil
	}
	list, err := client.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{
		LabelSelector: v.Ref.Kind.PodSelector(v.Object), FieldSelector: "status.phase!=Succeeded",
	})
	if err != nil {
		return nil
	}
	var pods []*corev1.Pod
	for i := range list.Items {
		if workload.Owns(v.Object, &list.Items[i]) {
			pods = append(pods, &list.Items[i])
		}
	}
	deleted, _ := src.DeletedPods(ctx, query.Live(v.Ref.Kind, v.Object), pods, podsLookedAt)
	return workload.LastFailed(append(deleted, pods...))
}

// severity orders the exit codes of verdicts; see the help text.
var severity = []command.ExitCode{
	command.ExitOK, command.ExitStopped, command.ExitDeleted, command.ExitFailed, command.ExitTimeout,
}

// Worse returns the worse of two verdicts' exit codes.
func Worse(a, b command.ExitCode) command.ExitCode {
	for _, code := range severity {
		if code == a {
			return b
		}
		if code == b {
			return a
		}
	}
	return a
}

// LostPrinter returns a function for Feed.Lost that tells the person at the terminal once that the server is away.
func LostPrinter(f *command.Factory) func(error) {
	var once sync.Once
	return func(err error) {
		once.Do(func() { f.Printf("Lost the connection to the API server, retrying: %s\n", command.Text(f, err)) })
	}
}

var errTimeout = errors.New("timeout")

// WithTimeout returns a context that ends after d; 0 means never.
func WithTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	if d <= 0 {
		return context.WithCancel(ctx)
	}
	return context.WithTimeoutCause(ctx, d, errTimeout)
}

// TimedOut reports whether a context of WithTimeout has ended because its time was over.
func TimedOut(ctx context.Context) bool { return errors.Is(context.Cause(ctx), errTimeout) }

// warnOfLostOutput reports file writes and log lines that a standalone node has discarded. It checks only the first pods.
func warnOfLostOutput(ctx context.Context, f *command.Factory, src *query.Source, namespace string, v Verdict) {
	if src.Archive == nil || v.Object == nil || v.Ref.Kind.PodSelector == nil {
		return
	}
	list, err := src.Client.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{LabelSelector: v.Ref.Kind.PodSelector(v.Object), Limit: podsLookedAt})
	if err != nil {
		return
	}
	pods := make([]*corev1.Pod, len(list.Items))
	for i := range pods {
		pods[i] = &list.Items[i]
	}
	for _, warning := range src.OutputWarnings(ctx, pods) {
		f.Printf("Warning: %s\n", printer.Escape(warning))
	}
}
