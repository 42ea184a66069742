// SPDX-License-Identifier: Apache-2.0

package vcjob

import (
	"cmp"
	"maps"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/core/gang"
)

// newGroup returns the PodGroup for the current version of the Job.
func (t *decision) newGroup() *scheduling.PodGroup {
	g := &scheduling.PodGroup{
		ObjectMeta: metav1.ObjectMeta{
			Namespace: t.job.Namespace, Name: GroupName(t.job),
			Labels: maps.Clone(t.job.Labels), Annotations: maps.Clone(t.job.Annotations),
			OwnerReferences: []metav1.OwnerReference{ControllerRef(t.job)},
		},
		Spec: t.groupSpec(),
	}
	if g.Annotations == nil {
		g.Annotations = map[string]string{}
	}
	delete(g.Annotations, corev1.LastAppliedConfigAnnotation)
	gang.DeleteDecision(g.Annotations)
	g.Annotations[RoundKey] = itoa(t.status.Version)
	if wanted := t.wanted(); wanted != "" {
		g.Annotations[gang.WantedKey] = wanted
	}
	g.Status.Phase = scheduling.GroupPending
	return g
}

// wanted returns the value of gang.WantedKey, or "" if the PodGroup needs none.
func (t *decision) wanted() string {
	all := total(t.spec)
	if !t.o.Options.Own || all <= t.spec.MinAvailable {
		return ""
	}
	atOnce := t.minimumByTask()
	sum := corev1.ResourceList{}
	wish := gang.Wish{}
	for i := range t.spec.Tasks {
		task := &t.spec.Tasks[i]
		each := gang.Usage(&task.Template.Spec)
		gang.AddTimes(sum, each, task.Replicas)
		if more := task.Replicas - atOnce[task.Name]; more > 0 {
			wish.More = append(wish.More, gang.Share{Pods: more, Amounts: gang.AmountsOf(each)})
		}
	}
	wish.All = gang.Share{Pods: all, Amounts: gang.AmountsOf(sum)}
	return wish.Text()
}

func (t *decision) groupSpec() scheduling.PodGroupSpec {
	s := scheduling.PodGroupSpec{
		MinMember: t.spec.MinAvailable, Queue: t.spec.Queue, PriorityClassName: t.spec.PriorityClassName,
		MinTaskMember: map[string]int32{}, MinResources: ptr.To(t.minResources()),
		NetworkTopology: topology(t.spec.NetworkTopology, true), SubGroupPolicy: t.subGroups(),
	}
	for i := range t.spec.Tasks {
		s.MinTaskMember[t.spec.Tasks[i].Name] = taskMin(&t.spec.Tasks[i])
	}
	return s
}

// topology converts n for a PodGroup. With one, a tier number replaces the tier name.
func topology(n *batch.NetworkTopologySpec, one bool) *scheduling.NetworkTopologySpec {
	if n == nil {
		return nil
	}
	g := &scheduling.NetworkTopologySpec{Mode: scheduling.NetworkTopologyMode(n.Mode), HighestTierAllowed: n.HighestTierAllowed, HighestTierName: n.HighestTierName}
	if one && g.HighestTierAllowed != nil {
		g.HighestTierName = ""
	}
	return g
}

func (t *decision) subGroups() []scheduling.SubGroupPolicySpec {
	var list []scheduling.SubGroupPolicySpec
	for i := range t.spec.Tasks {
		task := &t.spec.Tasks[i]
		p := task.PartitionPolicy
		if p == nil {
			continue
		}
		list = append(list, scheduling.SubGroupPolicySpec{
			Name: task.Name, SubGroupSize: ptr.To(p.PartitionSize), MinSubGroups: ptr.To(p.MinPartitions),
			LabelSelector:   &metav1.LabelSelector{MatchLabels: map[string]string{batch.TaskKey: task.Name}},
			MatchLabelKeys:  []string{batch.PartitionKey},
			NetworkTopology: topology(p.NetworkTopology, false),
		})
	}
	return list
}

// updatedGroup returns the update of g, or nil if g is current. Queue, labels, inherited annotations and topology keep their values
// from its creation.
func (t *decision) updatedGroup(g *scheduling.PodGroup) *scheduling.PodGroup {
	want := t.groupSpec()
	same := g.Spec.MinMember == want.MinMember && g.Spec.PriorityClassName == want.PriorityClassName &&
		equality.Semantic.DeepEqual(g.Spec.MinResources, want.MinResources) &&
		equality.Semantic.DeepEqual(g.Spec.SubGroupPolicy, want.SubGroupPolicy)
	for task, n := range want.MinTaskMember {
		have, there := g.Spec.MinTaskMember[task]
		same = same && there && have == n
	}
	wanted := t.wanted()
	sameWanted := !t.o.Options.Own || g.Annotations[gang.WantedKey] == wanted
	_, hasVersion := g.Annotations[RoundKey] // Volcano does not set it, yet the next version needs a new PodGroup
	if same && sameWanted && hasVersion {
		return nil
	}
	next := g.DeepCopy()
	if !hasVersion {
		next.Annotations = maps.Clone(next.Annotations)
		if next.Annotations == nil {
			next.Annotations = map[string]string{}
		}
		next.Annotations[RoundKey] = itoa(t.status.Version)
	}
	if !same {
		next.Spec.MinMember, next.Spec.PriorityClassName = want.MinMember, want.PriorityClassName
		next.Spec.MinResources, next.Spec.SubGroupPolicy = want.MinResources, want.SubGroupPolicy
		if next.Spec.MinTaskMember == nil {
			next.Spec.MinTaskMember = map[string]int32{}
		}
		maps.Copy(next.Spec.MinTaskMember, want.MinTaskMember)
	}
	if !sameWanted {
		if next.Annotations == nil {
			next.Annotations = map[string]string{}
		}
		next.Annotations[gang.WantedKey] = wanted
		if wanted == "" {
			delete(next.Annotations, gang.WantedKey)
		}
	}
	return next
}

// minResources returns the total usage of the minimum.
func (t *decision) minResources() corev1.ResourceList {
	sum := corev1.ResourceList{}
	for _, s := range t.minimum() {
		gang.AddTimes(sum, gang.Usage(&s.task.Template.Spec), s.n)
	}
	return sum
}

// part is a number of pods of a task.
type part struct {
	task *batch.TaskSpec
	n    int32
}

// minimum returns the pods that must be placed together: those of tasks with a higher priority first.
//
// Differs: tasks of equal priority are taken in their own order; in Volcano in any.
func (t *decision) minimum() []part {
	order := make([]*batch.TaskSpec, len(t.spec.Tasks))
	for i := range order {
		order[i] = &t.spec.Tasks[i]
	}
	slices.SortStableFunc(order, func(a, b *batch.TaskSpec) int {
		return cmp.Compare(t.o.Priorities[b.Template.Spec.PriorityClassName], t.o.Priorities[a.Template.Spec.PriorityClassName])
	})
	left := t.spec.MinAvailable
	var parts []part
	take := func(task *batch.TaskSpec, n int32) {
		if n = min(n, left); n > 0 {
			parts, left = append(parts, part{task, n}), left-n
		}
	}
	if t.spec.MinAvailable < sumOfMinima(t.spec) {
		for _, task := range order {
			take(task, task.Replicas)
		}
		return parts
	}
	for _, task := range order {
		take(task, taskMin(task))
	}
	for _, task := range order {
		take(task, task.Replicas-taskMin(task))
	}
	return parts
}

// partitionOf returns the partition label of a pod, or "" if its task has no partitions.
func partitionOf(s *batch.TaskSpec, index int) string {
	switch {
	case s.PartitionPolicy == nil:
		return ""
	case s.PartitionPolicy.PartitionSize <= 0:
		return "0"
	}
	return strconv.Itoa(index / int(s.PartitionPolicy.PartitionSize))
}
