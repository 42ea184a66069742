// SPDX-License-Identifier: Apache-2.0

package job

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	schedulingv1beta1 "k8s.io/api/scheduling/v1beta1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	schedulingclient "k8s.io/client-go/kubernetes/typed/scheduling/v1beta1"
	"k8s.io/client-go/tools/cache"

	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/job"
)

// Names of indexes over Workloads and PodGroups.
const (
	workloadsByOwner = "owner" // by spec.controllerRef
	podGroupsByOwner = "owner" // by the UID of their controller
)

// jobGroups manages the Workloads and PodGroups that kube-scheduler uses to group a Job's pods.
type jobGroups struct {
	client    schedulingclient.SchedulingV1beta1Interface
	workloads cache.Indexer
	podGroups cache.Indexer
}

// newJobGroups also returns the caches to wait for.
func newJobGroups(client kubernetes.Interface, caches *informers.KubeCaches) (*jobGroups, []cache.InformerSynced, error) {
	workloads, podGroups := caches.Workloads(), caches.PodGroups()
	err := errors.Join(
		workloads.AddIndexers(cache.Indexers{workloadsByOwner: func(o any) ([]string, error) {
			w := o.(*schedulingv1beta1.Workload)
			if ref := w.Spec.ControllerRef; ref != nil {
				return []string{ownerKey(w.Namespace, job.WorkloadOwner{APIGroup: ref.APIGroup, Kind: ref.Kind, Name: ref.Name})}, nil
			}
			return nil, nil
		}}),
		podGroups.AddIndexers(cache.Indexers{podGroupsByOwner: func(o any) ([]string, error) {
			if ref := metav1.GetControllerOfNoCopy(o.(*schedulingv1beta1.PodGroup)); ref != nil {
				return []string{string(ref.UID)}, nil
			}
			return nil, nil
		}}),
	)
	if err != nil {
		return nil, nil, fmt.Errorf("indexing Workloads and PodGroups: %w", err)
	}
	g := &jobGroups{client: client.SchedulingV1beta1(), workloads: workloads.GetIndexer(), podGroups: podGroups.GetIndexer()}
	return g, []cache.InformerSynced{workloads.HasSynced, podGroups.HasSynced}, nil
}

func ownerKey(namespace string, o job.WorkloadOwner) string {
	return namespace + "/" + o.APIGroup + "/" + o.Kind + "/" + o.Name
}

// of returns a Job's cached groups, with the controller's own writes.
func (g *jobGroups) of(j *batchv1.Job, state *jobState) (job.Grouping, error) {
	var all job.Grouping
	seen := informers.SeenVersion(g.workloads, j.Namespace)
	cached, err := g.workloads.ByIndex(workloadsByOwner, ownerKey(j.Namespace, job.WorkloadOwnerOf(j)))
	if err != nil {
		return all, fmt.Errorf("reading the Workloads of Job %s from the cache: %w", reconcile.KeyOf(j), err)
	}
	all.Workloads, _ = state.workloads.Merge(reconcile.Typed[*schedulingv1beta1.Workload](cached), seen)
	slices.SortFunc(all.Workloads, func(a, b *schedulingv1beta1.Workload) int { return strings.Compare(a.Name, b.Name) })

	seen = informers.SeenVersion(g.podGroups, j.Namespace)
	cached, err = g.podGroups.ByIndex(podGroupsByOwner, string(j.UID))
	if err != nil {
		return all, fmt.Errorf("reading the PodGroups of Job %s from the cache: %w", reconcile.KeyOf(j), err)
	}
	all.PodGroups, _ = state.podGroups.Merge(reconcile.Typed[*schedulingv1beta1.PodGroup](cached), seen)
	return all, nil
}

// group reconciles the Job's Workload and PodGroup and sets s.podGroup.
func (s *jobSync) group(ctx context.Context) error {
	s.podGroup = ""
	if s.c.groups == nil || job.GroupModeOf(s.job) == job.Ungrouped || s.job.DeletionTimestamp != nil {
		return nil
	}
	isNew := job.IsNew(s.job, s.state.tracker.Len())
	for range maxRounds {
		have, err := s.c.groups.of(s.job, s.state)
		if err != nil {
			return err
		}
		step, err := job.Group(s.job, have, isNew)
		if errors.Is(err, job.ErrScheduling) {
			s.event(corev1.EventTypeWarning, job.ReasonWorkloadNotCompiled, job.MessageWorkloadNotCompiled, s.job.Name, err)
		} else if err != nil {
			s.event(corev1.EventTypeWarning, job.ReasonFailedCreate, "%v", err)
		}
		if err != nil {
			return fmt.Errorf("job %s: %w", s.key, err)
		}
		wrote, err := s.takeGroupStep(ctx, step)
		if err != nil {
			return err
		}
		if !wrote {
			s.podGroup = step.Group
			return nil
		}
	}
	return fmt.Errorf("grouping the pods of Job %s: its Workload and PodGroup keep changing", s.key)
}

// takeGroupStep performs the step's write, if it has one, and keeps the result until the caches have it.
func (s *jobSync) takeGroupStep(ctx context.Context, step job.GroupStep) (wrote bool, err error) {
	workloads, podGroups := s.c.groups.client.Workloads(s.job.Namespace), s.c.groups.client.PodGroups(s.job.Namespace)
	var workload *schedulingv1beta1.Workload
	var podGroup *schedulingv1beta1.PodGroup
	var doing string
	switch {
	case step.CreateWorkload != nil:
		doing = "creating Workload " + step.CreateWorkload.Name
		workload, err = workloads.Create(ctx, step.CreateWorkload, metav1.CreateOptions{})
	case step.CreatePodGroup != nil:
		doing = "creating PodGroup " + step.CreatePodGroup.Name
		podGroup, err = podGroups.Create(ctx, step.CreatePodGroup, metav1.CreateOptions{})
	case step.UpdateWorkload != nil:
		doing = "resizing Workload " + step.UpdateWorkload.Name
		var patch []byte
		if patch, err = reconcile.PatchOf(step.UpdateWorkload, map[string]any{"podGroupTemplates": step.UpdateWorkload.Spec.PodGroupTemplates}); err == nil {
			workload, err = workloads.Patch(ctx, step.UpdateWorkload.Name, types.MergePatchType, patch, metav1.PatchOptions{})
		}
	case step.UpdatePodGroup != nil:
		doing = "resizing PodGroup " + step.UpdatePodGroup.Name
		var patch []byte
		if patch, err = reconcile.PatchOf(step.UpdatePodGroup, map[string]any{"schedulingPolicy": step.UpdatePodGroup.Spec.SchedulingPolicy}); err == nil {
			podGroup, err = podGroups.Patch(ctx, step.UpdatePodGroup.Name, types.MergePatchType, patch, metav1.PatchOptions{})
		}
	default:
		s.c.log.Debug("Grouped", "job", s.key, "podGroup", step.Group, "because", step.Because)
		return false, nil
	}
	if err != nil {
		if step.CreateWorkload != nil {
			s.event(corev1.EventTypeWarning, job.ReasonWorkloadNotCreated, job.MessageWorkloadNotCreated, s.job.Name, err)
		}
		return false, fmt.Errorf("%s for Job %s: %w", doing, s.key, err)
	}
	if step.CreateWorkload != nil {
		s.event(corev1.EventTypeNormal, job.ReasonWorkloadCreated, job.MessageWorkloadCreated, workload.Name, s.job.Name)
	}
	if step.CreatePodGroup != nil {
		s.event(corev1.EventTypeNormal, job.ReasonPodGroupCreated, job.MessagePodGroupCreated, podGroup.Name, s.job.Name)
	}
	if workload != nil {
		s.state.workloads.RecordWrite(workload)
	}
	if podGroup != nil {
		s.state.podGroups.RecordWrite(podGroup)
	}
	return true, nil
}
