// SPDX-License-Identifier: Apache-2.0

package vcjob

import (
	"fmt"
	"slices"

	"github.com/dustin/go-humanize/english"
	corev1 "k8s.io/api/core/v1"
	schedulingv1beta1 "k8s.io/api/scheduling/v1beta1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/core/gang"
)

// NativeName returns the name of the Kubernetes PodGroup for the current version of j. Each version has its own, because the
// scheduler's conditions on the previous one do not apply.
func NativeName(j *batch.Job) string { return GroupName(j) + "-" + itoa(j.Status.Version) }

// together reports whether kube-scheduler is to place the pods together, and if they should be and it cannot, why.
//
// kube-scheduler takes a PodGroup only if all its pods have one scheduler and one priority.
func (t *decision) together() (yes bool, obstacle string) {
	if !t.o.Options.Native || t.spec.MinAvailable <= 1 && t.o.Native == nil {
		return false, "" // one pod is always placed all at once
	}
	var first *batch.TaskSpec
	for i := range t.spec.Tasks {
		task := &t.spec.Tasks[i]
		switch {
		case task.Replicas == 0:
		case task.Template.Spec.SchedulingGroup != nil:
			return false, "" // their author has grouped them otherwise
		case first == nil:
			first = task
		case t.schedulerOf(first) != t.schedulerOf(task):
			return false, "tasks " + first.Name + " and " + task.Name + " have different schedulers"
		case t.priorityOf(first) != t.priorityOf(task):
			return false, "tasks " + first.Name + " and " + task.Name + " have different priorities"
		}
	}
	return first != nil, ""
}

func (t *decision) schedulerOf(task *batch.TaskSpec) string {
	name := task.Template.Spec.SchedulerName
	setEmpty(&name, t.spec.SchedulerName)
	return name
}

func (t *decision) priorityOf(task *batch.TaskSpec) string {
	name := task.Template.Spec.PriorityClassName
	setEmpty(&name, t.spec.PriorityClassName)
	return name
}

// holdBack drops creations that must wait: those beyond the grant, and those beyond the minimum until the minimum is scheduled.
// Otherwise the scheduler might bind the wrong pods, such as every worker and no master.
func (t *decision) holdBack() {
	if len(t.plan.Create) == 0 {
		return
	}
	t.keepGranted()
	existing, scheduled := int32(0), int32(0)
	t.eachPod(func(p *podView) {
		if !p.deleting && !t.isVictim(p) && !gang.IsGated(p.pod) {
			existing++
			if p.pod.Spec.NodeName != "" { // including pods that have failed since
				scheduled++
			}
		}
	})
	if yes, _ := t.together(); !yes || gang.IsPlaced(t.o.Group) || scheduled >= t.spec.MinAvailable || t.spec.MinAvailable < sumOfMinima(t.spec) {
		return
	}
	all := len(t.plan.Create)
	t.plan.Create = slices.DeleteFunc(t.plan.Create, func(c Creation) bool {
		if !c.Gated {
			existing++
		}
		return !c.Gated && existing > t.spec.MinAvailable
	})
	if n := all - len(t.plan.Create); n > 0 {
		t.because("not created until %d are scheduled: %s", t.spec.MinAvailable, english.Plural(n, "pod", ""))
	}
}

// keepGranted keeps the creations that admission has granted, and says why the others wait.
func (t *decision) keepGranted() {
	grant := t.o.Grant
	if grant == nil {
		return
	}
	var kept []Creation
	for _, c := range t.plan.Create {
		task := &t.spec.Tasks[c.Task]
		starts := grant.Create.Has(task.Name, c.Index)
		// A pod must not start the moment that another controller removes its gate: it has not counted against the queue until then.
		c.Ungated = grant.Ungated.Has(task.Name, c.Index)
		c.Gated = !starts || len(task.Template.Spec.SchedulingGates) > 0 && !c.Ungated
		if starts || grant.CreateGated.Has(task.Name, c.Index) {
			kept = append(kept, c)
		}
	}
	withheld := len(t.plan.Create) - len(kept)
	t.plan.Create, t.plan.Withheld = kept, withheld > 0
	switch {
	case withheld == 0 || grant.Undecided || !gang.IsAdmitted(t.o.Group):
	case grant.Waits != "":
		t.reportWait(&scheduling.PodGroupCondition{Type: scheduling.GroupUnschedulable, Reason: grant.Reason, Message: grant.Waits})
	default:
		t.waitsForGroup("QueueFull", fmt.Sprintf("queue %q has no room yet for %s (limited by its capability, a ResourceQuota or the cluster's capacity)",
			t.spec.Queue, english.Plural(withheld, "pod", "")))
	}
}

// placeTogether adds the new pods to the Kubernetes PodGroup. While any pod is unscheduled, it creates that PodGroup or updates its
// minCount.
func (t *decision) placeTogether() {
	yes, obstacle := t.together()
	if obstacle != "" && len(t.plan.Create) > 0 {
		t.event(corev1.EventTypeWarning, ReasonNotTogether, "The pods are scheduled individually: %s, and kube-scheduler requires one scheduler and one priority for a gang", obstacle)
	}
	if !yes {
		return
	}
	// Pods created after a change of priority are scheduled individually, because a PodGroup's priority is immutable.
	name, n := NativeName(t.job), t.o.Native
	if n == nil || n.Spec.PriorityClassName == t.commonPriority() {
		// kube-scheduler holds a whole PodGroup back while any member is gated, so gated pods join only if all are released together.
		allGated := !gang.IsAdmitted(t.o.Group) && t.spec.MinAvailable >= total(t.spec)
		for i, c := range t.plan.Create {
			if !c.Gated || allGated {
				t.plan.Create[i].Native = name
			}
		}
	}
	waiting := len(t.plan.Create) > 0
	t.eachPod(func(p *podView) {
		waiting = waiting || !p.deleting && !p.marked && p.pod.Spec.NodeName == "" && !p.finished() && p.version >= t.status.Version
	})
	if !waiting {
		return
	}
	count := t.minCount()
	switch {
	case n == nil:
		t.plan.Native = &schedulingv1beta1.PodGroup{
			ObjectMeta: metav1.ObjectMeta{
				Namespace: t.job.Namespace, Name: name,
				Labels:          map[string]string{batch.JobNameKey: t.job.Name},
				OwnerReferences: []metav1.OwnerReference{*metav1.NewControllerRef(t.o.Group, scheduling.GroupVersion.WithKind("PodGroup"))},
			},
			Spec: schedulingv1beta1.PodGroupSpec{
				SchedulingPolicy:  schedulingv1beta1.PodGroupSchedulingPolicy{Gang: &schedulingv1beta1.GangSchedulingPolicy{MinCount: count}},
				PriorityClassName: t.commonPriority(),
				// If kube-scheduler preempts for a pod outside Drover's queues, it must take the whole gang.
				DisruptionMode: &schedulingv1beta1.DisruptionMode{All: &schedulingv1beta1.AllDisruptionMode{}},
			},
		}
	case n.Spec.SchedulingPolicy.Gang != nil && n.Spec.SchedulingPolicy.Gang.MinCount != count:
		next := n.DeepCopy()
		next.Spec.SchedulingPolicy.Gang.MinCount = count
		t.plan.Native = next
	}
}

// commonPriority returns the priority class of the tasks that have pods, which is one.
func (t *decision) commonPriority() string {
	for i := range t.spec.Tasks {
		if t.spec.Tasks[i].Replicas > 0 {
			return t.priorityOf(&t.spec.Tasks[i])
		}
	}
	return ""
}

// minCount returns how many pods of the Kubernetes PodGroup must be scheduled at once. The scheduler counts neither finished pods nor
// those outside the PodGroup, and the pods of a task that waits for a dependency do not exist yet.
func (t *decision) minCount() int32 {
	coming, outside := int32(0), int32(0)
	for i := range t.tasks {
		task := &t.tasks[i]
		waits := t.notReady(task.spec) != ""
		for _, p := range task.at {
			switch {
			case p == nil || p.deleting || t.isVictim(p):
				if !waits {
					coming++
				}
			case gang.IsGated(p.pod) && !t.isMember(p):
			case p.finished() || !t.isMember(p):
				coming++
				outside++
			default:
				coming++
			}
		}
	}
	for _, c := range t.plan.Create {
		if c.Native == "" && !c.Gated {
			outside++
		}
	}
	needed := t.spec.MinAvailable
	if t.o.Grant != nil && needed >= sumOfMinima(t.spec) {
		for _, s := range t.minimum() {
			if t.notReady(s.task) != "" { // admission keeps room for these, so no other pod can stand in
				needed -= s.n
			}
		}
	}
	return max(1, min(needed, coming)-outside)
}

// isMember reports whether p belongs to the Kubernetes PodGroup of this version. Pods created before the Job had one do not.
func (t *decision) isMember(p *podView) bool {
	g := p.pod.Spec.SchedulingGroup
	return g != nil && g.PodGroupName != nil && *g.PodGroupName == NativeName(t.job)
}
