// SPDX-License-Identifier: Apache-2.0

package gang

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
)

// Annotations of PodGroups.
const (
	// WantedKey holds the usage of all pods of a Volcano Job that has more than its minimum.
	WantedKey = "drover.dev/wanted"
	// GrantedKey holds the share of an admitted PodGroup. A Volcano Job without it has no limit.
	GrantedKey = "drover.dev/granted"
)

// Wish is the value of WantedKey.
type Wish struct {
	All Share
	// More lists the pods beyond the minimum in creation order, with the usage of one pod.
	More []Share
}

// share is a Share as annotations have it. More are the pods of a Wish, with the resources of each.
type share struct {
	Pods      int32               `json:"pods"`
	Resources corev1.ResourceList `json:"resources,omitempty"`
	More      []share             `json:"more,omitempty"`
}

func (s Share) stored() share { return share{Pods: s.Pods, Resources: s.Amounts.List()} }

func (s share) text() string {
	text, err := json.Marshal(s)
	if err != nil {
		return "" // quantities always have a text
	}
	return string(text)
}

func (s share) read() Share { return Share{s.Pods, AmountsOf(s.Resources)} }

// Text returns s as GrantedKey has it.
func (s Share) Text() string { return s.stored().text() }

// Text returns w as WantedKey has it.
func (w Wish) Text() string {
	s := w.All.stored()
	for _, more := range w.More {
		s.More = append(s.More, more.stored())
	}
	return s.text()
}

func readShare(text string) (s share, ok bool) {
	return s, text != "" && json.Unmarshal([]byte(text), &s) == nil
}

// WishOf returns what all pods of g want; false: no more than the minimum.
func WishOf(g *scheduling.PodGroup) (Wish, bool) {
	s, ok := readShare(g.Annotations[WantedKey])
	w := Wish{All: s.read()}
	for _, more := range s.More {
		w.More = append(w.More, more.read())
	}
	return w, ok
}

// Granted returns what the pods of g may use at a time; false: there is no limit.
func Granted(g *scheduling.PodGroup) (Share, bool) {
	s, ok := readShare(g.Annotations[GrantedKey])
	return s.read(), ok
}

// IsAdmitted reports whether pods of g may start.
func IsAdmitted(g *scheduling.PodGroup) bool {
	return g.Status.Phase != "" && g.Status.Phase != scheduling.GroupPending
}

// IsPlaced reports whether the minimum of g has been scheduled.
func IsPlaced(g *scheduling.PodGroup) bool {
	return g.Status.Phase == scheduling.GroupRunning || g.Status.Phase == scheduling.GroupUnknown || g.Status.Phase == scheduling.GroupCompleted
}

// Members counts the pods of a PodGroup, except terminating ones.
type Members struct {
	Waiting   int32 // without a node
	Placed    int32 // on a node but not running yet
	Running   int32
	Succeeded int32
	Failed    int32
	// Loose is true for plain pods. No Volcano Job decides whether to restart those that failed.
	Loose bool
	// Together is true if the minimum is bound atomically. Seeing only part of it bound is then cache lag, not the phase Unknown.
	Together bool
	// Unplaceable says why waiting pods cannot be scheduled, if that is known.
	Unplaceable string
	// Reason replaces ReasonNotEnoughResources for a group that is not admitted.
	Reason string
}

// Reasons of conditions, as Volcano's users know them.
const (
	ReasonNotEnoughResources = "NotEnoughResources"
	ReasonScheduled          = "Scheduled"
)

// Reasons of the Unschedulable condition that only Drover sets.
const (
	ReasonQuotaExceeded = "QuotaExceeded"
	ReasonPreempted     = "Preempted"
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
	there := m.Placed + m.Running + m.Succeeded
	active := m.Waiting + m.Placed + m.Running
	if wish, ok := WishOf(g); ok && m.Succeeded+m.Failed < wish.All.Pods {
		active++ // more pods are still to be created
	}
	switch {
	case waits != "":
		s.Phase = scheduling.GroupPending
		setCondition(&s, scheduling.GroupUnschedulable, cmp.Or(m.Reason, ReasonNotEnoughResources), waits, now)
	case there > 0 && there >= g.Spec.MinMember && active == 0, m.Loose && m.Failed > 0 && m.Succeeded+m.Failed >= g.Spec.MinMember && active == 0:
		s.Phase = scheduling.GroupCompleted
		clearUnschedulable(&s, now)
	case there > 0 && there >= g.Spec.MinMember:
		s.Phase = scheduling.GroupRunning
		if m.Unplaceable == "" || g.Spec.MinMember > 0 {
			setCondition(&s, scheduling.GroupScheduled, ReasonScheduled, fmt.Sprintf("the minimum number of pods is scheduled: %d", g.Spec.MinMember), now)
		}
	case m.Placed+m.Running > 0 && m.Unplaceable != "" && (!m.Together || s.Phase != scheduling.GroupInqueue):
		s.Phase = scheduling.GroupUnknown
		setCondition(&s, scheduling.GroupUnschedulable, ReasonNotEnoughResources, m.Unplaceable, now)
	case m.Unplaceable != "":
		s.Phase = scheduling.GroupInqueue
		setCondition(&s, scheduling.GroupUnschedulable, ReasonNotEnoughResources, m.Unplaceable, now)
	case s.Phase == "" || s.Phase == scheduling.GroupPending || s.Phase == scheduling.GroupInqueue, s.Phase == scheduling.GroupCompleted && m.Waiting > 0:
		s.Phase = scheduling.GroupInqueue
		clearUnschedulable(&s, now)
	}
	return s
}

// setCondition makes one condition hold and no other, and puts it last.
func setCondition(s *scheduling.PodGroupStatus, kind scheduling.PodGroupConditionType, reason, message string, now time.Time) {
	next := scheduling.PodGroupCondition{Type: kind, Status: corev1.ConditionTrue, Reason: reason, Message: message, LastTransitionTime: metav1.NewTime(now.Truncate(time.Second))}
	if n := len(s.Conditions); n > 0 && s.Conditions[n-1].Type == kind && s.Conditions[n-1].Status == corev1.ConditionTrue {
		if kind == scheduling.GroupScheduled {
			return // what it says does not change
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
