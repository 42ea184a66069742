// SPDX-License-Identifier: Apache-2.0

package backfill

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/apis/drover/v1alpha1"
	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
)

// maxBackfillRecords is the limit of CronJobHistory.Backfills in its schema.
const maxBackfillRecords = 1000

// Records returns the ranges that c's backfills have started, by ID. The CronJobHistory keeps them, because a Backfill
// that is deleted and applied again has lost its status.
func Records(c *spec.CronJob) []v1alpha1.BackfillRecord {
	var earlier [][2]int64
	if object := lastImport(c); object != nil {
		if request, _ := Decode(object.Annotations, c); request.ID > 0 {
			earlier = request.Covered[:len(request.Covered)-1]
		}
	}
	return MergedRecords(c, earlier)
}

// MergedRecords merges the stored records with those of c's Backfills and with further ranges.
func MergedRecords(c *spec.CronJob, ranges [][2]int64) []v1alpha1.BackfillRecord {
	type key struct {
		name string
		id   int32
	}
	var records []v1alpha1.BackfillRecord
	if c.History != nil {
		records = slices.Clone(c.History.Backfills)
	}
	index := make(map[key]int, len(records))
	for i, r := range records {
		index[key{r.Name, r.ID}] = i
	}
	for _, object := range c.Backfills {
		if i, recorded := index[key{object.Name, object.Status.ID}]; recorded && c.HasAccepted(object) {
			records[i].Started = Hull(records[i].Started, object.Status.Started)
			if records[i].Times != object.Status.StartedTimes {
				records[i].Times = recordedTimes(c, object)
			}
		} else if c.HasAccepted(object) {
			records = append(records, v1alpha1.BackfillRecord{
				Name: object.Name, ID: object.Status.ID, Started: object.Status.Started, Times: recordedTimes(c, object),
			})
		}
	}
	for _, r := range CoveredRecords(ranges) {
		if !slices.ContainsFunc(records, func(other v1alpha1.BackfillRecord) bool {
			return inRange(other.Started, r.Started.From.Time) && inRange(other.Started, r.Started.To.Time)
		}) {
			records = append(records, r)
		}
	}
	slices.SortStableFunc(records, func(a, b v1alpha1.BackfillRecord) int {
		return cmp.Or(cmp.Compare(a.ID, b.ID), cmp.Compare(a.Name, b.Name))
	})
	return limitRecords(records)
}

// CoveredRecords converts ranges of Backfill.Covered, without the empty ones that a cancellation leaves.
func CoveredRecords(ranges [][2]int64) (records []v1alpha1.BackfillRecord) {
	for _, r := range ranges {
		if r[0] <= r[1] {
			records = append(records, v1alpha1.BackfillRecord{Started: UnixRange(r[0], r[1])})
		}
	}
	return limitRecords(records)
}

// limitRecords merges the oldest records into one if there are too many. The times between them then count as started, so that
// nothing is repeated.
func limitRecords(records []v1alpha1.BackfillRecord) []v1alpha1.BackfillRecord {
	for ; len(records) > maxBackfillRecords; records = records[1:] {
		records[1].Name, records[1].Times, records[1].Started = "", "", Hull(records[0].Started, records[1].Started)
	}
	return records
}

// LastID returns the highest ID in c's resources, or 0.
func LastID(c *spec.CronJob) int {
	var last int32
	if c.History != nil {
		for _, r := range c.History.Backfills {
			last = max(last, r.ID)
		}
	}
	for _, object := range c.Backfills {
		if c.HasAccepted(object) {
			last = max(last, object.Status.ID)
		}
	}
	return int(last)
}

// Covers reports whether one of the backfills has started a scheduled time.
func Covers(records []v1alpha1.BackfillRecord, due time.Time) bool {
	return slices.ContainsFunc(records, func(r v1alpha1.BackfillRecord) bool {
		if !inRange(r.Started, due) {
			return false
		}
		exact, _ := record.ParseTimeSet(r.Times) // without a valid list, the whole range counts
		return len(exact) == 0 || exact.Has(due)
	})
}

func inRange(r *v1alpha1.TimeRange, t time.Time) bool {
	return r != nil && !t.Before(r.From.Time) && !t.After(r.To.Time)
}

// Hull returns the smallest range that contains a and b. Either may be nil.
func Hull(a, b *v1alpha1.TimeRange) *v1alpha1.TimeRange {
	if a == nil || b == nil {
		return cmp.Or(a, b)
	}
	return UnixRange(min(a.From.Unix(), b.From.Unix()), max(a.To.Unix(), b.To.Unix()))
}

// UnixRange returns the range between two Unix times.
func UnixRange(first, last int64) *v1alpha1.TimeRange {
	return &v1alpha1.TimeRange{From: metav1.NewTime(time.Unix(first, 0).UTC()), To: metav1.NewTime(time.Unix(last, 0).UTC())}
}

// HasExactTimes reports whether status.startedTimes is complete. Earlier releases did not write it.
func HasExactTimes(s *v1alpha1.BackfillStatus) bool {
	if s.Started == nil {
		return true
	}
	first, _, _ := strings.Cut(s.StartedTimes, " ")
	return first == fmt.Sprint(s.Started.From.Unix())
}

// maxRecordedTimes is the limit of BackfillRecord.Times in its schema.
const maxRecordedTimes = 1024

// recordedTimes returns the BackfillRecord.Times of a backfill that may leave out times which have never run, and else "".
func recordedTimes(c *spec.CronJob, object *v1alpha1.Backfill) string {
	s := &object.Status
	if object.Spec.Times == "" && c.StartCondition() == "" || !HasExactTimes(s) || len(s.StartedTimes) > maxRecordedTimes {
		return ""
	}
	return s.StartedTimes
}
