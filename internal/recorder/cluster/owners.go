// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"maps"
	"slices"
	"sync"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/flow"
	"github.com/drover-dev/drover/internal/core/job"
	"github.com/drover-dev/drover/internal/core/run"
)

const (
	// shortTTLSeconds is the longest TTL that may not leave time to read a log after the Job has finished.
	shortTTLSeconds = 60
	// deletedOwnerTTL is how long a deleted workload is remembered for the events of its pods.
	deletedOwnerTTL = 5 * time.Minute
)

// owners knows how each workload affects the logs of its pods. It is safe for concurrent use.
type owners struct {
	mu    sync.Mutex
	byUID map[types.UID]owner
}

type owner struct {
	handler       *workloadHandler
	parent        types.UID
	excludesLogs  bool
	deletesAtOnce bool // its pods or Jobs can be deleted as soon as they finish, or earlier
	deletedAt     time.Time
}

// logPolicy is what a Job and its owner imply for its pods.
type logPolicy struct {
	known   bool // the Job has been seen
	exclude bool
	urgent  bool // the pod may be deleted as soon as it finishes
}

func newOwners() *owners { return &owners{byUID: map[types.UID]owner{}} }

func isPodOfRun(pod metav1.Object) bool { return run.OwnerOf(pod).IsJob() }

func (o *owners) observe(h *workloadHandler, e event) {
	// Only Drover's controllers copy the annotation to pods.
	entry := owner{handler: h, excludesLogs: !run.RetainsLogs(e.object), deletesAtOnce: deletesAtOnce(e.object), deletedAt: e.deletedAt}
	if ref := metav1.GetControllerOfNoCopy(e.object); ref != nil {
		entry.parent = ref.UID
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.byUID[e.object.GetUID()] = entry
}

func deletesAtOnce(workload object) bool {
	atMost := func(value *int32, limit int32) bool { return value != nil && *value <= limit }
	switch w := workload.(type) {
	case *batchv1.Job: // with OnFailure, the pod is deleted at the backoff limit
		_, startTimeout := w.Annotations[job.StartTimeoutAnnotation]
		return atMost(w.Spec.TTLSecondsAfterFinished, shortTTLSeconds) || w.Spec.ActiveDeadlineSeconds != nil || startTimeout ||
			w.Spec.Template.Spec.RestartPolicy == corev1.RestartPolicyOnFailure
	case *batchv1.CronJob:
		return atMost(w.Spec.SuccessfulJobsHistoryLimit, 0) || atMost(w.Spec.FailedJobsHistoryLimit, 0) ||
			w.Spec.ConcurrencyPolicy == batchv1.ReplaceConcurrent
	case *batch.Job: // a policy can restart the Job, which deletes its finished pods
		return atMost(w.Spec.TTLSecondsAfterFinished, shortTTLSeconds) || len(w.Spec.Policies) > 0 ||
			slices.ContainsFunc(w.Spec.Tasks, func(t batch.TaskSpec) bool {
				return len(t.Policies) > 0 || t.Template.Spec.RestartPolicy == corev1.RestartPolicyOnFailure
			})
	case *batch.CronJob:
		return atMost(w.Spec.SuccessfulJobsHistoryLimit, 0) || atMost(w.Spec.FailedJobsHistoryLimit, 0) ||
			w.Spec.ConcurrencyPolicy == batch.ReplaceConcurrent
	case *flow.JobFlow:
		return w.Spec.JobRetainPolicy == flow.Delete
	}
	return false
}

// listed marks the workloads of a handler as deleted, except those that exist.
func (o *owners) listed(h *workloadHandler, exist uidSet) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for uid, entry := range o.byUID {
		if entry.handler == h && entry.deletedAt.IsZero() && !exist[uid] {
			entry.deletedAt = time.Now()
			o.byUID[uid] = entry
		}
	}
}

func (o *owners) forgetDeleted() {
	o.mu.Lock()
	defer o.mu.Unlock()
	maps.DeleteFunc(o.byUID, func(_ types.UID, entry owner) bool {
		return !entry.deletedAt.IsZero() && time.Since(entry.deletedAt) > deletedOwnerTTL
	})
}

// policy takes the pods of a Job that has not been seen yet as urgent, because its events can lag behind theirs.
func (o *owners) policy(pod *corev1.Pod) logPolicy {
	o.mu.Lock()
	defer o.mu.Unlock()
	own, known := o.byUID[metav1.GetControllerOfNoCopy(pod).UID]
	return logPolicy{known: known, exclude: own.excludesLogs, urgent: !known || own.deletesAtOnce || o.byUID[own.parent].deletesAtOnce}
}
