// SPDX-License-Identifier: Apache-2.0

package gang

import (
	"maps"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
)

// Share is a number of pods and their total usage.
type Share struct {
	Pods    int32
	Amounts Amounts
}

func (s Share) covers(other Share) bool {
	return s.Pods >= other.Pods && other.Amounts.beyond(s.Amounts) == nil
}

// PodSet is a number of identical pods.
type PodSet struct {
	Count int32
	Usage Amounts         // of one pod
	Spec  *corev1.PodSpec // for quota scopes and node constraints
}

// PodSets lists pods in the order in which they start.
type PodSets []PodSet

func (sets PodSets) count() (n int32) {
	for _, s := range sets {
		n += s.Count
	}
	return n
}

// first returns the first n pods.
func (sets PodSets) first(n int32) PodSets {
	var head PodSets
	for _, s := range sets {
		head = head.with(s, min(s.Count, n))
		n -= s.Count
	}
	return head
}

// with appends n pods like those of s, if n is positive.
func (sets PodSets) with(s PodSet, n int32) PodSets {
	if n <= 0 {
		return sets
	}
	s.Count = n
	return append(sets, s)
}

func (sets PodSets) total() Share {
	sum := Amounts{}
	for _, s := range sets {
		sum.Add(s.Usage, int64(s.Count))
	}
	return Share{Pods: sets.count(), Amounts: sum}
}

// Group is a PodGroup as admission sees it. Admit does not modify its maps or slices.
type Group struct {
	Key       string // "namespace/name"
	Name      string // "namespace/name" of the owner, for messages
	Namespace string
	Queue     string
	Created   time.Time
	// Priority and PriorityClass are those of the PodGroup. PodPriority is the highest of its pods, which kube-scheduler preempts by.
	Priority, PodPriority int32
	PriorityClass         string

	Min      Share
	Pods     PodSets // all pods, starting with the minimum
	Admitted bool
	Granted  Share // counted against the queue
	// Incomplete says which pods must be created before the group can start, if any.
	Incomplete string

	// Existing is the number of unfinished pods, which ResourceQuotas already count. Missing lists those still to be created.
	Existing int32
	Missing  PodSets
	// Bound is the usage of the pods on nodes. Unscheduled lists the pods of the minimum that have no node, and Extra the others.
	Bound              Amounts
	Unscheduled, Extra PodSets
	// Reserved is the part of spec.minResources that no pod accounts for yet.
	Reserved Amounts
	// OneByOne is true if kube-scheduler does not bind the minimum atomically, so that admission alone keeps the gang whole.
	OneByOne bool

	NeverPreempts bool   // its PriorityClass has preemptionPolicy Never
	Protected     bool   // it cannot be preempted
	PreemptedBy   string // until it is admitted again
	Evicting      bool   // it was preempted and still has pods to delete
}

func newGroup(pg *scheduling.PodGroup) Group {
	g := Group{
		Key: pg.Namespace + "/" + pg.Name, Name: OwnerName(pg), Namespace: pg.Namespace, Queue: pg.Spec.Queue,
		Created: pg.CreationTimestamp.Time, PriorityClass: pg.Spec.PriorityClassName, Admitted: IsAdmitted(pg),
		Protected: pg.Annotations[batch.PreemptableKey] == "false" || pg.Labels[batch.PreemptableKey] == "false",
	}
	if IsPreempted(pg) {
		g.PreemptedBy = pg.Annotations[PreemptedByKey]
	}
	return g
}

// OwnerName returns "namespace/name" of the controller of o, or of o if it has none.
func OwnerName(o metav1.Object) string {
	if owner := metav1.GetControllerOfNoCopy(o); owner != nil {
		return o.GetNamespace() + "/" + owner.Name
	}
	return o.GetNamespace() + "/" + o.GetName()
}

// JobOf returns the reference to the Volcano Job that controls o, or nil.
func JobOf(o metav1.Object) *metav1.OwnerReference {
	if ref := metav1.GetControllerOfNoCopy(o); ref != nil && ref.Kind == "Job" && ref.APIVersion == batch.GroupVersion.String() {
		return ref
	}
	return nil
}

// share returns the share that the first n pods need.
func (g *Group) share(n int32) Share {
	if n <= g.Min.Pods {
		return g.Min
	}
	return Share{Pods: n, Amounts: g.Pods.first(n).total().Amounts.atLeast(g.Min.Amounts)}
}

// pendingExtra returns the pods beyond the minimum that compete for nodes when the group may have n pods.
func (g *Group) pendingExtra(n int32) PodSets {
	return g.Extra.first(n - int32(g.Bound[corev1.ResourcePods]) - g.Unscheduled.count())
}

// pending returns the node capacity that the minimum still needs.
func (g *Group) pending() Amounts {
	if len(g.Unscheduled)+len(g.Reserved) == 0 {
		return nil
	}
	need := g.Unscheduled.total().Amounts
	need.Add(g.Reserved, 1)
	maps.DeleteFunc(need, func(name corev1.ResourceName, n int64) bool { return n <= 0 || isQuotaOnly(name) })
	return need
}
