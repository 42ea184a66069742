// SPDX-License-Identifier: Apache-2.0

package gang

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
)

// Annotations of plain pods that say how close to each other they must be placed.
const (
	TopologyModeKey = "volcano.sh/network-topology-mode"
	TopologyTierKey = "volcano.sh/network-topology-highest-tier"
)

// PlainName returns the name of the PodGroup of a plain pod: one that no Volcano Job created. All pods of a controller share it.
func PlainName(p *corev1.Pod) string {
	if ref := metav1.GetControllerOfNoCopy(p); ref != nil {
		return PlainNameOf(ref.UID)
	}
	return PlainNameOf(p.UID)
}

// PlainNameOf returns the name of the PodGroup of the pods that the object of that UID controls.
func PlainNameOf(uid types.UID) string { return scheduling.PlainGroupPrefix + string(uid) }

// GroupNameKey is the alternative to batch.GroupNameKey with which a pod or its owner names an existing PodGroup.
const GroupNameKey = "scheduling.volcano.sh/group-name"

// NamedGroup returns the PodGroup that p or its owner names, or "" if p needs a generated one. inherited is as in PlainGroup.
func NamedGroup(p *corev1.Pod, inherited map[string]string) string {
	return cmp.Or(p.Annotations[batch.GroupNameKey], p.Annotations[GroupNameKey], inherited[GroupNameKey])
}

// MinMember returns the gang size that p's owner or p declares. It is 1 if the value is missing or invalid, or p has no controller
// and so no other members.
func MinMember(p *corev1.Pod, inherited map[string]string) int32 {
	n, err := strconv.ParseInt(cmp.Or(inherited[scheduling.MinMemberKey], p.Annotations[scheduling.MinMemberKey]), 10, 32)
	if err != nil || n < 0 || metav1.GetControllerOfNoCopy(p) == nil {
		return 1
	}
	return int32(n)
}

// MinResources returns the minimum resources that p's owner or p declares, or nil.
func MinResources(p *corev1.Pod, inherited map[string]string) (corev1.ResourceList, error) {
	var list corev1.ResourceList
	if text := cmp.Or(inherited[scheduling.MinResourcesKey], p.Annotations[scheduling.MinResourcesKey]); text != "" {
		if err := json.Unmarshal([]byte(text), &list); err != nil {
			return nil, fmt.Errorf(`annotation %s must be a JSON object such as {"cpu":"2","memory":"4Gi"}: %w`, scheduling.MinResourcesKey, err)
		}
	}
	return list, nil
}

// PlainGroup returns the generated PodGroup of p. inherited holds the annotations of p's controller, and may be nil.
func PlainGroup(p *corev1.Pod, inherited map[string]string) *scheduling.PodGroup {
	members := MinMember(p, inherited)
	least := corev1.ResourceList{}
	AddTimes(least, Usage(&p.Spec), members)
	if declared, err := MinResources(p, inherited); err == nil { // the controller reports an invalid value
		maps.Copy(least, declared)
	}
	g := &scheduling.PodGroup{
		ObjectMeta: metav1.ObjectMeta{Namespace: p.Namespace, Name: PlainName(p), OwnerReferences: ownersOf(p), Annotations: map[string]string{}, Labels: map[string]string{}},
		Spec: scheduling.PodGroupSpec{
			MinMember: members, MinResources: &least, PriorityClassName: p.Spec.PriorityClassName,
			Queue: cmp.Or(p.Annotations[scheduling.QueueNameKey], batch.DefaultQueue), NetworkTopology: plainTopology(p),
		},
		Status: scheduling.PodGroupStatus{Phase: scheduling.GroupPending},
	}
	if metav1.GetControllerOfNoCopy(p) == nil {
		g.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(p, corev1.SchemeGroupVersion.WithKind("Pod"))}
	}
	for key, value := range inherited {
		if strings.HasPrefix(key, "volcano.sh/") {
			g.Annotations[key] = value
		}
	}
	for _, key := range [...]string{batch.PreemptableKey, batch.CooldownKey} {
		copyKey(g.Annotations, p.Annotations, key)
		copyKey(g.Labels, p.Labels, key)
	}
	copyKey(g.Annotations, p.Annotations, batch.RevocableZoneKey)
	if !copyKey(g.Annotations, p.Annotations, batch.MinAvailableKey) {
		copyKey(g.Annotations, p.Annotations, batch.MaxUnavailableKey)
	}
	return g
}

// ownersOf returns the owner references of p for its PodGroup. Where the API server enforces it, blockOwnerDeletion needs an RBAC
// permission on the owner, which Drover has only for built-in workloads.
func ownersOf(p *corev1.Pod) []metav1.OwnerReference {
	builtIn := []string{"v1/Pod", "v1/ReplicationController", "apps/v1/ReplicaSet", "apps/v1/StatefulSet", "apps/v1/DaemonSet", "batch/v1/Job"}
	refs := slices.Clone(p.OwnerReferences)
	for i, ref := range refs {
		if !slices.Contains(builtIn, ref.APIVersion+"/"+ref.Kind) {
			refs[i].BlockOwnerDeletion = nil
		}
	}
	return refs
}

func copyKey(to, from map[string]string, key string) bool {
	value, there := from[key]
	if there {
		to[key] = value
	}
	return there
}

func plainTopology(p *corev1.Pod) *scheduling.NetworkTopologySpec {
	mode, hasMode := p.Annotations[TopologyModeKey]
	tier, err := strconv.Atoi(p.Annotations[TopologyTierKey])
	if !hasMode && err != nil {
		return nil
	}
	t := &scheduling.NetworkTopologySpec{Mode: "hard"}
	if mode = strings.ToLower(mode); mode == "soft" {
		t.Mode = "soft"
	}
	if err == nil {
		t.HighestTierAllowed = &tier
	}
	return t
}

// UpdatedPlain returns have with the spec and metadata of want, or nil if nothing changes.
func UpdatedPlain(have, want *scheduling.PodGroup) *scheduling.PodGroup {
	next := have.DeepCopy()
	next.Spec.MinMember, next.Spec.MinResources, next.Spec.PriorityClassName = want.Spec.MinMember, want.Spec.MinResources, want.Spec.PriorityClassName
	next.Spec.NetworkTopology = want.Spec.NetworkTopology
	if want.Spec.Queue != batch.DefaultQueue { // otherwise admission may have taken that of the namespace
		next.Spec.Queue = want.Spec.Queue
	}
	if next.Annotations == nil {
		next.Annotations = map[string]string{}
	}
	if next.Labels == nil {
		next.Labels = map[string]string{}
	}
	maps.Copy(next.Annotations, want.Annotations)
	maps.Copy(next.Labels, want.Labels)
	if sameGroup(have, next) {
		return nil
	}
	return next
}

func sameGroup(a, b *scheduling.PodGroup) bool {
	return equality.Semantic.DeepEqual(a.Spec, b.Spec) && maps.Equal(a.Annotations, b.Annotations) && maps.Equal(a.Labels, b.Labels)
}
