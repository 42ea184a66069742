// SPDX-License-Identifier: Apache-2.0

package gang

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
)

// IsAdmitted reports whether pods of g may start.
func IsAdmitted(g *scheduling.PodGroup) bool {
	return g.Status.Phase != "" && g.Status.Phase != scheduling.GroupPending
}

// IsPlaced reports whether the minimum of g has been scheduled.
func IsPlaced(g *scheduling.PodGroup) bool {
	return g.Status.Phase == scheduling.GroupRunning || g.Status.Phase == scheduling.GroupUnknown || g.Status.Phase == scheduling.GroupCompleted
}

// Members counts the pods of a PodGroup.
type Members struct {
	Waiting   int32 // without a node
	Placed    int32 // on a node but not running yet
	Running   int32
	Succeeded int32
	Failed    int32
	// Terminating counts the pods that are being deleted and still occupy a node.
	Terminating int32
	// Plain is true for plain pods. No Volcano Job decides whether to restart those that failed.
	Plain bool
	// Together is true if the minimum is bound atomically. Seeing only part of it bound is then cache lag, not the phase Unknown.
	Together bool
	// Unplaceable says why waiting pods cannot be scheduled, if that is known.
	Unplaceable string
	// Reason replaces ReasonNotEnoughResources.
	Reason string
}

// Reasons of conditions, as in Volcano.
const (
	ReasonNotEnoughResources = "NotEnoughResources"
	ReasonScheduled          = "Scheduled"
)

// Reasons of the Unschedulable condition that only Drover sets.
const (
	ReasonQuotaExceeded   = "QuotaExceeded"
	ReasonSchedulingGated = "SchedulingGated"
	ReasonNoMatchingNodes = "NoMatchingNodes"
	ReasonPreempted       = "Preempted"
	ReasonWithdrawn       = "Withdrawn"
)

// PreemptedByKey is the annotation that names the preemptor of a PodGroup, until the PodGroup is admitted again.
const PreemptedByKey = "drover.dev/preempted-by"

// IsPreempted reports whether g was preempted and has not been admitted again. g may be nil.
func IsPreempted(g *scheduling.PodGroup) bool {
	return g != nil && !IsAdmitted(g) && g.Annotations[PreemptedByKey] != ""
}

// Status returns the status of g. waits says why g is not admitted, and is empty if it is. Timestamps change only with their
// condition, so an unchanged status compares equal.
//
//	Pending ─► Inqueue ─► Running ─► Completed
//	               ▲         │
//	               └─ Unknown ◄┘   some run, and others cannot be placed
func Status(g *scheduling.PodGroup, waits string, m Members, now time.Time) scheduling.PodGroupStatus {
	s := *g.Status.DeepCopy()
	s.Running, s.Succeeded, s.Failed = m.Running, m.Succeeded, m.Failed
	scheduled := m.Placed + m.Running + m.Succeeded
	active := m.Waiting + m.Placed + m.Running
	if wish, ok := WishOf(g); ok && m.Succeeded+m.Failed < wish.All.Pods {
		active++ // more pods are still to be created
	}
	switch {
	case waits != "":
		s.Phase = scheduling.GroupPending
		setCondition(&s, scheduling.GroupUnschedulable, cmp.Or(m.Reason, ReasonNotEnoughResources), waits, now)
	case m.Terminating > 0 && s.Phase == scheduling.GroupRunning && scheduled+m.Terminating >= g.Spec.MinMember:
		// As with Volcano's scheduler, a member counts until it is gone.
	case scheduled > 0 && scheduled >= g.Spec.MinMember && active == 0, m.Plain && m.Failed > 0 && m.Succeeded+m.Failed >= g.Spec.MinMember && active == 0:
		s.Phase = scheduling.GroupCompleted
		clearUnschedulable(&s, now)
	case scheduled > 0 && scheduled >= g.Spec.MinMember:
		s.Phase = scheduling.GroupRunning
		if m.Unplaceable == "" || g.Spec.MinMember > 0 {
			setCondition(&s, scheduling.GroupScheduled, ReasonScheduled, fmt.Sprintf("the minimum number of pods is scheduled: %d", g.Spec.MinMember), now)
		}
	case m.Placed+m.Running > 0 && m.Unplaceable != "" && (!m.Together || s.Phase != scheduling.GroupInqueue):
		s.Phase = scheduling.GroupUnknown
		setCondition(&s, scheduling.GroupUnschedulable, cmp.Or(m.Reason, ReasonNotEnoughResources), m.Unplaceable, now)
	case m.Unplaceable != "":
		s.Phase = scheduling.GroupInqueue
		setCondition(&s, scheduling.GroupUnschedulable, cmp.Or(m.Reason, ReasonNotEnoughResources), m.Unplaceable, now)
	case s.Phase == "" || s.Phase == scheduling.GroupPending || s.Phase == scheduling.GroupInqueue, s.Phase == scheduling.GroupCompleted && m.Waiting > 0:
		s.Phase = scheduling.GroupInqueue
		clearUnschedulable(&s, now)
	}
	return s
}

// setCondition sets one condition to True and moves it to the end. All others become False.
func setCondition(s *scheduling.PodGroupStatus, kind scheduling.PodGroupConditionType, reason, message string, now time.Time) {
	next := scheduling.PodGroupCondition{Type: kind, Status: corev1.ConditionTrue, Reason: reason, Message: message, LastTransitionTime: metav1.NewTime(now.Truncate(time.Second))}
	if n := len(s.Conditions); n > 0 && s.Conditions[n-1].Type == kind && s.Conditions[n-1].Status == corev1.ConditionTrue {
		if kind == scheduling.GroupScheduled {
			return // its message is constant
		}
		next.LastTransitionTime = s.Conditions[n-1].LastTransitionTime
	}
	clearUnschedulable(s, now)
	s.Conditions = slices.DeleteFunc(s.Conditions, func(c scheduling.PodGroupCondition) bool { return c.Type == kind })
	for i := range s.Conditions {
		s.Conditions[i].Status = corev1.ConditionFalse
	}
	s.Conditions = append(s.Conditions, next)
}

// clearUnschedulable sets the Unschedulable condition to False.
func clearUnschedulable(s *scheduling.PodGroupStatus, now time.Time) {
	for i := range s.Conditions {
		if c := &s.Conditions[i]; c.Type == scheduling.GroupUnschedulable && c.Status == corev1.ConditionTrue {
			c.Status, c.LastTransitionTime = corev1.ConditionFalse, metav1.NewTime(now.Truncate(time.Second))
		}
	}
}
