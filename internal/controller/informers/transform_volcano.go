// SPDX-License-Identifier: Apache-2.0

package informers

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/utils/ptr"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/core/vcjob"
)

// vcPod keeps the ownership, phase and exit codes of a Volcano Job's pod.
func (s *CacheTransformer) vcPod(p *corev1.Pod, spec corev1.PodSpec) *corev1.Pod {
	var kept map[string]string
	for _, key := range [...]string{batch.VersionKey, batch.OutOfSyncKey, vcjob.RestartKey, vcjob.EvictedKey, batch.GroupNameKey} {
		if v, ok := p.Annotations[key]; ok {
			if kept == nil {
				kept = make(map[string]string, 1)
			}
			kept[key] = s.texts.one(v)
		}
	}
	p.Annotations = kept
	spec.InitContainers = s.sidecars(p.Spec.InitContainers)
	if g := p.Spec.SchedulingGroup; g != nil && g.PodGroupName != nil {
		spec.SchedulingGroup = &corev1.PodSchedulingGroup{PodGroupName: ptr.To(s.texts.one(*g.PodGroupName))}
	}
	p.Spec = spec
	unscheduledCondition := s.unscheduledCondition(p.Status.Conditions)
	if unscheduledCondition == nil {
		unscheduledCondition = s.conditions(p.Status.Conditions, false)
	}
	p.Status = corev1.PodStatus{
		Phase:                 p.Status.Phase,
		PodIP:                 p.Status.PodIP, // for the probes of JobFlows
		Conditions:            unscheduledCondition,
		ContainerStatuses:     s.vcStatuses(p.Status.ContainerStatuses),
		InitContainerStatuses: s.vcStatuses(p.Status.InitContainerStatuses),
	}
	return p
}

func (s *CacheTransformer) vcStatuses(statuses []corev1.ContainerStatus) []corev1.ContainerStatus {
	kept := s.statuses(statuses)
	for i := range kept {
		kept[i].Ready = statuses[i].Ready
		if end := statuses[i].LastTerminationState.Terminated; end != nil {
			kept[i].LastTerminationState.Terminated = &corev1.ContainerStateTerminated{FinishedAt: end.FinishedAt}
		}
	}
	return kept
}

// VCJob applies defaults once, so that each sync does not have to, and drops the templates of a Job in a terminal
// phase.
func (s *CacheTransformer) VCJob(obj any) (any, error) {
	j, ok := obj.(*batch.Job)
	if !ok {
		return obj, nil
	}
	j.ManagedFields = nil
	vcjob.Complete(j)
	if vcjob.IsFinal(j.Status.State.Phase) {
		for i := range j.Spec.Tasks {
			j.Spec.Tasks[i].Template = corev1.PodTemplateSpec{}
		}
	}
	return j, nil
}

// DropManagedFields removes metadata.managedFields.
func (s *CacheTransformer) DropManagedFields(obj any) (any, error) {
	if m, err := meta.Accessor(obj); err == nil {
		m.SetManagedFields(nil)
	}
	return obj, nil
}
