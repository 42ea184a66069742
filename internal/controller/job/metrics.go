// SPDX-License-Identifier: Apache-2.0

package job

import (
	"sync"

	"k8s.io/component-base/metrics"
	"k8s.io/component-base/metrics/legacyregistry"
	_ "k8s.io/component-base/metrics/prometheus/workqueue" // registers the workqueue_* metrics
)

// The metrics of the Job and TTL controllers of Kubernetes v1.37, with the same names and labels.
var (
	jobSyncDuration = metrics.NewHistogramVec(&metrics.HistogramOpts{
		Subsystem: jobSubsystem, Name: "job_sync_duration_seconds",
		Help:    "Duration of Job syncs",
		Buckets: metrics.ExponentialBuckets(0.004, 2, 15), StabilityLevel: metrics.STABLE,
	}, []string{"completion_mode", "result", "action"})
	jobSyncs = metrics.NewCounterVec(&metrics.CounterOpts{
		Subsystem: jobSubsystem, Name: "job_syncs_total",
		Help: "Number of Job syncs", StabilityLevel: metrics.STABLE,
	}, []string{"completion_mode", "result", "action"})
	jobsFinished = metrics.NewCounterVec(&metrics.CounterOpts{
		Subsystem: jobSubsystem, Name: "jobs_finished_total",
		Help: "Number of finished Jobs", StabilityLevel: metrics.STABLE,
	}, []string{"completion_mode", "result", "reason"})
	jobPodsFinished = metrics.NewCounterVec(&metrics.CounterOpts{
		Subsystem: jobSubsystem, Name: "job_pods_finished_total",
		Help: "Number of finished pods that were counted in a Job status", StabilityLevel: metrics.STABLE,
	}, []string{"completion_mode", "result"})
	podFailuresHandled = metrics.NewCounterVec(&metrics.CounterOpts{
		Subsystem: jobSubsystem, Name: "pod_failures_handled_by_failure_policy_total",
		Help: "Number of failed pods that matched a podFailurePolicy rule", StabilityLevel: metrics.BETA,
	}, []string{"action"})
	terminatedPodsTracked = metrics.NewCounterVec(&metrics.CounterOpts{
		Subsystem: jobSubsystem, Name: "terminated_pods_tracking_finalizer_total",
		Help: "Number of pods that finished with the tracking finalizer (add), and that then lost it or were deleted (delete)", StabilityLevel: metrics.BETA,
	}, []string{"event"})
	jobsByExternalController = metrics.NewCounterVec(&metrics.CounterOpts{
		Subsystem: jobSubsystem, Name: "jobs_by_external_controller_total",
		Help: "Number of Jobs managed by another controller", StabilityLevel: metrics.ALPHA,
	}, []string{"controller_name"})
	jobFinishedIndexes = metrics.NewCounterVec(&metrics.CounterOpts{
		Subsystem: jobSubsystem, Name: "job_finished_indexes_total",
		Help: "Number of indexes that succeeded or failed permanently", StabilityLevel: metrics.ALPHA,
	}, []string{"status", "backoffLimit"})
	jobPodsCreation = metrics.NewCounterVec(&metrics.CounterOpts{
		Subsystem: jobSubsystem, Name: "job_pods_creation_total",
		Help: "Number of pod create requests", StabilityLevel: metrics.ALPHA,
	}, []string{"reason", "status"})
	staleSyncSkips = metrics.NewCounterVec(&metrics.CounterOpts{
		Subsystem: jobSubsystem, Name: "stale_sync_skips_total",
		Help: "Number of Job syncs postponed because the outcome of an earlier write was unknown", StabilityLevel: metrics.ALPHA,
	}, []string{"group", "resource"})
	ttlDeletionDuration = metrics.NewHistogram(&metrics.HistogramOpts{
		Subsystem: "ttl_after_finished_controller", Name: "job_deletion_duration_seconds",
		Help:    "Time from the expiry of a Job to its deletion",
		Buckets: metrics.ExponentialBuckets(0.1, 2, 14), StabilityLevel: metrics.ALPHA,
	})
)

const jobSubsystem = "job_controller"

var registerMetrics = sync.OnceFunc(func() {
	legacyregistry.MustRegister(
		jobSyncDuration, jobSyncs, jobsFinished, jobPodsFinished, podFailuresHandled, terminatedPodsTracked,
		jobsByExternalController, jobFinishedIndexes, jobPodsCreation, staleSyncSkips, ttlDeletionDuration,
	)
})

// eventCounts increments the counters that event handlers feed. It holds the counts back until the controller starts: one that was
// built on a standby's caches is discarded if those cannot be confirmed, and its successor receives the same objects again.
type eventCounts struct {
	mu        sync.Mutex
	published bool
	held      map[series]int
}

type series struct {
	counter *metrics.CounterVec
	label   string
}

func (c *eventCounts) inc(counter *metrics.CounterVec, label string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.published {
		counter.WithLabelValues(label).Inc()
		return
	}
	if c.held == nil {
		c.held = map[series]int{}
	}
	c.held[series{counter, label}]++
}

func (c *eventCounts) publish() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for s, n := range c.held {
		s.counter.WithLabelValues(s.label).Add(float64(n))
	}
	c.published, c.held = true, nil
}
