// SPDX-License-Identifier: Apache-2.0

package gang

import (
	"cmp"
	"time"

	corev1 "k8s.io/api/core/v1"
	schedulingv1beta1 "k8s.io/api/scheduling/v1beta1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/core/gang"
	"github.com/drover-dev/drover/internal/core/podstate"
)

// members counts the pods of g and finds out why some are not scheduled.
func (c *Controller) members(g *scheduling.PodGroup, d *gang.Decision, pods []*corev1.Pod) gang.Members {
	m := gang.Members{Plain: gang.JobOf(g) == nil, Reason: d.Reason}
	for _, p := range pods {
		switch {
		case p.DeletionTimestamp != nil && !podstate.IsFinished(p):
			if p.Spec.NodeName != "" {
				m.Terminating++
			}
		case p.Status.Phase == corev1.PodRunning:
			m.Running++
		case p.Status.Phase == corev1.PodSucceeded:
			m.Succeeded++
		case p.Status.Phase == corev1.PodFailed:
			m.Failed++
		case p.Spec.NodeName != "":
			m.Placed++
		default:
			m.Waiting++
			m.Unplaceable = max(m.Unplaceable, gang.SchedulerMessage(p)) // any one, whatever the order of the pods
		}
	}
	if m.Waiting > 0 && c.natives != nil {
		for _, native := range indexed[schedulingv1beta1.PodGroup](c.natives, informers.NativesOfGroup, string(g.UID)) {
			m.Together = true
			if cond := meta.FindStatusCondition(native.Status.Conditions, schedulingv1beta1.PodGroupInitiallyScheduled); cond != nil && cond.Status == metav1.ConditionFalse {
				m.Unplaceable = cmp.Or(cond.Message, cond.Reason)
			}
		}
	}
	if m.Unplaceable != "" && d.Shortage != "" && m.Placed+m.Running == 0 {
		m.Unplaceable = d.Shortage + " (scheduler: " + m.Unplaceable + ")"
	}
	if m.Plain && (m.Waiting > 0 || gang.IsPlaced(g) && g.Status.Phase != scheduling.GroupCompleted) {
		m.Unplaceable = cmp.Or(d.Waits, d.Incomplete, m.Unplaceable)
	}
	if d.Admitted && d.Waits != "" && (m.Waiting > 0 || !gang.IsPlaced(g)) {
		m.Unplaceable = d.Waits
	}
	return m
}

// statusOf returns the status of a PodGroup that already has the admission of d.
func statusOf(g *scheduling.PodGroup, d *gang.Decision, m gang.Members, now time.Time) scheduling.PodGroupStatus {
	if d.Admitted {
		return gang.Status(g, "", m, now)
	}
	return gang.Status(g, d.Waits, m, now)
}
