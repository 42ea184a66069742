// SPDX-License-Identifier: Apache-2.0

package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// Backfill runs past scheduled times of a CronJob, oldest first, and records the progress.
//
// +kubebuilder:object:root=true
// +kubebuilder:resource:path=backfills,categories=drover
// +kubebuilder:subresource:status
// +kubebuilder:printcolumn:name="CronJob",type=string,JSONPath=`.spec.cronJobRef.name`
// +kubebuilder:printcolumn:name="Status",type=string,JSONPath=`.status.phase`
// +kubebuilder:printcolumn:name="Succeeded",type=integer,JSONPath=`.status.succeeded`
// +kubebuilder:printcolumn:name="Failed",type=integer,JSONPath=`.status.failed`
// +kubebuilder:printcolumn:name="Active",type=integer,JSONPath=`.status.active`
// +kubebuilder:printcolumn:name="Pending",type=integer,JSONPath=`.status.pending`
// +kubebuilder:printcolumn:name="Skipped",type=integer,JSONPath=`.status.skipped`
// +kubebuilder:printcolumn:name="Age",type=date,JSONPath=`.metadata.creationTimestamp`
// +kubebuilder:printcolumn:name="From",type=string,JSONPath=`.spec.from`,priority=1
// +kubebuilder:printcolumn:name="To",type=string,JSONPath=`.spec.to`,priority=1
// +kubebuilder:printcolumn:name="Message",type=string,JSONPath=`.status.conditions[?(@.type=="Accepted")].message`,priority=1
// +kubebuilder:validation:XValidation:rule="!has(oldSelf.status) || !has(oldSelf.status.id) || (self.spec.from == oldSelf.spec.from && self.spec.to == oldSelf.spec.to && self.spec.rerun == oldSelf.spec.rerun)",message="spec.from, spec.to and spec.rerun cannot change once the backfill has started: create a Backfill with another name"
// +kubebuilder:validation:XValidation:rule="!has(oldSelf.status) || !has(oldSelf.status.id) || (has(self.spec.times) ? has(oldSelf.spec.times) && self.spec.times == oldSelf.spec.times : !has(oldSelf.spec.times))",message="spec.times cannot change once the backfill has started: create a Backfill with another name"
type Backfill struct {
	metav1.TypeMeta `json:",inline"`
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty"`

	Spec BackfillSpec `json:"spec"`
	// +optional
	Status BackfillStatus `json:"status,omitzero"`
}

// BackfillSpec selects the scheduled times to run.
type BackfillSpec struct {
	// The CronJob, in the same namespace.
	// +kubebuilder:validation:XValidation:rule="self == oldSelf",message="cannot change: create a Backfill with another name"
	CronJobRef CronJobReference `json:"cronJobRef"`
	// Start of the range, inclusive: an RFC 3339 time such as 2026-03-01T06:00:00Z, or a date, which means its midnight in UTC.
	// +kubebuilder:validation:MaxLength=40
	From string `json:"from"`
	// End of the range, inclusive, in the same format. The range may hold at most 10000 scheduled times.
	// +kubebuilder:validation:MaxLength=40
	To string `json:"to"`
	// Number of Jobs to run concurrently.
	// +optional
	// +kubebuilder:default=1
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=100
	MaxParallel int32 `json:"maxParallel,omitempty"`
	// Also run the times that have run, or may have. Times that a Backfill of this name has started are never repeated.
	// +optional
	// +kubebuilder:default=false
	Rerun bool `json:"rerun,omitempty"`
	// Run only these times of the range, in the format of status.pendingTimes. They run even if they ran before, unless they
	// succeeded or can still finish.
	// +optional
	// +kubebuilder:validation:MaxLength=131072
	Times string `json:"times,omitempty"`
	// Do not wait for the upstreams in the CronJob's annotation drover.dev/after.
	// +optional
	IgnoreAfter bool `json:"ignoreAfter,omitempty"`
	// Also run the times on the dates in the annotation drover.dev/skip-dates.
	// +optional
	IgnoreCalendar bool `json:"ignoreCalendar,omitempty"`
	// Drop the pending runs. Active Jobs continue. This cannot be undone.
	// +optional
	Cancel bool `json:"cancel,omitempty"`
}

// CronJobReference names a batch/v1 or Volcano CronJob.
type CronJobReference struct {
	// API group of the CronJob.
	// +optional
	// +kubebuilder:default=batch
	// +kubebuilder:validation:Enum=batch;batch.volcano.sh
	APIGroup string `json:"apiGroup,omitempty"`
	// Name of the CronJob.
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=63
	// +kubebuilder:validation:Pattern=`^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$`
	Name string `json:"name"`
}

// BackfillPhase summarizes the state of a Backfill.
//
// +kubebuilder:validation:Enum=Pending;Invalid;Running;Succeeded;Failed;Canceled;Skipped;Unknown
type BackfillPhase string

// The phases. The last five are final.
const (
	BackfillPending   BackfillPhase = "Pending" // the Accepted condition has the reason
	BackfillInvalid   BackfillPhase = "Invalid" // the Accepted condition names the field
	BackfillRunning   BackfillPhase = "Running"
	BackfillSucceeded BackfillPhase = "Succeeded"
	BackfillFailed    BackfillPhase = "Failed" // at least one run failed
	BackfillCanceled  BackfillPhase = "Canceled"
	BackfillSkipped   BackfillPhase = "Skipped" // the range had no time to run
	BackfillUnknown   BackfillPhase = "Unknown" // no run failed, but Drover did not see the result of at least one
)

// The condition types of a Backfill.
const (
	// BackfillAccepted is true once the scheduled times have been selected.
	BackfillAccepted = "Accepted"
	// BackfillFinished is true once no run is pending or active. Its reason is the phase.
	BackfillFinished = "Finished"
)

// BackfillStatus is the progress of a Backfill.
type BackfillStatus struct {
	// Generation of the spec that this status reflects.
	// +optional
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`
	// +optional
	Phase BackfillPhase `json:"phase,omitempty"`
	// Number of this backfill among those of the CronJob, set when it starts. Its Jobs have it in the label drover.dev/backfill.
	// +optional
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=46655
	ID int32 `json:"id,omitempty"`
	// UID of the CronJob, set when the backfill starts.
	// +optional
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:MaxLength=64
	CronJobUID types.UID `json:"cronJobUID,omitempty"`

	// Number of runs that succeeded.
	// +optional
	Succeeded int32 `json:"succeeded"`
	// Number of runs that failed, whose Job was deleted before it finished, or whose upstream did not succeed.
	// +optional
	Failed int32 `json:"failed"`
	// Number of runs whose Job disappeared before Drover saw its result.
	// +optional
	Unknown int32 `json:"unknown,omitempty"`
	// Number of runs whose Job has not finished.
	// +optional
	Active int32 `json:"active"`
	// Number of runs that have not started.
	// +optional
	Pending int32 `json:"pending"`
	// Number of scheduled times in the range that get no Job, because they have run or may have.
	// +optional
	Skipped int32 `json:"skipped"`
	// Number of runs that were dropped by spec.cancel.
	// +optional
	Canceled int32 `json:"canceled,omitempty"`

	// Scheduled times of the pending runs, as the seconds from each to the next, starting at 1970. "*N" repeats a step.
	// +optional
	// +kubebuilder:validation:MaxLength=131072
	PendingTimes string `json:"pendingTimes,omitempty"`
	// Scheduled times of the active runs, in the format of pendingTimes.
	// +optional
	// +kubebuilder:validation:MaxLength=2048
	ActiveTimes string `json:"activeTimes,omitempty"`
	// Scheduled times of the failed and the unknown runs, in the format of pendingTimes.
	// +optional
	// +kubebuilder:validation:MaxLength=131072
	FailedTimes string `json:"failedTimes,omitempty"`
	// The times in failedTimes whose result is unknown, in the same format.
	// +optional
	// +kubebuilder:validation:MaxLength=131072
	UnknownTimes string `json:"unknownTimes,omitempty"`
	// Scheduled times that got a Job, in the format of pendingTimes. Those that are neither active nor failed have succeeded.
	// +optional
	// +kubebuilder:validation:MaxLength=131072
	StartedTimes string `json:"startedTimes,omitempty"`
	// First and last scheduled time that this backfill has started.
	// +optional
	Started *TimeRange `json:"started,omitempty"`

	// The conditions Accepted and Finished.
	// +optional
	// +listType=map
	// +listMapKey=type
	// +kubebuilder:validation:MaxItems=8
	Conditions []metav1.Condition `json:"conditions,omitempty"`
}

// TimeRange is a range of scheduled times, including both ends.
type TimeRange struct {
	From metav1.Time `json:"from"`
	To   metav1.Time `json:"to"`
}

// BackfillList is a list of Backfills.
//
// +kubebuilder:object:root=true
type BackfillList struct {
	metav1.TypeMeta `json:",inline"`
	// +optional
	metav1.ListMeta `json:"metadata,omitempty"`

	Items []Backfill `json:"items"`
}
