// SPDX-License-Identifier: Apache-2.0

package query

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/drover-dev/drover/internal/archive"
)

const (
	overviewWindow = 24 * time.Hour
	laneReach      = 12 * time.Hour // into the past and into the future
	laneInterval   = 10 * time.Minute
	maxProblems    = 50
	maxLanes       = 30
)

// Overview summarizes the workloads that match the namespace and search text of f. Consecutive scheduled times that were missed for
// the same reason count as one.
func (ix *Index) Overview(ctx context.Context, f Filter) (*Overview, error) {
	s, err := ix.snapshot(f.Namespace)
	if err != nil {
		return nil, err
	}
	o := &Overview{Now: ix.Clock.Now(), Counts: map[State]int{}}
	f = Filter{Namespace: f.Namespace, Search: f.Search, Since: o.Now.Add(-overviewWindow)}
	runs := ix.cachedRuns(s, f)
	for _, r := range runs {
		o.Counts[r.State]++
	}
	counts, err := ix.archivedCounts(ctx, f.deletedRuns())
	if err != nil {
		return nil, err
	}
	for outcome, n := range counts {
		o.Counts[State(outcome)] += n
	}
	if o.Problems, err = ix.problems(ctx, runs, f); err != nil {
		return nil, err
	}
	f.Since = o.Now.Add(-laneReach)
	return o, ix.addLanes(ctx, o, s.crons, slices.DeleteFunc(runs, func(r *Run) bool { return !f.Matches(r) }), f)
}

func (ix *Index) problems(ctx context.Context, runs []*Run, f Filter) ([]Problem, error) {
	bySeries := map[Ref]Problem{}
	add := func(r *Run, count int) {
		p := bySeries[r.series()]
		if p.Count += count; r.Start.After(p.Start) {
			p.Run = *r
		}
		bySeries[r.series()] = p
	}
	for _, r := range runs {
		if (r.State == Failed || r.State == Missed) && (r.Owner == nil || r.Owner.isCron()) { // a JobFlow stands for its failed steps
			add(r, 1)
		}
	}
	failed := f.deletedRuns()
	failed.Outcome, failed.Limit = archive.Failed, maxProblems
	groups, _, err := ix.archivedGroups(ctx, failed)
	if err != nil {
		return nil, err
	}
	for i := range groups {
		add(new(archivedRun(&groups[i].Run)), 0) // counted below, because the limit may cut off the series of a live run
	}
	problems := page(slices.SortedFunc(maps.Values(bySeries), func(a, b Problem) int {
		return cmp.Or(b.Start.Compare(a.Start), compareRefs(a.Ref, b.Ref))
	}), 0, maxProblems)
	for i := range problems {
		p := &problems[i]
		counts, err := ix.archivedCounts(ctx, inSeries(failed, p.series()))
		if err != nil {
			return nil, err
		}
		p.Count = max(1, p.Count+counts[archive.Failed])
		ix.addExitCode(ctx, &p.Run)
	}
	return problems, nil
}

// addLanes adds the lanes with problems, then those with the latest runs, then CronJobs that have only upcoming runs.
func (ix *Index) addLanes(ctx context.Context, o *Overview, crons []*cronFacts, runs []*Run, f Filter) error {
	rank := map[Ref]int64{}
	raise := func(r *Run) { rank[r.series()] = max(rank[r.series()], r.Start.Unix()) }
	cronOf := map[Ref]*cronFacts{}
	for _, c := range crons {
		if next := c.next(o.Now); f.matchesRef(c.ref) && !next.IsZero() && next.Sub(o.Now) <= laneReach {
			cronOf[c.ref], rank[c.ref] = c, -next.Unix()
		}
	}
	for _, r := range runs {
		raise(r)
	}
	filter := f.deletedRuns()
	filter.Limit = len(rank) + maxLanes
	groups, total, err := ix.archivedGroups(ctx, filter)
	if err != nil {
		return err
	}
	for i := range groups {
		raise(new(archivedRun(&groups[i].Run)))
	}
	for i := range o.Problems {
		if series := o.Problems[i].series(); rank[series] != 0 {
			rank[series] = math.MaxInt64 - int64(i)
		}
	}
	o.Lanes, o.AllLanes = []Lane{}, len(rank)+total-len(groups) // an upper bound if the limit cut groups off
	order := slices.SortedFunc(maps.Keys(rank), func(a, b Ref) int { return cmp.Or(cmp.Compare(rank[b], rank[a]), compareRefs(a, b)) })
	for _, series := range page(order, 0, maxLanes) {
		archived, err := ix.timeline(ctx, inSeries(f.deletedRuns(), series))
		if err != nil {
			return err
		}
		all := slices.Concat(runsOf(series, runs), archived, upcoming(cronOf[series], o.Now))
		o.Lanes = append(o.Lanes, Lane{Ref: series, Runs: worstPerInterval(all)})
	}
	return nil
}

func (ix *Index) timeline(ctx context.Context, f archive.Filter) (runs []Run, err error) {
	if ix.Archive == nil {
		return nil, nil
	}
	groups, err := ix.Archive.Timeline(ctx, f, laneInterval)
	for i := range groups {
		runs = append(runs, archivedRun(&groups[i].Run))
	}
	return runs, err
}

// upcoming returns the first planned start of c, which may be nil, in each interval.
func upcoming(c *cronFacts, now time.Time) (runs []Run) {
	if c == nil {
		return nil
	}
	for t := c.next(now); !t.IsZero() && t.Sub(now) <= laneReach; t = c.next(t.Truncate(laneInterval).Add(laneInterval - time.Nanosecond)) {
		runs = append(runs, Run{Ref: c.ref, State: Upcoming, Start: t})
	}
	return runs
}

// worstFirst orders states by how much attention they need.
var worstFirst = []State{Failed, Missed, Running, Pending, Suspended, Canceled, Skipped, Succeeded, Upcoming}

func compareSeverity(a, b State) int {
	return slices.Index(worstFirst, a) - slices.Index(worstFirst, b)
}

// worstPerInterval keeps the worst run of each interval, oldest first.
func worstPerInterval(runs []Run) []Run {
	byInterval := func(a, b Run) int { return a.Start.Truncate(laneInterval).Compare(b.Start.Truncate(laneInterval)) }
	slices.SortStableFunc(runs, func(a, b Run) int { return cmp.Or(byInterval(a, b), compareSeverity(a.State, b.State)) })
	return page(slices.CompactFunc(runs, func(a, b Run) bool { return byInterval(a, b) == 0 }), 0, 0)
}
