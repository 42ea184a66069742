// SPDX-License-Identifier: Apache-2.0

package gang

import (
	"cmp"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/core/podstate"
)

// Gate is the scheduling gate that holds a plain pod until its PodGroup has room for it. A label with the same key stays on the pod
// afterwards.
const Gate = "drover.dev/queue-admission"

// IsGated reports whether p has Gate.
func IsGated(p *corev1.Pod) bool {
	return slices.Contains(p.Spec.SchedulingGates, corev1.PodSchedulingGate{Name: Gate})
}

// IsActive reports whether p is neither finished nor terminating.
func IsActive(p *corev1.Pod) bool { return p.DeletionTimestamp == nil && !podstate.IsFinished(p) }

// ForPods describes a PodGroup of plain pods. It also returns the pods in the order of Group.Pods: a grant of n pods releases the
// first n. Pods in released count as ungated.
//
// These pods cannot use a Kubernetes PodGroup, because kube-scheduler holds a whole group back while any member is gated.
func ForPods(pg *scheduling.PodGroup, pods []*corev1.Pod, released sets.Set[types.UID], usage UsageCache) (Group, []*corev1.Pod) {
	g, m := newGroup(pg), sortMembers(pods, released)
	generated := isGenerated(pg)
	if len(m.active) == 0 && (pg.Status.Phase == scheduling.GroupCompleted || generated && m.finished && g.PreemptedBy == "") {
		g.Admitted = true
		_, _, g.Incomplete = selectMinimum(&pg.Spec, m.succeeded, nil) // or a gang that failed in part would stay Running
		return g, nil
	}
	var declared Amounts
	if len(m.succeeded) == 0 { // once pods have succeeded, the rest need less than was declared
		declared = declaredMinimum(pg)
	}
	needed, extra, incomplete := selectMinimum(&pg.Spec, slices.Concat(m.succeeded, m.released), m.gated)
	if len(m.released)+len(needed) == 0 && len(extra) > 0 {
		needed, extra = extra[:1], extra[1:]
	}
	order := slices.Concat(m.released, needed)
	g.Min = usage.sets(order).total()
	g.Min.Amounts = g.Min.Amounts.atLeast(declared)
	g.Reserved = declared.beyond(usage.sets(m.active).total().Amounts)
	g.Existing = int32(len(m.active))

	bound, unbound := partition(order, func(p *corev1.Pod) bool { return p.Spec.NodeName != "" })
	g.Bound = usage.sets(bound).total().Amounts
	starting := needed
	if len(needed) == 0 || len(m.released) > 0 {
		starting, _, _ = selectMinimum(&pg.Spec, slices.Concat(m.succeeded, bound), unbound)
	}
	g.Unscheduled = usage.sets(starting)
	g.OneByOne = pg.Spec.MinMember > 1 || len(starting) > 1
	if !g.OneByOne || len(starting) == 0 { // otherwise extra pods could take the nodes that the minimum needs
		order = append(order, extra...)
	}
	required := sets.New(starting...)
	optional, _ := partition(order, func(p *corev1.Pod) bool { return p.Spec.NodeName == "" && !required.Has(p) })
	g.Pods, g.Extra = usage.sets(order), usage.sets(optional)
	for i, p := range order {
		if priority := ptr.Deref(p.Spec.Priority, 0); i == 0 || priority > g.PodPriority {
			g.PodPriority = priority
		}
		// The replacement of a pod that was never gated would start at once, only to be evicted again.
		g.Protected = g.Protected || p.Labels[Gate] == "" || p.Labels[batch.PreemptableKey] == "false"
	}

	g.Incomplete = incomplete
	switch {
	case len(m.released) > 0:
		g.Evicting = g.PreemptedBy != "" && !g.Protected
		g.Admitted = !g.Evicting
	case generated || len(needed) > 0:
		// A reservation is exchanged for the real pods in one step. Two gangs that each kept too small a reservation would deadlock.
		g.Admitted = false
	case !g.Admitted:
		g.Incomplete = "" // operators wait for Inqueue before they create the pods
	}
	if g.Admitted || g.Evicting {
		g.Granted = usage.sets(m.released).total()
		reserved, _ := Granted(pg) // spec.minResources may have been raised since
		g.Granted.Amounts = g.Granted.Amounts.atLeast(declared.atMost(reserved.Amounts))
	}
	return g, order
}

// GrantText returns the value of GrantedKey for a share of pg. For plain pods it records only the declared minimum: the pods' gates
// record the rest.
func GrantText(pg *scheduling.PodGroup, s Share) string {
	if JobOf(pg) == nil {
		s = Share{Pods: pg.Spec.MinMember, Amounts: declaredMinimum(pg).atMost(s.Amounts)}
	}
	return s.Text()
}

// isGenerated reports whether the podgroup controller created pg for existing pods.
func isGenerated(pg *scheduling.PodGroup) bool {
	owner := metav1.GetControllerOfNoCopy(pg)
	return owner != nil && pg.Name == PlainNameOf(owner.UID)
}

func declaredMinimum(pg *scheduling.PodGroup) Amounts {
	declared := Amounts{corev1.ResourcePods: int64(pg.Spec.MinMember)}
	for name, n := range AmountsOf(ptr.Deref(pg.Spec.MinResources, nil)) {
		declared[baseName(name)] = max(declared[baseName(name)], n)
	}
	return declared
}

// members are the pods of a PodGroup by state, highest priority and oldest first.
type members struct {
	active, released, gated, succeeded []*corev1.Pod
	finished                           bool // some pod has
}

func sortMembers(pods []*corev1.Pod, released sets.Set[types.UID]) members {
	var m members
	for _, p := range pods {
		switch {
		case IsActive(p):
			m.active = append(m.active, p)
		case p.DeletionTimestamp == nil:
			m.finished = true
			if p.Status.Phase == corev1.PodSucceeded {
				m.succeeded = append(m.succeeded, p)
			}
		}
	}
	slices.SortFunc(m.active, func(a, b *corev1.Pod) int {
		return cmp.Or(cmp.Compare(ptr.Deref(b.Spec.Priority, 0), ptr.Deref(a.Spec.Priority, 0)),
			a.CreationTimestamp.Compare(b.CreationTimestamp.Time), cmp.Compare(a.Name, b.Name))
	})
	for _, p := range m.active {
		switch {
		case !IsGated(p) || released.Has(p.UID):
			m.released = append(m.released, p)
		case len(p.Spec.SchedulingGates) == 1: // a pod that another controller also holds could not start with the rest
			m.gated = append(m.gated, p)
		}
	}
	return m
}

func partition(pods []*corev1.Pod, matches func(*corev1.Pod) bool) (yes, no []*corev1.Pod) {
	for _, p := range pods {
		if matches(p) {
			yes = append(yes, p)
		} else {
			no = append(no, p)
		}
	}
	return yes, no
}
