// SPDX-License-Identifier: Apache-2.0

package archive

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"

	"modernc.org/sqlite"
	sqlite3 "modernc.org/sqlite/lib"
)

// migrations[n] takes the schema from version n to n+1. Append to the list; never edit a released entry.
//
// Times are Unix seconds. Objects are compressed JSON and have their own table, which keeps scans of the others fast.
var migrations = []string{`
CREATE TABLE checkpoint (revision INTEGER NOT NULL);
INSERT INTO checkpoint VALUES (0);

CREATE TABLE objects (uid TEXT PRIMARY KEY, data BLOB NOT NULL);

CREATE TABLE runs (
	id INTEGER PRIMARY KEY, uid TEXT NOT NULL UNIQUE,
	kind TEXT NOT NULL, namespace TEXT NOT NULL, name TEXT NOT NULL, owner_kind TEXT NOT NULL, owner_name TEXT NOT NULL,
	series TEXT NOT NULL, -- the same for all runs of one owner or, without an owner, of one name
	outcome TEXT NOT NULL, reason TEXT NOT NULL, message TEXT NOT NULL, progress TEXT NOT NULL,
	created INTEGER NOT NULL, started INTEGER NOT NULL, finished INTEGER NOT NULL, deleted INTEGER NOT NULL
);
CREATE INDEX runs_by_start ON runs (started, id, finished, deleted, outcome, namespace, name);
CREATE INDEX runs_by_outcome ON runs (outcome, finished, deleted, namespace, name);
CREATE INDEX runs_by_series ON runs (series, started, id, finished, deleted, outcome, namespace);
CREATE INDEX runs_by_name ON runs (name, started);
CREATE INDEX runs_by_finish ON runs (finished);

CREATE TABLE pods (
	uid TEXT PRIMARY KEY, run_uid TEXT NOT NULL, finished INTEGER NOT NULL, terminal INTEGER NOT NULL,
	severity INTEGER NOT NULL, attempts INTEGER NOT NULL, exit_code INTEGER,
	logs_pruned INTEGER NOT NULL DEFAULT 0
);
CREATE INDEX pods_by_run ON pods (run_uid, severity, finished, attempts);
CREATE INDEX pods_by_finish ON pods (finished);

CREATE TABLE logs (
	pod_uid TEXT NOT NULL, container TEXT NOT NULL, attempt INTEGER NOT NULL, chunk INTEGER NOT NULL,
	rank INTEGER NOT NULL, -- lowest is pruned first
	size INTEGER NOT NULL, data BLOB NOT NULL,
	PRIMARY KEY (pod_uid, container, attempt, chunk)
);
CREATE INDEX logs_by_rank ON logs (rank, size);

CREATE TRIGGER delete_run AFTER DELETE ON runs BEGIN
	DELETE FROM objects WHERE uid = old.uid;
	DELETE FROM pods WHERE run_uid = old.uid;
END;
CREATE TRIGGER delete_pod AFTER DELETE ON pods BEGIN
	DELETE FROM objects WHERE uid = old.uid;
	DELETE FROM logs WHERE pod_uid = old.uid;
END;
`}

// openDatabase returns a database and the version of its schema. It rejects a version that it does not know.
func openDatabase(ctx context.Context, path, options string) (db *sql.DB, version int, err error) {
	if path, err = filepath.Abs(path); err != nil {
		return nil, 0, err
	}
	source := url.URL{Scheme: "file", Path: path, RawQuery: "_pragma=busy_timeout(2000)&" + options}
	if db, err = sql.Open("sqlite", source.String()); err != nil {
		return nil, 0, err
	}
	if err = db.QueryRowContext(ctx, "PRAGMA user_version").Scan(&version); err == nil && version > len(migrations) {
		err = fmt.Errorf("its schema has version %d, and this version of Drover supports up to %d; upgrade Drover", version, len(migrations))
	}
	if err != nil {
		_ = db.Close() // nothing was written
		return nil, 0, fmt.Errorf("opening the run archive %s: %w", path, adviseIfDamaged(err))
	}
	return db, version, nil
}

// adviseIfDamaged adds the fix to an error that means a damaged database, and returns other errors unchanged.
func adviseIfDamaged(err error) error {
	if e, ok := errors.AsType[*sqlite.Error](err); ok {
		if primary := e.Code() & 0xff; primary == sqlite3.SQLITE_CORRUPT || primary == sqlite3.SQLITE_NOTADB {
			return fmt.Errorf(`%w; to start a new archive, stop the cluster and move "archive" out of the data directory`, err)
		}
	}
	return err
}

// querier is a database or a transaction.
type querier interface {
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
}

// eachRow scans every row of a query into dest and then calls visit, which may be nil.
func eachRow(ctx context.Context, db querier, query string, args, dest []any, visit func() error) error {
	rows, err := db.QueryContext(ctx, query, args...)
	if err != nil {
		return err
	}
	defer func() { _ = rows.Close() }() // Err reports the same
	for rows.Next() {
		if err = rows.Scan(dest...); err == nil && visit != nil {
			err = visit()
		}
		if err != nil {
			return err
		}
	}
	return rows.Err()
}
