// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"slices"
	"time"

	"github.com/drover-dev/drover/internal/cli/cmdutil"
	"github.com/drover-dev/drover/internal/core/cronjob"
	"github.com/drover-dev/drover/internal/core/cronjob/backfill"
	"github.com/drover-dev/drover/internal/core/cronjob/graph"
	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/run"
	"github.com/drover-dev/drover/internal/query/workload"
)

// This file chooses the commands that errors advise. Each must work if it is pasted in the state that was observed, so each is planned
// with the functions that the command itself uses.

// cronArg returns the argument that names a CronJob to the commands of this package.
func cronArg(ref workload.Ref) string {
	if ref.Kind.Name == run.KindCronJob {
		return ref.Name
	}
	return ref.Arg()
}

// localTime formats a scheduled time in the zone of its schedule.
func localTime(observed cronjob.Observed, due time.Time) string {
	return due.In(observed.Rules.LocalZone()).Format(time.RFC3339)
}

// observedOf returns what a command would observe of another step of the same pipeline.
func observedOf(observed cronjob.Observed, step *graph.Step) cronjob.Observed {
	observed.CronJob, observed.Rules, observed.Children = step.CronJob, step.Rules, step.Jobs()
	observed.Options = workload.StepRef(step.Ref).Kind.Cron.Options
	return observed
}

// StartAdvice returns the commands that run all the work of a scheduled time with the CronJob's current template, or that wait for the
// attempt that prevents this. A zero due stands for a plain trigger. observed must come from workload.ObservePipeline.
func StartAdvice(f *cmdutil.Factory, ref workload.Ref, observed cronjob.Observed, due time.Time) []string {
	const effect = "   # runs all of its work with the current template"
	if due.IsZero() {
		return []string{f.Line("trigger %s", cronArg(ref)) + effect}
	}
	if step := StepOf(observed); step.CheckAttempt(due, record.ByTrigger) != nil {
		return waitAdvice(f, observed, step, due)
	}
	trigger := f.Line("trigger %s --for %s", cronArg(ref), localTime(observed, due))
	if _, unmet := cronjob.DateFor(observed, due); unmet != nil {
		return slices.Concat(causeAdvice(f, observed, due), backfillAdvice(f, ref, observed, due), []string{trigger + " --ignore-after"})
	}
	return []string{trigger + effect}
}

// UpstreamAdvice is StartAdvice for a run of an upstream of observed.CronJob.
func UpstreamAdvice(f *cmdutil.Factory, observed cronjob.Observed, up *graph.Step, due time.Time) []string {
	return StartAdvice(f, workload.StepRef(up.Ref), observedOf(observed, up), due)
}

// causeAdvice returns the command that waits for the upstream Job that holds a run, or nothing if no Job is the first cause.
func causeAdvice(f *cmdutil.Factory, observed cronjob.Observed, due time.Time) []string {
	g := graph.New(observed.Steps)
	cause := g.Check(StepOf(observed), due).Cause
	if cause == nil || cause.Reason != record.CauseUnfinished || cause.Job == "" || !hasJob(g.Step(cause.Step), cause.Job) {
		return nil
	}
	return []string{f.Line("wait %s   # the upstream's Job", jobRef(workload.StepRef(cause.Step), cause.Job).Arg())}
}

// waitAdvice returns the commands that wait for the unfinished or requested attempt of a run of step, which is observed.CronJob or
// one of its upstreams.
func waitAdvice(f *cmdutil.Factory, observed cronjob.Observed, step *graph.Step, due time.Time) []string {
	ref := workload.StepRef(step.Ref)
	if r := step.Run(due); r.State == record.RunRunning && hasJob(step, r.Job) {
		return []string{f.Line("wait %s", jobRef(ref, r.Job).Arg())}
	}
	if b, _ := cronjob.LatestBackfill(observedOf(observed, step)); b.Pending.Contains(due) || b.Active.Contains(due) {
		return busyAdvice(f, ref)
	}
	// Its Job has only just been deleted, or its Backfill has not been accepted.
	return []string{f.Line("tree %s --for %s   # shows what the run waits for", ref.Arg(), localTime(observed, due))}
}

// busyAdvice returns the commands that end the backfill that a CronJob has in progress.
func busyAdvice(f *cmdutil.Factory, ref workload.Ref) []string {
	return []string{
		f.Line("backfill %s --wait", cronArg(ref)),
		f.Line("backfill %s --cancel   # drops its pending runs", cronArg(ref)),
	}
}

// isBusy reports whether a CronJob has a backfill in progress, and so cannot get another.
func isBusy(observed cronjob.Observed) bool {
	b, _ := cronjob.LatestBackfill(observed)
	return !b.Done()
}

// backfillAdvice returns the backfill that runs a scheduled time after its upstreams, or the command that must come before it. It
// returns nothing if no backfill would work.
func backfillAdvice(f *cmdutil.Factory, ref workload.Ref, observed cronjob.Observed, due time.Time) []string {
	if isBusy(observed) {
		return []string{awaitBackfillLine(f, ref)}
	}
	req := backfill.Request{From: due, To: due, MaxParallel: 1, WithUpstream: true}
	line := f.Line("backfill %s --from %s --to %[2]s", cronArg(ref), localTime(observed, due))
	plan := func() []cronjob.BackfillTime {
		_, times, _ := cronjob.PlanBackfill(observed, req) // there are no times if it is rejected
		return times
	}
	times := plan()
	if len(times) == 1 && times[0].Skip == cronjob.SkipCalendar {
		req.IgnoreCalendar, line = true, line+" --ignore-calendar"
		times = plan()
	}
	// A run that waits starts by itself once its upstreams have succeeded, and needs no --rerun.
	if r := StepOf(observed).Run(due); len(times) == 1 && times[0].Skip != "" && !r.IsOpen() {
		req.Rerun, line = true, line+" --rerun"
		times = plan()
	}
	if len(times) != 1 {
		return nil
	}
	return withUpstreamAdvice(f, observed, times, line)
}

// withUpstreamAdvice returns line, which is a backfill of times, with --with-upstream if that would run anything.
func withUpstreamAdvice(f *cmdutil.Factory, observed cronjob.Observed, times []cronjob.BackfillTime, line string) []string {
	upstreams, err := cronjob.PlanUpstreams(observed, times)
	if err != nil {
		return nil
	}
	for _, up := range upstreams {
		if isBusy(observedOf(observed, observed.Steps(up.Step))) {
			return []string{awaitBackfillLine(f, workload.StepRef(up.Step))}
		}
	}
	if len(upstreams) == 0 && len(times) == 1 && times[0].Skip != "" {
		return nil
	}
	return []string{line + " --with-upstream   # runs the upstreams first"}
}

func awaitBackfillLine(f *cmdutil.Factory, ref workload.Ref) string {
	return f.Line("backfill %s --wait   # then repeat this command", cronArg(ref))
}
