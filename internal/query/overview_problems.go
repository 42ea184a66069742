// SPDX-License-Identifier: Apache-2.0

package query

import (
	"cmp"
	"context"
	"maps"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/drover-dev/drover/internal/archive"
	"github.com/drover-dev/drover/internal/core/job"
	"github.com/drover-dev/drover/internal/core/run"
)

const (
	maxProblems = 50
	// maxArchivedProblems limits the series whose failed runs are read from the archive. Some of them will have recovered.
	maxArchivedProblems = 2 * maxProblems
	// successesSearched is how many archived successes may be backfills of earlier times before a recovery is overlooked.
	successesSearched = 3
)

// problemSet holds the latest run of each series.
type problemSet map[Ref]*Problem

func (set problemSet) add(r *Run, count int) {
	if r.Owner != nil && !r.Owner.isCron() { // a JobFlow stands for its steps
		return
	}
	p := set[r.series()]
	if p == nil {
		p = &Problem{Run: *r}
		set[r.series()] = p
	}
	if p.Count += count; r.Start.After(p.Start) {
		p.Run = *r
	}
}

// addProblems sets the Problems and the Ongoing ones of o. runs are the cached runs that match f.
func (ix *Index) addProblems(ctx context.Context, o *Overview, s *snapshot, runs []*Run, f Filter) error {
	recent, ongoing := problemSet{}, problemSet{}
	for _, r := range runs {
		if r.isTroubled() {
			ongoing.add(r, 0)
		} else if r.State == Failed || r.State == Missed {
			recent.add(r, s.timesSince(r, f.Since))
		}
	}
	failed := f.deletedRuns()
	failed.Outcome, failed.Limit = archive.Failed, maxArchivedProblems
	groups, total, err := ix.archivedGroups(ctx, failed)
	if err != nil {
		return err
	}
	for i := range groups {
		recent.add(new(archivedRun(&groups[i].Run)), 0) // counted below, because the limit may cut off the series of a live run
	}
	for _, c := range s.crons { // a CronJob whose latest run failed stays broken, however long ago that was
		if recent[c.ref] == nil && ongoing[c.ref] == nil && f.matchesName(c.ref) && !c.job.Spec.Suspend {
			if r := latestResult(withHistoryRuns(s.runsOf(c.ref), c)); r != nil && r.State != Succeeded {
				ongoing.add(r, 0)
			}
		}
	}
	var moreRecent, moreOngoing bool
	o.Problems, moreRecent = ix.selectProblems(ctx, s, recent, f)
	o.Ongoing, moreOngoing = ix.selectProblems(ctx, s, ongoing, f)
	o.MoreProblems = moreRecent || moreOngoing || total > len(groups)
	for i := range o.Problems {
		p := &o.Problems[i]
		counts, err := ix.archivedCounts(ctx, inSeries(failed, p.series()))
		if err != nil {
			return err
		}
		p.Count = max(1, p.Count+counts[archive.Failed])
	}
	return nil
}

// selectProblems resolves the problems and returns at most maxProblems, newest first, and whether there are more.
func (ix *Index) selectProblems(ctx context.Context, s *snapshot, set problemSet, f Filter) (_ []Problem, more bool) {
	for _, p := range set {
		ix.resolveFromCache(s, f, p)
	}
	// The archive can resolve more, so that others move up.
	candidates := page(slices.SortedFunc(maps.Values(set), compareProblems), 0, maxArchivedProblems)
	for _, p := range candidates {
		ix.resolveFromArchive(ctx, p)
	}
	candidates = slices.DeleteFunc(candidates, func(p *Problem) bool { return p.Resolution != Unresolved && p.End.Before(f.Since) })
	slices.SortFunc(candidates, compareProblems)
	problems := []Problem{}
	for _, p := range page(candidates, 0, maxProblems) {
		ix.completeProblem(ctx, s, p)
		problems = append(problems, *p)
	}
	slices.SortStableFunc(problems, func(a, b Problem) int { return b.Start.Compare(a.Start) })
	return problems, len(candidates) > maxProblems || len(set) > maxArchivedProblems
}

func (r *Run) isTroubled() bool { return r.ShownState() == Stuck || r.ShownState() == Retrying }

// compareProblems puts unresolved problems first, then the newest.
func compareProblems(a, b *Problem) int {
	if resolved := a.Resolution != Unresolved; resolved != (b.Resolution != Unresolved) {
		if resolved {
			return 1
		}
		return -1
	}
	return cmp.Or(b.Start.Compare(a.Start), compareRefs(a.Ref, b.Ref))
}

// recoversFrom reports whether r succeeded after failed. A backfill of an earlier time shows nothing about a later one.
func (r *Run) recoversFrom(failed *Run) bool {
	later := r.Start.After(failed.Start) || r.Start.Equal(failed.Start) && r.due().After(failed.due())
	return r.State == Succeeded && later && !r.due().Before(failed.due())
}

func (p *Problem) resolveBySuccess(runs []Run) {
	if i := slices.IndexFunc(runs, func(r Run) bool { return r.recoversFrom(&p.Run) }); i >= 0 {
		p.Resolution, p.ResolvedBy = Recovered, &runs[i]
	}
}

func (ix *Index) resolveFromCache(s *snapshot, f Filter, p *Problem) {
	if p.isTroubled() {
		return
	}
	if repeat := s.latestRepeat(&p.Run); repeat != nil {
		p.Resolution, p.ResolvedBy = Retried, repeat
		return
	}
	series := p.series()
	if c := s.cron(series); c != nil {
		if p.resolveBySuccess(withHistoryRuns(s.runsOf(series), c)); p.Times <= 1 && c.succeeded.Has(p.due()) {
			p.Resolution = Recovered
		}
	} else if series.isCron() && ix.watches(series) && !f.hides(series) {
		p.Resolution = Removed
	} else {
		p.resolveBySuccess(s.runsOf(series))
	}
}

// watches reports whether the Index would have ref if it existed.
func (ix *Index) watches(ref Ref) bool {
	return slices.ContainsFunc(ix.caches, func(c *kindCache) bool {
		if c.kind != ref.Kind || c.namespace != "" && c.namespace != ref.Namespace {
			return false
		}
		err := c.informer.Err(c.namespace)
		return err == nil || apierrors.IsNotFound(err) // without its CRD, no object of a kind exists
	})
}

// resolveFromArchive ignores errors, because the caller collects warnings.
func (ix *Index) resolveFromArchive(ctx context.Context, p *Problem) {
	if p.Resolution != Unresolved || p.isTroubled() || ix.Archive == nil {
		return
	}
	successes, _ := ix.archivedRuns(ctx, inSeries(archive.Filter{Outcome: archive.Succeeded, Since: p.Start, Limit: successesSearched}, p.series()))
	if p.resolveBySuccess(successes); p.Resolution != Unresolved || p.State != Failed {
		return
	}
	// A deleted retry is found under its default name.
	for verb, annotation := range map[string]string{"retry": run.RetryOfAnnotation, "rerun": run.RerunOfAnnotation} {
		repeats, _ := ix.archivedRuns(ctx, archive.Filter{
			Kind: p.Kind, Namespace: p.Namespace, Name: job.RepeatName(p.Name, verb, 1), Since: p.End, Limit: 1,
		})
		if len(repeats) == 0 || repeats[0].State == Canceled {
			continue
		}
		if w, err := ix.load(ctx, repeats[0]); err == nil && w.Object.GetAnnotations()[annotation] == p.Name {
			p.Resolution, p.ResolvedBy = Retried, &repeats[0]
		}
	}
}

// completeProblem adds the diagnosis. For an entry of a CronJob's history, that is in the record of its Job.
func (ix *Index) completeProblem(ctx context.Context, s *snapshot, p *Problem) {
	if p.Archived && p.UID == "" {
		if records, _ := ix.archivedRuns(ctx, archive.Filter{Kind: p.Kind, Namespace: p.Namespace, Name: p.Name, Limit: 1}); len(records) > 0 {
			p.Run = records[0]
		}
	}
	ix.complete(ctx, s, &p.Run)
}
