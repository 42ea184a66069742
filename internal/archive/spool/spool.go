// SPDX-License-Identifier: Apache-2.0

// Package spool passes the logs of deleted pods from the node to the run archive. The node renames a pod's log directory
// into the spool, so it never waits for the archive and a crash loses nothing. The archive's recorder empties the spool.
package spool

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/drover-dev/drover/internal/core/run"
	"github.com/drover-dev/drover/internal/podlogs"
)

// Files that hold the pod next to its logs. No container can have such a name.
const (
	stateFile  = "state.json"
	legacyFile = "pod.json" // written by versions without an archive
)

// Dir is the spool's directory.
type Dir string

// In returns the spool of a node. It is where earlier versions retained the logs of failed pods, so the archive picks
// those up as well.
func In(nodeDir string) Dir { return Dir(filepath.Join(nodeDir, "retained")) }

// KeepsLogs reports whether the logs of pod are archived: it belongs to a Job or a Volcano Job and has not opted out.
func KeepsLogs(pod *corev1.Pod) bool {
	return run.OwnerOf(pod).IsJob() && run.RetainsLogs(pod)
}

// Add moves the log directory of a deleted pod into the spool, unless its logs are not to be kept. pod is nil if it was
// deleted while the node was not watching; the archive then decides. A missing directory is not an error.
func (d Dir) Add(logDir string, pod *corev1.Pod) error {
	if pod != nil {
		if !KeepsLogs(pod) {
			return nil
		}
		// Only the node knows how a force-deleted pod finished. On a full disk, the API server's last state has to do.
		if data, err := json.Marshal(pod); err == nil {
			_ = os.WriteFile(filepath.Join(logDir, stateFile), data, 0o600)
		}
	}
	if err := os.MkdirAll(string(d), 0o700); err != nil {
		return err
	}
	now := time.Now()
	err := os.Chtimes(logDir, now, now)
	if err == nil {
		err = os.Rename(logDir, filepath.Join(string(d), filepath.Base(logDir)))
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// Entry is the log directory of one pod.
type Entry struct {
	Path  string
	UID   types.UID
	Added time.Time
}

// Entries lists the spool. It ignores files that Drover did not put there.
func (d Dir) Entries() ([]Entry, error) {
	files, err := os.ReadDir(string(d))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var entries []Entry
	for _, file := range files {
		uid, ours := podlogs.UID(file.Name())
		if info, err := file.Info(); err == nil && ours && info.IsDir() {
			entries = append(entries, Entry{filepath.Join(string(d), file.Name()), types.UID(uid), info.ModTime()})
		}
	}
	return entries, err
}

// Pod returns the pod's last state, or nil if it is missing or incomplete.
func (e Entry) Pod() (pod *corev1.Pod) {
	for _, name := range []string{stateFile, legacyFile} {
		if data, err := os.ReadFile(filepath.Join(e.Path, name)); err == nil && json.Unmarshal(data, &pod) == nil {
			return pod
		}
	}
	return nil
}

// IsLegacy reports whether a version without an archive wrote the entry.
func (e Entry) IsLegacy() bool {
	_, err := os.Stat(filepath.Join(e.Path, legacyFile))
	return err == nil
}
