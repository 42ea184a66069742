// SPDX-License-Identifier: Apache-2.0

package archive

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/types"
)

const (
	// defaultScanLimit is how many index entries a query reads without looking for a better plan. That takes about 10 ms.
	defaultScanLimit = 20_000
	// maxMergedPage is the largest page that is merged from buckets. The cost grows with the square of the size.
	maxMergedPage = 250
)

// bucketKey is what the runs in a bucket have in common.
type bucketKey struct {
	namespace    string
	namespaceUID types.UID
	kind         string
	outcome      Outcome
}

// bucket is a row of the table buckets, whose counters are maintained by triggers.
type bucket struct {
	bucketKey
	id            int64
	runs, deleted int
	longest       int64 // seconds
}

// selection is a Filter translated to SQL.
//
// The database's planner cannot keep a page fast for every combination of namespaces, kind and outcome: an index on the start time must
// be read to its end if few runs match, and any other index needs a sort if many do. So runs are divided into buckets by those columns.
// There are few enough buckets to filter them here, and their counters show which plan is cheap.
type selection struct {
	*Dialect
	filter    Filter
	scanLimit int
	legacy    bool // schema version 1, which has no buckets
	labels    []LabelTerm

	buckets []bucket
	runs    int  // in buckets
	all     bool // every bucket is selected
	where   conditions
	bounds  string // the part of where that limits the range of an index in the filter's order

	index string // that narrows the runs to few; see byKey
	byID  bool   // where names few rows by a unique key
	dense bool   // the search matches so many runs that a page fills quickly
	sorts bool   // a page is found by reading and sorting all matches
}

// selectRuns returns nil if no run can match, and on errors.
func (r *Reader) selectRuns(ctx context.Context, f Filter) (*selection, error) {
	s, err := r.selectBuckets(ctx, f)
	if s == nil || s.legacy {
		return s, err
	}
	if f.Order.byDuration() {
		extended, err := r.hasAdditions(ctx)
		if err != nil {
			return nil, err
		}
		if s.sorts = !extended; s.sorts {
			return s, nil
		}
	}
	if err := s.planSearch(r.rows(ctx)); err != nil {
		return nil, err
	}
	if err := s.planPeriod(r.rows(ctx)); err != nil {
		return nil, err
	}
	return s, nil
}

// selectPeriod is selectRuns for a query that reads every match. Within a period, comparing the names costs no more than the same query
// without a search, whereas the trigram index covers all of history.
func (r *Reader) selectPeriod(ctx context.Context, f Filter) (*selection, error) {
	if f.Order = Newest; f.Since.IsZero() {
		return r.selectRuns(ctx, f)
	}
	return r.selectBuckets(ctx, f)
}

// selectBuckets is selectRuns without a plan for the search.
func (r *Reader) selectBuckets(ctx context.Context, f Filter) (*selection, error) {
	_, version, err := r.open(ctx)
	if version == 0 {
		return nil, err
	}
	s := &selection{Dialect: r.store.Dialect, filter: f, scanLimit: r.scanLimit, legacy: version < schemaVersion}
	if !f.Order.IsValid() {
		return nil, fmt.Errorf("%w: the order %q is unknown", ErrUnsupported, f.Order)
	}
	if s.labels, err = ParseLabels(f.Labels); err == nil && len(s.labels) > 0 {
		err = r.requireCaughtUp(ctx, runsBehind)
	}
	if err != nil {
		return nil, err
	}
	s.addRunConditions()
	s.addLabelConditions()
	if s.legacy {
		s.addLegacyConditions(r.scopesOf(f))
		return s, nil
	}
	if err := s.readBuckets(r.rows(ctx), r.scopesOf(f)); err != nil || len(s.buckets) == 0 {
		return nil, err
	}
	return s, nil
}

// addRunConditions adds the conditions that buckets do not decide.
func (s *selection) addRunConditions() {
	f, c := s.filter, &s.where
	c.equal("uid", string(f.UID))
	c.equal("name", f.Name)
	if f.UIDPrefix != "" {
		c.add("%s(uid, %s) = 1", s.Contains, c.param(f.UIDPrefix))
	}
	if f.oneSeries() {
		c.equal("series", series(f.Namespace, f.OwnerKind, f.OwnerName))
		if !slices.Contains([]string{"cronjob", "cronvcjob"}, f.OwnerKind) { // a JobFlow is in the series of its steps
			c.equal("owner_kind", f.OwnerKind)
		}
	} else {
		c.equal("owner_kind", f.OwnerKind)
		c.equal("owner_name", f.OwnerName)
	}
	if !f.Since.IsZero() {
		c.add("finished >= %d", f.Since.Unix())
	}
	var bounds conditions
	if !f.Until.IsZero() {
		if c.add("started < %d", f.Until.Unix()); !f.Order.byDuration() {
			bounds.add("started < %d", f.Until.Unix())
		}
	}
	if f.After != (Cursor{}) {
		f.Order.addAfter(c, f.After)
		f.Order.addAfter(&bounds, f.After)
	}
	if f.Order == Oldest && !f.Since.IsZero() { // only for a sample, which may miss the runs that started earlier
		bounds.add("started >= %d", f.Since.Unix())
	}
	s.bounds = bounds.text
	if f.DeletedOnly {
		c.add("deleted = 1")
	}
	if f.Search != "" {
		c.add("%s(name, %s) > 0", s.Contains, c.param(f.Search))
	}
	switch {
	case f.UID != "":
		s.byID = true
	case f.Name != "":
		s.index = "runs_by_name"
	case f.oneSeries():
		s.index = "runs_by_series"
	}
}

// addLegacyConditions stands in for buckets. No run has a namespace UID.
func (s *selection) addLegacyConditions(scopes []scope) {
	s.all = true
	s.where.equal("namespace", s.filter.Namespace)
	s.where.equal("kind", s.filter.Kind)
	s.where.equal("outcome", string(s.filter.Outcome))
	if len(scopes) == 0 {
		return
	}
	allowed := []string{"''"}
	for name := range scopes[0] {
		for _, kind := range []string{"job", "vcjob", "jobflow"} {
			if inScopes(scopes, name, "", kind) {
				allowed = append(allowed, s.where.param(name+"/"+kind))
			}
		}
	}
	s.where.add("namespace || '/' || kind IN (%s)", strings.Join(allowed, ","))
}

func (s *selection) readBuckets(read rowReader, scopes []scope) error {
	f := s.filter
	var c conditions
	c.equal("namespace", f.Namespace)
	c.equal("kind", f.Kind)
	c.equal("outcome", string(f.Outcome))
	if f.UID != "" {
		c.add("id = (SELECT bucket FROM runs WHERE uid = %s)", c.param(string(f.UID)))
	}
	s.all = c.text == ""
	var b bucket
	return read("SELECT id, namespace, namespace_uid, kind, outcome, runs, deleted_runs, longest FROM buckets WHERE runs > 0"+c.text, c.args,
		[]any{&b.id, &b.namespace, &b.namespaceUID, &b.kind, &b.outcome, &b.runs, &b.deleted, &b.longest}, func() error {
			if inScopes(scopes, b.namespace, b.namespaceUID, b.kind) {
				s.buckets, s.runs = append(s.buckets, b), s.runs+b.runs
			} else {
				s.all = false
			}
			return nil
		})
}

// byKey reports whether an index other than those on buckets and start times leads to the runs.
func (s *selection) byKey() bool { return s.byID || s.index != "" }

func (s *selection) table(index string) string {
	if s.IndexHint == "" || index == "" {
		return "runs"
	}
	return "runs" + fmt.Sprintf(s.IndexHint, index)
}

func (s *selection) in(ids []int64) string { return fmt.Sprintf(s.InList, idList(ids)) }

func (s *selection) inBucketIDs() string {
	ids := make([]int64, len(s.buckets))
	for i, b := range s.buckets {
		ids[i] = b.id
	}
	return s.in(ids)
}

// predicate returns all conditions on a run.
func (s *selection) predicate() string {
	c := conditions{text: "true" + s.where.text}
	if !s.all {
		c.add("bucket + 0 %s", s.inBucketIDs()) // the sum keeps the planner from choosing runs_by_bucket
	}
	if since := s.filter.Since; !since.IsZero() && !s.legacy { // the indexes are sorted by start time
		var longest int64
		for _, b := range s.buckets {
			longest = max(longest, b.longest)
		}
		c.add("started >= %d", since.Unix()-longest)
	}
	return c.text
}

// inBucket returns the conditions on a run in the bucket b of an outer query.
func (s *selection) inBucket() string {
	c := conditions{text: "bucket = b.bucket_id" + s.where.text}
	if since := s.filter.Since; !since.IsZero() {
		c.add("started >= %d - b.longest", since.Unix())
	}
	return c.text
}

// bucketTable returns the selected buckets as a table b, with no column that runs has too.
func (s *selection) bucketTable() string {
	return "(SELECT id AS bucket_id, outcome AS bucket_outcome, longest FROM buckets WHERE id " + s.inBucketIDs() + ") AS b"
}

// byBucket reports whether from reads through bucketTable.
func (s *selection) byBucket() bool { return !s.byKey() && !s.legacy }

// from returns the FROM and WHERE clauses for reading all selected runs, in no order.
func (s *selection) from() string {
	if s.byBucket() {
		return " FROM " + s.bucketTable() + " CROSS JOIN " + s.table("runs_by_bucket") + " WHERE " + s.inBucket()
	}
	return " FROM " + s.table(s.index) + " WHERE " + s.predicate()
}

// fromFirst is like from, for reading only the first runs in the filter's order.
func (s *selection) fromFirst() string {
	if s.byKey() || s.legacy && s.filter.Order.byDuration() || !s.legacy && s.runs <= s.scanLimit {
		return s.from()
	}
	index, _ := s.filter.Order.indexes()
	return " FROM " + s.table(index) + " WHERE " + s.predicate()
}

// page returns the query for the IDs of the first runs in the filter's order (0: all).
func (s *selection) page(limit int) string {
	order := s.filter.Order
	if s.byID || s.sorts {
		return "SELECT id" + s.from() + order.clause(false) + limitClause(limit)
	}
	first := order.clause(true) + limitClause(limit)
	// With Since, one long run in any bucket would widen the scan of all buckets.
	unfiltered := s.all && s.filter.Since.IsZero()
	if !s.byBucket() || unfiltered || s.dense || s.runs <= s.scanLimit || limit <= 0 || limit > maxMergedPage {
		return "SELECT id" + s.fromFirst() + first
	}
	// The first n runs are among the first n of the n buckets with the first runs.
	_, index := order.indexes()
	ofBucket := "SELECT id FROM " + s.table(index) + " WHERE " + s.inBucket() + order.clause(true)
	buckets := "SELECT b.* FROM " + s.bucketTable() + " CROSS JOIN runs WHERE id = (" + ofBucket + " LIMIT 1)" + first
	return "SELECT id FROM (" + buckets + ") AS b CROSS JOIN runs WHERE id " + fmt.Sprintf(s.InSubquery, ofBucket+limitClause(limit)) + first
}

// counted returns the number of selected runs by outcome, or false if the counters of the buckets do not determine it.
func (s *selection) counted() (map[Outcome]int, bool) {
	if other := strings.TrimSuffix(s.where.text, " AND deleted = 1"); s.legacy || other != "" {
		return nil, false
	}
	counts := map[Outcome]int{}
	for _, b := range s.buckets {
		if s.filter.DeletedOnly {
			b.runs = b.deleted
		}
		if b.runs > 0 {
			counts[b.outcome] += b.runs
		}
	}
	return counts, true
}
