// SPDX-License-Identifier: Apache-2.0

package query

import (
	"cmp"
	"context"
	"slices"
)

// Runs lists live and archived runs, and the scheduled times that were missed or skipped.
func (ix *Index) Runs(ctx context.Context, f Filter) (*RunList, error) {
	s, err := ix.snapshot(f.Namespace)
	if err != nil {
		return nil, err
	}
	runs := ix.cachedRuns(s, f)
	filter := f.deletedRuns()
	counts, err := ix.archivedCounts(ctx, filter)
	if err != nil {
		return nil, err
	}
	list := &RunList{Runs: []Run{}, Total: len(runs)}
	for _, n := range counts {
		list.Total += n
	}
	// Even if all cached runs are newer, this many archived ones precede the page.
	if filter.Offset = max(0, f.Offset-len(runs)); f.Limit > 0 {
		filter.Limit = f.Offset + f.Limit - filter.Offset
	}
	archived, err := ix.archivedRuns(ctx, filter)
	if err != nil {
		return nil, err
	}
	for i := range archived {
		runs = append(runs, &archived[i])
	}
	for _, key := range page(newestFirst(runs), f.Offset-filter.Offset, f.Limit) {
		run := *runs[key.position]
		ix.addExitCode(ctx, &run)
		list.Runs = append(list.Runs, run)
	}
	return list, nil
}

type sortKey struct {
	start    int64
	position int
}

// newestFirst orders runs by their start without moving them, which is much faster for long lists.
func newestFirst(runs []*Run) []sortKey {
	keys := make([]sortKey, len(runs))
	for i, r := range runs {
		keys[i] = sortKey{r.Start.Unix(), i}
	}
	slices.SortFunc(keys, func(a, b sortKey) int { return cmp.Or(cmp.Compare(b.start, a.start), a.position-b.position) })
	return keys
}

// cachedRuns returns the matching live runs and entries of CronJob histories. The histories stand in for the archive if there is none.
// The results are shared and must not be modified.
func (ix *Index) cachedRuns(s *snapshot, f Filter) (runs []*Run) {
	live := make(map[Ref]bool, len(s.runs))
	for _, r := range s.runs {
		live[r.withoutUID()] = true
		if f.Matches(r) {
			runs = append(runs, r)
		}
	}
	for _, c := range s.crons {
		for i := range c.history {
			if r := &c.history[i]; (!r.Archived || ix.Archive == nil && !live[r.Ref]) && f.Matches(r) {
				runs = append(runs, r)
			}
		}
	}
	return runs
}
