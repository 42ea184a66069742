// SPDX-License-Identifier: Apache-2.0

package gang

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
)

// Task is a task of a Volcano Job.
type Task struct {
	Name string
	PodSet
	Min int32 // how many of its pods belong to the Job's minimum
}

// Job describes the pods that a Volcano Job will create.
type Job struct {
	Tasks []Task
	// OneByOne and PodPriority are as in Group.
	OneByOne    bool
	PodPriority int32
}

// ForJob describes the PodGroup of a Volcano Job. The Job controller creates only the pods that GrantedKey allows.
func ForJob(pg *scheduling.PodGroup, job Job, pods []*corev1.Pod) Group {
	g := newGroup(pg)
	counts := countByTask(pods)
	var extra, missingExtra, bound PodSets
	var started int32
	for _, task := range job.Tasks {
		n := counts[task.Name]
		g.Existing += n.active
		started += n.bound + n.succeeded
		g.Pods, extra = g.Pods.with(task.PodSet, task.Min), extra.with(task.PodSet, task.Count-task.Min)
		g.Missing, missingExtra = g.Missing.with(task.PodSet, task.Min-n.all), missingExtra.with(task.PodSet, task.Count-max(task.Min, n.all))
		// A failed pod keeps its capacity, because a policy may restart it.
		g.Unscheduled = g.Unscheduled.with(task.PodSet, task.Min-n.bound-n.succeeded)
		g.Extra = g.Extra.with(task.PodSet, task.Count-max(task.Min, n.bound+n.all-n.active))
		bound = bound.with(task.PodSet, n.bound)
	}
	g.Min, g.Bound = g.Pods.total(), bound.total().Amounts
	if g.Min.Pods > 0 && g.Existing == 0 && len(g.Missing) == 0 { // the minimum has finished, so the next pod must fit
		for _, s := range missingExtra {
			g.Min.Amounts = g.Min.Amounts.atLeast(s.Usage)
		}
	}
	g.Pods, g.Missing = append(g.Pods, extra...), append(g.Missing, missingExtra...)
	if !job.OneByOne { // otherwise extra pods cannot stand in for a task that starts later
		g.Unscheduled = g.Unscheduled.first(g.Min.Pods - started)
	}
	g.OneByOne, g.PodPriority = job.OneByOne, job.PodPriority
	g.Evicting = g.PreemptedBy != "" && g.Existing > 0
	if g.Admitted || g.Evicting {
		var limited bool
		if g.Granted, limited = Granted(pg); !limited {
			g.Granted = g.Pods.total() // admitted by Volcano's scheduler or an earlier release
		}
	}
	return g
}

type taskCount struct{ all, active, bound, succeeded int32 }

func countByTask(pods []*corev1.Pod) map[string]taskCount {
	counts := map[string]taskCount{}
	for _, p := range pods {
		if p.DeletionTimestamp != nil {
			continue
		}
		n := counts[taskOf(p)]
		n.all++
		if p.Status.Phase == corev1.PodSucceeded {
			n.succeeded++
		}
		if IsActive(p) {
			n.active++
			if p.Spec.NodeName != "" {
				n.bound++
			}
		}
		counts[taskOf(p)] = n
	}
	return counts
}

func taskOf(p *corev1.Pod) string {
	if name := p.Annotations[batch.TaskKey]; name != "" {
		return name
	}
	return p.Labels[batch.TaskKey]
}
