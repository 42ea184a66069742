// SPDX-License-Identifier: Apache-2.0

// Package archive stores finished runs, their pods and their compressed logs in one SQLite database, so that they
// outlive TTLs and history limits. One Writer, which package recorder feeds, and any number of Readers in other
// processes can use it at the same time. No controller depends on it.
//
// Start reading at Tx.Put and Reader.Runs.
package archive

import (
	"errors"
	"path/filepath"
	"time"

	"k8s.io/apimachinery/pkg/types"
)

var (
	// ErrNotFound means that a run or pod is not in the archive.
	ErrNotFound = errors.New("not found in the run archive")
	// ErrLogUnavailable means that a pod's logs were not kept or have been removed to free space.
	ErrLogUnavailable = errors.New("the log is not in the run archive")
)

// Outcome is how a run finished.
type Outcome string

// The outcomes.
const (
	Succeeded Outcome = "succeeded"
	Failed    Outcome = "failed"
	Canceled  Outcome = "canceled" // terminated by a Command, or deleted before it finished
)

// ReasonDeleted is the reason of a run that was deleted before it finished.
const ReasonDeleted = "Deleted"

// Run summarizes a finished Job, Volcano Job or JobFlow.
type Run struct {
	UID                  types.UID
	Kind                 string // job, vcjob or jobflow
	Namespace, Name      string
	OwnerKind, OwnerName string // cronjob, cronvcjob or jobflow; empty for any other owner
	Outcome              Outcome
	Reason, Message      string
	Progress             string // "3/20"
	Created, Start, End  time.Time
	Attempts             int    // pods plus container restarts
	ExitCode             *int32 // of the pod that best explains the outcome; nil if there is none
	Deleted              bool   // the object no longer exists
}

// Dir returns the directory of the archive in a standalone cluster's data directory.
func Dir(dataDir string) string { return filepath.Join(dataDir, "archive") }

// NodeDir returns the directory that holds logs until they are archived.
func NodeDir(dataDir string) string { return filepath.Join(dataDir, "node") }

func databasePath(dataDir string) string { return filepath.Join(Dir(dataDir), "runs.db") }
