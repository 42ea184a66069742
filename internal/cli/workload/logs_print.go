// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/dustin/go-humanize/english"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/utils/ptr"

	"github.com/drover-dev/drover/internal/archive"
	"github.com/drover-dev/drover/internal/cli/cmdutil"
	"github.com/drover-dev/drover/internal/core/diagnosis"
	"github.com/drover-dev/drover/internal/core/run"
	"github.com/drover-dev/drover/internal/query"
	"github.com/drover-dev/drover/internal/query/workload"
)

// maxPrefetch is how many logs are opened before they are printed.
const maxPrefetch = 8

// selection is the pods of a workload and those of their logs that the options select.
type selection struct {
	pods    []*corev1.Pod
	sources []logSource
}

// printLogs prints the logs that exist now.
func printLogs(ctx context.Context, o *logsOptions, src *query.Source, w *query.Workload) error {
	var selected selection
	if err := selected.add(ctx, o, src, w); err != nil {
		return err
	}
	if len(selected.sources) == 0 && w.Archived && (!o.Failed || w.State != query.Succeeded) {
		why := "the run archive has no matching logs"
		if !run.RetainsLogs(w.Object) {
			why += ", because " + run.RetainFailedLogsAnnotation + " is false"
		}
		return &cmdutil.Error{Err: errors.New("not found: it was deleted, and " + why), Code: cmdutil.ExitDeleted}
	}
	if len(selected.sources) == 0 {
		return o.explainNoLogs(w.Object, selected.pods)
	}
	many := len(selected.sources) > 1 || w.Kind == workload.JobFlow || o.Ref.Kind.ManyPods(w.Object)
	return selected.print(ctx, o, src, newLogOutput(o.Factory, ptr.Deref(o.Prefix, many)))
}

// add appends the pods of w.
func (sel *selection) add(ctx context.Context, o *logsOptions, src *query.Source, w *query.Workload) error {
	if w.Kind == workload.JobFlow {
		return sel.addSteps(ctx, o, src, w)
	}
	pods, err := src.LivePods(ctx, w)
	if err != nil {
		return err
	}
	gone := map[*corev1.Pod]bool{}
	for _, pod := range o.deletedPods(ctx, src, w, pods) {
		gone[pod] = true
		pods = append(pods, pod)
	}
	slices.SortFunc(pods, comparePods)
	sel.pods = append(sel.pods, pods...)
	for _, pod := range pods {
		for _, s := range o.sources(pod, gone[pod]) {
			if s.previous && src.ArchivesAllAttempts() {
				sel.sources = append(sel.sources, earlierSources(s)...)
			}
			sel.sources = append(sel.sources, s)
		}
	}
	return nil
}

// print prints the logs one after the other. Several are opened ahead, so that their requests overlap.
func (sel *selection) print(ctx context.Context, o *logsOptions, src *query.Source, out *logOutput) error {
	sources := sel.sources
	copies := o.copies(src)
	var failures []error
	var missing int32 // earlier attempts of the current container that the archive lacks
	err := prefetch(ctx, len(sources), func(ctx context.Context, i int) io.ReadCloser {
		return openCopies(ctx, copies, sources[i], *o.podLogOptions(sources[i]))
	}, func(i int, log io.ReadCloser) error {
		s := sources[i]
		if s.previous {
			if !src.ArchivesAllAttempts() {
				missing = containerStatus(s.pod, s.container).RestartCount - 1
			}
			o.reportRotated(s.pod, s.container, missing)
			missing = 0
		}
		err := out.copy(s, log)
		_ = log.Close()
		switch {
		case s.earlier && errors.Is(err, archive.ErrLogUnavailable):
			missing, err = missing+1, nil
		case s.gone:
			o.reportExit(s)
		default:
			o.reportStartError(s.pod, s.container)
		}
		if errors.Is(err, errOutput) {
			return err
		}
		if err != nil {
			failures = append(failures, fmt.Errorf("container %q of pod %q: %w", s.container, s.pod.Name, err))
		}
		return nil
	})
	return cmp.Or(err, errors.Join(failures...))
}

// printExisting prints the logs that w has now, if any.
func printExisting(ctx context.Context, o *logsOptions, src *query.Source, w *query.Workload, out *logOutput) error {
	var selected selection
	if err := selected.add(ctx, o, src, w); err != nil {
		return err
	}
	return selected.print(ctx, o, src, out)
}

// reportRotated reports how many early attempts of a container have no log. A node keeps only the last two.
func (o *logsOptions) reportRotated(pod *corev1.Pod, container string, runs int32) {
	if runs > 0 {
		o.Factory.Printf("Pod %s: container %s no longer has the logs of %s\n", pod.Name, container, english.Plural(int(runs), "earlier run", ""))
	}
}

// reportStartError explains the empty log of a container whose command could not be started.
func (o *logsOptions) reportStartError(pod *corev1.Pod, container string) {
	status := containerStatus(pod, container)
	if status == nil {
		return
	}
	for _, end := range []*corev1.ContainerStateTerminated{status.State.Terminated, status.LastTerminationState.Terminated} {
		if end != nil && (end.Reason == "StartError" || end.Reason == "ContainerCannotRun") {
			o.Factory.Printf("Pod %s: container %s did not start: %s\n", pod.Name, container, end.Message)
			return
		}
	}
}

// prefetch calls use with the results of open(0) to open(n-1), in order. Up to maxPrefetch calls of open run ahead concurrently. It stops
// at the first error of use, or when ctx is canceled.
func prefetch[T any](ctx context.Context, n int, open func(ctx context.Context, i int) T, use func(i int, result T) error) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make([]chan T, n)
	for i := range results {
		results[i] = make(chan T, 1)
	}
	slots := make(chan struct{}, maxPrefetch)
	wg.Go(func() {
		for i := range n {
			select {
			case slots <- struct{}{}:
				wg.Go(func() { results[i] <- open(ctx, i) })
			case <-ctx.Done():
				return
			}
		}
	})
	for i := range n {
		select {
		case result := <-results[i]:
			if err := use(i, result); err != nil {
				return err
			}
			<-slots
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// explainNoLogs returns why none of the pods has a log to print.
func (o *logsOptions) explainNoLogs(object runtime.Object, pods []*corev1.Pod) error {
	chosen := slices.DeleteFunc(slices.Clone(pods), func(p *corev1.Pod) bool { return !o.wants(p) })
	switch d := diagnosis.Diagnose(diagnosis.Observed{Workload: object}); {
	case isFailedByUpstream(d):
		return &cmdutil.Error{Err: errors.New("it failed before it created a pod: " + d.Summary), Try: []string{o.Factory.Line("explain %s", o.Ref.Arg())}}
	case o.Failed && len(pods) == 0 && o.Ref.Kind.Summarize(object).State.IsFinalFailure():
		return errors.New("its pods and their logs were deleted")
	case o.Failed:
		o.Factory.Printf("None of its pods has failed.\n")
		return nil
	case len(pods) == 0:
		problem := &cmdutil.Error{Err: errors.New("it has no pods"), Try: []string{o.Factory.Line("explain %s   # shows why", o.Ref.Arg())}}
		if o.Ref.Kind.Summarize(object).State.IsFinal() {
			problem.Err = errors.New("it has finished and its pods were deleted")
		} else {
			problem.Try = append(problem.Try, o.Factory.Line("logs -f %s   # waits for them", o.Ref.Arg()))
		}
		return problem
	case len(chosen) == 0:
		return fmt.Errorf("none of its pods has index [%s]", &o.Indexes)
	case o.Container != "" && !hasContainer(chosen[0], o.Container):
		return fmt.Errorf("its pods have no container %q", o.Container)
	}
	if o.Ref.Kind.Summarize(object).State.IsFinal() {
		return errors.New("it finished before any container started")
	}
	problem := &cmdutil.Error{Err: errors.New("no container has started yet"), Try: []string{
		o.Factory.Line("logs -f %s   # waits for it", o.Ref.Arg()),
	}}
	if why := workload.PendingReason(chosen[0]); why != "" {
		problem.Err = fmt.Errorf("%w; pod %q: %s", problem.Err, chosen[0].Name, why)
	}
	return problem
}
