// SPDX-License-Identifier: Apache-2.0

package query

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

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
	// Ranking the lanes scans the archive, and takes about as long as the counts and problems together.
	var lanes *laneRanking
	var queries errgroup.Group
	queries.Go(func() (err error) {
		lanes, err = ix.rankLanes(ctx, o.Now, s.crons, runs, f)
		return err
	})
	counts, err := ix.archivedCounts(ctx, f.deletedRuns())
	for outcome, n := range counts {
		o.Counts[State(outcome)] += n
	}
	if err == nil {
		o.Problems, err = ix.problems(ctx, runs, f)
	}
	if err := cmp.Or(queries.Wait(), err); err != nil {
		return nil, err
	}
	return o, ix.addLanes(ctx, o, lanes)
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

// laneRanking holds the candidates for the lanes of the timeline, by series.
type laneRanking struct {
	rank     map[Ref]int64 // highest first
	crons    map[Ref]*cronFacts
	live     map[Ref][]*Run
	archived archive.Filter
	total    int // an upper bound if the archive has more series than were read
}

// rankLanes puts the series with the latest runs first, then CronJobs that have only upcoming runs.
func (ix *Index) rankLanes(ctx context.Context, now time.Time, crons []*cronFacts, runs []*Run, f Filter) (*laneRanking, error) {
	f.Since = now.Add(-laneReach)
	l := &laneRanking{rank: map[Ref]int64{}, crons: map[Ref]*cronFacts{}, live: map[Ref][]*Run{}, archived: f.deletedRuns()}
	raise := func(r *Run) { l.rank[r.series()] = max(l.rank[r.series()], r.Start.Unix()) }
	for _, c := range crons {
		if next := c.next(now); f.matchesRef(c.ref) && !next.IsZero() && next.Sub(now) <= laneReach {
			l.crons[c.ref], l.rank[c.ref] = c, -next.Unix()
		}
	}
	for _, r := range runs {
		if f.Matches(r) {
			raise(r)
			l.live[r.series()] = append(l.live[r.series()], r)
		}
	}
	filter := l.archived
	filter.Limit = len(l.rank) + maxLanes
	groups, total, err := ix.archivedGroups(ctx, filter)
	for i := range groups {
		raise(new(archivedRun(&groups[i].Run)))
	}
	l.total = len(l.rank) + total - len(groups)
	return l, err
}

// addLanes adds the lanes with problems, then the others by rank.
func (ix *Index) addLanes(ctx context.Context, o *Overview, l *laneRanking) error {
	for i := range o.Problems {
		if series := o.Problems[i].series(); l.rank[series] != 0 {
			l.rank[series] = math.MaxInt64 - int64(i)
		}
	}
	o.Lanes, o.AllLanes = []Lane{}, l.total
	order := slices.SortedFunc(maps.Keys(l.rank), func(a, b Ref) int { return cmp.Or(cmp.Compare(l.rank[b], l.rank[a]), compareRefs(a, b)) })
	for _, series := range page(order, 0, maxLanes) {
		archived, err := ix.timeline(ctx, inSeries(l.archived, series))
		if err != nil {
			return err
		}
		all := slices.Concat(runsOf(series, l.live[series]), archived, upcoming(l.crons[series], o.Now))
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
