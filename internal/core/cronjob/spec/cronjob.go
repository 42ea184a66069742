// SPDX-License-Identifier: Apache-2.0

package spec

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/drover-dev/drover/internal/apis/drover/v1alpha1"
)

// CronJob holds the fields of a batch/v1 or Volcano CronJob that decisions use.
type CronJob struct {
	Namespace, Name string
	UID             types.UID
	Generation      int64
	Created         time.Time
	Deleting        bool
	Volcano         bool // not batch/v1
	Adopted         bool // see IsAdopted; Spec.Suspend then reflects AnnotationSuspend
	Annotations     map[string]string
	MistakenLabel   string // see pipeline.MistakenLabel
	Spec            Spec
	Status          Status

	// History and Backfills are Drover's resources for this CronJob; see Attach.
	History   *v1alpha1.CronJobHistory // nil: it has none
	Backfills []*v1alpha1.Backfill     // oldest first
	// Unreadable is set by commands that were denied access to those resources.
	Unreadable error
}

// Spec is the part of a CronJob that users write.
type Spec struct {
	Schedule         string
	TimeZone         *string
	StartingDeadline *time.Duration // nil: none
	Concurrency      Concurrency
	Suspend          bool

	SuccessfulLimit, FailedLimit *int32 // of finished Jobs to keep; nil: all
	KeepTerminated               bool   // FailedLimit does not apply to Terminated Jobs
	JobsExpire                   bool   // the Job template of a batch/v1 CronJob has a TTL
}

// Status is the part of a CronJob that its controller writes. Unset times are zero.
type Status struct {
	Active                    []corev1.ObjectReference
	LastSchedule, LastSuccess time.Time
}

// Concurrency is the policy for a scheduled time while earlier Jobs are active.
type Concurrency string

// The concurrency policies. Enqueue is chosen by annotation.
const (
	Allow   Concurrency = "Allow"
	Forbid  Concurrency = "Forbid"
	Replace Concurrency = "Replace"
	Enqueue Concurrency = "Enqueue" // scheduled times wait for active Jobs to finish, in order
)

// Child holds the fields of a batch/v1 or Volcano Job that decisions use.
type Child struct {
	Name, ResourceVersion string
	UID                   types.UID
	Controller            types.UID // UID of its controller

	Created    time.Time
	Started    time.Time // zero: has not started yet
	Deleting   bool
	DeletedAt  time.Time // when that was requested
	Orphaning  bool      // its deletion leaves its pods running
	Cascading  bool      // its deletion is in the foreground or orphans its pods
	Held       bool      // it has RecordFinalizer
	Pruned     bool      // see run.IsPruned
	Due        time.Time // scheduled time from its annotation; zero: none
	Manual     bool      // started manually
	Triggered  bool      // started manually, under the concurrency policy
	Repeat     bool      // a retry or rerun of one of its Jobs; the CronJob does not own it, and uses only its result
	Rerun      bool      // the Repeat is a rerun
	Result     Result
	Terminated bool      // a Volcano Job in phase Terminated; its Result is Failed
	Ended      time.Time // zero: not yet, or unknown
}

// Result is the final state of a Job.
type Result string

// The results. Complete and Failed are the condition types of a batch/v1 Job.
const (
	Running  Result = ""
	Complete Result = "Complete"
	Failed   Result = "Failed"
	Replaced Result = "Replaced" // deleted to make room for the next
	Gone     Result = "Gone"     // deleted by a user while it ran
	Unknown  Result = "Unknown"  // it disappeared, and Drover did not see how it ended
)

// Finished reports whether the Job has a result.
func (c *Child) Finished() bool { return c.Result != Running }

// ScheduledBy reports whether c is a regular run of that CronJob, and not a triggered or backfilled one.
func (c *Child) ScheduledBy(cronJob string) bool {
	return !c.Due.IsZero() && c.Name == JobName(cronJob, c.Due)
}

// RunTime returns how long the Job ran, in whole seconds, or 0 if that is unknown.
func (c *Child) RunTime() time.Duration {
	start := c.Started
	if start.IsZero() {
		start = c.Created
	}
	if c.Ended.IsZero() || start.IsZero() {
		return 0
	}
	return max(0, c.Ended.Sub(start)).Truncate(time.Second)
}

// Lists reports whether status.active has the Job with that UID.
func Lists(active []corev1.ObjectReference, uid types.UID) bool {
	return slices.ContainsFunc(active, func(ref corev1.ObjectReference) bool { return ref.UID == uid })
}
