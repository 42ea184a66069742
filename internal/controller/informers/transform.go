// SPDX-License-Identifier: Apache-2.0

package informers

import (
	"maps"
	"slices"
	"sync"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/core/job"
	"github.com/drover-dev/drover/internal/core/podstate"
	"github.com/drover-dev/drover/internal/core/run"
)

// CacheTransformer strips cached objects of the fields that no controller reads. Its methods are cache.TransformFuncs:
// they modify their argument and pass other types through.
type CacheTransformer struct {
	texts    texts
	requests requests
}

// Pod keeps a pod's ownership, placement, phase and exit codes.
func (s *CacheTransformer) Pod(obj any) (any, error) {
	p, ok := obj.(*corev1.Pod)
	if !ok {
		return obj, nil
	}
	p.ManagedFields, p.GenerateName = nil, ""
	if len(p.Spec.Containers) > 0 { // a watch list transforms each pod twice
		s.internMetadata(&p.ObjectMeta)
	}
	p.TypeMeta = metav1.TypeMeta{}
	spec := s.keepSchedulingFields(p)
	if owner := run.OwnerOf(p); owner.Exists() && !owner.IsJob() {
		p.Finalizers = nil
		if p.Annotations[batch.GroupNameKey] == "" { // subgroups select pods by label
			p.Labels = nil
		}
		p.Annotations = s.groupAnnotation(p.Annotations)
		p.Spec, p.Status = spec, corev1.PodStatus{Phase: p.Status.Phase, Conditions: s.unscheduledCondition(p.Status.Conditions)}
		return p, nil
	}
	if run.OwnerOf(p).Kind == run.KindVolcanoJob {
		return s.vcPod(p, spec), nil
	}
	p.Annotations = s.jobAnnotations(p.Annotations)
	spec.InitContainers = s.sidecars(p.Spec.InitContainers)
	p.Spec = spec
	over := podstate.IsFinished(p) && !job.IsTracked(p)
	p.Status = corev1.PodStatus{
		Phase:                 p.Status.Phase,
		Conditions:            s.conditions(p.Status.Conditions, over),
		ContainerStatuses:     s.statuses(p.Status.ContainerStatuses),
		InitContainerStatuses: s.statuses(p.Status.InitContainerStatuses),
	}
	return p, nil
}

// Job drops managedFields, and the template of a finished Job. All other fields are sent back with status updates.
func (s *CacheTransformer) Job(obj any) (any, error) {
	j, ok := obj.(*batchv1.Job)
	if !ok {
		return obj, nil
	}
	j.TypeMeta = metav1.TypeMeta{}
	j.ManagedFields = nil
	if job.Finished(j) != nil {
		j.Spec.Template = corev1.PodTemplateSpec{}
	} else if maps.Equal(j.Labels, j.Spec.Template.Labels) { // the API server's default
		j.Spec.Template.Labels = j.Labels
	}
	return j, nil
}

// CronJob drops managedFields. The API server ignores them in a status write, so none are lost.
func (s *CacheTransformer) CronJob(obj any) (any, error) {
	if c, ok := obj.(*batchv1.CronJob); ok {
		c.TypeMeta, c.ManagedFields = metav1.TypeMeta{}, nil
		c.Namespace = s.texts.one(c.Namespace)
	}
	return obj, nil
}

func (s *CacheTransformer) internMetadata(m *metav1.ObjectMeta) {
	m.Namespace = s.texts.one(m.Namespace)
	for k, v := range m.Labels {
		m.Labels[s.texts.one(k)] = s.texts.one(v)
	}
	for i := range m.OwnerReferences {
		ref := &m.OwnerReferences[i]
		ref.APIVersion, ref.Kind, ref.Name = s.texts.one(ref.APIVersion), s.texts.one(ref.Kind), s.texts.one(ref.Name)
		ref.UID = types.UID(s.texts.one(string(ref.UID)))
	}
	for i := range m.Finalizers {
		m.Finalizers[i] = s.texts.one(m.Finalizers[i])
	}
}

func (s *CacheTransformer) jobAnnotations(m map[string]string) map[string]string {
	var kept map[string]string
	for _, key := range [...]string{
		batchv1.JobCompletionIndexAnnotation, batchv1.JobIndexFailureCountAnnotation, batchv1.JobIndexIgnoredFailureCountAnnotation,
		batch.GroupNameKey, batch.TaskKey, job.MemoryLimitsAnnotation,
	} {
		if v, ok := m[key]; ok {
			if kept == nil {
				kept = make(map[string]string, 1)
			}
			kept[key] = s.texts.one(v)
		}
	}
	return kept
}

// sidecars keeps the restartable init containers.
func (s *CacheTransformer) sidecars(containers []corev1.Container) []corev1.Container {
	var kept []corev1.Container
	for i := range containers {
		if c := &containers[i]; c.RestartPolicy != nil {
			kept = append(kept, corev1.Container{Name: s.texts.one(c.Name), RestartPolicy: c.RestartPolicy})
		}
	}
	return kept
}

// conditions keeps every condition type, because podFailurePolicy can match any. Counted pods need only Ready.
func (s *CacheTransformer) conditions(conditions []corev1.PodCondition, onlyReady bool) []corev1.PodCondition {
	kept := conditions[:0]
	for i := range conditions {
		c := &conditions[i]
		if onlyReady && c.Type != corev1.PodReady {
			continue
		}
		slim := corev1.PodCondition{
			Type: corev1.PodConditionType(s.texts.one(string(c.Type))), Status: corev1.ConditionStatus(s.texts.one(string(c.Status))),
			LastTransitionTime: c.LastTransitionTime,
		}
		if c.Type == corev1.PodScheduled && c.Status == corev1.ConditionFalse {
			slim.Reason, slim.Message = s.texts.one(c.Reason), s.texts.one(c.Message)
		}
		kept = append(kept, slim)
	}
	if len(kept) < len(conditions) {
		return slices.Clone(kept) // frees the rest
	}
	return kept
}

func (s *CacheTransformer) statuses(statuses []corev1.ContainerStatus) []corev1.ContainerStatus {
	if len(statuses) == 0 {
		return nil
	}
	kept := make([]corev1.ContainerStatus, len(statuses))
	for i := range statuses {
		c := &statuses[i]
		kept[i] = corev1.ContainerStatus{Name: s.texts.one(c.Name), RestartCount: c.RestartCount}
		if t := c.State.Terminated; t != nil {
			kept[i].State.Terminated = &corev1.ContainerStateTerminated{ExitCode: t.ExitCode, FinishedAt: t.FinishedAt}
			if t.Reason == job.ReasonOOMKilled {
				kept[i].State.Terminated.Reason = job.ReasonOOMKilled
			}
		}
	}
	return kept
}

// texts interns strings. It is safe for concurrent use.
type texts struct {
	mu   sync.Mutex
	seen map[string]string
}

// maxTexts is the size at which the intern table is cleared.
const maxTexts = 1 << 14

func (t *texts) one(text string) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if same, ok := t.seen[text]; ok {
		return same
	}
	if t.seen == nil || len(t.seen) >= maxTexts {
		t.seen = make(map[string]string)
	}
	t.seen[text] = text
	return text
}
