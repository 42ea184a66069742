// SPDX-License-Identifier: Apache-2.0

// Package archive stores finished runs, their pods and their compressed logs in a SQL database, so that they outlive TTLs and history
// limits. One Writer, which package recorder feeds, and any number of Readers in other processes can use it at the same time. No
// controller depends on it.
//
// SQLite is built in. PostgreSQL is in a subpackage, so that only drover-server links its driver. Both run the same statements.
//
// Start reading at Tx.Put and Reader.Runs.
package archive

import (
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/drover-dev/drover/internal/core/diagnosis"
)

var (
	// ErrNotFound means that a run or pod is not in the archive.
	ErrNotFound = errors.New("not found in the run archive")
	// ErrLogUnavailable means that a pod's logs were not kept or have been removed to free space.
	ErrLogUnavailable = errors.New("the log is not in the run archive")
	// ErrLogLost is the ErrLogUnavailable of a log that should have been captured.
	ErrLogLost = fmt.Errorf("%w: it was lost", ErrLogUnavailable)

	// ErrDamaged means that the database is corrupt.
	ErrDamaged = errors.New("the run archive is damaged")
	// ErrFull means that the database has no disk space left.
	ErrFull = errors.New("the disk of the run archive is full")
	// ErrLocked means that another process is the recorder.
	ErrLocked = errors.New("another process records into this run archive")
	// ErrRewound means that the last commit in the database is not the Writer's, as after a failover to a copy that lagged. The Writer
	// rejects all further transactions, because their positions would cover up the loss.
	ErrRewound = errors.New("the database has lost commits of this recorder, or another recorder has written to it")
	// ErrRejected means that a write failed because of its data, so that repeating it cannot help.
	ErrRejected = errors.New("the record cannot be stored")
	// ErrUnsupported means that an archive cannot apply the labels or the order of a Filter, or report its usage.
	ErrUnsupported = errors.New("the run archive cannot answer this query")
	// ErrNotRecording means that the archive is readable, but its recorder is failing.
	ErrNotRecording = errors.New("the run archive is not recording")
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

	Scheduled       time.Time            `json:",omitzero"` // the time for which a CronJob created it; zero for other runs
	Diagnosis       *diagnosis.Diagnosis // nil unless it failed
	DiscardedWrites string               // see podstate.DiscardedWrites
	LostLogs        int                  // pods with a lost or incomplete log
	Cursor          Cursor               // its position in a list
}

// Dir returns the directory of the archive in a standalone cluster's data directory.
func Dir(dataDir string) string { return filepath.Join(dataDir, "archive") }

// NodeDir returns the directory that holds logs until they are archived.
func NodeDir(dataDir string) string { return filepath.Join(dataDir, "node") }

func databasePath(dataDir string) string { return filepath.Join(Dir(dataDir), "runs.db") }
