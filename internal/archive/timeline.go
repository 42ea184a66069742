// SPDX-License-Identifier: Apache-2.0

package archive

import (
	"context"
	"time"
)

// Timeline returns one run for each interval in which matching runs started, the latest first. It prefers failed runs, then canceled
// ones. Intervals are aligned to the Unix epoch.
func (r *Reader) Timeline(ctx context.Context, f Filter, interval time.Duration) ([]Group, error) {
	from, args := f.from("runs_by_start")
	selection := `SELECT id, started AS start, count(*) AS members, 0 AS total,
		max(CASE outcome WHEN 'failed' THEN 2 WHEN 'canceled' THEN 1 ELSE 0 END)` + from + " GROUP BY started / ?"
	groups, _, err := r.page(ctx, selection, append(args, int64(interval/time.Second)), f)
	return groups, err
}
