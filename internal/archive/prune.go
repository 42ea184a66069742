// SPDX-License-Identifier: Apache-2.0

package archive

import (
	"context"
	"time"
)

const (
	// These limit the rows that one transaction deletes: it delays recording, and it should not overshoot the size cap.
	expireBatch = 500
	shrinkBatch = 20
	// vacuumStep returns free pages to the file system in steps that need little room in the write-ahead log.
	vacuumStep = "PRAGMA incremental_vacuum(1024)"

	withoutRun = "NOT EXISTS (SELECT 1 FROM runs WHERE runs.uid = run_uid)"
)

// Size returns the bytes in use, without the write-ahead log.
func (w *Writer) Size(ctx context.Context) (bytes int64, err error) {
	err = w.db.QueryRowContext(ctx, "SELECT (page_count - freelist_count) * page_size FROM pragma_page_count, pragma_freelist_count, pragma_page_size").Scan(&bytes)
	return bytes, err
}

// LogSize returns the compressed size of all logs.
func (w *Writer) LogSize(ctx context.Context) (bytes int64, err error) {
	err = w.db.QueryRowContext(ctx, "SELECT coalesce(sum(size), 0) FROM logs").Scan(&bytes)
	return bytes, err
}

// Expire removes the runs that finished before cutoff, with their pods and logs, and equally old pods of active runs.
func (w *Writer) Expire(ctx context.Context, cutoff time.Time) error {
	for {
		if deleted, err := w.deleteOldest(ctx, cutoff.Unix(), expireBatch); err != nil {
			return err
		} else if deleted == 0 {
			return w.vacuum(ctx)
		}
	}
}

// Shrink reduces the archive to maxBytes. It removes logs while they take more than half of that, then the oldest runs.
func (w *Writer) Shrink(ctx context.Context, maxBytes int64) error {
	size, err := w.Size(ctx)
	if err != nil || size <= maxBytes {
		return err
	}
	logSize, err := w.LogSize(ctx)
	if err != nil {
		return err
	}
	if err := w.PruneLogs(ctx, min(size-maxBytes, logSize-maxBytes/2)); err != nil {
		return err
	}
	for {
		if size, err = w.Size(ctx); err != nil {
			return err
		}
		var oldest *int64
		err := w.db.QueryRowContext(ctx, `SELECT min(finished) FROM (SELECT min(finished) AS finished FROM runs UNION ALL
			SELECT min(finished) FROM pods WHERE finished <= coalesce((SELECT min(finished) FROM runs), 1 << 62) AND `+withoutRun+")").Scan(&oldest)
		if err != nil {
			return err
		}
		if size <= maxBytes || oldest == nil {
			return w.vacuum(ctx)
		}
		if _, err := w.deleteOldest(ctx, *oldest+1, shrinkBatch); err != nil {
			return err
		}
	}
}

func (w *Writer) deleteOldest(ctx context.Context, before int64, limit int) (deleted int64, err error) {
	err = w.Update(ctx, func(tx *Tx) error {
		runs, err := tx.exec("DELETE FROM runs WHERE id IN (SELECT id FROM runs WHERE finished < ? ORDER BY finished LIMIT ?)", before, limit)
		if err != nil {
			return err
		}
		pods, err := tx.exec("DELETE FROM pods WHERE rowid IN (SELECT rowid FROM pods WHERE finished < ? AND "+withoutRun+" LIMIT ?)", before, limit)
		deleted = runs + pods
		return err
	})
	return deleted, err
}

// PruneLogs removes the oldest pods' logs until it has freed the given bytes or none are left. Runs and pods stay.
func (w *Writer) PruneLogs(ctx context.Context, bytes int64) error {
	for bytes > 0 {
		err := w.Update(ctx, func(tx *Tx) error {
			var pod *string
			var size int64
			err := tx.tx.QueryRow(`SELECT pod_uid, coalesce(sum(size), 0) FROM logs
				WHERE pod_uid = (SELECT pod_uid FROM logs ORDER BY rank LIMIT 1)`).Scan(&pod, &size)
			if err != nil || pod == nil {
				bytes = 0
				return err
			}
			bytes -= size
			_, err = tx.exec("DELETE FROM logs WHERE pod_uid = ?1; UPDATE pods SET logs_pruned = 1 WHERE uid = ?1", pod)
			return err
		})
		if err != nil {
			return err
		}
	}
	return w.vacuum(ctx)
}

func (w *Writer) vacuum(ctx context.Context) error {
	for previous := int64(0); ; {
		var free int64
		if err := w.db.QueryRowContext(ctx, "PRAGMA freelist_count").Scan(&free); err != nil || free == 0 || free == previous {
			return err
		}
		previous = free
		if err := eachRow(ctx, w.db, vacuumStep, nil, nil, nil); err != nil { // it frees one page per row
			return err
		}
		if err := w.Sync(ctx); err != nil {
			return err
		}
	}
}
