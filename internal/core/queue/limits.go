// SPDX-License-Identifier: Apache-2.0

package queue

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/core/gang"
)

// ForAdmission returns the fields of q that PodGroup admission uses.
func ForAdmission(q *scheduling.Queue) gang.Queue {
	minWaitingTime, _ := gang.MinWaitingTime(q.Annotations) // Validate reports an invalid value
	return gang.Queue{
		Name: q.Name, Parent: q.Spec.Parent, Closed: !TakesJobs(q), Priority: q.Spec.Priority, Weight: q.Spec.Weight,
		Strict: q.Spec.DequeueStrategy == scheduling.DequeueFIFO, Capability: gang.AmountsOf(q.Spec.Capability),
		Preempts: q.Annotations[gang.PreemptionKey] == "true", MinWaitingTime: minWaitingTime,
	}
}

// UnenforcedLimits returns a problem for each new or changed capability of q that limits the devices of ResourceClaims, which
// Drover's own admission does not count. old is nil for a new queue.
func UnenforcedLimits(q, old *scheduling.Queue) (problems []string) {
	const format = "spec.capability[%s] cannot be enforced: the devices of ResourceClaims are counted only by Volcano's scheduler " +
		"(--gang=volcano); remove it, and limit them with a ResourceQuota on %s.deviceclass.resource.k8s.io/devices"
	for _, name := range slices.Sorted(maps.Keys(q.Spec.Capability)) {
		_, class, isDevice := strings.Cut(string(name), "deviceclass/")
		if !isDevice {
			continue
		}
		if old != nil {
			if before, set := old.Spec.Capability[name]; set && before.Equal(q.Spec.Capability[name]) {
				continue
			}
		}
		problems = append(problems, fmt.Sprintf(format, name, class))
	}
	return problems
}

// IgnoredFields returns a warning for each field of q that only Volcano's scheduler implements.
func IgnoredFields(q *scheduling.Queue) (warnings []string) {
	const format = "%s is ignored: it needs Volcano's scheduler (--gang=volcano); use spec.capability, spec.weight and spec.priority"
	if len(q.Spec.Guarantee.Resource) > 0 {
		warnings = append(warnings, fmt.Sprintf(format, "spec.guarantee"))
	}
	if len(q.Spec.Deserved) > 0 {
		warnings = append(warnings, fmt.Sprintf(format, "spec.deserved"))
	}
	return warnings
}
