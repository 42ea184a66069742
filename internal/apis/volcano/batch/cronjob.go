// SPDX-License-Identifier: Apache-2.0

package batch

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// CronJob creates Volcano Jobs on a schedule.
//
// +kubebuilder:object:root=true
// +kubebuilder:resource:path=cronjobs,shortName=cronvcjob;cronvj
// +kubebuilder:subresource:status
type CronJob struct {
	metav1.TypeMeta `json:",inline"`
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty"`

	// Schedule and template of the Jobs.
	// +optional
	Spec CronJobSpec `json:"spec,omitempty"`
	// Current status, written by the controller.
	// +optional
	Status CronJobStatus `json:"status,omitempty"`
}

// CronJobList is a list of CronJobs.
//
// +kubebuilder:object:root=true
type CronJobList struct {
	metav1.TypeMeta `json:",inline"`
	// +optional
	metav1.ListMeta `json:"metadata,omitempty"`

	Items []CronJob `json:"items"`
}

// ConcurrencyPolicy specifies how to treat a scheduled run while an earlier Job is active.
//
// +kubebuilder:validation:Enum=Allow;Forbid;Replace
type ConcurrencyPolicy string

// The policies.
const (
	AllowConcurrent   ConcurrencyPolicy = "Allow"
	ForbidConcurrent  ConcurrencyPolicy = "Forbid"
	ReplaceConcurrent ConcurrencyPolicy = "Replace"
)

// CronJobSpec describes the schedule and the Jobs to create.
type CronJobSpec struct {
	// Schedule in cron format: five fields, or a macro such as @hourly.
	Schedule string `json:"schedule"`
	// Time zone of the schedule. Defaults to that of the controller.
	// +optional
	TimeZone *string `json:"timeZone,omitempty"`
	// Deadline in seconds for starting a Job after its scheduled time. By default there is none.
	// +kubebuilder:validation:Minimum=0
	// +optional
	StartingDeadlineSeconds *int64 `json:"startingDeadlineSeconds,omitempty"`
	// How to treat a scheduled run while an earlier Job is active.
	// +kubebuilder:default=Allow
	// +optional
	ConcurrencyPolicy ConcurrencyPolicy `json:"concurrencyPolicy,omitempty"`
	// If true, no new Jobs are created.
	// +kubebuilder:default=false
	// +optional
	Suspend *bool `json:"suspend,omitempty"`
	// Template of the Jobs to create.
	JobTemplate JobTemplateSpec `json:"jobTemplate"`
	// Number of completed Jobs to retain.
	// +kubebuilder:default=3
	// +kubebuilder:validation:Minimum=0
	// +optional
	SuccessfulJobsHistoryLimit *int32 `json:"successfulJobsHistoryLimit,omitempty"`
	// Number of failed Jobs to retain.
	// +kubebuilder:default=1
	// +kubebuilder:validation:Minimum=0
	// +optional
	FailedJobsHistoryLimit *int32 `json:"failedJobsHistoryLimit,omitempty"`
}

// JobTemplateSpec describes the Jobs that a CronJob creates.
type JobTemplateSpec struct {
	// Labels and annotations of the Jobs.
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty"`
	// Spec of the Jobs.
	// +optional
	Spec JobSpec `json:"spec,omitempty"`
}

// CronJobStatus is the current status of a CronJob.
type CronJobStatus struct {
	// Active Jobs.
	// +listType=atomic
	// +optional
	Active []corev1.ObjectReference `json:"active,omitempty"`
	// Latest scheduled time for which a Job was created.
	// +optional
	LastScheduleTime *metav1.Time `json:"lastScheduleTime,omitempty"`
	// Time at which a Job last completed.
	// +optional
	LastSuccessfulTime *metav1.Time `json:"lastSuccessfulTime,omitempty"`
}
