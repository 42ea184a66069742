// SPDX-License-Identifier: Apache-2.0

// Package podlogs finds and reads the log files of containers.
//
// Files use the CRI log format, one record per line: "<RFC3339Nano time> <stdout|stderr> <F|P> <text>". P marks a
// partial line that continues in the next record. The runtime writes and rotates the files; this package reads and
// trims them.
//
// Start reading at Read for the files, and at Copies.Read for a log that a node or the run archive may have.
package podlogs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// PodDir returns the directory of a pod's logs below root, with the kubelet's naming.
func PodDir(root string, pod *corev1.Pod) string {
	return filepath.Join(root, PodDirName(pod.Namespace, pod.Name, string(pod.UID)))
}

// PodDirName returns the name of the directory of a pod's logs.
func PodDirName(namespace, name, uid string) string { return namespace + "_" + name + "_" + uid }

// UID returns the pod UID in the name of a log directory, or false if PodDirName did not produce the name.
func UID(dirName string) (string, bool) {
	parts := strings.Split(dirName, "_")
	if len(parts) != 3 || parts[2] == "" {
		return "", false
	}
	return parts[2], true
}

// Path returns the log file of one attempt of a container.
func Path(podDir, container string, attempt int32) string {
	return filepath.Join(podDir, container, strconv.Itoa(int(attempt))+".log")
}

// MessagePath returns the termination message file of the attempt whose log is at path. It is on disk instead of a tmpfs, because some
// programs use it as their log and could fill the machine's memory.
func MessagePath(path string) string { return strings.TrimSuffix(path, ".log") + ".message" }

// MarkDropped records that output of the attempt whose log is at path has been deleted or was never written. The marker is an empty file,
// which a full disk usually still takes. The node's event reports the loss in any case.
func MarkDropped(path string) { _ = os.WriteFile(droppedPath(path), nil, 0o600) }

// droppedPath also accepts the path of a rotated file.
func droppedPath(path string) string {
	number, _, _ := strings.Cut(filepath.Base(path), ".")
	return filepath.Join(filepath.Dir(path), number+".dropped")
}

// RemoveAttempt deletes an attempt's log, its rotated files and its termination message.
func RemoveAttempt(path string) error {
	files, err := generations(path)
	if err != nil {
		return err
	}
	var errs []error
	for _, f := range append(files, MessagePath(path), droppedPath(path)) {
		if err := os.Remove(f); err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// generations lists the files of one log, oldest first. Rotated files have a suffix: a number that grows with age, or a time.
func generations(path string) ([]string, error) {
	entries, err := os.ReadDir(filepath.Dir(path))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("listing the files of log %s: %w", path, err)
	}
	base := filepath.Base(path)
	current := false
	var rotated []string
	for _, e := range entries {
		switch suffix, ok := strings.CutPrefix(e.Name(), base+"."); {
		case e.Name() == base:
			current = true
		case ok && suffix != "" && !strings.HasSuffix(suffix, ".tmp"):
			rotated = append(rotated, suffix)
		}
	}
	slices.SortFunc(rotated, func(a, b string) int {
		na, errA := strconv.Atoi(a)
		nb, errB := strconv.Atoi(b)
		if errA == nil && errB == nil {
			return nb - na
		}
		return strings.Compare(a, b)
	})
	files := make([]string, 0, len(rotated)+1)
	for _, suffix := range rotated {
		files = append(files, path+"."+suffix)
	}
	if current {
		files = append(files, path)
	}
	return files, nil
}
