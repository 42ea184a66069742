// SPDX-License-Identifier: Apache-2.0

package archive

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/flow"
)

// Reader queries an archive. One that does not exist yet reads as empty. A Reader is safe for concurrent use.
type Reader struct {
	*pool
	scopes []scope // a run must be in all of them
	isView bool
}

// pool is the connection that a Reader shares with its views.
type pool struct {
	store     *Store
	scanLimit int

	mu      sync.Mutex
	db      *sql.DB
	current bool // the schema has been seen at schemaVersion

	extended atomic.Bool // it has been seen with all additions
}

// NewReader returns a reader that connects on first use.
func (s *Store) NewReader() *Reader {
	return &Reader{pool: &pool{store: s, scanLimit: defaultScanLimit}}
}

// Close closes the database, unless r is a view.
func (r *Reader) Close() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.db == nil || r.isView {
		return nil
	}
	return r.db.Close()
}

// open returns version 0 if there is no archive yet, and on errors.
func (p *pool) open(ctx context.Context) (db *sql.DB, version int, err error) {
	p.mu.Lock()
	if p.db == nil {
		p.db, err = p.store.Open(ctx, false)
	}
	db, current := p.db, p.current
	p.mu.Unlock()
	if current {
		return db, schemaVersion, nil
	}
	if db != nil {
		version, err = p.store.version(ctx, db) // a writer can migrate it at any time
	}
	if err != nil {
		return nil, 0, fmt.Errorf("opening the run archive %s: %w", p.store.Name, p.store.classify(err))
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.current = version == schemaVersion
	return db, version, nil
}

// hasAdditions reports false until a recorder of this release has opened the archive.
func (p *pool) hasAdditions(ctx context.Context) (bool, error) {
	if p.extended.Load() {
		return true, nil
	}
	db, version, err := p.open(ctx)
	if version < schemaVersion {
		return false, err
	}
	applied, err := p.store.additions(ctx, db)
	if err != nil {
		return false, fmt.Errorf("reading the run archive: %w", p.store.classify(err))
	}
	p.extended.Store(applied >= len(p.store.Dialect.Additions))
	return p.extended.Load(), nil
}

// rowReader is eachRow for a Reader or a Tx.
type rowReader func(query string, args, dest []any, visit func() error) error

func (p *pool) eachRow(ctx context.Context, query string, args, dest []any, visit func() error) error {
	db, version, err := p.open(ctx)
	if version == 0 {
		return err
	}
	if err := eachRow(ctx, db, query, args, dest, visit); err != nil {
		return fmt.Errorf("reading the run archive: %w", p.store.classify(err))
	}
	return nil
}

func (p *pool) rows(ctx context.Context) rowReader {
	return func(query string, args, dest []any, visit func() error) error {
		return p.eachRow(ctx, query, args, dest, visit)
	}
}

// Object returns the sanitized *batchv1.Job, *batch.Job or *flow.JobFlow of a run, or ErrNotFound.
func (r *Reader) Object(ctx context.Context, run types.UID) (runtime.Object, error) {
	if r.isView {
		if n, _, err := r.Total(ctx, Filter{UID: run}); n == 0 {
			return nil, cmp.Or(err, ErrNotFound)
		}
	}
	return r.rows(ctx).object(run)
}

func (read rowReader) object(run types.UID) (runtime.Object, error) {
	var kind string
	var data []byte
	err := read("SELECT kind, data FROM runs JOIN objects USING (uid) WHERE uid = $1", []any{run}, []any{&kind, &data}, nil)
	obj := map[string]runtime.Object{"job": &batchv1.Job{}, "vcjob": &batch.Job{}, "jobflow": &flow.JobFlow{}}[kind]
	if err != nil || obj == nil {
		return nil, cmp.Or(err, ErrNotFound)
	}
	return obj, decodeObject(data, obj)
}

// Pods returns up to limit sanitized pods of a run (0: all), failed ones first and then the newest. The run may still be
// active, and the pods may still exist.
func (r *Reader) Pods(ctx context.Context, run types.UID, limit int) ([]*corev1.Pod, error) {
	pods, err := r.rows(ctx).pods(run, "severity DESC, finished DESC", limit)
	if err != nil || !r.isView {
		return pods, err
	}
	// A pod in any namespace can claim to belong to the run. The oldest pod of each namespace decides for that namespace.
	oldest := map[string]*corev1.Pod{}
	for _, pod := range pods {
		if o := oldest[pod.Namespace]; o == nil || pod.CreationTimestamp.Before(&o.CreationTimestamp) {
			oldest[pod.Namespace] = pod
		}
	}
	for namespace, pod := range oldest {
		if visible, err := r.showsPod(ctx, pod); err != nil {
			return nil, err
		} else if !visible {
			pods = slices.DeleteFunc(pods, func(p *corev1.Pod) bool { return p.Namespace == namespace })
		}
	}
	return pods, nil
}

func (read rowReader) pods(run types.UID, order string, limit int) (pods []*corev1.Pod, err error) {
	var data []byte
	query := "SELECT (SELECT data FROM objects WHERE objects.uid = pods.uid) FROM pods WHERE run_uid = $1 ORDER BY " + order + limitClause(limit)
	err = read(query, []any{run}, []any{&data}, func() error {
		pods = append(pods, &corev1.Pod{})
		return decodeObject(data, pods[len(pods)-1])
	})
	return pods, err
}

// Pod returns a sanitized pod, or ErrNotFound.
func (r *Reader) Pod(ctx context.Context, uid types.UID) (*corev1.Pod, error) {
	var data []byte
	err := r.eachRow(ctx, "SELECT data FROM pods JOIN objects USING (uid) WHERE uid = $1", []any{uid}, []any{&data}, nil)
	if data == nil {
		return nil, cmp.Or(err, ErrNotFound)
	}
	pod := &corev1.Pod{}
	if err := decodeObject(data, pod); err != nil {
		return nil, err
	}
	if visible, err := r.showsPod(ctx, pod); !visible {
		return nil, cmp.Or(err, ErrNotFound)
	}
	return pod, nil
}

// limitClause returns nothing for a limit of 0.
func limitClause(limit int) string {
	if limit <= 0 {
		return ""
	}
	return fmt.Sprint(" LIMIT ", limit)
}
