// SPDX-License-Identifier: Apache-2.0

package query

import (
	"cmp"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/archive"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/diagnosis"
	"github.com/drover-dev/drover/internal/core/job"
	"github.com/drover-dev/drover/internal/core/vcjob"
	"github.com/drover-dev/drover/internal/query/workload"
)

// liveRun summarizes an object.
func liveRun(kind *workload.Kind, o workload.Object) Run {
	summary := kind.Summarize(o)
	if j, ok := o.(*batch.Job); ok && vcjob.IsAbortedByPolicy(j) {
		summary.Outcome, summary.Message = workload.Failed, j.Status.State.Message
	}
	r := Run{
		Ref:   Ref{Kind: kind.Name, Namespace: o.GetNamespace(), Name: o.GetName(), UID: string(o.GetUID())},
		State: stateOf(summary), Progress: summary.Done, Start: cmp.Or(summary.Started, o.GetCreationTimestamp().Time), Owner: ownerOf(o),
		RetryOf: o.GetAnnotations()[job.RetryOfAnnotation], RerunOf: o.GetAnnotations()[job.RerunOfAnnotation],
		Scheduled: scheduledTime(o), Backfill: o.GetLabels()[spec.BackfillAnnotation] != "",
	}
	if r.State != Succeeded && r.State != Running {
		r.Cause = summary.Message
	}
	if summary.Outcome.Ended() {
		r.End, r.NeverStarted = cmp.Or(summary.Ended, r.Start), summary.IsUnstarted()
	}
	return r
}

func scheduledTime(o metav1.Object) time.Time {
	annotations := o.GetAnnotations()
	t, _ := time.Parse(time.RFC3339, cmp.Or(annotations[batchv1.CronJobScheduledTimestampAnnotation], annotations[batch.ScheduledKey]))
	return t
}

func stateOf(s workload.Summary) State {
	switch {
	case s.Cancelled:
		return Canceled
	case s.Outcome == workload.Succeeded:
		return Succeeded
	case s.Outcome == workload.Failed:
		return Failed
	case s.Outcome == workload.Stopped:
		return Suspended
	case s.Status == "Scheduled":
		return Upcoming
	case slices.Contains([]string{"Pending", "Starting", "Waiting", "Idle"}, s.Status):
		return Pending
	}
	return Running
}

// ownerOf returns the workload that controls o, or nil.
func ownerOf(o metav1.Object) *Ref {
	owner := metav1.GetControllerOfNoCopy(o)
	if owner == nil {
		return nil
	}
	for _, kind := range workload.Kinds() {
		if version, name := kind.GroupVersionKind.ToAPIVersionAndKind(); owner.APIVersion == version && owner.Kind == name {
			return &Ref{Kind: kind.Name, Namespace: o.GetNamespace(), Name: owner.Name}
		}
	}
	return nil
}

func archivedRun(a *archive.Run) Run {
	r := Run{
		Ref:   Ref{Kind: a.Kind, Namespace: a.Namespace, Name: a.Name, UID: string(a.UID)},
		State: State(a.Outcome), Progress: a.Progress, ExitCode: a.ExitCode, Start: a.Start, End: a.End, Archived: a.Deleted,
		Scheduled: a.Scheduled, DiscardedWrites: a.DiscardedWrites, LostLogs: a.LostLogs,
	}
	if r.State != Succeeded {
		r.Cause = cmp.Or(a.Message, a.Reason)
	}
	if a.OwnerKind != "" {
		r.Owner = &Ref{Kind: a.OwnerKind, Namespace: a.Namespace, Name: a.OwnerName}
		due, backfill := spec.ParseJobName(a.OwnerName, a.Name)
		if r.Owner.isCron() { // records of schema 1 have the scheduled time only in their name
			r.Scheduled, r.Backfill = cmp.Or(r.Scheduled, due), backfill
		}
	}
	r.setDiagnosis(a.Diagnosis)
	return r
}

// setDiagnosis does nothing if d is nil. It omits the termination message, which can quote the log: lists are shown to users who may
// not read pods.
func (r *Run) setDiagnosis(d *diagnosis.Diagnosis) {
	if d == nil {
		return
	}
	r.Diagnosis, r.Cause = new(*d), d.Summary
	r.Diagnosis.Message = ""
	if r.State == Failed {
		r.ExitCode = cmp.Or(d.ExitCode, r.ExitCode)
	}
}

// ShownState returns Retrying or Stuck for an unfinished run with that diagnosis, and otherwise its State.
func (r *Run) ShownState() State {
	if r.Diagnosis != nil && (r.State == Pending || r.State == Running) {
		switch r.Diagnosis.State {
		case diagnosis.Retrying:
			return Retrying
		case diagnosis.Stuck:
			return Stuck
		default:
		}
	}
	return r.State
}

// due returns the time that r runs for: its last scheduled time, or else its start.
func (r *Run) due() time.Time {
	if r.Times > 1 {
		return r.Start
	}
	return cmp.Or(r.Scheduled, r.Start)
}

func (r Ref) withoutUID() Ref { return Ref{Kind: r.Kind, Namespace: r.Namespace, Name: r.Name} }

func (r Ref) isCron() bool { return r.Kind == "cronjob" || r.Kind == "cronvcjob" }

func compareRefs(a, b Ref) int {
	return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Kind, b.Kind))
}

// series identifies the runs that belong together: those of one owner or, without an owner, of one name.
func (r *Run) series() Ref {
	if r.Owner != nil {
		return *r.Owner
	}
	return r.withoutUID()
}

// inSeries narrows f to the Jobs of a CronJob, or to the runs with the name of another workload.
func inSeries(f archive.Filter, series Ref) archive.Filter {
	f.Namespace = series.Namespace
	if i := slices.IndexFunc(f.Namespaces, func(n archive.Namespace) bool { return n.Name == f.Namespace }); i >= 0 {
		f.Namespaces = f.Namespaces[i : i+1] // the others would only make the query longer
	}
	if series.isCron() {
		f.OwnerKind, f.OwnerName = series.Kind, series.Name
	} else {
		f.Kind, f.Name = series.Kind, series.Name
	}
	return f
}

// sortRuns puts the newest run of a CronJob first. Within a second, as in a backfill, the scheduled time in the name decides.
func sortRuns(runs []Run) {
	slices.SortStableFunc(runs, func(a, b Run) int { return cmp.Or(b.Start.Compare(a.Start), cmp.Compare(b.Name, a.Name)) })
}

// page returns up to limit items (0: all) from offset on. The result is never nil, so that it is a list in JSON.
func page[T any](items []T, offset, limit int) []T {
	items = items[min(max(0, offset), len(items)):]
	if limit > 0 {
		items = items[:min(limit, len(items))]
	}
	return append([]T{}, items...)
}
