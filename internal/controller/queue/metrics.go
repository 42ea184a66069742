// SPDX-License-Identifier: Apache-2.0

package queue

import (
	"sync"

	"k8s.io/component-base/metrics"
	"k8s.io/component-base/metrics/legacyregistry"

	"github.com/drover-dev/drover/internal/core/queue"
)

// The metrics of Volcano's queue controller, by the same names and with the same labels.
var (
	queueInqueue   = queueGauge("inqueue", "Number of Inqueue PodGroups in the queue")
	queuePending   = queueGauge("pending", "Number of Pending PodGroups in the queue")
	queueRunning   = queueGauge("running", "Number of Running PodGroups in the queue")
	queueUnknown   = queueGauge("unknown", "Number of Unknown PodGroups in the queue")
	queueCompleted = queueGauge("completed", "Number of Completed PodGroups in the queue")
)

func queueGauge(phase, help string) *metrics.GaugeVec {
	return metrics.NewGaugeVec(&metrics.GaugeOpts{
		Subsystem: "volcano", Name: "queue_pod_group_" + phase + "_count", Help: help, StabilityLevel: metrics.ALPHA,
	}, []string{"queue_name"})
}

var registerQueueMetrics = sync.OnceFunc(func() {
	legacyregistry.MustRegister(queueInqueue, queuePending, queueRunning, queueUnknown, queueCompleted)
})

// measureQueue records how many PodGroups a queue has.
func measureQueue(name string, n queue.Counts) {
	queueInqueue.WithLabelValues(name).Set(float64(n.Inqueue))
	queuePending.WithLabelValues(name).Set(float64(n.Pending))
	queueRunning.WithLabelValues(name).Set(float64(n.Running))
	queueUnknown.WithLabelValues(name).Set(float64(n.Unknown))
	queueCompleted.WithLabelValues(name).Set(float64(n.Completed))
}

// dropQueueMetrics forgets a queue that is gone.
func dropQueueMetrics(name string) {
	for _, gauge := range []*metrics.GaugeVec{queueInqueue, queuePending, queueRunning, queueUnknown, queueCompleted} {
		gauge.Delete(map[string]string{"queue_name": name})
	}
}
