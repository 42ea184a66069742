// SPDX-License-Identifier: Apache-2.0

package archive

import (
	"cmp"
	"context"
	"time"

	"k8s.io/apimachinery/pkg/types"
)

// Filter selects runs. Zero fields select everything.
type Filter struct {
	UID                   types.UID
	Kind, Namespace, Name string
	Search                string // part of the name
	OwnerKind, OwnerName  string
	Outcome               Outcome
	Since                 time.Time // the earliest End
	DeletedOnly           bool
	Offset, Limit         int
}

// from returns the FROM and WHERE clauses. Unless the filter names a run or an owner, they scan the given index, which
// covers the usual conditions. Without statistics, SQLite would often choose an index that needs a sort or the table.
func (f Filter) from(index string) (clauses string, args []any) {
	where := " WHERE true"
	add := func(set bool, condition string, arg any) {
		if set {
			where += " AND " + condition
			args = append(args, arg)
		}
	}
	oneOwner := f.Namespace != "" && f.OwnerKind != "" && f.OwnerName != ""
	add(f.UID != "", "uid = ?", f.UID)
	add(f.Name != "", "name = ?", f.Name)
	add(oneOwner, "series = ?", series(f.Namespace, f.OwnerKind, f.OwnerName))
	add(!f.Since.IsZero(), "finished >= ?", f.Since.Unix())
	add(f.Outcome != "", "outcome = ?", f.Outcome)
	add(f.Namespace != "", "namespace = ?", f.Namespace)
	add(f.Search != "", "instr(name, ?)", f.Search)
	add(f.DeletedOnly, "deleted = ?", true)
	add(f.Kind != "", "kind = ?", f.Kind)
	add(f.OwnerKind != "", "owner_kind = ?", f.OwnerKind)
	add(f.OwnerName != "", "owner_name = ?", f.OwnerName)
	switch {
	case f.UID != "":
		return " FROM runs" + where, args
	case f.Name != "":
		index = "runs_by_name"
	case oneOwner:
		index = "runs_by_series"
	}
	return " FROM runs INDEXED BY " + index + where, args
}

// Group is the newest of Count runs that have the same owner or, without an owner, the same name.
type Group struct {
	Run
	Count int
}

// Runs returns a page of runs, the latest start first.
func (r *Reader) Runs(ctx context.Context, f Filter) ([]Run, error) {
	from, args := f.from("runs_by_start")
	groups, _, err := r.page(ctx, "SELECT id, started AS start, 1 AS members, 0 AS total"+from, args, f)
	var runs []Run
	for _, group := range groups {
		runs = append(runs, group.Run)
	}
	return runs, err
}

// Groups returns a page of the groups of matching runs, the latest start first, and the number of all groups.
func (r *Reader) Groups(ctx context.Context, f Filter) (_ []Group, total int, err error) {
	from, args := f.from("runs_by_series")
	// With max(), SQLite takes the other columns from the row that has the maximum. The ID breaks ties within a second.
	return r.page(ctx, `WITH newest AS MATERIALIZED (SELECT id, started AS start, count(*) AS members, max((started << 30) + id)`+from+` GROUP BY series)
		SELECT id, start, members, (SELECT count(*) FROM newest) AS total FROM newest`, args, f)
}

// Count returns the number of matching runs by outcome. It ignores Offset and Limit.
func (r *Reader) Count(ctx context.Context, f Filter) (map[Outcome]int, error) {
	counts := map[Outcome]int{}
	for _, outcome := range []Outcome{Succeeded, Failed, Canceled} {
		if f.Outcome != "" && f.Outcome != outcome {
			continue
		}
		one, count := f, 0
		one.Outcome = outcome
		from, args := one.from("runs_by_outcome")
		if err := r.eachRow(ctx, "SELECT count(*)"+from, args, []any{&count}, nil); err != nil {
			return nil, err
		}
		if count > 0 {
			counts[outcome] = count
		}
	}
	return counts, nil
}

// page reads the details of only those rows of selection that are on f's page.
func (r *Reader) page(ctx context.Context, selection string, args []any, f Filter) (groups []Group, total int, err error) {
	const order = " ORDER BY start DESC, id DESC"
	query := `SELECT members, total, uid, kind, namespace, name, owner_kind, owner_name, outcome, reason, message, progress,
		created, started, finished, deleted,
		(SELECT coalesce(sum(attempts), 0) FROM pods WHERE run_uid = runs.uid),
		(SELECT exit_code FROM pods WHERE run_uid = runs.uid AND (exit_code = 0) = (outcome = 'succeeded')
			ORDER BY severity DESC, pods.finished DESC LIMIT 1)
		FROM (` + selection + order + " LIMIT ? OFFSET ?) CROSS JOIN runs USING (id)" + order
	var g Group
	var created, start, end int64
	err = r.eachRow(ctx, query, append(args, cmp.Or(f.Limit, -1), f.Offset), []any{
		&g.Count, &total, &g.UID, &g.Kind, &g.Namespace, &g.Name, &g.OwnerKind, &g.OwnerName, &g.Outcome, &g.Reason, &g.Message, &g.Progress,
		&created, &start, &end, &g.Deleted, &g.Attempts, &g.ExitCode,
	}, func() error {
		g.Created, g.Start, g.End = time.Unix(created, 0), time.Unix(start, 0), time.Unix(end, 0)
		groups = append(groups, g)
		return nil
	})
	return groups, total, err
}
