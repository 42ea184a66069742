// SPDX-License-Identifier: Apache-2.0

package archive

import (
	"fmt"
	"strings"
)

// planSearch avoids comparing every name or set of labels. If the first runs in the filter's order often match, a page needs few
// comparisons. Otherwise the index of trigrams or of labels supplies candidates. If it has too many, they were common in the past, and
// the scan starts there. In any other order than the newest first, all of them are read.
func (s *selection) planSearch(read rowReader) error {
	denseMatches, maxCandidates := max(1, s.scanLimit/400), s.scanLimit/4
	text := s.filter.Search
	if text == "" && len(s.labels) == 0 || s.byKey() || s.runs <= s.scanLimit {
		return nil
	}
	if strings.Trim(text, "abcdefghijklmnopqrstuvwxyz0123456789-.") != "" { // no name has other characters
		s.selectIDs(s.in(nil))
		return nil
	}
	var matches int
	index, _ := s.filter.Order.indexes()
	first := "SELECT id FROM " + s.table(index) + " WHERE true" + s.bounds + s.filter.Order.clause(true) + limitClause(maxCandidates)
	sample := fmt.Sprintf(`SELECT count(*) FROM (SELECT 1 FROM (SELECT id AS sampled FROM (%s) AS ids) AS first CROSS JOIN runs
		WHERE id = sampled AND %s LIMIT %d) AS few`, first, s.predicate(), denseMatches)
	if err := read(sample, s.where.args, []any{&matches}, nil); err != nil || matches == denseMatches {
		s.dense = true
		return err
	}

	var searches []string
	if text != "" {
		searches = append(searches, s.NameSearch(trigrams(text), len(text) < 3))
	}
	if len(s.labels) > 0 {
		searches = append(searches, s.LabelSearch(s.labels))
	}
	var candidates []int64
	for _, search := range searches {
		var id int64
		candidates = nil
		err := read(search+" ORDER BY 1 DESC"+limitClause(maxCandidates), nil, []any{&id}, func() error {
			candidates = append(candidates, id)
			return nil
		})
		if err != nil || len(candidates) < maxCandidates {
			s.selectIDs(s.in(candidates))
			return err
		}
	}
	if s.filter.Order == Newest {
		return s.skipLaterRuns(read, candidates)
	}
	s.selectIDs(fmt.Sprintf(s.InSubquery, searches[len(searches)-1]))
	return nil
}

func (s *selection) selectIDs(in string) {
	s.where.add("id %s", in)
	s.byID = true
}

// skipLaterRuns bounds the start time of all matches, given the candidates with the highest IDs in descending order.
func (s *selection) skipLaterRuns(read rowReader, candidates []int64) error {
	highest := fmt.Sprintf("SELECT coalesce(max(id + 0), %d) FROM runs WHERE id %s AND %s",
		candidates[len(candidates)-1], s.in(candidates), s.predicate())
	var latest int64
	err := read("SELECT coalesce(max(latest_start), 0) FROM id_ranges WHERE first_id <= ("+highest+")", s.where.args, []any{&latest}, nil)
	s.where.add("started <= %d", latest)
	s.dense = true
	return err
}

// planPeriod sorts a short period by duration itself. An index of durations would be read to its end for the few runs in the period.
func (s *selection) planPeriod(read rowReader) error {
	f := s.filter
	if !f.Order.byDuration() || f.Since.IsZero() && f.Until.IsZero() || s.byKey() || s.dense {
		return nil
	}
	var matches int
	err := read("SELECT count(*) FROM (SELECT 1"+s.from()+limitClause(s.scanLimit)+") AS few", s.where.args, []any{&matches}, nil)
	s.sorts = matches < s.scanLimit
	return err
}

// trigrams returns the substrings of three characters, or text itself if it is shorter.
func trigrams(text string) (all []string) {
	text = text[:min(len(text), maxKey)]
	for i := range max(1, len(text)-2) {
		all = append(all, text[i:min(i+3, len(text))])
	}
	return all
}
