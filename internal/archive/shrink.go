// SPDX-License-Identifier: Apache-2.0

package archive

import (
	"context"
	"fmt"
	"math"
	"sort"

	"k8s.io/apimachinery/pkg/types"
)

const (
	// logReserve is the divisor of the size limit below which logs no longer go first.
	logReserve = 10
	// maxShrinkStep is how much is removed before the usage is read again. New logs keep arriving in between.
	maxShrinkStep = 32 << 20

	// logRank is the expression in the index pods_by_log_rank. See failedLogBonus.
	logRank = "finished + CASE WHEN severity > 0 THEN 604800 ELSE 0 END"
)

// Removed counts what a namespace has lost to a size limit.
type Removed struct {
	Logs int // pods whose logs were removed
	Runs int
	Pods int // that had no archived run yet
}

// Shrink reduces the archive to maxBytes, and returns what it removed in each namespace, also on errors.
//
// Logs go first, from the namespaces that have the most, so a burst of logs costs no runs. That ends when all logs together take a tenth
// of the limit, or else a burst of runs would cost all namespaces all their logs. From there, the namespaces that use the most lose
// their logs and then their oldest runs.
func (w *Writer) Shrink(ctx context.Context, maxBytes int64) (map[string]Removed, error) {
	s := shrinker{Writer: w, removed: map[string]Removed{}}
	for progress := true; progress; {
		size, err := w.Size(ctx)
		if err != nil || size <= maxBytes && len(s.removed) == 0 {
			return s.removed, err
		}
		if size <= maxBytes {
			break
		}
		usage, err := s.usage(ctx)
		if err != nil {
			return s.removed, err
		}
		var logs, freed int64
		for _, u := range usage {
			logs += u.LogBytes
		}
		if step, spare := min(size-maxBytes, maxShrinkStep), logs-maxBytes/logReserve; spare > 0 {
			freed, err = s.level(ctx, usage, min(step, spare), logBytesOf)
		} else {
			freed, err = s.level(ctx, usage, step, func(u Usage) int64 { return u.LogBytes + u.RunBytes })
		}
		if err != nil {
			return s.removed, err
		}
		progress = freed > 0
	}
	return s.removed, w.vacuum(ctx)
}

// PruneLogs removes logs, from the namespaces that have the most, until it has freed the given bytes or none are left.
func (w *Writer) PruneLogs(ctx context.Context, bytes int64) error {
	s := shrinker{Writer: w, removed: map[string]Removed{}}
	usage, err := s.usage(ctx)
	if err == nil {
		_, err = s.level(ctx, usage, bytes, logBytesOf)
	}
	if err != nil {
		return err
	}
	return w.vacuum(ctx)
}

func logBytesOf(u Usage) int64 { return u.LogBytes }

type shrinker struct {
	*Writer
	removed map[string]Removed
}

// usage first measures what an earlier release stored. Otherwise the namespaces with newer records would pay for it.
func (s shrinker) usage(ctx context.Context) (usage []Usage, err error) {
	if err := s.catchUpAll(ctx); err != nil {
		return nil, err
	}
	err = s.Update(ctx, func(t *Tx) (err error) {
		usage, err = rowReader(t.rows).usage()
		return err
	})
	return usage, err
}

// level cuts all namespaces down to the highest size that frees the given bytes. A namespace below that size loses nothing.
func (s shrinker) level(ctx context.Context, usage []Usage, bytes int64, sizeOf func(Usage) int64) (freed int64, err error) {
	var largest int64
	for _, u := range usage {
		largest = max(largest, sizeOf(u))
	}
	level := largest - int64(sort.Search(int(largest), func(cut int) bool {
		var above int64
		for _, u := range usage {
			above += max(0, sizeOf(u)-(largest-int64(cut)))
		}
		return above >= bytes
	}))
	for _, u := range usage {
		for excess := sizeOf(u) - level; excess > 0; {
			var n int64
			removed := s.removed[u.Namespace]
			err := s.Update(ctx, func(t *Tx) (err error) {
				if n, err = t.removeLogs(u.Namespace, excess, &removed); err == nil && n == 0 && sizeOf(u) > u.LogBytes {
					n, err = t.removeRuns(u.Namespace, excess, &removed)
				}
				return err
			})
			if err != nil {
				return freed, err
			}
			if n == 0 {
				break
			}
			s.removed[u.Namespace], freed, excess = removed, freed+n, excess-n
		}
	}
	return freed, nil
}

// candidate is a run or pod that can be removed.
type candidate struct {
	uid         types.UID
	bytes, time int64
}

// pick returns the first rows of a query, with the columns of a candidate, that add up to the given bytes.
func (t *Tx) pick(bytes int64, query string, args ...any) (picked []candidate, sum int64, err error) {
	var c candidate
	err = t.rows(query+limitClause(deleteBatch), args, []any{&c.uid, &c.bytes, &c.time}, func() error {
		if sum < bytes {
			picked, sum = append(picked, c), sum+c.bytes
		}
		return nil
	})
	return picked, sum, err
}

func (t *Tx) execForEach(rows []candidate, statements ...string) error {
	for _, row := range rows {
		for _, statement := range statements {
			if _, err := t.exec(statement, row.uid); err != nil {
				return err
			}
		}
	}
	return nil
}

func (t *Tx) removeLogs(namespace string, bytes int64, removed *Removed) (freed int64, err error) {
	pods, freed, err := t.pick(bytes, "SELECT uid, log_bytes, 0 FROM pods WHERE namespace = $1 AND log_bytes > 0 ORDER BY "+logRank, namespace)
	if err != nil {
		return 0, err
	}
	removed.Logs += len(pods)
	return freed, t.execForEach(pods, "DELETE FROM logs WHERE pod_uid = $1", "UPDATE pods SET logs_pruned = 1 WHERE uid = $1")
}

// removeRuns removes the oldest runs of a namespace, or else older pods without a run. A pod that names a run of another namespace as
// its owner counts as such a pod, or it could never be removed.
func (t *Tx) removeRuns(namespace string, bytes int64, removed *Removed) (freed int64, err error) {
	// A run takes at least objectOverhead, which limits how many can be needed.
	limit := limitClause(int(min(deleteBatch, bytes/objectOverhead+1)))
	oldestOfBucket := fmt.Sprintf(t.store.Dialect.InSubquery, "SELECT id FROM runs WHERE bucket = b.id ORDER BY started, id"+limit)
	runs, freed, err := t.pick(bytes, `SELECT uid, bytes + coalesce(length(diagnosis), 0)
			+ (SELECT CAST(coalesce(sum(bytes), 0) AS BIGINT) FROM pods WHERE run_uid = runs.uid), finished
		FROM buckets AS b CROSS JOIN runs WHERE b.namespace = $1 AND runs.id `+oldestOfBucket+" ORDER BY started, runs.id", namespace)
	if err != nil {
		return 0, err
	}
	before := int64(math.MaxInt64)
	if len(runs) > 0 {
		before = runs[0].time
	}
	pods, podBytes, err := t.pick(bytes, `SELECT uid, bytes, finished FROM pods WHERE namespace = $1 AND finished < $2
		AND NOT EXISTS (SELECT 1 FROM runs WHERE runs.uid = run_uid AND runs.namespace = $1) ORDER BY finished`, namespace, before)
	if err != nil {
		return 0, err
	}
	if len(pods) > 0 {
		removed.Pods += len(pods)
		return podBytes, t.execForEach(pods, "DELETE FROM pods WHERE uid = $1")
	}
	removed.Runs += len(runs)
	return freed, t.execForEach(runs, "DELETE FROM runs WHERE uid = $1")
}
