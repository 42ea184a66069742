// SPDX-License-Identifier: Apache-2.0

package gang

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// Quota is a ResourceQuota as admission sees it.
type Quota struct {
	Namespace, Name string
	Hard, Used      Amounts
	Scopes          []corev1.ScopedResourceSelectorRequirement
}

// QuotaOf describes q. pods are the active pods of its namespace: the pod cache may show a pod before status.used does.
func QuotaOf(q *corev1.ResourceQuota, pods PodSets) Quota {
	quota := Quota{Namespace: q.Namespace, Name: q.Name, Hard: AmountsOf(q.Spec.Hard)}
	for _, scope := range q.Spec.Scopes {
		quota.Scopes = append(quota.Scopes, corev1.ScopedResourceSelectorRequirement{ScopeName: scope, Operator: corev1.ScopeSelectorOpExists})
	}
	if q.Spec.ScopeSelector != nil {
		quota.Scopes = append(quota.Scopes, q.Spec.ScopeSelector.MatchExpressions...)
	}
	quota.Used = quota.Cost(pods).atLeast(AmountsOf(q.Status.Used))
	return quota
}

// Cost returns how much of the quota pods use.
func (q *Quota) Cost(pods PodSets) Amounts {
	cost := Amounts{}
	for _, s := range pods {
		if slices.ContainsFunc(q.Scopes, func(scope corev1.ScopedResourceSelectorRequirement) bool { return !inScope(scope, s) }) {
			continue
		}
		for name := range q.Hard {
			cost[name] = saturated(cost[name], product(s.Usage[baseName(name)], int64(s.Count)))
		}
	}
	return cost
}

// Lacks says why cost does not fit the quota; "" if it does. The text omits the current usage, which changes with every pod.
func (q *Quota) Lacks(cost Amounts) string {
	for _, name := range cost.names() {
		if need := cost[name]; need > 0 && saturated(q.Used[name], need) > q.Hard[name] {
			return fmt.Sprintf("exceeded quota: %s: needs %s at once, and too little of the limit of %s is left", q.Name, words(name, need), number(name, q.Hard[name]))
		}
	}
	return ""
}

// inScope follows "Quota Scopes" in the Kubernetes documentation of ResourceQuota.
func inScope(scope corev1.ScopedResourceSelectorRequirement, s PodSet) bool {
	switch scope.ScopeName {
	case corev1.ResourceQuotaScopeTerminating:
		return s.Spec.ActiveDeadlineSeconds != nil
	case corev1.ResourceQuotaScopeNotTerminating:
		return s.Spec.ActiveDeadlineSeconds == nil
	case corev1.ResourceQuotaScopeBestEffort:
		return isBestEffort(s.Usage)
	case corev1.ResourceQuotaScopeNotBestEffort:
		return !isBestEffort(s.Usage)
	case corev1.ResourceQuotaScopeCrossNamespacePodAffinity:
		return hasCrossNamespaceAffinity(s.Spec.Affinity)
	case corev1.ResourceQuotaScopePriorityClass:
		class := s.Spec.PriorityClassName
		if scope.Operator == corev1.ScopeSelectorOpIn || scope.Operator == corev1.ScopeSelectorOpNotIn {
			return slices.Contains(scope.Values, class) == (scope.Operator == corev1.ScopeSelectorOpIn)
		}
		return (class != "") == (scope.Operator == corev1.ScopeSelectorOpExists)
	default:
		return false // not a scope of pods
	}
}

func isBestEffort(usage Amounts) bool {
	return max(usage[corev1.ResourceCPU], usage[corev1.ResourceMemory], usage[corev1.ResourceLimitsCPU], usage[corev1.ResourceLimitsMemory]) == 0
}

func hasCrossNamespaceAffinity(a *corev1.Affinity) bool {
	crosses := func(t corev1.PodAffinityTerm) bool { return len(t.Namespaces) > 0 || t.NamespaceSelector != nil }
	anyTerm := func(terms *corev1.PodAffinity) bool {
		return terms != nil && (slices.ContainsFunc(terms.RequiredDuringSchedulingIgnoredDuringExecution, crosses) ||
			slices.ContainsFunc(terms.PreferredDuringSchedulingIgnoredDuringExecution, func(t corev1.WeightedPodAffinityTerm) bool { return crosses(t.PodAffinityTerm) }))
	}
	return a != nil && (anyTerm(a.PodAffinity) || anyTerm((*corev1.PodAffinity)(a.PodAntiAffinity)))
}

// quotaUsage holds the quotas of each namespace. Their Used includes the pods that admitted groups have yet to create.
type quotaUsage map[string][]*promisedQuota

type promisedQuota struct {
	Quota
	promised map[*entry]Amounts
}

func newQuotaUsage(quotas []Quota) quotaUsage {
	u := quotaUsage{}
	for _, q := range quotas {
		q.Used = q.Used.atLeast(nil) // a copy
		u[q.Namespace] = append(u[q.Namespace], &promisedQuota{Quota: q, promised: map[*entry]Amounts{}})
	}
	return u
}

// withReserved adds e.Reserved to pods. Only the priority class of its future pods is known.
func withReserved(e *entry, pods PodSets) PodSets {
	if len(e.Reserved) == 0 {
		return pods
	}
	return append(pods, PodSet{Count: 1, Usage: e.Reserved, Spec: &corev1.PodSpec{PriorityClassName: e.PriorityClass}})
}

// outstanding returns the cost of the pods that e creates when it may have n.
func (q *promisedQuota) outstanding(e *entry, n int32) Amounts {
	return q.Cost(withReserved(e, e.Missing.first(n-e.Existing)))
}

func (u quotaUsage) charge(e *entry, pods int32) {
	for _, q := range u[e.Namespace] {
		cost := q.outstanding(e, pods)
		q.Used.Add(cost.beyond(q.promised[e]), 1)
		q.promised[e] = cost
	}
}

// lacks says why e cannot have that many pods now.
func (u quotaUsage) lacks(e *entry, pods int32) string {
	for _, q := range u[e.Namespace] {
		if why := q.Lacks(q.outstanding(e, pods).beyond(q.promised[e])); why != "" {
			return why
		}
	}
	return ""
}

// rejects says why e's minimum would not fit even in an empty namespace.
func (u quotaUsage) rejects(e *entry) string {
	for _, q := range u[e.Namespace] {
		cost := q.outstanding(e, e.Min.Pods)
		if over := cost.beyond(q.Hard).names(); len(over) > 0 {
			return fmt.Sprintf("exceeded quota: %s: needs %s at once and can never fit the limit of %s: raise the quota or request less",
				q.Name, words(over[0], cost[over[0]]), number(over[0], q.Hard[over[0]]))
		}
	}
	return ""
}
