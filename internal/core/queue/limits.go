// SPDX-License-Identifier: Apache-2.0

package queue

import (
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/core/gang"
)

// ForAdmission returns the fields of q that PodGroup admission uses.
func ForAdmission(q *scheduling.Queue) gang.Queue {
	return gang.Queue{
		Name: q.Name, Parent: q.Spec.Parent, Closed: !TakesJobs(q), Priority: q.Spec.Priority,
		Strict: q.Spec.DequeueStrategy == scheduling.DequeueFIFO, Capability: gang.AmountsOf(q.Spec.Capability),
		Preempts: q.Annotations[gang.PreemptionKey] == "true",
	}
}
