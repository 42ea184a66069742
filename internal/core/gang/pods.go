// SPDX-License-Identifier: Apache-2.0

package gang

import (
	"cmp"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/core/podstate"
)

// Gate is the scheduling gate that holds a pod until its PodGroup has room for it. On plain pods, a label with the same key stays
// afterwards.
const Gate = "drover.dev/queue-admission"

// IsGated reports whether p has Gate.
func IsGated(p *corev1.Pod) bool {
	return slices.Contains(p.Spec.SchedulingGates, corev1.PodSchedulingGate{Name: Gate})
}

// otherGate returns a scheduling gate of another controller, or "".
func otherGate(spec *corev1.PodSpec) string {
	for _, gate := range spec.SchedulingGates {
		if gate.Name != Gate {
			return gate.Name
		}
	}
	return ""
}

func gatedMessage(subject, gate string) string {
	return fmt.Sprintf("%s has the scheduling gate %q; the gang holds nothing until the gate is removed from its pods", subject, gate)
}

func isProtected(o metav1.Object) bool {
	return o.GetAnnotations()[batch.PreemptableKey] == "false" || o.GetLabels()[batch.PreemptableKey] == "false"
}

// planPods derives the plan of a PodGroup of plain pods.
//
// These pods cannot use a Kubernetes PodGroup, because kube-scheduler holds a whole group back while any member is gated.
func (s *State) planPods(e *entry) {
	pg, m := e.PodGroup, s.sortMembers(e)
	if m.unfinished == 0 && (pg.Status.Phase == scheduling.GroupCompleted || isGenerated(pg) && m.finished && e.previous.PreemptedBy == "") {
		e.completed = true
		_, _, e.incomplete = selectMinimum(&pg.Spec, m.succeeded, nil) // or a gang that failed in part would stay Running
		return
	}
	requests := func(pods []*corev1.Pod) (all []request) {
		for _, p := range pods {
			all = append(all, s.nodes.requestOf(e, e.pods[p.UID]))
		}
		return all
	}
	needed, rest, incomplete := selectMinimum(&pg.Spec, slices.Concat(m.succeeded, m.released), m.held)
	spare := subGroups(&pg.Spec, rest, slices.Concat(m.succeeded, m.released, needed))
	if len(m.released)+len(needed) == 0 && len(spare) > 0 { // the minimum has finished, so the next pod takes its place
		needed, spare = spare[0], spare[1:]
	}
	e.active, e.replacing, e.incomplete, e.needed = int32(len(m.released)), m.terminating, incomplete, requests(needed)
	e.progressed = len(m.succeeded) > 0
	if incomplete != "" && len(m.gated) > 0 {
		e.gated = gatedMessage("pod "+m.gated[0].Name, otherGate(&m.gated[0].Spec))
	}

	bound, unbound := partition(m.released, func(p *corev1.Pod) bool { return p.Spec.NodeName != "" })
	starting, _, _ := selectMinimum(&pg.Spec, slices.Concat(m.succeeded, bound, needed), unbound)
	_, extra := partition(unbound, sets.New(starting...).Has)
	e.starting, e.extra = requests(starting), requests(extra)
	e.oneByOne, e.protected = pg.Spec.MinMember > 1 || len(starting)+len(needed) > 1, isProtected(pg)
	for i, p := range slices.Concat(m.released, m.held) {
		if priority := ptr.Deref(p.Spec.Priority, 0); i == 0 || priority > e.podPriority {
			e.podPriority = priority
		}
		// The replacement of a pod that was never gated would start at once, only to be evicted again.
		e.protected = e.protected || p.Labels[Gate] == "" || p.Labels[batch.PreemptableKey] == "false"
	}

	if len(m.succeeded) == 0 { // once pods have succeeded, the rest need less than was declared
		if e.declared = declaredMinimum(pg); e.active > 0 { // spec.minResources may have been raised since admission
			e.declared = e.declared.atMost(e.previous.reserved)
		}
		present := usageOf(e.needed)
		for _, p := range slices.Concat(m.released, m.gated) {
			present.Add(e.pods[p.UID].usage.all, 1)
		}
		e.reserve = e.declared.beyond(present)
	}
	// Surplus pods could take the nodes of a minimum that is bound pod by pod.
	crowds := e.oneByOne && len(starting)+len(needed) > 0
	for _, pods := range spare {
		switch u := (unit{requests(pods), 1}); {
		case slices.ContainsFunc(u.pods, func(r request) bool { return !r.shape.placeable }):
			e.parked = append(e.parked, u)
		case crowds:
		case e.active > 0 && e.isReservedFor(u):
			e.needed, e.reserve = append(e.needed, u.pods...), e.reserve.beyond(usageOf(u.pods))
		default:
			e.surplus = append(e.surplus, u)
		}
	}
	if e.active == 1 && len(spare) > 0 && isDriver(m.released[0], spare[0][0], len(m.succeeded) > 0) {
		e.preferred = 2
	}
}

// isDriver reports whether running may be unable to finish, and so to free its room for waiting gangs, without next. Peers from one
// controller are not: a Job with many completions would pass the waiting gangs with each of its pods.
func isDriver(running, next *corev1.Pod, progressed bool) bool {
	a, b := metav1.GetControllerOfNoCopy(running), metav1.GetControllerOfNoCopy(next)
	peers := a != nil && b != nil && a.UID == b.UID && taskOf(running) == taskOf(next)
	return metav1.IsControlledBy(next, running) || !peers && !progressed
}

// isReservedFor reports whether spec.minResources has room left for u in every resource that it names.
func (e *entry) isReservedFor(u unit) (reserved bool) {
	for name, n := range usageOf(u.pods) {
		if _, declared := e.declared[name]; declared && n > 0 && name != corev1.ResourcePods {
			if reserved = n <= e.reserve[name]; !reserved {
				return false
			}
		}
	}
	return reserved
}

// spareOfPods returns the released plain pods beyond the minimum, in whole subgroups. Those that started last come first.
func (s *State) spareOfPods(e *entry) (spare [][]*pod) {
	m := s.sortMembers(e)
	kept, rest, _ := selectMinimum(&e.PodGroup.Spec, m.succeeded, m.released)
	for i, pods := range slices.Backward(subGroups(&e.PodGroup.Spec, rest, nil)) {
		if i == 0 && len(kept) == 0 { // taking its last pods is preempting the gang
			break
		}
		members := make([]*pod, len(pods))
		for k, p := range pods {
			members[k] = e.pods[p.UID]
		}
		spare = append(spare, members)
	}
	return spare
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

// members are the plain pods of a PodGroup by state, highest priority and oldest first.
type members struct {
	released, succeeded []*corev1.Pod
	held                []*corev1.Pod // only by Gate; those that fit no node come last
	gated               []*corev1.Pod // also by another controller, so that they could not start with the rest
	unfinished          int
	finished            bool // some pod has
	terminating         bool // some pod on a node is
}

func (s *State) sortMembers(e *entry) members {
	var m members
	var active, unplaceable []*corev1.Pod
	for _, p := range e.pods {
		switch {
		case p.DeletionTimestamp != nil || p.evicted || p.withdrawn:
			m.terminating = m.terminating || p.Spec.NodeName != "" && !podstate.IsFinished(p.Pod)
		case !podstate.IsFinished(p.Pod):
			active = append(active, p.Pod)
		default:
			m.finished = true
			if p.Status.Phase == corev1.PodSucceeded {
				m.succeeded = append(m.succeeded, p.Pod)
			}
		}
	}
	order := func(a, b *corev1.Pod) int {
		return cmp.Or(cmp.Compare(ptr.Deref(b.Spec.Priority, 0), ptr.Deref(a.Spec.Priority, 0)),
			a.CreationTimestamp.Compare(b.CreationTimestamp.Time), cmp.Compare(a.Name, b.Name))
	}
	slices.SortFunc(m.succeeded, order)
	slices.SortFunc(active, order)
	for _, object := range active {
		switch p := e.pods[object.UID]; {
		case p.counts():
			m.released = append(m.released, object)
		case otherGate(&p.Spec) != "":
			m.gated = append(m.gated, object)
		case s.nodes.requestOf(e, p).shape.placeable:
			m.held = append(m.held, object)
		default:
			unplaceable = append(unplaceable, object)
		}
	}
	m.held, m.unfinished = append(m.held, unplaceable...), len(active)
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

func taskOf(p *corev1.Pod) string {
	return cmp.Or(p.Annotations[batch.TaskKey], p.Labels[batch.TaskKey])
}
