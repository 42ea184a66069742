// SPDX-License-Identifier: Apache-2.0

package archive

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/drover-dev/drover/internal/core/diagnosis"
)

// Total stops counting at these numbers.
const (
	maxTotal       = 50_000
	maxSearchTotal = 1000
	maxLabelTotal  = 250 // no index has the labels and the start time, so each comparison reads a row
)

// Group stands for Count runs.
type Group struct {
	Run
	Count int
}

// Runs returns a page of runs in the order of f.
func (r *Reader) Runs(ctx context.Context, f Filter) ([]Run, error) {
	s, err := r.selectRuns(ctx, f)
	if s == nil {
		return nil, err
	}
	groups, _, err := r.details(ctx, s, "SELECT id, 1 AS members, 0 AS total FROM ("+s.page(f.Limit)+") AS page")
	var runs []Run
	for _, group := range groups {
		runs = append(runs, group.Run)
	}
	return runs, err
}

// Groups returns the latest matching run of each owner or, without an owner, of each name. It returns up to f.Limit groups, the latest
// start first, and the number of all groups.
func (r *Reader) Groups(ctx context.Context, f Filter) (_ []Group, total int, err error) {
	s, err := r.selectPeriod(ctx, f)
	if s == nil {
		return nil, 0, err
	}
	return r.details(ctx, s, `WITH grouped AS MATERIALIZED (SELECT series AS key, max(started) AS start, count(*) AS members`+s.from()+` GROUP BY series)
		SELECT (SELECT id FROM `+s.table("runs_by_series")+` WHERE series = key AND started = start AND `+s.predicate()+
		Newest.clause(true)+` LIMIT 1) AS id,
			members, (SELECT count(*) FROM grouped) AS total
		FROM (SELECT * FROM grouped ORDER BY start DESC, key`+limitClause(f.Limit)+`) AS page`)
}

// Timeline returns one run for each interval in which matching runs started, the latest first. It prefers failed runs, then canceled
// ones. Intervals are aligned to the Unix epoch.
func (r *Reader) Timeline(ctx context.Context, f Filter, interval time.Duration) ([]Group, error) {
	s, err := r.selectPeriod(ctx, f)
	if s == nil {
		return nil, err
	}
	const aboveIDs int64 = 1 << 48
	groups, _, err := r.details(ctx, s, fmt.Sprintf(`SELECT count(*) AS members, 0 AS total,
		max(CASE outcome WHEN 'failed' THEN 2 WHEN 'canceled' THEN 1 ELSE 0 END * %[1]d + id) %% %[1]d AS id
		%[2]s GROUP BY started / %[3]d ORDER BY max(started) DESC%[4]s`,
		aboveIDs, s.from(), max(1, int64(interval/time.Second)), limitClause(f.Limit)))
	return groups, err
}

// Count returns the number of matching runs by outcome. It ignores paging. With Since, Until or Search, it reads every match.
func (r *Reader) Count(ctx context.Context, f Filter) (map[Outcome]int, error) {
	f.After = Cursor{}
	s, err := r.selectPeriod(ctx, f)
	if s == nil {
		return map[Outcome]int{}, err
	}
	if counts, ok := s.counted(); ok {
		return counts, nil
	}
	query := "SELECT outcome, count(*)" + s.from() + " GROUP BY outcome"
	if s.byBucket() {
		query = "SELECT bucket_outcome, (SELECT count(*) FROM " + s.table("runs_by_bucket") + " WHERE " + s.inBucket() + ") FROM " + s.bucketTable()
	}
	counts := map[Outcome]int{}
	var outcome Outcome
	var n int
	err = r.eachRow(ctx, query, s.where.args, []any{&outcome, &n}, func() error {
		if n > 0 {
			counts[outcome] += n
		}
		return nil
	})
	return counts, err
}

// Total returns the number of matching runs, or a lower bound if counting them would slow a page down. It ignores paging.
func (r *Reader) Total(ctx context.Context, f Filter) (n int, exact bool, err error) {
	f.After, f.Order = Cursor{}, Newest
	s, err := r.selectRuns(ctx, f)
	if s == nil {
		return 0, true, err
	}
	if counts, ok := s.counted(); ok {
		return counts[Succeeded] + counts[Failed] + counts[Canceled], true, nil
	}
	rows, limit := "SELECT 1"+s.from(), maxTotal
	if s.dense {
		rows, limit = "SELECT 1"+s.fromFirst()+Newest.clause(true), maxSearchTotal
		if len(s.labels) > 0 {
			limit = maxLabelTotal
		}
	}
	err = r.eachRow(ctx, "SELECT count(*) FROM ("+rows+limitClause(limit+1)+") AS few", s.where.args, []any{&n}, nil)
	return min(n, limit), n <= limit, err
}

// details reads the runs that a query with the columns id, members and total selects.
func (r *Reader) details(ctx context.Context, s *selection, selected string) (groups []Group, total int, err error) {
	// A log that is still awaited counts as lost once its run is gone.
	added := fmt.Sprintf(`scheduled, diagnosis,
		coalesce((SELECT discarded_writes FROM pods WHERE run_uid = runs.uid AND discarded_writes <> '' LIMIT 1), ''),
		(SELECT count(DISTINCT pod_uid) FROM logs WHERE run_uid = runs.uid AND state >= %d AND (state < %d OR deleted = 1))`, LogPartial, LogPending)
	if s.legacy {
		added = "0, NULL, '', 0"
	}
	query := `SELECT members, total, runs.id, uid, kind, namespace, name, owner_kind, owner_name, outcome, reason, message, progress,
		created, started, finished, deleted,
		(SELECT CAST(coalesce(sum(attempts), 0) AS BIGINT) FROM pods WHERE run_uid = runs.uid),
		(SELECT exit_code FROM pods WHERE run_uid = runs.uid AND (exit_code = 0) = (outcome = 'succeeded')
			ORDER BY severity DESC, pods.finished DESC LIMIT 1),
		` + added + ` FROM (` + selected + ") AS selected CROSS JOIN runs WHERE runs.id = selected.id" + s.filter.Order.clause(false)
	var g Group
	var created, start, end, scheduled int64
	var stored *string
	var undiagnosed []int
	err = r.eachRow(ctx, query, s.where.args, []any{
		&g.Count, &total, &g.Cursor.ID, &g.UID, &g.Kind, &g.Namespace, &g.Name, &g.OwnerKind, &g.OwnerName, &g.Outcome, &g.Reason, &g.Message,
		&g.Progress, &created, &start, &end, &g.Deleted, &g.Attempts, &g.ExitCode, &scheduled, &stored, &g.DiscardedWrites, &g.LostLogs,
	}, func() error {
		run := g
		run.Created, run.Start, run.End = storedTime(created), storedTime(start), storedTime(end)
		run.Cursor.Start = s.filter.Order.Key(time.Unix(start, 0), time.Unix(end, 0))
		if scheduled != 0 {
			run.Scheduled = storedTime(scheduled)
		}
		var d *diagnosis.Diagnosis
		if run.Outcome == Failed && (stored == nil || json.Unmarshal([]byte(*stored), &d) != nil) {
			undiagnosed = append(undiagnosed, len(groups))
		}
		run.setDiagnosis(d)
		groups = append(groups, run)
		return nil
	})
	if err != nil {
		return nil, 0, err
	}
	for _, i := range undiagnosed { // recorded with schema version 1
		d, err := r.rows(ctx).diagnose(groups[i].UID)
		if err != nil && !errors.Is(err, ErrNotFound) {
			return nil, 0, err
		}
		groups[i].setDiagnosis(d)
	}
	return groups, total, nil
}

func (r *Run) setDiagnosis(d *diagnosis.Diagnosis) {
	if r.Diagnosis = d; d != nil && d.ExitCode != nil {
		r.ExitCode = d.ExitCode
	}
}
