// SPDX-License-Identifier: Apache-2.0

package archive

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"modernc.org/sqlite"
	sqlite3 "modernc.org/sqlite/lib"
)

// maxSQLiteReaders limits the memory of page caches.
const maxSQLiteReaders = 4

// SQLite returns the archive in a data directory.
func SQLite(dataDir string) *Store {
	path := databasePath(dataDir)
	return &Store{Name: path, DataDir: dataDir, Dialect: sqliteDialect, Open: func(_ context.Context, write bool) (*sql.DB, error) {
		if write {
			return createSQLite(path)
		}
		if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
			return nil, nil
		}
		db, err := openSQLite(path, "mode=ro&_pragma=cache_size(-16384)&_pragma=temp_store(memory)")
		if err == nil {
			db.SetMaxOpenConns(maxSQLiteReaders)
			db.SetMaxIdleConns(maxSQLiteReaders)
		}
		return db, err
	}}
}

// NewReader returns a reader of the archive in a data directory.
func NewReader(dataDir string) *Reader { return SQLite(dataDir).NewReader() }

// OpenWriter opens the archive of a data directory, creating or migrating it if necessary.
func OpenWriter(ctx context.Context, dataDir string) (*Writer, error) {
	return SQLite(dataDir).OpenWriter(ctx)
}

func createSQLite(path string) (*sql.DB, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nil, err
	}
	// SQLite would create a world-readable file, and gives its other files the same mode. An existing file must not be opened here:
	// closing it would release this process's locks.
	if file, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL, 0o600); err == nil {
		_ = file.Close() // empty
	}
	// A commit survives a crash of the process at once, and a power failure after Sync. A container may have no writable directory for
	// temporary files.
	return openSQLite(path, "_txlock=immediate&_pragma=synchronous(normal)&_pragma=journal_size_limit(8388608)&_pragma=temp_store(memory)")
}

func openSQLite(path, options string) (*sql.DB, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return nil, err
	}
	source := url.URL{Scheme: "file", Path: path, RawQuery: "_pragma=busy_timeout(2000)&" + options}
	return sql.Open("sqlite", source.String())
}

var sqliteDialect = &Dialect{
	Version: func(ctx context.Context, db *sql.DB) (version int, err error) {
		err = db.QueryRowContext(ctx, "PRAGMA user_version").Scan(&version)
		return version, err
	},
	Migration: func(version int) string {
		return fmt.Sprintf("%s; PRAGMA user_version = %d", sqliteMigrations[version], version+1)
	},
	Additions: sqliteAdditions,
	HasTable:  "SELECT count(*) FROM sqlite_schema WHERE name = $1",
	Classify: func(err error) error {
		var code int
		if e, ok := errors.AsType[*sqlite.Error](err); ok {
			code = e.Code()
		}
		switch primary := code & 0xff; {
		case primary == sqlite3.SQLITE_CORRUPT, primary == sqlite3.SQLITE_NOTADB:
			return ErrDamaged
		case primary == sqlite3.SQLITE_FULL, code == sqlite3.SQLITE_IOERR_SHMSIZE, errors.Is(err, syscall.ENOSPC):
			return ErrFull
		case code == sqlite3.SQLITE_CONSTRAINT_TRIGGER: // the schema's triggers reject no data, so the record is not at fault
			return nil
		case primary == sqlite3.SQLITE_CONSTRAINT, primary == sqlite3.SQLITE_TOOBIG, primary == sqlite3.SQLITE_MISMATCH:
			return ErrRejected
		}
		return nil
	},
	DamageAdvice: `to start a new archive, stop Drover and move "archive" out of the data directory`,

	IndexHint:  " INDEXED BY %s",
	InSubquery: "IN (%s)",
	InList:     "IN (%s)",
	Contains:   "instr",
	NameSearch: func(trigrams []string, prefix bool) string {
		match := `"` + strings.Join(trigrams, `" "`) + `"`
		if prefix {
			match += "*"
		}
		return "SELECT rowid FROM run_names WHERE run_names MATCH '" + match + "'"
	},
	LabelSearch: func(terms []LabelTerm) string {
		var required, excluded []string
		for _, term := range terms {
			if anyOf := `("` + strings.Join(term.Words, `" OR "`) + `")`; term.Negated {
				excluded = append(excluded, " NOT "+anyOf)
			} else {
				required = append(required, anyOf)
			}
		}
		match := "(" + cmp.Or(strings.Join(required, " AND "), `"="`) + ")" + strings.Join(excluded, "")
		return "SELECT rowid FROM run_labels WHERE run_labels MATCH '" + match + "'"
	},
	Size: "SELECT (page_count - freelist_count) * page_size FROM pragma_page_count, pragma_freelist_count, pragma_page_size",
}

// Sync writes the committed transactions through to the disk.
func (w *Writer) Sync(ctx context.Context) error {
	if w.store.Dialect != sqliteDialect {
		return nil
	}
	_, err := w.db.ExecContext(ctx, "PRAGMA wal_checkpoint(passive)")
	return w.store.classify(err)
}

// vacuum returns free pages to the file system, in steps that need little room in the write-ahead log.
func (w *Writer) vacuum(ctx context.Context) error {
	if w.store.Dialect != sqliteDialect {
		return nil
	}
	for previous := int64(0); ; {
		free, err := w.number(ctx, "PRAGMA freelist_count")
		if err != nil || free == 0 || free == previous {
			return err
		}
		previous = free
		if err := eachRow(ctx, w.db, "PRAGMA incremental_vacuum(1024)", nil, nil, nil); err != nil { // it frees one page per row
			return w.store.classify(err)
		}
		if err := w.Sync(ctx); err != nil {
			return err
		}
	}
}

// Snapshot writes a consistent copy of the database in Dir(dataDir) into destDir, even while the cluster runs. Without an archive it
// writes nothing.
func Snapshot(ctx context.Context, dataDir, destDir string) (err error) {
	r := NewReader(dataDir)
	defer func() { err = errors.Join(err, r.Close()) }()
	db, version, err := r.open(ctx)
	if version == 0 {
		return err
	}
	if err := os.MkdirAll(destDir, 0o700); err != nil {
		return err
	}
	if _, err := db.ExecContext(ctx, "VACUUM INTO ?", filepath.Join(destDir, filepath.Base(databasePath(dataDir)))); err != nil {
		return fmt.Errorf("copying the run archive: %w", r.store.classify(err))
	}
	return nil
}
