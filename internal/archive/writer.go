// SPDX-License-Identifier: Apache-2.0

package archive

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// Writer changes an archive. It is safe for concurrent use; transactions run one at a time.
type Writer struct {
	store    *Store
	db       *sql.DB
	prepared map[string]*sql.Stmt
	guest    bool

	turn chan struct{} // holds a value during a transaction, and guards the fields below
	// lastCommit is the random value that the last transaction stored, and doubtful that of a later one whose commit returned an error.
	lastCommit, doubtful string
	rewound              bool
}

// OpenWriter opens the archive for its recorder, creating or migrating it if necessary. A database server admits one such Writer. For
// the others, OpenWriter and any later call return ErrLocked.
func (s *Store) OpenWriter(ctx context.Context) (*Writer, error) { return s.openWriter(ctx, false) }

// OpenGuest is OpenWriter for a process that has records to add while another may be the recorder. A guest's view of the cluster is
// outdated, so its transactions change no stored run, mark no run as deleted, and store no position or gap.
func (s *Store) OpenGuest(ctx context.Context) (*Writer, error) { return s.openWriter(ctx, true) }

func (s *Store) openWriter(ctx context.Context, guest bool) (_ *Writer, err error) {
	w := &Writer{store: s, prepared: map[string]*sql.Stmt{}, guest: guest, turn: make(chan struct{}, 1)}
	if guest && s.OpenUnelected != nil {
		w.db = s.OpenUnelected()
	} else {
		w.db, err = s.Open(ctx, true)
	}
	if err == nil {
		w.db.SetMaxOpenConns(1)
		if err = w.initialize(ctx); err == nil {
			return w, nil
		}
		_ = w.db.Close() // the first error is the cause
	}
	return nil, fmt.Errorf("opening the run archive %s: %w", s.Name, s.classify(err))
}

func (w *Writer) initialize(ctx context.Context) error {
	version, err := w.store.version(ctx, w.db)
	isSQLite := w.store.Dialect == sqliteDialect
	if err == nil && isSQLite {
		_, err = w.db.ExecContext(ctx, "PRAGMA auto_vacuum = incremental; PRAGMA journal_mode = wal")
	}
	if err == nil {
		err = w.migrate(ctx, version)
	}
	for _, query := range []string{
		findRun, insertRun, updateRun, putPod, putObject, putChunk, namespaceAt, findBucket, measureRun, measurePod,
	} {
		if err == nil && isSQLite { // pgx caches statements itself
			w.prepared[query], err = w.db.PrepareContext(ctx, query)
		}
	}
	if err != nil || w.guest {
		return err
	}
	return w.Update(ctx, func(tx *Tx) error {
		_, err := tx.exec("UPDATE recording SET since = $1 WHERE since = 0", time.Now().Unix())
		return err
	})
}

// migrate applies the missing versions and additions in one transaction. If two processes try that at once, one of them fails.
func (w *Writer) migrate(ctx context.Context, version int) error {
	applied, err := w.store.additions(ctx, w.db)
	if err != nil {
		return err
	}
	var statements []string
	for ; version < schemaVersion; version++ {
		statements = append(statements, w.store.Dialect.Migration(version))
	}
	for ; applied < len(w.store.Dialect.Additions); applied++ {
		statements = append(statements, fmt.Sprintf("%s; UPDATE additions SET applied = %d", w.store.Dialect.Additions[applied], applied+1))
	}
	if len(statements) == 0 {
		return nil
	}
	tx, err := w.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // does nothing after Commit
	for _, statement := range statements {
		if _, err := tx.ExecContext(ctx, statement); err != nil {
			return err
		}
	}
	return tx.Commit()
}

// Close closes the database.
func (w *Writer) Close() error { return w.db.Close() }

// Revision returns the value of the last SetRevision, or 0.
func (w *Writer) Revision(ctx context.Context) (int64, error) {
	return w.number(ctx, "SELECT revision FROM checkpoint")
}

func (w *Writer) number(ctx context.Context, query string) (n int64, err error) {
	err = eachRow(ctx, w.db, query, nil, []any{&n}, nil)
	return n, w.store.classify(err)
}

// Update runs change in a transaction, which it commits unless change fails.
func (w *Writer) Update(ctx context.Context, change func(*Tx) error) (err error) {
	select {
	case w.turn <- struct{}{}:
		defer func() { <-w.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { err = w.store.classify(err) }()
	tx, err := w.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // does nothing after Commit
	t := &Tx{
		ctx: ctx, tx: tx, prepared: w.prepared, store: w.store, guest: w.guest,
		buckets: map[bucketKey]int64{}, undiagnosed: map[types.UID]bool{}, positions: map[Watch]Position{},
	}
	if err := w.checkHistory(t); err != nil {
		return err
	}
	if err := change(t); err != nil {
		return err
	}
	if err := t.flush(); err != nil {
		return err
	}
	if w.guest || !w.store.Dialect.Replicated || !t.changed && w.lastCommit != "" {
		return tx.Commit()
	}
	w.doubtful = rand.Text()
	if _, err = t.exec("UPDATE recording SET last_commit = $1", w.doubtful); err == nil {
		err = tx.Commit()
	}
	if err == nil {
		w.lastCommit = w.doubtful
	}
	return err
}

// checkHistory returns ErrRewound unless the database has this Writer's last commit. A counter would not do: another recorder could
// bring a lagging copy up to the same number. The row lock also makes the transactions of the recorder and of guests take turns.
func (w *Writer) checkHistory(t *Tx) error {
	if !w.store.Dialect.Replicated {
		return nil
	}
	var stored string
	if _, err := t.row("SELECT last_commit FROM recording FOR UPDATE", nil, &stored); err != nil || w.lastCommit == "" {
		return err
	}
	if w.rewound = w.rewound || stored != w.lastCommit && stored != w.doubtful; w.rewound {
		return ErrRewound
	}
	w.lastCommit = stored
	return nil
}

// Verify returns the error with which a transaction would fail at its start, such as ErrLocked or ErrRewound.
func (w *Writer) Verify(ctx context.Context) error {
	if !w.store.Dialect.Replicated {
		return nil
	}
	return w.Update(ctx, func(*Tx) error { return nil })
}

// Tx is a write transaction. Every write is idempotent.
type Tx struct {
	ctx      context.Context // of Update, which the transaction does not outlive
	tx       *sql.Tx
	prepared map[string]*sql.Stmt
	store    *Store
	guest    bool // see Store.OpenGuest
	buckets  map[bucketKey]int64
	changed  bool          // a statement has changed a row
	subject  metav1.Object // of the current write; see Writer.UpdateEach

	// These are written once, before the commit.
	undiagnosed map[types.UID]bool
	positions   map[Watch]Position
	revision    *int64
}

// SetRevision records up to which revision of a standalone cluster's store the archive is complete.
func (t *Tx) SetRevision(revision int64) { t.revision = &revision }

func (t *Tx) flush() error {
	for run := range t.undiagnosed {
		if err := t.storeDiagnosis(run); err != nil {
			return err
		}
	}
	if t.guest {
		return nil
	}
	for watch, position := range t.positions {
		if err := t.storePosition(watch, position); err != nil {
			return err
		}
	}
	if t.revision == nil {
		return nil
	}
	_, err := t.exec("UPDATE checkpoint SET revision = $1", *t.revision)
	return err
}

// exec returns the number of rows that the statement changed.
func (t *Tx) exec(query string, args ...any) (_ int64, err error) {
	var result sql.Result
	if statement := t.prepared[query]; statement != nil {
		result, err = t.tx.Stmt(statement).ExecContext(t.ctx, portable(args)...)
	} else {
		result, err = t.tx.ExecContext(t.ctx, query, portable(args)...)
	}
	if err != nil {
		return 0, err
	}
	rows, err := result.RowsAffected()
	t.changed = t.changed || rows > 0
	return rows, err
}

// row scans the first row of a query into dest, and reports whether there is one.
func (t *Tx) row(query string, args []any, dest ...any) (found bool, err error) {
	if statement := t.prepared[query]; statement != nil {
		err = t.tx.Stmt(statement).QueryRowContext(t.ctx, portable(args)...).Scan(dest...)
	} else {
		err = t.tx.QueryRowContext(t.ctx, query, portable(args)...).Scan(dest...)
	}
	if errors.Is(err, sql.ErrNoRows) {
		return false, nil
	}
	return err == nil, err
}

func (t *Tx) rows(query string, args, dest []any, visit func() error) error {
	return eachRow(t.ctx, t.tx, query, args, dest, visit)
}
