// SPDX-License-Identifier: Apache-2.0

package archive

import (
	"cmp"
	"context"
	"fmt"
)

// These estimate what a row takes besides its data, including its index entries. The triggers on logs have the same number.
const (
	objectOverhead = 900
	logOverhead    = 300
)

// Usage is a namespace's share of the archive. The sizes are estimates of the live rows.
type Usage struct {
	Namespace string `json:"namespace"`
	Runs      int64  `json:"runs"`
	RunBytes  int64  `json:"runBytes"` // of runs and pods
	LogBytes  int64  `json:"logBytes"`
}

// Usage returns the usage of each namespace, the largest first. It ignores the scope of a view. The error is ErrUnsupported while the
// archive has records that Writer.CatchUp has not measured.
func (r *Reader) Usage(ctx context.Context) ([]Usage, error) {
	if _, version, err := r.open(ctx); version == 0 {
		return nil, cmp.Or(err, fmt.Errorf("%s holds no run archive", r.store.Name))
	}
	if err := r.requireCaughtUp(ctx, "SELECT 1 FROM pods WHERE namespace IS NULL UNION ALL "+runsBehind); err != nil {
		return nil, err
	}
	return r.rows(ctx).usage()
}

func (read rowReader) usage() (all []Usage, err error) {
	const query = `SELECT namespace, run_bytes, log_bytes,
		(SELECT CAST(coalesce(sum(runs), 0) AS BIGINT) FROM buckets WHERE buckets.namespace = u.namespace)
		FROM namespace_usage AS u WHERE run_bytes + log_bytes > 0 ORDER BY run_bytes + log_bytes DESC, namespace`
	var u Usage
	err = read(query, nil, []any{&u.Namespace, &u.RunBytes, &u.LogBytes, &u.Runs}, func() error {
		all = append(all, u)
		return nil
	})
	return all, err
}

const runsBehind = "SELECT 1 FROM runs WHERE labels IS NULL"

// requireCaughtUp returns ErrUnsupported if the schema lacks its additions, or a query finds a row.
func (p *pool) requireCaughtUp(ctx context.Context, rowsBehind string) error {
	extended, err := p.hasAdditions(ctx)
	behind := !extended
	if extended {
		err = p.eachRow(ctx, rowsBehind+" LIMIT 1", nil, []any{&behind}, nil)
	}
	if err == nil && behind {
		return fmt.Errorf("%w: a recorder of this version must first finish indexing the existing runs", ErrUnsupported)
	}
	return err
}

// runBytes counts the labels twice, because they have an index of their own.
func runBytes(data []byte, labels, message string) int {
	return objectOverhead + len(data) + 2*len(labels) + len(message)
}

// podBytes includes a row in the table logs for each container, because a log that is empty or was not kept has one too.
func podBytes(data []byte, containers int) int {
	return objectOverhead + len(data) + containers*logOverhead
}
