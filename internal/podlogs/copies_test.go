// SPDX-License-Identifier: Apache-2.0

package podlogs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// stamped turns "1a 2b" into lines with those seconds and texts. "2!" is a notice, and "2$" the one about a lost end.
func stamped(lines string) (records []byte) {
	for _, l := range strings.Fields(lines) {
		text := strings.NewReplacer("!", NoticePrefix+"gap]", "$", EndNoticePrefix+"x]").Replace(l[1:])
		records = fmt.Appendf(records, "2030-01-01T00:00:0%cZ stdout F %s\n", l[0], text)
	}
	return records
}

type fakeArchive string

func (a fakeArchive) Log(_ context.Context, _ *corev1.Pod, _ string, _ bool, o Options, out io.Writer) error {
	if a == "none" {
		return errors.New("not in the archive")
	}
	return Format(stamped(string(a)), o, out)
}

func TestReadPicksTheBestCopy(t *testing.T) {
	const removed = "unable to retrieve container logs for containerd://1"
	down, gone := errors.New("connection refused"), apierrors.NewNotFound(corev1.Resource("pods"), "p")
	for name, tc := range map[string]struct {
		node, trailer string
		nodeErr       error
		archive       fakeArchive
		running       bool
		tail          *int64
		want          string
	}{
		"the node has rotated the log":          {node: "3c", archive: "1a 2b 3c", want: "a b c"},
		"the node is down":                      {nodeErr: down, archive: "1a", want: "a"},
		"the node is down, and a part is kept":  {nodeErr: down, archive: "1a 1$", want: "a $"},
		"the node is down, and the log empty":   {nodeErr: down, want: ""},
		"the container was collected":           {trailer: removed, archive: "1a 2! 3c", want: "a ! c"},
		"an error of the kubelet is no log":     {trailer: removed, archive: "none", want: "error: " + ErrRemoved.Error() + ": " + removed},
		"output that resembles an error is":     {node: "1rpc", archive: "none", want: "rpc"},
		"the node has the omitted middle":       {node: "1a 2b 3c", archive: "1a 3! 3c", want: "a b c"},
		"the node has a part of the middle":     {node: "3c 4d", archive: "1a 4! 4d", want: "a ! c d"},
		"the node has the end":                  {node: "1a 2b", archive: "1a 1$", want: "a b"},
		"neither has the start":                 {node: "5e", archive: "5! 5e", want: "! e"},
		"neither has anything":                  {archive: "1!", want: "!"},
		"a rotation may have cost lines":        {node: "3c", archive: "1a 3c 3!", want: "a c !"},
		"the node's response is cut off":        {node: "1a", archive: "1a 3! 3c", want: "a ! c"},
		"the tail spans both copies":            {node: "4d", archive: "1a 2b 3c 3$", tail: new(int64(2)), want: "c $ d"},
		"a running container is on the node":    {node: "1a 2b", archive: "1a", running: true, want: "a b"},
		"its node is down":                      {nodeErr: down, archive: "none", running: true, want: "error: connection refused"},
		"the pod was deleted a moment ago":      {nodeErr: gone, archive: "1a", running: true, want: "a"},
		"it was deleted, and nothing is stored": {nodeErr: gone, archive: "none", want: "error: not in the archive"},
	} {
		t.Run(name, func(t *testing.T) {
			node := func(_ context.Context, _, _ string, o *corev1.PodLogOptions) (io.ReadCloser, error) {
				var text strings.Builder
				Format(stamped(tc.node), archiveOptions(*o), &text)
				return io.NopCloser(strings.NewReader(text.String() + tc.trailer)), tc.nodeErr
			}
			pod := &corev1.Pod{Status: corev1.PodStatus{ContainerStatuses: []corev1.ContainerStatus{{Name: "c"}}}}
			if tc.running {
				pod.Status.ContainerStatuses[0].State.Running = &corev1.ContainerStateRunning{}
			}
			var out strings.Builder
			options := corev1.PodLogOptions{Container: "c", TailLines: tc.tail}
			if err := (Copies{Node: node, Archive: tc.archive}).Read(t.Context(), pod, options, &out); err != nil {
				fmt.Fprint(&out, "error: ", err)
			}
			got := strings.NewReplacer(NoticePrefix+"gap]", "!", EndNoticePrefix+"x]", "$", "\n", " ").Replace(out.String())
			if got = strings.TrimSpace(got); got != tc.want {
				t.Errorf("got %q, want %q", got, tc.want)
			}
		})
	}
}

func TestRestartOfALostContainerIsNotCounted(t *testing.T) {
	lost := corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{Reason: ReasonStatusUnknown}}
	failed := corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{Reason: "Error", ContainerID: "containerd://1"}}
	waiting := corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{}}
	for name, tc := range map[string]struct {
		state, last corev1.ContainerState
		want        int32
	}{
		"evicted":                      {lost, lost, 0},
		"being evicted":                {waiting, lost, 0},
		"in an unknown state":          {lost, corev1.ContainerState{}, 0},
		"evicted after a real restart": {lost, failed, 1},
		"restarted after it was lost":  {failed, lost, 1},
	} {
		got := ActualStatus(corev1.ContainerStatus{State: tc.state, LastTerminationState: tc.last, RestartCount: 1})
		if got.RestartCount != tc.want {
			t.Errorf("%s: %d restarts, want %d", name, got.RestartCount, tc.want)
		}
	}
}

func TestTrimmedLogIsStoredWithANotice(t *testing.T) {
	dir := t.TempDir()
	path := Path(dir, "c", 0)
	err := errors.Join(os.Mkdir(filepath.Dir(path), 0o700),
		os.WriteFile(path+".1", stamped("1a"), 0o600), os.WriteFile(path, stamped("2b"), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	read := func() (records []byte) {
		EachAttempt(dir, func(_ string, _ int32, r io.Reader) (err error) {
			records, err = io.ReadAll(r)
			return err
		})
		return records
	}
	if records := read(); LacksOutput(records) || string(records) != string(stamped("1a 2b")) {
		t.Errorf("before: %s", records)
	}
	File{Path: path + ".1", Rotated: true}.Trim(true)
	if records := read(); !LacksOutput(records) || !strings.HasSuffix(string(records), "]\n"+string(stamped("2b"))) {
		t.Errorf("after: %s", records)
	}
}
