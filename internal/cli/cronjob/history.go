// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/drover-dev/drover/internal/cli/cmdutil"
	"github.com/drover-dev/drover/internal/core/cronjob"
	"github.com/drover-dev/drover/internal/core/cronjob/graph"
	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/cronjob/view"
	"github.com/drover-dev/drover/internal/core/diagnosis"
	"github.com/drover-dev/drover/internal/query"
	"github.com/drover-dev/drover/internal/query/explain"
	"github.com/drover-dev/drover/internal/query/workload"
)

// historyOptions holds the parsed command line.
type historyOptions struct {
	Factory *cmdutil.Factory
	Ref     workload.Ref
	Last    int  // number of entries; 0: all
	UTC     bool // instead of the schedule's zone
	Output  string
}

// NewCmdHistory returns the history command.
func NewCmdHistory(f *cmdutil.Factory) *cobra.Command {
	o := &historyOptions{Factory: f}
	cmd := &cobra.Command{
		Use:   "history CRONJOB",
		Short: "Show the outcome of each scheduled time of a CronJob",
		Long: `Show the outcome of each scheduled time of a CronJob, oldest first: started, skipped, missed, failed to create or
replaced, and why. The last 50 entries are kept. Consecutive times with the same outcome share an entry, with their
count in parentheses.

LATENESS is the time from the planned start to the creation of the Job. DURATION is how long the Job ran. For a Job that
failed, is retrying or is stuck, WHY has the cause; it also says if a Job's file writes were discarded.

The 50 newest Jobs are included even if they were triggered or backfilled. With a run archive (a standalone cluster, or
drover-server) that includes deleted Jobs, also after the CronJob is deleted, and a larger --last reaches further back.
The times of a backfill that wait for an upstream, or got no Job because of one, are included too.

For a CronJob that the built-in controller schedules, history is recorded in namespaces labeled
drover.dev/managed=true, and causes are marked "(inferred)".

` + cmdutil.ExitCodesHelp(cmdutil.ExitOK, cmdutil.ExitFailed, cmdutil.ExitDeleted, cmdutil.ExitUsage, cmdutil.ExitUnreachable),
		Example: `  # Did the backup run last night?
  drover history backup --last 5`,
		ValidArgsFunction: cmdutil.CompleteKind(f, "cronjob"),
		Args:              func(_ *cobra.Command, args []string) error { return o.parse(args) },
		RunE:              func(cmd *cobra.Command, _ []string) error { return runHistory(cmd.Context(), o) },
	}
	cmd.Flags().IntVar(&o.Last, "last", 0, "Show only this many of the newest entries")
	cmd.Flags().BoolVar(&o.UTC, "utc", false, "Show times in UTC instead of the schedule's time zone")
	cmdutil.AddRecordFlag(cmd, &o.Output)
	return cmd
}

func (o *historyOptions) parse(args []string) error {
	refs, err := workload.CronJobNames(args)
	if err != nil {
		return cmdutil.Usage(err)
	}
	if len(refs) != 1 {
		return cmdutil.Usagef("history takes one CronJob, got %d", len(refs))
	}
	o.Ref = refs[0]
	if o.Last < 0 {
		return cmdutil.Usagef("--last %d: must not be negative", o.Last)
	}
	if err := cmdutil.CheckRecord(o.Output); err != nil {
		return cmdutil.Usage(err)
	}
	return nil
}

// HistoryEntry is one line of the history.
type HistoryEntry struct {
	Due      time.Time `json:"due"`
	Through  time.Time `json:"through"` // the last of Count scheduled times
	Count    int       `json:"count"`
	Outcome  string    `json:"outcome"`
	Job      string    `json:"job,omitempty"`
	Result   string    `json:"result,omitempty"` // of the Job
	ExitCode *int32    `json:"exitCode,omitempty"`
	Lateness string    `json:"lateness,omitempty"`
	Duration string    `json:"duration,omitempty"`
	Why      string    `json:"why,omitempty"`
	Inferred bool      `json:"inferred,omitempty"` // deduced from the CronJob and its Jobs

	Diagnosis *diagnosis.Diagnosis `json:"diagnosis,omitempty"`
	// DiscardedWrites is the standalone node's message about the files that the Job wrote outside its volumes.
	DiscardedWrites string `json:"discardedWrites,omitempty"`
	// SucceededLater is set for a failed Job if a retry, backfill or trigger has succeeded for its scheduled time.
	SucceededLater bool `json:"succeededLater,omitempty"`

	outcome, cause string // replace Outcome and Why in the table
	hasRun         bool   // the Job exists or is archived
}

// runHistory prints the history.
func runHistory(ctx context.Context, o *historyOptions) error {
	f := o.Factory
	ctx, warn := cmdutil.CollectWarnings(ctx, f)
	defer warn()
	entries, err := o.load(ctx)
	if err != nil {
		return err
	}
	if o.Last > 0 {
		entries = entries[max(0, len(entries)-o.Last):]
	}
	if o.Output != "" {
		return cmdutil.Records(f.Streams.Out, o.Output, entries, func(e HistoryEntry) string { return e.Due.UTC().Format(time.RFC3339) })
	}
	if len(entries) == 0 {
		f.Printf("%s has had no scheduled run yet.\n", o.Ref)
		return nil
	}
	table := cmdutil.NewTable(f.Streams.Out, []string{"DUE", "OUTCOME", "JOB", "LATENESS", "DURATION", "WHY", "RESULT", "EXIT"})
	for _, e := range entries {
		exit := ""
		if e.ExitCode != nil {
			exit = fmt.Sprint(*e.ExitCode)
		}
		table.Row(dueCell(e), cmp.Or(e.outcome, e.Outcome), e.Job, e.Lateness, e.Duration, whyCell(e), e.Result, exit)
	}
	return table.Flush()
}

// load merges the CronJob's run history with its live and archived Jobs.
func (o *historyOptions) load(ctx context.Context) ([]HistoryEntry, error) {
	const defaultJobs = 50
	f := o.Factory
	source, err := cmdutil.OpenSource(f)
	if err != nil {
		return nil, err
	}
	defer source.Close()
	namespace, err := f.Namespace()
	if err != nil {
		return nil, err
	}
	limit := max(defaultJobs, o.Last)
	runs, runsErr := source.CronRuns(ctx, query.RefOf(namespace, o.Ref), query.Filter{Limit: limit + 1})
	if len(runs) > limit {
		if runs = runs[:limit]; o.Last == 0 {
			f.Printf("Only the newest %d Jobs are listed; use --last for more.\n", limit)
		}
	}
	observed, _, err := workload.ObservePipeline(ctx, source.Client, namespace, o.Ref, f.Clock.Now().In(f.ControllerZone()))
	switch {
	case apierrors.IsNotFound(err) && len(runs) > 0:
		f.Printf("%s no longer exists; these are its recorded Jobs.\n", o.Ref)
		return addRuns(nil, o.Ref.Name, runs, nil, time.UTC), nil
	case err != nil:
		return nil, cmdutil.ExplainNotFound(ctx, f, o.Ref, "reading the history of", err)
	case runsErr != nil:
		f.Printf("Warning: older runs and exit codes may be missing: %v\n", runsErr)
	}
	if err := observed.CronJob.Unreadable; err != nil {
		f.Printf("Warning: %v\n", err)
	}
	zone := time.UTC
	if s := observed.Rules.Schedule; s != nil && s.Zone() != nil && !o.UTC {
		zone = s.Zone()
	}
	var entries []HistoryEntry
	for _, t := range cronjob.History(observed) {
		entries = append(entries, entry(o.Ref.Name, t, zone))
	}
	step := graph.NewStep(observed.CronJob, observed.Rules, observed.Children)
	entries = addBlockedRuns(entries, view.BlockedBackfillRuns(step, observed.Steps, limit), zone)
	entries = addRuns(entries, o.Ref.Name, runs, observed.Children, zone)
	for i := range entries {
		e := &entries[i]
		e.SucceededLater = e.Result == string(spec.Failed) && e.Why != startedManually && step.StateAt(e.Due) == record.RunSucceeded
	}
	if slices.ContainsFunc(entries, func(e HistoryEntry) bool { return e.Job != "" && !e.hasRun }) && !source.HasArchive(ctx) {
		f.Printf("This cluster has no run archive, so deleted Jobs have no exit code or cause.\n")
	}
	if len(entries) > 0 {
		for _, warning := range source.GapWarnings(ctx, query.Filter{Namespace: namespace, Since: entries[0].Due}) {
			f.Printf("Warning: %s\n", warning)
		}
	}
	return entries, nil
}

// addBlockedRuns adds an entry for each time of a backfill that an upstream holds, unless the regular run of that time says the same.
func addBlockedRuns(entries []HistoryEntry, blocked []view.StepRun, zone *time.Location) []HistoryEntry {
	for _, run := range blocked {
		if !slices.ContainsFunc(entries, func(e HistoryEntry) bool {
			return e.Outcome == run.Outcome && !run.Time.Before(e.Due) && !run.Time.After(e.Through)
		}) {
			due, cause := run.Time.In(zone), *run.Cause
			if cause.Time.Equal(due) {
				cause.Time = time.Time{}
			}
			entries = append(entries, HistoryEntry{Due: due, Through: due, Count: 1, Outcome: run.Outcome, Why: "backfill; " + cause.String()})
		}
	}
	return entries
}

// startedManually is the Why of a triggered Job. The Due of its entry is not a scheduled time.
const startedManually = "started manually"

// addRuns gives the entries the results of their Jobs, and adds an entry for each other Job.
func addRuns(entries []HistoryEntry, cronJob string, runs []query.Run, live []spec.Child, zone *time.Location) []HistoryEntry {
	results := map[query.State]spec.Result{query.Succeeded: spec.Complete, query.Failed: spec.Failed, query.Canceled: spec.Gone}
	recorded := len(entries)
	for _, run := range slices.Backward(runs) {
		if i := slices.IndexFunc(entries[:recorded], func(e HistoryEntry) bool { return e.Job == run.Name }); i >= 0 {
			entries[i].addResult(run)
			continue
		}
		e := HistoryEntry{Count: 1, Outcome: "started", Job: run.Name, Result: string(results[run.State])}
		e.addResult(run)
		due, backfill := spec.ParseJobName(cronJob, run.Name)
		if backfill {
			e.Why = "backfill"
		} else if due.IsZero() {
			due, e.Why = cmp.Or(run.Start, run.End), startedManually
			if i := slices.IndexFunc(live, func(j spec.Child) bool { return j.Name == run.Name }); i >= 0 {
				due = live[i].Created // a suspended Job has no start time
			}
		}
		e.Due, e.Through = due.In(zone), due.In(zone)
		if !run.Start.IsZero() && !run.End.IsZero() {
			e.Duration = run.End.Sub(run.Start).Truncate(time.Second).String()
		}
		entries = append(entries, e)
	}
	slices.SortStableFunc(entries, func(a, b HistoryEntry) int { return a.Due.Compare(b.Due) })
	return entries
}

func (e *HistoryEntry) addResult(run query.Run) {
	e.hasRun, e.ExitCode, e.Diagnosis, e.DiscardedWrites = true, run.ExitCode, run.Diagnosis, run.DiscardedWrites
}

// whyCell returns how the Job came to run, unless it was simply on schedule, and what went wrong.
func whyCell(e HistoryEntry) string {
	parts := []string{cmp.Or(e.cause, e.Why)}
	if d := e.Diagnosis; d != nil {
		if d.State != diagnosis.Failed {
			parts = append(parts, string(d.State)+": "+d.Summary)
		} else if parts = append(parts, d.Summary); e.cause != "" {
			parts[0] = "" // it says only that the Job failed
		}
	}
	if e.SucceededLater {
		if e.cause != "" {
			parts[0] = ""
		}
		parts = append(parts, "a later Job for this time succeeded")
	}
	if e.DiscardedWrites != "" {
		parts = append(parts, "writes discarded")
	}
	return strings.Join(slices.DeleteFunc(parts, func(s string) bool { return s == "" }), "; ")
}

func entry(name string, t record.Tick, zone *time.Location) HistoryEntry {
	e := HistoryEntry{
		Due: t.Due.In(zone), Through: t.Through.In(zone), Count: t.Count, Outcome: t.String(), Job: t.Job(name), Inferred: t.Inferred,
		Why: view.ReleasedWhy(t), outcome: explain.Outcome(t), cause: view.Why(t),
	}
	if t.Outcome != record.Started {
		return e
	}
	e.Result = string(t.Result)
	if t.Late >= 0 {
		e.Lateness = t.Late.Round(time.Millisecond).String()
	}
	if t.Result != spec.Running && !t.Inferred && (t.Took > 0 || t.Result != spec.Gone && t.Result != spec.Replaced) {
		e.Duration = t.Took.String()
	}
	return e
}

const dueLayout = "2006-01-02 15:04:05 MST"

func dueCell(e HistoryEntry) string {
	if e.Count == 1 {
		return e.Due.Format(dueLayout)
	}
	return fmt.Sprintf("%s … %s (%d)", e.Due.Format(dueLayout), e.Through.Format(dueLayout), e.Count)
}
