// SPDX-License-Identifier: Apache-2.0

package vcjob

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	schedulingv1beta1 "k8s.io/api/scheduling/v1beta1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/bus"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/core/pipeline/start"
)

// Observed is the input of one decision. Decide does not modify it.
type Observed struct {
	Job *batch.Job
	// Pods are those that Job controls, by its UID, in any order.
	Pods []*corev1.Pod
	// Gone are the evicted pods that are not handled yet.
	Gone []Gone
	// Start is the decision on the Job's start conditions. If it is nil, the stored one stands.
	Start *start.Decision
	// Group is the Job's PodGroup, or nil.
	Group *scheduling.PodGroup
	// Grant limits the pods that may be created for Group. It is nil if they are unlimited, as with Volcano's scheduler.
	Grant *Grant
	// GroupUnknownSince is when Group was seen to become Unknown. It is zero if it was not, or if that is handled.
	GroupUnknownSince time.Time
	// Commands are those that name Job, in any order.
	Commands []*bus.Command
	// Prepared is true if the claims and plugin objects match Claims and Objects.
	Prepared bool
	// Dropped is true if the plugin objects are known to be deleted.
	Dropped bool
	// Taken are pod names that other owners use, such as an earlier Job of this name.
	Taken map[string]bool
	// Refusal and RejectionReason are the message and reason of the last rejected or postponed creation, or "".
	Rejection, RejectionReason string
	// Native is the Kubernetes PodGroup for this version of the Job, or nil.
	Native *schedulingv1beta1.PodGroup
	// QueueMissing is true if the Job's queue does not exist.
	QueueMissing bool
	// QueueClosed is true if the queue accepts no Jobs.
	QueueClosed bool
	// Forward is true if the Job's queue has other clusters.
	Forward bool
	// Priorities are the values of priority classes, by name.
	Priorities map[string]int32
	Now        time.Time // the one instant of this decision
	Options    Options
}

// Options configure decisions.
type Options struct {
	// Own means that Drover admits PodGroups, not Volcano's scheduler.
	Own bool
	// Native means that kube-scheduler does the gang scheduling.
	Native bool
	// MaxPerStep limits the pods that one plan creates.
	MaxPerStep int
	// MaxPendingPods limits the pending pods of one Job, but never below its minAvailable; 0 means no limit.
	MaxPendingPods int
}

// DefaultOptions returns the options for a cluster with Volcano's scheduler.
func DefaultOptions() Options { return Options{MaxPerStep: 500} }

// Gone is an evicted pod: one that was deleted, but not by the controller.
type Gone struct {
	Task    string
	Index   int
	Version int32 // of the Job when the pod was created
	At      time.Time
}

// Plan is one step. The caller executes it in the order of the fields.
type Plan struct {
	// Mark are pods that are to be marked as about to be deleted, before anything else.
	Mark []Mark
	// Status is the new status, or nil for no change.
	Status *batch.JobStatus
	// Now means that Status must be stored before the rest is executed. Otherwise it may be coalesced with later changes.
	Now bool
	// AllStarted means that Status is the first to show every pod as started, so it must not be delayed.
	AllStarted bool
	// Commands are handled, and are to be deleted.
	Commands []*bus.Command
	// Delete are pods to be marked, where they are not, and deleted.
	Delete []Deletion
	// DropGroup is a PodGroup to be deleted.
	DropGroup *scheduling.PodGroup
	// DropObjects deletes the plugin objects; see Objects.
	DropObjects bool
	// Prepare creates the claims and plugin objects; see Claims and Objects.
	Prepare bool
	// Group is the PodGroup to create or, if it has a resource version, to update.
	Group *scheduling.PodGroup
	// Native is the Kubernetes PodGroup to create or, if it has a resource version, to update.
	Native *schedulingv1beta1.PodGroup
	// Create are the pods to create.
	Create []Creation
	// Withheld is true if Observed.Grant keeps pods from being created.
	Withheld bool
	// Events are emitted once Status is stored.
	Events []Event
	// Delayed are the actions whose policy timeout is running, earliest first.
	Delayed []Delayed
	// After is the longest time until the next sync; 0 means at the next event.
	After time.Duration
	// ActedOnGroup is true if a policy has fired because Group is Unknown.
	ActedOnGroup bool
	// ActedOn lists the evictions whose policy has fired, once Status is stored.
	ActedOn []Gone
	// Over means that the Job is finished and cleaned up.
	Over bool
	// Because explains each choice in one line.
	Because []string
}

// PodKey identifies a pod.
type PodKey struct {
	Name string
	UID  types.UID
}

// Mark is a pod that a restart of less than the whole Job is about to delete.
type Mark struct {
	Pod PodKey
	// Restart is the value of RestartKey: which restart it is, and how much it is about.
	Restart string
}

// Deletion is a pod to be deleted.
type Deletion struct {
	Pod    PodKey
	Marked bool // it is marked already
}

// Creation is a pod to create.
type Creation struct {
	Task  int // position of the task
	Index int
	Name  string
	// EvictedAt is when the pod that this one replaces was evicted, or zero.
	EvictedAt time.Time
	// Native is the Kubernetes PodGroup that it joins, or "".
	Native string
	// Gated is true if it gets gang.Gate, and so may not start yet.
	Gated bool
	// Ungated leaves out the scheduling gates of the template, which were removed from the pod that this one replaces.
	Ungated bool
}

// Event is a Kubernetes event on the Job.
type Event struct{ Type, Reason, Message string }

// Delayed is an action whose policy timeout is running.
type Delayed struct {
	Event  batch.Event
	Action batch.Action
	About  string // the pod, or the task, or "" for the Job
	Delay  time.Duration
	Due    time.Time
}

// Event reasons, as in Volcano.
const (
	ReasonExecuteAction   = "ExecuteAction"
	ReasonCommandIssued   = "CommandIssued"
	ReasonPluginError     = "PluginError"
	ReasonPVCError        = "PVCError"
	ReasonPodGroupError   = "PodGroupError"
	ReasonPodGroupPending = "PodGroupPending"
	ReasonFailedCreate    = "FailedCreate"
	ReasonFailedDelete    = "FailedDelete"
)

// Reasons of events and of status.state that only Drover uses.
const (
	ReasonNotTogether       = "NotPlacedTogether"
	ReasonBackOff           = "BackOff"
	ReasonInvalidAnnotation = "InvalidAnnotation"
	ReasonMinimumRespected  = "MinimumRespected"
	ReasonDeadlineExceeded  = "DeadlineExceeded"

	reasonPendingLimit = "PendingPodLimit"
	reasonResumed      = "Resumed" // in the status of a Job whose resumption was free
)

// Annotations that Drover sets.
const (
	// RestartKey is on pods that a restart of less than the whole Job deletes: "<status.retryCount after it>/<pod, task or
	// partition>". It goes with batch.OutOfSyncKey.
	RestartKey = "drover.dev/restart"
	// EvictedKey is on a pod that replaces an evicted one, and holds the time of the eviction.
	EvictedKey = "drover.dev/replaces-evicted-at"
	// FreeKey, "true" on a ResumeJob Command, recreates failed pods and does not count towards maxRetry.
	FreeKey = "drover.dev/free"
	// RoundKey is on PodGroups: the Job's status.version when the PodGroup was created.
	RoundKey = "drover.dev/job-version"
)
