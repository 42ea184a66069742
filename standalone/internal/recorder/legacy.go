// SPDX-License-Identifier: Apache-2.0

package recorder

import (
	"context"
	"errors"
	"regexp"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/archive"
	"github.com/drover-dev/drover/internal/core/run"
)

const (
	reasonMigrated  = "Migrated"
	messageMigrated = "An earlier version of Drover kept only the failed pods of this run, not its result"
)

// scheduledName matches the name of a CronJob's Job, which ends in the scheduled time in Unix minutes.
var scheduledName = regexp.MustCompile(`^(.+)-(29|3\d)\d{6}$`)

// putLegacyRun reconstructs the run of a pod that an earlier version retained, so that its logs can be found by name. It
// does nothing if the run is archived or still exists.
func (r *Recorder) putLegacyRun(ctx context.Context, tx *archive.Tx, pod *corev1.Pod, deletedAt time.Time) error {
	owner := metav1.GetControllerOfNoCopy(pod)
	prefix, workload := legacyRun(pod, owner)
	known := newObject(prefix)
	if err := tx.Get(owner.UID, known); !errors.Is(err, archive.ErrNotFound) {
		return err
	}
	value, err := r.store.Get(ctx, prefix+pod.Namespace+"/"+owner.Name, 0)
	if err != nil || value != nil && decode(value, known) == nil && known.(metav1.Object).GetUID() == owner.UID {
		return err
	}
	return tx.Put(workload, deletedAt)
}

func legacyRun(pod *corev1.Pod, owner *metav1.OwnerReference) (prefix string, workload runtime.Object) {
	meta := metav1.ObjectMeta{Namespace: pod.Namespace, Name: owner.Name, UID: owner.UID, CreationTimestamp: pod.CreationTimestamp}
	if match := scheduledName.FindStringSubmatch(owner.Name); match != nil {
		meta.OwnerReferences = []metav1.OwnerReference{{APIVersion: owner.APIVersion, Kind: "CronJob", Name: match[1], Controller: new(true)}}
	}
	finished := pod.CreationTimestamp
	for _, status := range pod.Status.ContainerStatuses {
		if exit := status.State.Terminated; exit != nil && finished.Before(&exit.FinishedAt) {
			finished = exit.FinishedAt
		}
	}
	template := corev1.PodTemplateSpec{Spec: pod.Spec}
	if run.KindOfReference(owner) == run.KindVolcanoJob {
		return volcanoJobPrefix, &batch.Job{
			ObjectMeta: meta,
			Spec:       batch.JobSpec{Tasks: []batch.TaskSpec{{Name: pod.Annotations["volcano.sh/task-spec"], Replicas: 1, Template: template}}},
			Status: batch.JobStatus{State: batch.JobState{
				Phase: batch.Failed, Reason: reasonMigrated, Message: messageMigrated, LastTransitionTime: finished,
			}},
		}
	}
	return jobPrefix, &batchv1.Job{
		ObjectMeta: meta,
		Spec: batchv1.JobSpec{
			Template: template, Selector: &metav1.LabelSelector{MatchLabels: map[string]string{batchv1.ControllerUidLabel: string(owner.UID)}},
		},
		Status: batchv1.JobStatus{StartTime: &pod.CreationTimestamp, Conditions: []batchv1.JobCondition{{
			Type: batchv1.JobFailed, Status: corev1.ConditionTrue, Reason: reasonMigrated, Message: messageMigrated, LastTransitionTime: finished,
		}}},
	}
}
