// SPDX-License-Identifier: Apache-2.0

// Package sessions is a table of expiring values that the replicas of drover-server share. Package auth keeps in it what a cookie cannot
// hold, already encrypted. The table is not part of the run archive: every replica writes to it, and losing it only signs users out.
//
// Start reading at Table.
package sessions

import (
	"context"
	"database/sql"
	"errors"
	"net/url"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"
	"k8s.io/utils/clock"
	_ "modernc.org/sqlite" // the driver
)

const (
	// statementTimeout is short, because a request waits, and most callers can continue without the table.
	statementTimeout = 5 * time.Second
	maxConnections   = 2

	createTable = "CREATE TABLE IF NOT EXISTS drover_sessions (id TEXT PRIMARY KEY, data TEXT NOT NULL, expires BIGINT NOT NULL)"
	insert      = "INSERT INTO drover_sessions VALUES ($1, $2, $3) ON CONFLICT (id) DO "
)

// Table implements auth.Store. It connects, and creates the table, on first use. It is safe for concurrent use.
type Table struct {
	db      *sql.DB
	clock   clock.PassiveClock
	created atomic.Bool
}

// SQLite returns the table in a file of its own in dataDir, so that it never waits for the archive's writer.
func SQLite(dataDir string, clock clock.PassiveClock) (*Table, error) {
	path, err := filepath.Abs(filepath.Join(dataDir, "sessions.db"))
	if err != nil {
		return nil, err
	}
	source := url.URL{Scheme: "file", Path: path, RawQuery: "_pragma=busy_timeout(5000)&_pragma=temp_store(memory)"}
	db, err := sql.Open("sqlite", source.String())
	if err != nil {
		return nil, err
	}
	db.SetMaxOpenConns(1)
	return &Table{db: db, clock: clock}, nil
}

// Postgres returns the table in the first schema of a connection's search_path.
func Postgres(databaseURL string, clock clock.PassiveClock) (*Table, error) {
	config, err := pgx.ParseConfig(databaseURL)
	if err != nil {
		return nil, errors.New("the database URL is invalid") // err can quote the password
	}
	config.ValidateConnect = pgconn.ValidateConnectTargetSessionAttrsReadWrite
	config.DefaultQueryExecMode = pgx.QueryExecModeExec
	db := stdlib.OpenDB(*config)
	db.SetMaxOpenConns(maxConnections)
	db.SetConnMaxLifetime(time.Minute) // finds the new primary after a failover
	return &Table{db: db, clock: clock}, nil
}

// Close closes the connections.
func (t *Table) Close() error { return t.db.Close() }

// Get returns "" if the key is missing or has expired.
func (t *Table) Get(ctx context.Context, key string) (value string, err error) {
	err = t.use(ctx, func(ctx context.Context) error {
		const query = "SELECT coalesce((SELECT data FROM drover_sessions WHERE id = $1 AND expires > $2), '')"
		return t.db.QueryRowContext(ctx, query, key, t.clock.Now().Unix()).Scan(&value)
	})
	return value, err
}

// Put stores a value.
func (t *Table) Put(ctx context.Context, key, value string, expiry time.Time) error {
	_, err := t.write(ctx, insert+"UPDATE SET data = excluded.data, expires = excluded.expires", key, value, expiry.Unix())
	return err
}

// Add stores a value unless the key has one, and reports whether it did.
func (t *Table) Add(ctx context.Context, key, value string, expiry time.Time) (bool, error) {
	return t.write(ctx, insert+"NOTHING", key, value, expiry.Unix())
}

// Delete removes a value.
func (t *Table) Delete(ctx context.Context, key string) error {
	_, err := t.write(ctx, "DELETE FROM drover_sessions WHERE id = $1", key)
	return err
}

// write removes the expired values first. Writes are rare: a few for each sign-in and renewal.
func (t *Table) write(ctx context.Context, statement string, args ...any) (changed bool, err error) {
	err = t.use(ctx, func(ctx context.Context) error {
		if _, err := t.db.ExecContext(ctx, "DELETE FROM drover_sessions WHERE expires <= $1", t.clock.Now().Unix()); err != nil {
			return err
		}
		result, err := t.db.ExecContext(ctx, statement, args...)
		if err != nil {
			return err
		}
		rows, err := result.RowsAffected()
		changed = rows > 0
		return err
	})
	return changed, err
}

func (t *Table) use(ctx context.Context, do func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, statementTimeout)
	defer cancel()
	if !t.created.Load() {
		_, err := t.db.ExecContext(ctx, createTable)
		if err != nil { // in PostgreSQL, one of two replicas that create it at once fails
			_, err = t.db.ExecContext(ctx, createTable)
		}
		if err != nil {
			return err
		}
	}
	err := do(ctx)
	t.created.Store(err == nil) // a restored database may lack the table
	return err
}
