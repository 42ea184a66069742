// SPDX-License-Identifier: Apache-2.0

package archive

import (
	"context"
	"fmt"

	"k8s.io/apimachinery/pkg/types"
)

const catchUpBatch = 250

// outline is what the columns of a run or pod need from its object. It can be decoded where the whole object cannot.
type outline struct {
	Metadata struct {
		Namespace string
		Labels    map[string]string
	}
	Status struct{ InitContainerStatuses, ContainerStatuses []struct{} }
}

func (o *outline) containers() int {
	return len(o.Status.InitContainerStatuses) + len(o.Status.ContainerStatuses)
}

// CatchUp measures and indexes some of the runs and pods that an earlier release stored, and reports whether there may be more.
func (w *Writer) CatchUp(ctx context.Context) (more bool, err error) {
	err = w.Update(ctx, func(t *Tx) error {
		runs, err := t.rowsBehind("message", "runs WHERE labels IS NULL ORDER BY id DESC")
		for _, r := range runs {
			if labels := labelText(r.Metadata.Labels); err == nil {
				_, err = t.exec(measureRun, r.uid, labels, runBytes(r.data, labels, r.message))
			}
		}
		if more = len(runs) > 0; more || err != nil {
			return err
		}
		pods, err := t.rowsBehind("''", "pods WHERE namespace IS NULL")
		for _, p := range pods {
			if err == nil {
				_, err = t.exec(measurePod, p.uid, p.Metadata.Namespace, podBytes(p.data, p.containers()), logOverhead)
			}
		}
		more = len(pods) > 0
		return err
	})
	return more, err
}

const (
	measureRun = "UPDATE runs SET labels = $2, bytes = $3 WHERE uid = $1"
	measurePod = `UPDATE pods SET namespace = $2, bytes = $3,
		log_bytes = (SELECT coalesce(sum(size + $4), 0) FROM logs WHERE pod_uid = $1 AND size > 0) WHERE uid = $1`
)

type rowBehind struct {
	outline
	uid     types.UID
	message string
	data    []byte
}

func (t *Tx) rowsBehind(message, from string) (rows []rowBehind, err error) {
	query := fmt.Sprintf("SELECT uid, message, (SELECT data FROM objects WHERE objects.uid = behind.uid) "+
		"FROM (SELECT uid, %s AS message FROM %s LIMIT %d) AS behind", message, from, catchUpBatch)
	var row rowBehind
	err = t.rows(query, nil, []any{&row.uid, &row.message, &row.data}, func() error {
		row.outline = outline{}
		_ = decodeObject(row.data, &row.outline) // a damaged object must not hold up the others
		rows = append(rows, row)
		return nil
	})
	return rows, err
}

func (w *Writer) catchUpAll(ctx context.Context) (err error) {
	for more := true; more && err == nil; {
		more, err = w.CatchUp(ctx)
	}
	return err
}
