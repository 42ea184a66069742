// SPDX-License-Identifier: Apache-2.0

package archive

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/flow"
)

// Reader queries an archive. One that does not exist yet reads as empty. A Reader is safe for concurrent use.
type Reader struct {
	dataDir string

	mu sync.Mutex
	db *sql.DB
}

// NewReader returns a reader of the archive in a data directory. It opens the database on first use.
func NewReader(dataDir string) *Reader { return &Reader{dataDir: dataDir} }

// Close closes the database.
func (r *Reader) Close() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.db == nil {
		return nil
	}
	return r.db.Close()
}

// open returns nil if there is no archive.
func (r *Reader) open(ctx context.Context) (*sql.DB, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.db != nil {
		return r.db, nil
	}
	if _, err := os.Stat(databasePath(r.dataDir)); errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	db, version, err := openDatabase(ctx, databasePath(r.dataDir), "mode=ro&_pragma=cache_size(-32768)")
	if err != nil {
		return nil, err
	}
	if version == 0 { // it is being created
		return nil, db.Close()
	}
	r.db = db
	return db, nil
}

func (r *Reader) eachRow(ctx context.Context, query string, args, dest []any, visit func() error) error {
	db, err := r.open(ctx)
	if db == nil {
		return err
	}
	if err := eachRow(ctx, db, query, args, dest, visit); err != nil {
		return fmt.Errorf("reading the run archive: %w", adviseIfDamaged(err))
	}
	return nil
}

// Object returns the sanitized *batchv1.Job, *batch.Job or *flow.JobFlow of a run, or ErrNotFound.
func (r *Reader) Object(ctx context.Context, run types.UID) (runtime.Object, error) {
	var kind string
	var data []byte
	err := r.eachRow(ctx, "SELECT kind, data FROM runs JOIN objects USING (uid) WHERE uid = ?", []any{run}, []any{&kind, &data}, nil)
	obj := map[string]runtime.Object{"job": &batchv1.Job{}, "vcjob": &batch.Job{}, "jobflow": &flow.JobFlow{}}[kind]
	if err != nil || obj == nil {
		return nil, cmp.Or(err, ErrNotFound)
	}
	return obj, decodeObject(data, obj)
}

// Pods returns up to limit sanitized pods of a run (0: all), failed ones first and then the newest. The run may still be
// active, and the pods may still exist.
func (r *Reader) Pods(ctx context.Context, run types.UID, limit int) ([]*corev1.Pod, error) {
	const query = "SELECT data FROM pods JOIN objects USING (uid) WHERE run_uid = ? ORDER BY severity DESC, finished DESC LIMIT ?"
	var pods []*corev1.Pod
	var data []byte
	err := r.eachRow(ctx, query, []any{run, cmp.Or(limit, -1)}, []any{&data}, func() error {
		pods = append(pods, &corev1.Pod{})
		return decodeObject(data, pods[len(pods)-1])
	})
	return pods, err
}

// Snapshot writes a consistent copy of what Dir(dataDir) holds into destDir, even while the cluster runs. Without an
// archive it writes nothing.
func Snapshot(ctx context.Context, dataDir, destDir string) (err error) {
	r := NewReader(dataDir)
	db, err := r.open(ctx)
	if db == nil {
		return err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	if err := os.MkdirAll(destDir, 0o700); err != nil {
		return err
	}
	if _, err := db.ExecContext(ctx, "VACUUM INTO ?", filepath.Join(destDir, filepath.Base(databasePath(dataDir)))); err != nil {
		return fmt.Errorf("copying the run archive: %w", adviseIfDamaged(err))
	}
	return nil
}
