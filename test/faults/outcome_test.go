// SPDX-License-Identifier: Apache-2.0

package faults

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/drover-dev/drover/internal/apis/drover/v1alpha1"
	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/flow"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/job"
	"github.com/drover-dev/drover/internal/core/vcjob"
	"github.com/drover-dev/drover/internal/testutil/simulate"
)

// summarize returns what a user can observe, without times and generated names: a line for each object, and one for each unit
// of work with the exit codes of its runs.
func (r *run) summarize() []string {
	var lines []string
	for _, o := range r.server.Objects() {
		line := nameOf(o) + ": " + describe(o)
		if o.GetDeletionTimestamp() != nil {
			line += " deleting"
		}
		if len(o.GetFinalizers()) > 0 {
			line += fmt.Sprint(" finalizers=", o.GetFinalizers())
		}
		lines = append(lines, line)
	}
	for work, pods := range r.node.runs {
		var exits []string
		for _, uid := range pods {
			exits = append(exits, cmp.Or(r.node.exits[uid], "running"))
		}
		lines = append(lines, fmt.Sprintf("ran %s: %v", work, exits))
	}
	slices.Sort(lines)
	return lines
}

// nameOf returns "Kind/name". Volcano's Job and CronJob are VCJob and VCCronJob, and a pod has the name of its unit of work.
func nameOf(o simulate.Object) string {
	resource, name := simulate.ResourceOf(o), o.GetName()
	if p, ok := o.(*corev1.Pod); ok {
		name = workOf(p)
	}
	if owner := metav1.GetControllerOfNoCopy(o); owner != nil && strings.HasSuffix(resource.Group, "scheduling.k8s.io") {
		return "Kube" + resource.Kind + "/" + withoutUID(owner.Name)
	}
	if resource.Group == batch.GroupVersion.Group {
		return "VC" + resource.Kind + "/" + name
	}
	if _, ok := o.(*corev1.PersistentVolumeClaim); ok {
		name, _, _ = strings.Cut(name, "-pvc-")
	}
	return resource.Kind + "/" + withoutUID(name)
}

func withoutUID(name string) string {
	name, _, _ = strings.Cut(name, "-uid-")
	return name
}

// describe returns the part of an object's state that must not depend on faults.
func describe(o simulate.Object) string {
	switch o := o.(type) {
	case *corev1.Pod:
		if len(o.Spec.SchedulingGates) > 0 {
			return "Gated"
		}
		return string(o.Status.Phase) + describeRetry(o)
	case *batchv1.Job:
		return describeJob(&o.Status)
	case *batchv1.CronJob:
		return describeCronJob(o, len(o.Status.Active), o.Status.LastScheduleTime, o.Status.LastSuccessfulTime)
	case *batch.CronJob:
		return describeCronJob(o, len(o.Status.Active), o.Status.LastScheduleTime, o.Status.LastSuccessfulTime)
	case *v1alpha1.CronJobHistory:
		return describeLedger(o.Ledger, ownerOf(o).UID)
	case *v1alpha1.Backfill:
		s := &o.Status
		return string(s.Phase) + counts("pending", s.Pending, "active", s.Active, "succeeded", s.Succeeded, "failed", s.Failed, "skipped", s.Skipped)
	case *batch.Job:
		s := &o.Status
		phase := string(s.State.Phase)
		if reason := s.State.Reason; strings.Contains(reason, "Dependency") || strings.Contains(reason, "Deadline") || reason == "WaitingForGroup" {
			phase += "/" + reason
		}
		return phase + counts("pending", s.Pending, "running", s.Running, "terminating", s.Terminating,
			"succeeded", s.Succeeded, "failed", s.Failed, "retries", s.RetryCount)
	case *scheduling.PodGroup:
		return string(o.Status.Phase) + counts("minMember", o.Spec.MinMember, "running", o.Status.Running)
	case *scheduling.Queue:
		s := &o.Status
		return string(s.State) + counts("pending", s.Pending, "inqueue", s.Inqueue, "running", s.Running, "cpu", int32(s.Allocated.Cpu().Value()))
	case *flow.JobFlow:
		s := &o.Status
		return fmt.Sprintf("%s completed=%v failed=%v running=%v", s.State.Phase, s.CompletedJobs, s.FailedJobs, s.RunningJobs)
	case *flow.JobTemplate:
		return fmt.Sprint("jobs=", o.Status.JobDependsOnList)
	}
	return "exists"
}

// describeRetry returns what a pod has learned from earlier failures.
func describeRetry(p *corev1.Pod) (text string) {
	if resources := p.Spec.Containers[0].Resources; !resources.Limits.Memory().IsZero() {
		text += fmt.Sprintf(" memory=%s/%s", resources.Requests.Memory(), resources.Limits.Memory())
	}
	if a := p.Spec.Affinity; a != nil && a.NodeAffinity != nil {
		for _, term := range a.NodeAffinity.PreferredDuringSchedulingIgnoredDuringExecution {
			text += fmt.Sprint(" avoids=", term.Preference.MatchFields[0].Values)
		}
	}
	return text
}

// counts formats pairs of a name and an int32, and leaves out zeros.
func counts(pairs ...any) (text string) {
	for pair := range slices.Chunk(pairs, 2) {
		if pair[1].(int32) != 0 {
			text += fmt.Sprintf(" %s=%d", pair...)
		}
	}
	return text
}

func describeJob(s *batchv1.JobStatus) string {
	text := "Active"
	for _, c := range s.Conditions {
		if c.Status == corev1.ConditionTrue {
			text = string(c.Type) + "/" + c.Reason
		} else if c.Type == "drover.dev/Admitted" && text == "Active" {
			text = c.Reason
		}
	}
	uncounted := ptr.Deref(s.UncountedTerminatedPods, batchv1.UncountedTerminatedPods{})
	text += counts("active", s.Active, "ready", ptr.Deref(s.Ready, 0), "terminating", ptr.Deref(s.Terminating, 0),
		"succeeded", s.Succeeded, "failed", s.Failed, "uncounted", int32(len(uncounted.Succeeded)+len(uncounted.Failed)))
	if s.CompletedIndexes != "" {
		text += " completedIndexes=" + s.CompletedIndexes
	}
	if failed := ptr.Deref(s.FailedIndexes, ""); failed != "" {
		text += " failedIndexes=" + failed
	}
	return text
}

func describeCronJob(o simulate.Object, active int, lastSchedule, lastSuccess *metav1.Time) string {
	text := "lastSchedule=none"
	if lastSchedule != nil {
		text = "lastSchedule=" + lastSchedule.UTC().Format("15:04")
	}
	text += counts("active", int32(active))
	if lastSuccess != nil {
		text += " succeeded"
	}
	if stored := o.GetAnnotations()[spec.LedgerAnnotation]; stored != "" {
		text += " history=" + describeLedger(stored, o.GetUID())
	}
	return text
}

// describeLedger lists each scheduled time with the letter of its outcome, and the result of its Job.
func describeLedger(stored string, cronJob types.UID) string {
	ledger, err := record.DecodeLedger(stored, cronJob)
	if err != nil {
		return err.Error()
	}
	var entries []string
	for _, t := range ledger.Ticks {
		entries = append(entries, strings.TrimSuffix(fmt.Sprintf("%s/%c/%s", t.Due.UTC().Format("15:04"), t.Outcome, t.Result), "/"))
	}
	return fmt.Sprint(entries)
}

func isFinishedJob(o simulate.Object) bool {
	switch o := o.(type) {
	case *batchv1.Job:
		return job.Finished(o) != nil
	case *batch.Job:
		return vcjob.IsFinal(o.Status.State.Phase)
	}
	return false
}
