// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/drover-dev/drover/internal/archive"
	"github.com/drover-dev/drover/internal/core/diagnosis"
	"github.com/drover-dev/drover/internal/core/podstate"
	"github.com/drover-dev/drover/internal/podlogs"
	"github.com/drover-dev/drover/internal/query"
	"github.com/drover-dev/drover/internal/query/workload"
)

// deletedPods returns the archived pods of w that the options select. An unreadable archive is reported, but does not hide live logs.
func (o *logsOptions) deletedPods(ctx context.Context, src *query.Source, w *query.Workload, live []*corev1.Pod) []*corev1.Pod {
	pods, err := src.DeletedPods(ctx, w, live, 0)
	if err != nil {
		o.Factory.Printf("Cannot read the logs of deleted pods: %v\n", err)
	}
	anyFailed := diagnosis.OfPods(slices.Concat(live, pods)) != nil
	return slices.DeleteFunc(pods, func(p *corev1.Pod) bool {
		switch {
		case !archive.KeepsLogs(p):
			return true
		case p.Status.Phase != corev1.PodSucceeded || podstate.Restarts(p) > 0:
			return !o.All && !o.Failed && replaced(p, live)
		case o.Failed: // a Job that fails at its deadline may have only pods that exited cleanly on SIGTERM
			return w.State != query.Failed || anyFailed
		default:
			return !o.All && slices.ContainsFunc(live, func(l *corev1.Pod) bool { return l.Name == p.Name })
		}
	})
}

// replaced reports whether a live pod is the replacement of a deleted one.
func replaced(gone *corev1.Pod, live []*corev1.Pod) bool {
	index, indexed := workload.PodIndex(gone)
	return slices.ContainsFunc(live, func(p *corev1.Pod) bool {
		if _, volcano := taskIndex(gone); volcano {
			return p.Name == gone.Name
		}
		i, _ := workload.PodIndex(p)
		return !indexed || i == index
	})
}

// openCopies opens the best copy of a log. The caller must close it.
func openCopies(ctx context.Context, copies podlogs.Copies, s logSource, options corev1.PodLogOptions) io.ReadCloser {
	if s.gone || s.earlier {
		copies.Node = nil
	}
	read, write := io.Pipe()
	go func() {
		buffered := bufio.NewWriterSize(write, 32<<10)
		err := copies.Read(ctx, s.pod, options, buffered)
		write.CloseWithError(cmp.Or(buffered.Flush(), err))
	}()
	stop := context.AfterFunc(ctx, func() { read.CloseWithError(ctx.Err()) }) // a log that was opened ahead may never be read
	return logReader{read, stop}
}

type logReader struct {
	*io.PipeReader
	stop func() bool
}

func (r logReader) Close() error {
	r.stop()
	return r.PipeReader.Close()
}

// earlierSources returns the attempts of a container before the one that s selects as the previous. Only an archive can have their logs.
func earlierSources(s logSource) (sources []logSource) {
	for n := range podlogs.AttemptOf(*containerStatus(s.pod, s.container), true) {
		sources = append(sources, logSource{pod: podlogs.AtAttempt(s.pod, s.container, n), container: s.container, earlier: true, alone: s.alone})
	}
	return sources
}

// reportExit reports how a container of a deleted pod failed, which the API server can no longer show.
func (o *logsOptions) reportExit(s logSource) {
	status := containerStatus(s.pod, s.container)
	if status == nil {
		return
	}
	end := workload.LastTermination(s.pod, status)
	if s.previous {
		end = status.LastTerminationState.Terminated
	}
	if end != nil && end.ExitCode != 0 {
		o.Factory.Printf("Pod %s was deleted; its container %s terminated with %s\n", s.pod.Name, s.container, exitText(end))
	}
}

func exitText(t *corev1.ContainerStateTerminated) string {
	if t.Signal != 0 {
		return fmt.Sprintf("exit code %d (%s, signal %d)", t.ExitCode, t.Reason, t.Signal)
	}
	return fmt.Sprintf("exit code %d (%s)", t.ExitCode, t.Reason)
}
