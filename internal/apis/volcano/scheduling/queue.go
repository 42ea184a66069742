// SPDX-License-Identifier: Apache-2.0

package scheduling

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Queue is a share of the cluster's resources for Jobs. Queues form a hierarchy.
//
// +kubebuilder:object:root=true
// +kubebuilder:resource:path=queues,scope=Cluster,shortName=q;queue-v1beta1
// +kubebuilder:subresource:status
// +kubebuilder:printcolumn:name="PARENT",type=string,JSONPath=`.spec.parent`
type Queue struct {
	metav1.TypeMeta `json:",inline"`
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty"`

	// Resource limits and scheduling settings of the queue.
	// +optional
	Spec QueueSpec `json:"spec,omitempty"`
	// Current status of the queue.
	// +optional
	Status QueueStatus `json:"status,omitempty"`
}

// QueueList is a list of Queues.
//
// +kubebuilder:object:root=true
type QueueList struct {
	metav1.TypeMeta `json:",inline"`
	// +optional
	metav1.ListMeta `json:"metadata,omitempty"`

	Items []Queue `json:"items"`
}

// DequeueStrategy says which waiting group of a queue is tried next.
//
// +kubebuilder:validation:Enum=fifo;traverse
type DequeueStrategy string

// The strategies.
const (
	DequeueFIFO     DequeueStrategy = "fifo"     // the first one, or none
	DequeueTraverse DequeueStrategy = "traverse" // those that there is room for
)

// QueueSpec describes the resource limits and scheduling settings of a queue.
type QueueSpec struct {
	// Share of the cluster relative to other queues.
	// +kubebuilder:default=1
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=65535
	// +optional
	Weight int32 `json:"weight,omitempty"`
	// Upper limit of the resources that the queue may use.
	// +optional
	Capability corev1.ResourceList `json:"capability,omitempty"`
	// Whether other queues may reclaim resources that this queue uses beyond its share.
	// +optional
	Reclaimable *bool `json:"reclaimable,omitempty"`
	// Other clusters that its Jobs may run in.
	// +optional
	ExtendClusters []Cluster `json:"extendClusters,omitempty"`
	// Resources reserved for the queue.
	// +optional
	Guarantee Guarantee `json:"guarantee,omitempty"`
	// Node group affinity of the queue's pods.
	// +optional
	Affinity *Affinity `json:"affinity,omitempty"`
	// Type of the queue, as free text.
	// +optional
	Type string `json:"type,omitempty"`
	// Name of the parent queue. The top of the hierarchy is "root".
	// +optional
	Parent string `json:"parent,omitempty"`
	// Resources to which the queue is entitled under contention.
	// +optional
	Deserved corev1.ResourceList `json:"deserved,omitempty"`
	// Priority relative to other queues.
	// +kubebuilder:validation:Minimum=0
	// +optional
	Priority int32 `json:"priority,omitempty"`
	// Strategy for choosing the next PodGroup to admit.
	// +kubebuilder:default=traverse
	// +optional
	DequeueStrategy DequeueStrategy `json:"dequeueStrategy,omitempty"`
}

// Cluster is another cluster that Jobs of a queue may run in.
type Cluster struct {
	// Name of the cluster.
	// +optional
	Name string `json:"name,omitempty"`
	// Share relative to the other clusters.
	// +optional
	Weight int32 `json:"weight,omitempty"`
	// Capacity of the cluster.
	// +optional
	Capacity corev1.ResourceList `json:"capacity,omitempty"`
}

// Guarantee describes the resources reserved for a queue.
type Guarantee struct {
	// Reserved resources.
	// +optional
	Resource corev1.ResourceList `json:"resource,omitempty"`
}

// Affinity says which groups of nodes the pods of a queue use.
type Affinity struct {
	// Node groups to use.
	// +optional
	NodeGroupAffinity *NodeGroupAffinity `json:"nodeGroupAffinity,omitempty"`
	// Node groups to avoid.
	// +optional
	NodeGroupAntiAffinity *NodeGroupAffinity `json:"nodeGroupAntiAffinity,omitempty"`
}

// NodeGroupAffinity names groups of nodes.
type NodeGroupAffinity struct {
	// Node groups for which the rule is required.
	// +optional
	RequiredDuringSchedulingIgnoredDuringExecution []string `json:"requiredDuringSchedulingIgnoredDuringExecution,omitempty"`
	// Node groups for which the rule is preferred.
	// +optional
	PreferredDuringSchedulingIgnoredDuringExecution []string `json:"preferredDuringSchedulingIgnoredDuringExecution,omitempty"`
}

// QueueState specifies whether a queue accepts Jobs.
//
// +kubebuilder:validation:Enum=Open;Closed;Closing;Unknown
type QueueState string

// The states.
const (
	QueueOpen    QueueState = "Open"
	QueueClosed  QueueState = "Closed"
	QueueClosing QueueState = "Closing" // closed, and some groups are left
	QueueUnknown QueueState = "Unknown"
)

// QueueStatus is the current status of a queue.
type QueueStatus struct {
	// Whether the queue accepts Jobs.
	// +optional
	State QueueState `json:"state,omitempty"`
	// Number of PodGroups with both running and unschedulable pods.
	// +optional
	Unknown int32 `json:"unknown,omitempty"`
	// Number of PodGroups that are waiting for admission.
	// +optional
	Pending int32 `json:"pending,omitempty"`
	// Number of running PodGroups.
	// +optional
	Running int32 `json:"running,omitempty"`
	// Number of admitted PodGroups that are not running yet.
	// +optional
	Inqueue int32 `json:"inqueue,omitempty"`
	// Number of completed PodGroups.
	// +optional
	Completed int32 `json:"completed,omitempty"`
	// Current resource reservation.
	// +optional
	Reservation Reservation `json:"reservation,omitempty"`
	// Resources allocated to the queue's pods.
	// +optional
	Allocated corev1.ResourceList `json:"allocated,omitempty"`
}

// Reservation is the current resource reservation of a queue.
type Reservation struct {
	// Nodes on which resources are reserved.
	// +optional
	Nodes []string `json:"nodes,omitempty"`
	// Reserved resources.
	// +optional
	Resource corev1.ResourceList `json:"resource,omitempty"`
}
