// SPDX-License-Identifier: Apache-2.0

package vcjob

import (
	"sync"

	"k8s.io/component-base/metrics"
	"k8s.io/component-base/metrics/legacyregistry"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/controller/reconcile"
)

// The metrics of Volcano's Job controller, by the same names and with the same labels.
var (
	vcjobsCompleted = metrics.NewCounterVec(&metrics.CounterOpts{
		Subsystem: "volcano", Name: "job_completed_phase_count", Help: "Number of times a Job entered the phase Completed", StabilityLevel: metrics.ALPHA,
	}, []string{"job_name", "queue_name"})
	vcjobsFailed = metrics.NewCounterVec(&metrics.CounterOpts{
		Subsystem: "volcano", Name: "job_failed_phase_count", Help: "Number of times a Job entered the phase Failed", StabilityLevel: metrics.ALPHA,
	}, []string{"job_name", "queue_name"})
	vcjobPodLatency = metrics.NewHistogram(&metrics.HistogramOpts{
		Subsystem: "volcano", Name: "controller_job_to_pod_creation_latency_milliseconds", Help: "Time from the creation of a Job to the creation of each of its pods",
		Buckets: metrics.ExponentialBucketsRange(50, 60000, 30), StabilityLevel: metrics.ALPHA,
	})
)

var registerMetrics = sync.OnceFunc(func() {
	legacyregistry.MustRegister(vcjobsCompleted, vcjobsFailed, vcjobPodLatency)
})

// measurePhase records a phase change in the metrics.
func measurePhase(j *batch.Job, before batch.JobPhase) {
	if j.Status.State.Phase == before {
		return
	}
	switch j.Status.State.Phase {
	case batch.Completed:
		vcjobsCompleted.WithLabelValues(reconcile.KeyOf(j), j.Spec.Queue).Inc()
	case batch.Failed:
		vcjobsFailed.WithLabelValues(reconcile.KeyOf(j), j.Spec.Queue).Inc()
	default: // the others are not counted
	}
}

// dropJobMetrics deletes the series of a deleted Job.
func dropJobMetrics(j *batch.Job) {
	labels := map[string]string{"job_name": reconcile.KeyOf(j), "queue_name": j.Spec.Queue}
	vcjobsCompleted.Delete(labels)
	vcjobsFailed.Delete(labels)
}
