// SPDX-License-Identifier: Apache-2.0

package gang

import (
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
)

// maxSelectors is how many different one-per-node selectors of a gang admission evaluates.
const maxSelectors = 8

// spot is the one place that a node has for the pods that match a one-per-node selector of a gang.
type spot struct {
	node     *node
	selector int // as in shape
}

// occupancy counts the pods that take each spot.
type occupancy map[spot]int

// antiAffinityTerms returns the required pod anti-affinity of spec.
func antiAffinityTerms(spec *corev1.PodSpec) []corev1.PodAffinityTerm {
	if spec.Affinity == nil || spec.Affinity.PodAntiAffinity == nil {
		return nil
	}
	return spec.Affinity.PodAntiAffinity.RequiredDuringSchedulingIgnoredDuringExecution
}

// onePerNode returns the selector of term if that keeps a pod with these labels apart from its like, and nil otherwise.
func onePerNode(term *corev1.PodAffinityTerm, namespace string, own labels.Set) labels.Selector {
	otherNamespaces := term.NamespaceSelector != nil || slices.ContainsFunc(term.Namespaces, func(n string) bool { return n != namespace })
	if term.TopologyKey != corev1.LabelHostname || term.LabelSelector == nil || otherNamespaces || len(term.MismatchLabelKeys) > 0 {
		return nil
	}
	narrowed := term.LabelSelector.DeepCopy()
	for _, key := range term.MatchLabelKeys {
		metav1.AddLabelToSelector(narrowed, key, own[key])
	}
	selector, err := metav1.LabelSelectorAsSelector(narrowed)
	if err != nil || !selector.Matches(own) {
		return nil
	}
	// The pods of a task differ in labels that their template does not have, such as their index.
	requirements, _ := selector.Requirements()
	if slices.ContainsFunc(requirements, func(r labels.Requirement) bool { return !own.Has(r.Key()) }) {
		return nil
	}
	return selector
}

// selectorOf returns the number of the one-per-node selector of a pod of e, counting from 1, or 0 if it has none. Numbers rather than
// selectors let the gangs of a backlog share their shapes.
func (e *entry) selectorOf(spec *corev1.PodSpec, podLabels map[string]string) int {
	terms := antiAffinityTerms(spec)
	for i := range terms {
		selector := onePerNode(&terms[i], e.namespace, podLabels)
		if selector == nil {
			continue
		}
		text := selector.String()
		if known := slices.IndexFunc(e.selectors, func(s labels.Selector) bool { return s.String() == text }); known >= 0 {
			return known + 1
		}
		if len(e.selectors) < maxSelectors {
			e.selectors = append(e.selectors, selector)
			return len(e.selectors)
		}
	}
	return 0
}

// add counts p, which is on n, in the spots of the selectors that match it. It subtracts p if sign is -1.
func (o occupancy) add(selectors []labels.Selector, p *pod, n *node, sign int) {
	for i, selector := range selectors {
		if selector.Matches(labels.Set(p.Labels)) {
			o[spot{n, i + 1}] += sign
		}
	}
}

// occupancyOf returns the spots that the bound pods of e take. The pods of other gangs are left to kube-scheduler, except in
// preemption: finding them takes a scan of all pods.
func (s *State) occupancyOf(e *entry) occupancy {
	if len(e.selectors) == 0 || len(e.bound) == 0 {
		return nil
	}
	o := occupancy{}
	for _, p := range e.pods {
		if p.Spec.NodeName != "" && p.counts() && !p.isLeaving() {
			o.add(e.selectors, p, s.nodes.byName[p.Spec.NodeName], 1)
		}
	}
	return o
}

// demandBeyond returns the demand of more pods of e, which must keep apart from those that are bound or that the cycle has placed.
func (v *inventory) demandBeyond(e *entry, pods []request) demand {
	d := v.demandOf(pods, nil)
	if len(e.selectors) == 0 {
		return d
	}
	d.occupied = occupancy{}
	maps.Copy(d.occupied, e.occupied)
	for n := range e.placed {
		for i := range e.selectors {
			d.occupied[spot{n, i + 1}]++
		}
	}
	return d
}

// UsesHostPorts reports whether a pod needs ports of its node. A cached pod has no containers, and has HostNetwork set if it does.
func UsesHostPorts(spec *corev1.PodSpec) bool {
	if len(spec.Containers) == 0 {
		return spec.HostNetwork
	}
	isOnHost := func(port corev1.ContainerPort) bool { return port.HostPort != 0 || spec.HostNetwork }
	hasOne := func(c corev1.Container) bool { return slices.ContainsFunc(c.Ports, isOnHost) }
	return slices.ContainsFunc(spec.Containers, hasOne) || slices.ContainsFunc(spec.InitContainers, hasOne)
}

// unevaluated names a constraint of the minimum of e that admission cannot evaluate, or returns "".
func (e *entry) unevaluated() string {
	pods := slices.Concat(e.starting, e.needed)
	isHard := func(c corev1.TopologySpreadConstraint) bool { return c.WhenUnsatisfiable != corev1.ScheduleAnyway }
	for _, r := range pods {
		affinity := r.Spec.Affinity
		switch {
		case affinity != nil && affinity.PodAffinity != nil && len(affinity.PodAffinity.RequiredDuringSchedulingIgnoredDuringExecution) > 0:
			return "pod affinity"
		case len(antiAffinityTerms(r.Spec)) > min(1, r.shape.selector), e.matchesOtherSelector(r):
			return "pod anti-affinity"
		case slices.ContainsFunc(r.Spec.TopologySpreadConstraints, isHard):
			return "topology spread constraints"
		case UsesHostPorts(r.Spec):
			return "host ports"
		case len(r.Spec.ResourceClaims) > 0:
			return "ResourceClaims"
		}
	}
	return ""
}

// matchesOtherSelector reports whether the anti-affinity of other pods of e excludes r, as that of workers may exclude a launcher.
func (e *entry) matchesOtherSelector(r request) bool {
	for i, selector := range e.selectors {
		if i+1 != r.shape.selector && selector.Matches(e.labelsOf(r)) {
			return true
		}
	}
	return false
}

func (e *entry) labelsOf(r request) labels.Set {
	if r.pod != nil {
		return r.pod.Labels
	}
	return e.Job.task(r.task).Labels
}
