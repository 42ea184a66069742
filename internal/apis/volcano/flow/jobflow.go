// SPDX-License-Identifier: Apache-2.0

package flow

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
)

// JobFlow runs Volcano Jobs in dependency order.
//
// +kubebuilder:object:root=true
// +kubebuilder:resource:path=jobflows,shortName=jf
// +kubebuilder:subresource:status
// +kubebuilder:printcolumn:name="Status",type=string,JSONPath=`.status.state.phase`
// +kubebuilder:printcolumn:name="Age",type=date,JSONPath=`.metadata.creationTimestamp`
type JobFlow struct {
	metav1.TypeMeta `json:",inline"`
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty"`

	// Steps of the flow and their dependencies.
	// +optional
	Spec JobFlowSpec `json:"spec,omitempty"`
	// Current status, written by the controller.
	// +optional
	Status JobFlowStatus `json:"status,omitempty"`
}

// JobFlowList is a list of JobFlows.
//
// +kubebuilder:object:root=true
type JobFlowList struct {
	metav1.TypeMeta `json:",inline"`
	// +optional
	metav1.ListMeta `json:"metadata,omitempty"`

	Items []JobFlow `json:"items"`
}

// RetainPolicy specifies whether the Jobs of a successful flow are retained.
//
// +kubebuilder:validation:Enum=retain;delete
type RetainPolicy string

// The policies.
const (
	Retain RetainPolicy = "retain"
	Delete RetainPolicy = "delete"
)

// JobFlowSpec describes the Jobs that a flow runs.
type JobFlowSpec struct {
	// Steps of the flow. Each runs one Job.
	// +optional
	Flows []Flow `json:"flows,omitempty"`
	// Whether to retain or delete the Jobs after the flow succeeds.
	// +optional
	JobRetainPolicy RetainPolicy `json:"jobRetainPolicy,omitempty"`
}

// Flow is one step of a flow. Its Job is created from the JobTemplate of the same name.
type Flow struct {
	// Name of the JobTemplate.
	// +kubebuilder:validation:MinLength=1
	Name string `json:"name"`
	// Dependencies of the step.
	// +optional
	DependsOn *DependsOn `json:"dependsOn,omitempty"`
	// Overrides for the template.
	// +optional
	Patch *Patch `json:"patch,omitempty"`
}

// DependsOn lists the conditions for creating a step's Job.
type DependsOn struct {
	// Names of the steps whose Jobs must have completed.
	// +optional
	Targets []string `json:"targets,omitempty"`
	// Probes that the targets must pass instead of completing.
	// +optional
	Probe *Probe `json:"probe,omitempty"`
}

// Probe checks the pods of the targets.
type Probe struct {
	// HTTP requests that must succeed.
	// +optional
	HTTPGetList []HTTPGet `json:"httpGetList,omitempty"`
	// Ports that must accept connections.
	// +optional
	TCPSocketList []TCPSocket `json:"tcpSocketList,omitempty"`
	// Tasks that must be in a phase.
	// +optional
	TaskStatusList []TaskStatus `json:"taskStatusList,omitempty"`
}

// HTTPGet is an HTTP probe of a task's pods.
type HTTPGet struct {
	// +optional
	TaskName string `json:"taskName,omitempty"`
	// +optional
	Path string `json:"path,omitempty"`
	// +optional
	Port int `json:"port,omitempty"`
	// +optional
	HTTPHeader corev1.HTTPHeader `json:"httpHeader,omitempty"`
}

// TCPSocket is a TCP probe of a task's pods.
type TCPSocket struct {
	// +optional
	TaskName string `json:"taskName,omitempty"`
	Port     int    `json:"port"`
}

// TaskStatus is a phase that a task must be in.
type TaskStatus struct {
	// +optional
	TaskName string `json:"taskName,omitempty"`
	// +optional
	Phase string `json:"phase,omitempty"`
}

// Patch overrides fields of a JobTemplate.
type Patch struct {
	// Fields that override those of the template.
	// +optional
	JobSpec batch.JobSpec `json:"jobSpec,omitempty"`
}

// Phase is the lifecycle phase of a flow.
//
// +kubebuilder:validation:Enum=Succeed;Terminating;Failed;Running;Pending
type Phase string

// The phases.
const (
	Succeed     Phase = "Succeed"
	Terminating Phase = "Terminating"
	Failed      Phase = "Failed"
	Running     Phase = "Running"
	Pending     Phase = "Pending"
)

// State is the phase of a flow.
type State struct {
	// +optional
	Phase Phase `json:"phase,omitempty"`
}

// JobFlowStatus is the current status of a flow and its Jobs.
type JobFlowStatus struct {
	// +optional
	PendingJobs []string `json:"pendingJobs,omitempty"`
	// +optional
	RunningJobs []string `json:"runningJobs,omitempty"`
	// +optional
	FailedJobs []string `json:"failedJobs,omitempty"`
	// +optional
	CompletedJobs []string `json:"completedJobs,omitempty"`
	// +optional
	TerminatedJobs []string `json:"terminatedJobs,omitempty"`
	// The name is misspelt in the API.
	// +optional
	UnKnowJobs []string `json:"unKnowJobs,omitempty"`
	// Status and phase history of each Job.
	// +optional
	JobStatusList []JobStatus `json:"jobStatusList,omitempty"`
	// Summary of each Job, by name.
	// +optional
	Conditions map[string]Condition `json:"conditions,omitempty"`
	// State of the flow.
	// +optional
	State State `json:"state,omitempty"`
}

// JobStatus is the status and phase history of one Job of a flow.
type JobStatus struct {
	// +optional
	Name string `json:"name,omitempty"`
	// +optional
	State batch.JobPhase `json:"state,omitempty"`
	// +optional
	StartTimestamp metav1.Time `json:"startTimestamp,omitzero"`
	// +optional
	EndTimestamp metav1.Time `json:"endTimestamp,omitzero"`
	// +optional
	RestartCount int32 `json:"restartCount,omitempty"`
	// +optional
	RunningHistories []RunningHistory `json:"runningHistories,omitempty"`
}

// RunningHistory is one phase of a Job of a flow.
type RunningHistory struct {
	// +optional
	StartTimestamp metav1.Time `json:"startTimestamp,omitzero"`
	// +optional
	EndTimestamp metav1.Time `json:"endTimestamp,omitzero"`
	// +optional
	State batch.JobPhase `json:"state,omitempty"`
}

// Condition summarizes one Job of a flow.
type Condition struct {
	// +optional
	Phase batch.JobPhase `json:"phase,omitempty"`
	// +optional
	CreateTimestamp metav1.Time `json:"createTime,omitzero"`
	// +optional
	RunningDuration *metav1.Duration `json:"runningDuration,omitempty"`
	// +optional
	TaskStatusCount map[string]batch.TaskState `json:"taskStatusCount,omitempty"`
}

// JobTemplate is a template for the Jobs of JobFlows.
//
// +kubebuilder:object:root=true
// +kubebuilder:resource:path=jobtemplates,shortName=jt
// +kubebuilder:subresource:status
type JobTemplate struct {
	metav1.TypeMeta `json:",inline"`
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty"`

	// Spec of the Jobs.
	// +optional
	Spec batch.JobSpec `json:"spec,omitempty"`
	// Jobs that were created from this template.
	// +optional
	Status JobTemplateStatus `json:"status,omitempty"`
}

// JobTemplateList is a list of JobTemplates.
//
// +kubebuilder:object:root=true
type JobTemplateList struct {
	metav1.TypeMeta `json:",inline"`
	// +optional
	metav1.ListMeta `json:"metadata,omitempty"`

	Items []JobTemplate `json:"items"`
}

// JobTemplateStatus lists the Jobs that were created from a template.
type JobTemplateStatus struct {
	// +optional
	JobDependsOnList []string `json:"jobDependsOnList,omitempty"`
}
