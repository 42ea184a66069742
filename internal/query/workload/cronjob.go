// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/duration"
	"k8s.io/client-go/kubernetes"

	"github.com/drover-dev/drover/internal/core/cronjob"
	"github.com/drover-dev/drover/internal/core/cronjob/graph"
	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/cronjob/view"
	"github.com/drover-dev/drover/internal/core/run"
)

func cronJobKind() *Kind {
	return &Kind{
		Name:             "cronjob",
		Plural:           "cronjobs",
		Aliases:          []string{"cj"},
		GroupVersionKind: batchv1.SchemeGroupVersion.WithKind("CronJob"),
		Endless:          true,
		Summarize:        func(o runtime.Object) Summary { return SummarizeCronJob(o.(*batchv1.CronJob)) },
		Columns:          []string{"SCHEDULE", "TZ", "SUSPEND", "ACTIVE", "LAST", "RESULT", "NEXT"},
		SuspendPatch: func(suspend bool) []byte {
			return fmt.Appendf(nil, `{"spec":{"suspend":%t}}`, suspend)
		},
		Cron: &Cron{
			Jobs: "job", Options: cronjob.DefaultOptions(),
			Facts: func(o runtime.Object) *spec.CronJob { return spec.FromBatch(o.(*batchv1.CronJob)) },
			Child: func(o runtime.Object) spec.Child { return spec.ChildFromBatch(o.(*batchv1.Job)) },
		},
		Open: func(client kubernetes.Interface, namespace string) Client {
			return Adapt(client.BatchV1().CronJobs(namespace))
		},
	}
}

// Cron adapts the schedule commands to one CronJob API. Its functions panic on objects of other kinds.
type Cron struct {
	Jobs    string // name of the kind of its Jobs
	Options cronjob.Options
	Facts   func(cron runtime.Object) *spec.CronJob
	Child   func(job runtime.Object) spec.Child
}

// Observe reads a CronJob, its Jobs, its CronJobHistory and its Backfills as the input of a decision, without a controller's
// memory. now must be in the time zone of schedules that set none.
func Observe(ctx context.Context, client kubernetes.Interface, namespace string, ref Ref, now time.Time) (cronjob.Observed, runtime.Object, error) {
	return observe(ctx, client, namespace, ref, now, false)
}

func observe(
	ctx context.Context, client kubernetes.Interface, namespace string, ref Ref, now time.Time, withRepeats bool,
) (cronjob.Observed, runtime.Object, error) {
	kind := ref.Kind.Cron
	cron, err := ref.Kind.Open(client, namespace).Get(ctx, ref.Name, metav1.GetOptions{})
	if err != nil {
		return cronjob.Observed{}, nil, err
	}
	jobs, err := Lookup(kind.Jobs).Open(client, namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return cronjob.Observed{}, nil, fmt.Errorf("listing its Jobs: %w", err)
	}
	facts := kind.Facts(cron)
	if err := AttachResources(ctx, client, facts); err != nil {
		return cronjob.Observed{}, nil, err
	}
	o := cronjob.Observed{CronJob: facts, Rules: cronjob.Read(facts, time.LoadLocation, now.Location()), Now: now, Options: kind.Options}
	err = meta.EachListItem(jobs, func(job runtime.Object) error {
		if metav1.IsControlledBy(job.(metav1.Object), cron.(metav1.Object)) {
			o.Children = append(o.Children, kind.Child(job))
		} else if withRepeats && isRepeatOf(job, ref) {
			o.Children = append(o.Children, kind.Child(job))
		}
		return nil
	})
	return o, cron, err
}

// SummarizeCronJob summarizes a batch/v1 CronJob.
func SummarizeCronJob(c *batchv1.CronJob) Summary {
	return summarizeCron(run.Of(c), spec.FromBatch(c).Spec.Suspend, c.Spec.JobTemplate.Spec.Template.Spec.Containers)
}

// summarizeCron takes the suspension from package cronjob, because spec.suspend of an adopted CronJob is always true.
func summarizeCron(r run.Summary, suspended bool, containers []corev1.Container) Summary {
	status := "Scheduled"
	switch {
	case suspended:
		r.State, status = run.Suspended, "Suspended"
	case r.Active > 0:
		r.State, status = run.Running, "Running"
	}
	return newSummary(r, status, containers)
}

// CronJobCells returns the Columns of either kind of CronJob. now is in the controllers' time zone. steps is called only if c has
// upstreams or repairs, or its last run has failed, and may know no CronJob.
func CronJobCells(c *spec.CronJob, now time.Time, steps graph.Steps) []string {
	zone := ""
	if c.Spec.TimeZone != nil {
		zone = *c.Spec.TimeZone
	}
	last := ""
	if t := c.Status.LastSchedule; !t.IsZero() {
		last = duration.HumanDuration(now.Sub(t))
	}
	return []string{
		c.Spec.Schedule, zone, strconv.FormatBool(c.Spec.Suspend), strconv.Itoa(len(c.Status.Active)), last, lastResult(c, steps), untilNext(c, now, steps),
	}
}

// runResults has the RESULT of a run that has had an attempt.
var runResults = map[record.RunState]string{
	record.RunSucceeded: string(spec.Complete), record.RunFailed: string(spec.Failed), record.RunUnknown: string(spec.Unknown),
	record.RunRunning: "Running", record.RunWaiting: "Waiting", record.RunSkipped: "Skipped",
}

// lastResult returns the result of the last time in the run history that has had a Job. Its newest attempt decides.
func lastResult(c *spec.CronJob, steps graph.Steps) string {
	ledger := record.Load(c)
	for _, t := range slices.Backward(ledger.Ticks) {
		// Reading the Jobs costs requests, so a CronJob that has neither failed nor been repaired goes by its history alone.
		var step *graph.Step
		if ledger.Results.Kept || t.Result == spec.Failed {
			step = steps(c.Ref())
		}
		if step != nil && len(step.Attempts(t.Through)) > 0 {
			if run := step.Run(t.Through); run.State != record.RunUnknown || run.Tick.Outcome != record.Started {
				return runResults[run.State]
			}
		}
		switch {
		case t.Outcome != record.Started:
		case t.Result == spec.Running:
			return runResults[record.RunRunning]
		case t.Inferred && t.Result == spec.Complete: // a manual Job may have set the status that it was inferred from
			return runResults[record.RunUnknown]
		default:
			return string(t.Result)
		}
	}
	return ""
}

// untilNext returns the time until the next start, or "" if none is planned.
func untilNext(c *spec.CronJob, now time.Time, steps graph.Steps) string {
	if c.Spec.Suspend || c.Deleting {
		return ""
	}
	rules := cronjob.Read(c, time.LoadLocation, now.Location())
	if rules.Schedule == nil {
		return "unreadable"
	}
	next := view.FirstNotSkipped(graph.NewStep(c, rules, nil), NextDue(c, rules, now.Add(-rules.Offset)), steps)
	if next.IsZero() {
		return "never"
	}
	return duration.HumanDuration(max(0, next.Add(rules.Offset).Sub(now)))
}

// NextDue returns the first scheduled time that follows after, or the zero time. Like the controller, it counts from the last
// start or the creation, which matters for "@every".
func NextDue(c *spec.CronJob, rules *spec.Rules, after time.Time) time.Time {
	from := c.Status.LastSchedule
	if from.IsZero() {
		from = c.Created
	}
	if !from.Before(after) {
		if from.Equal(c.Created) || rules.Schedule.Every() > 0 {
			return rules.Schedule.Next(from) // nothing is scheduled before the anchor
		}
		return rules.Schedule.Next(after)
	}
	if run := rules.Schedule.Between(from, after); run.Count > 0 {
		from = run.Last
	}
	return rules.Schedule.Next(from)
}

// CronJobNames parses arguments that must be CronJobs: "NAME", "TYPE/NAME" or "TYPE NAME…". A bare name means batch/v1.
func CronJobNames(args []string) ([]Ref, error) {
	prefix := ""
	if len(args) > 1 && !strings.Contains(args[0], "/") {
		if kind := Lookup(args[0]); kind != nil && kind.Cron != nil {
			prefix, args = kind.Name+"/", args[1:]
		}
	}
	var refs []Ref
	for _, arg := range args {
		ref, err := cronJobName(prefix + arg)
		if err != nil {
			return nil, err
		}
		refs = append(refs, ref)
	}
	return refs, nil
}

func cronJobName(arg string) (Ref, error) {
	kind := Lookup("cronjob")
	ref, err := ParseRef(arg)
	switch {
	case err != nil:
		return Ref{}, err
	case ref.Kind.Cron != nil:
		return ref, nil
	case arg == ref.Name: // without a type
		return Ref{Kind: kind, Name: arg}, nil
	}
	return Ref{}, fmt.Errorf("%q is not a CronJob: use NAME or %s/NAME", arg, kind.Name)
}
