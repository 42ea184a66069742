// SPDX-License-Identifier: Apache-2.0

// Package retain keeps the logs of pods that have not ended well, and how they ended, after their objects are gone. Start reading at Store.Keep.
package retain

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/node/fstree"
	"github.com/drover-dev/drover/internal/node/logs"
)

// recordName is the file beside the logs of a pod that holds its last state. No container can have this name.
const recordName = "pod.json"

// Bounds are what a store may hold. What goes beyond them is removed, the oldest first.
type Bounds struct {
	Pods  int
	Bytes int64
	Age   time.Duration
}

// Store keeps the logs of pods in a directory. It is safe for concurrent use.
type Store struct {
	dir    string
	bounds Bounds

	mu    sync.Mutex
	kept  []kept // the oldest first
	bytes int64  // of all
}

type kept struct {
	name  string // of the directory
	at    time.Time
	bytes int64
}

// New returns a store in the directory of a node, which it makes.
func New(nodeDir string, bounds Bounds) (*Store, error) {
	s := In(nodeDir)
	s.bounds = bounds
	if err := os.MkdirAll(s.dir, 0o700); err != nil {
		return nil, fmt.Errorf("making the directory of retained logs: %w", err)
	}
	entries, err := os.ReadDir(s.dir)
	if err != nil {
		return nil, fmt.Errorf("looking through the retained logs: %w", err)
	}
	for _, e := range entries {
		info, err := os.Stat(filepath.Join(s.dir, e.Name(), recordName))
		if _, ours := logs.UID(e.Name()); !ours || err != nil && !errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			// A crash lost the record, without which the logs cannot be looked up.
			if err := fstree.Remove(filepath.Join(s.dir, e.Name())); err != nil {
				return nil, fmt.Errorf("removing half of a retained log: %w", err)
			}
			continue
		}
		s.addLocked(e.Name(), info.ModTime())
	}
	slices.SortFunc(s.kept, func(a, b kept) int { return a.at.Compare(b.at) })
	return s, nil
}

// In returns the store of a node for reading only. It may not be there yet.
func In(nodeDir string) *Store { return &Store{dir: filepath.Join(nodeDir, "retained")} }

// Wanted reports whether the logs of a pod may be asked for after it is gone: it belongs to some work, and has not ended well by itself.
// annotation on the pod, "false", says that they are not to be kept.
func Wanted(pod *corev1.Pod, annotation string) bool {
	if metav1.GetControllerOf(pod) == nil {
		return false
	}
	if on, err := strconv.ParseBool(pod.Annotations[annotation]); err == nil && !on {
		return false
	}
	return hasFailed(pod) || wasStopped(pod)
}

// hasFailed reports whether a container of pod has ended badly, the last time or the time before.
func hasFailed(pod *corev1.Pod) bool {
	bad := func(t *corev1.ContainerStateTerminated) bool { return t != nil && t.ExitCode != 0 }
	return pod.Status.Phase == corev1.PodFailed || slices.ContainsFunc(statuses(pod), func(s corev1.ContainerStatus) bool {
		return bad(s.State.Terminated) || bad(s.LastTerminationState.Terminated)
	})
}

// wasStopped reports whether a container of pod ended only when the pod was being deleted, as those of a Job do that is past its deadline.
func wasStopped(pod *corev1.Pod) bool {
	if pod.DeletionTimestamp == nil {
		return false
	}
	var grace time.Duration
	if s := pod.DeletionGracePeriodSeconds; s != nil {
		grace = time.Duration(*s) * time.Second
	}
	asked := pod.DeletionTimestamp.Add(-grace)
	return slices.ContainsFunc(statuses(pod), func(s corev1.ContainerStatus) bool {
		return s.State.Terminated != nil && !s.State.Terminated.FinishedAt.Time.Before(asked)
	})
}

func statuses(pod *corev1.Pod) []corev1.ContainerStatus {
	return slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses)
}

// Keep moves the directory of a pod's logs into the store, with what is known of the pod. Afterwards logDir is gone. A pod without logs
// is not kept.
func (s *Store) Keep(pod *corev1.Pod, logDir string, now time.Time) error {
	if _, err := os.Stat(logDir); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	record := pod.DeepCopy()
	record.ManagedFields = nil
	data, err := json.Marshal(record)
	if err != nil {
		return fmt.Errorf("noting how pod %s/%s ended: %w", pod.Namespace, pod.Name, err)
	}
	if err := os.WriteFile(filepath.Join(logDir, recordName), data, 0o600); err != nil {
		return fmt.Errorf("noting how pod %s/%s ended: %w", pod.Namespace, pod.Name, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	name := filepath.Base(logDir)
	if err := os.Rename(logDir, filepath.Join(s.dir, name)); err != nil {
		return fmt.Errorf("keeping the logs of pod %s/%s: %w", pod.Namespace, pod.Name, err)
	}
	s.addLocked(name, now)
	return s.trimLocked(now)
}

func (s *Store) addLocked(name string, at time.Time) {
	bytes, err := fstree.Usage(filepath.Join(s.dir, name))
	if err != nil {
		bytes = 0 // it is removed in its time all the same
	}
	s.kept = append(s.kept, kept{name, at, bytes})
	s.bytes += bytes
}

// Trim removes the logs that exceed the store's bounds.
func (s *Store) Trim(now time.Time) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.trimLocked(now)
}

// Reclaim removes the oldest logs until it has freed the given number of bytes or the store is empty. It returns the bytes freed.
func (s *Store) Reclaim(bytes int64) (freed int64, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := 0
	for ; n < len(s.kept) && freed < bytes; n++ {
		freed += s.kept[n].bytes
	}
	return freed, s.dropLocked(n)
}

// Bytes returns the disk space that the store uses.
func (s *Store) Bytes() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.bytes
}

func (s *Store) trimLocked(now time.Time) error {
	n, bytes := 0, s.bytes
	for n < len(s.kept) && (len(s.kept)-n > s.bounds.Pods || bytes > s.bounds.Bytes || now.Sub(s.kept[n].at) > s.bounds.Age) {
		bytes -= s.kept[n].bytes
		n++
	}
	return s.dropLocked(n)
}

// dropLocked removes the n oldest.
func (s *Store) dropLocked(n int) error {
	var errs []error
	for _, k := range s.kept[:n] {
		errs = append(errs, fstree.Remove(filepath.Join(s.dir, k.name)))
		s.bytes -= k.bytes
	}
	s.kept = slices.Delete(s.kept, 0, n)
	return errors.Join(errs...)
}

// Pods returns the pods of a namespace that are kept, as they were last, in no order.
func (s *Store) Pods(namespace string) ([]*corev1.Pod, error) {
	entries, err := os.ReadDir(s.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("looking through the retained logs: %w", err)
	}
	var pods []*corev1.Pod
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), namespace+"_") {
			continue
		}
		data, err := os.ReadFile(filepath.Join(s.dir, e.Name(), recordName))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("reading how the pod of %s ended: %w", e.Name(), err)
		}
		pod := &corev1.Pod{}
		if json.Unmarshal(data, pod) != nil {
			continue // cut short when the machine went down
		}
		pods = append(pods, pod)
	}
	return pods, nil
}

// Log writes what a container of a pod that Pods has returned has printed: in its last run, or in the one before.
func (s *Store) Log(ctx context.Context, pod *corev1.Pod, container string, previous bool, o logs.Options, out io.Writer) error {
	for _, status := range statuses(pod) {
		if status.Name != container {
			continue
		}
		attempt := status.RestartCount
		if previous {
			attempt--
		}
		return logs.Read(ctx, logs.Path(s.dirOf(pod), container, attempt), o, out, out)
	}
	return fmt.Errorf("pod %q has no container %q", pod.Name, container)
}

func (s *Store) dirOf(pod *corev1.Pod) string {
	return filepath.Join(s.dir, logs.PodDirName(pod.Namespace, pod.Name, string(pod.UID)))
}
