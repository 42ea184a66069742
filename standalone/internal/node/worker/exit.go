// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/drover-dev/drover/internal/core/podstate"
	"github.com/drover-dev/drover/internal/podlogs"
	"github.com/drover-dev/drover/standalone/internal/node/containerspec"
	"github.com/drover-dev/drover/standalone/internal/node/lifecycle"
	"github.com/drover-dev/drover/standalone/internal/node/machine"
	"github.com/drover-dev/drover/standalone/internal/node/runtime"
)

// The kubelet's limits for termination messages.
const (
	maxMessageBytes    = 4096
	maxMessageLogBytes = 2048
	maxMessageLogLines = 80
)

// terminationMessage returns the end of a container's message file. With FallbackToLogsOnError, a failed container that left the file
// empty gets the end of its log instead.
func (s *shared) terminationMessage(pod *corev1.Pod, c *corev1.Container, id containerspec.Identity, exitCode int32) string {
	path := podlogs.Path(podlogs.PodDir(s.cfg.LogDir, pod), c.Name, id.Attempt)
	message, err := readTail(podlogs.MessagePath(path), maxMessageBytes)
	if err != nil && !os.IsNotExist(err) {
		return fmt.Sprintf("Error on reading termination log: %v", err)
	}
	if message != "" || exitCode == 0 || c.TerminationMessagePolicy != corev1.TerminationMessageFallbackToLogsOnError {
		return message
	}
	lines := int64(maxMessageLogLines)
	last := tailBuffer{limit: maxMessageLogBytes}
	if err := podlogs.Read(context.Background(), path, podlogs.Options{Tail: &lines}, &last, &last); err != nil {
		return fmt.Sprintf("Error on reading termination message from logs: %v", err)
	}
	return string(bytes.ToValidUTF8(last.buf, nil))
}

func readTail(path string, limit int64) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer func() { _ = f.Close() }() // only read
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return "", err
	}
	b := make([]byte, min(size, limit))
	if _, err := f.ReadAt(b, size-int64(len(b))); err != nil && err != io.EOF {
		return "", err
	}
	return string(bytes.ToValidUTF8(b, nil)), nil
}

// tailBuffer keeps the last limit bytes written to it.
type tailBuffer struct {
	limit int
	buf   []byte
}

func (l *tailBuffer) Write(p []byte) (int, error) {
	l.buf = append(l.buf, p...)
	if extra := len(l.buf) - l.limit; extra > 0 {
		l.buf = append(l.buf[:0], l.buf[extra:]...)
	}
	return len(p), nil
}

// notFoundExitCode is the exit code of a shell that did not find a program.
const notFoundExitCode = 127

// reportExit emits events for an exited attempt's dropped output, discarded writes or missing program.
func (w *worker) reportExit(pod *corev1.Pod, name string, status runtime.Status, a *lifecycle.Attempt) {
	w.reportDroppedOutput(pod, name, status)
	if a.Discarded != "" {
		w.events.container(pod, name, corev1.EventTypeWarning, lifecycle.ReasonWritesDiscarded, a.Discarded)
	}
	if a.ExitCode == notFoundExitCode && w.runtimeName == runtime.Host && !status.Spec.HostFilesystem {
		w.events.container(pod, name, corev1.EventTypeWarning, "Failed",
			"Exit code 127 usually means that a program was not found: "+w.missingProgramHint())
	}
}

// reportDroppedOutput emits an event if the log of a container that has exited is incomplete.
func (s *shared) reportDroppedOutput(pod *corev1.Pod, container string, status runtime.Status) {
	if status.Exit == nil {
		return
	}
	if lost := status.Exit.LogLost; lost > 0 {
		podlogs.MarkDropped(status.Spec.LogPath)
		s.events.container(pod, container, corev1.EventTypeWarning, podlogs.ReasonDropped,
			fmt.Sprintf("Dropped %s of log output because the node's disk was full or nearly full", machine.FormatBytes(lost)))
	}
	spec := &status.Spec
	if _, err := os.Lstat(spec.LogPath + "." + strconv.Itoa(spec.LogMaxFiles-1)); err == nil {
		podlogs.MarkDropped(spec.LogPath)
		s.events.container(pod, container, corev1.EventTypeWarning, podlogs.ReasonDropped,
			fmt.Sprintf("The log reached the limit of %s per container; only the newest output is kept",
				machine.FormatBytes(spec.LogMaxBytes*int64(spec.LogMaxFiles))))
	}
}

// discardedWrites describes a container's changes to its private view of the host's files, or returns "".
func (s *shared) discardedWrites(container string, spec *runtime.Spec) string {
	const shown = 3
	rt, ok := s.runtimes.For(spec.ID).(runtime.ChangeLister)
	if !ok {
		return ""
	}
	paths := rt.Changes(spec.ID, shown+1, isTemporary)
	if len(paths) == 0 {
		return ""
	}
	for i := range paths {
		paths[i] = fmt.Sprintf("%.200q", paths[i])
	}
	if len(paths) > shown {
		paths[shown] = "and more"
	}
	return fmt.Sprintf(`Container %s changed files outside its volumes, and the changes were discarded: %s. `+
		`To keep them, use a volume or set the pod annotation %s: "true"`, container, strings.Join(paths, ", "), podstate.HostFilesystemAnnotation)
}

// isTemporary reports whether a path holds files that are not expected to last. Files in /var/tmp are: they survive a reboot.
func isTemporary(path string) bool {
	return slices.ContainsFunc([]string{"/tmp/", "/run/", "/var/cache/"}, func(dir string) bool { return strings.HasPrefix(path+"/", dir) }) ||
		slices.Contains([]string{".cache", "__pycache__"}, filepath.Base(path))
}
