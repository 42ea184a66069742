// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/drover-dev/drover/internal/archive"
)

const (
	maxReaders = 8
	// maxStandbyAge is how long a reader keeps a connection to a read-only server before it looks for the primary again.
	maxStandbyAge = 5 * time.Second

	// The queries are written for nested index lookups, and are too short to gain from compilation or from starting parallel workers.
	plannerSettings = "SET jit = off; SET max_parallel_workers_per_gather = 0; " +
		"SET enable_hashjoin = off; SET enable_mergejoin = off; SET random_page_cost = 1.1"
	readerSettings = "SET statement_timeout = '60s'"
	// The server closes the connection of a writer that is paused or cut off, which releases its locks. A cached plan from the time when
	// the tables were empty would scan them.
	writerSettings = "SET idle_in_transaction_session_timeout = '15s'; SET tcp_user_timeout = '15s'; SET enable_seqscan = off"
	electedSetting = "SET idle_session_timeout = '15s'"
	// The first key is "drov". Archives in different schemas have different locks.
	tryLock = "SELECT pg_try_advisory_lock(1685221238, hashtext(coalesce(current_schema(), '')))"

	connectedAtKey = "connectedAt"
)

// openWriter returns a pool that connects only to a primary. A standby grants advisory locks too, and a recorder that won there would
// keep its lock and fail every write.
func openWriter(config pgx.ConnConfig, elected bool) *sql.DB {
	config.ValidateConnect = pgconn.ValidateConnectTargetSessionAttrsReadWrite
	prepare := func(ctx context.Context, conn *pgx.Conn) error {
		if !elected {
			return configure(ctx, conn, writerSettings)
		}
		if err := configure(ctx, conn, writerSettings+"; "+electedSetting); err != nil {
			return err
		}
		var locked bool
		if err := conn.QueryRow(ctx, tryLock).Scan(&locked); err != nil || locked {
			return err
		}
		return archive.ErrLocked
	}
	return stdlib.OpenDB(config, afterConnect(prepare), stdlib.OptionResetSession(func(_ context.Context, conn *pgx.Conn) error {
		if isReadOnly(conn) { // some services demote a primary without closing its connections
			return driver.ErrBadConn
		}
		return nil
	}))
}

// openReader returns a pool that prefers the primary. A standby serves lists while there is none, but it may have stopped replicating.
func openReader(config pgx.ConnConfig) *sql.DB {
	config.DefaultQueryExecMode = pgx.QueryExecModeExec // the text of most queries is used once
	prepare := afterConnect(func(ctx context.Context, conn *pgx.Conn) error {
		conn.PgConn().CustomData()[connectedAtKey] = time.Now()
		return configure(ctx, conn, readerSettings)
	})
	expire := stdlib.OptionResetSession(func(_ context.Context, conn *pgx.Conn) error {
		if at, _ := conn.PgConn().CustomData()[connectedAtKey].(time.Time); isReadOnly(conn) && time.Since(at) > maxStandbyAge {
			return driver.ErrBadConn
		}
		return nil
	})
	connector := stdlib.GetConnector(config, prepare, expire)
	if config.ValidateConnect == nil { // the URL has no target_session_attrs
		config.ValidateConnect = pgconn.ValidateConnectTargetSessionAttrsReadWrite
		connector = preferPrimary{Connector: stdlib.GetConnector(config, prepare, expire), anyServer: connector}
	}
	db := sql.OpenDB(connector)
	db.SetMaxOpenConns(maxReaders)
	db.SetMaxIdleConns(maxReaders)
	db.SetConnMaxIdleTime(5 * time.Minute)
	return db
}

type preferPrimary struct {
	driver.Connector
	anyServer driver.Connector
}

func (c preferPrimary) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := c.Connector.Connect(ctx)
	if errors.Is(err, pgconn.ErrReadOnlyConnection) {
		return c.anyServer.Connect(ctx)
	}
	return conn, err
}

// isReadOnly sends no query: since version 14, the server reports changes of both parameters.
func isReadOnly(conn *pgx.Conn) bool {
	return conn.PgConn().ParameterStatus("in_hot_standby") == "on" || conn.PgConn().ParameterStatus("default_transaction_read_only") == "on"
}

func afterConnect(prepare func(context.Context, *pgx.Conn) error) stdlib.OptionOpenDB {
	return stdlib.OptionAfterConnect(func(ctx context.Context, conn *pgx.Conn) error {
		err := prepare(ctx, conn)
		if err != nil {
			_ = conn.Close(ctx) // the driver does not
		}
		return err
	})
}

func configure(ctx context.Context, conn *pgx.Conn, settings string) error {
	_, err := conn.Exec(ctx, plannerSettings+"; "+settings)
	if e, ok := errors.AsType[*pgconn.PgError](err); ok && e.Code == "42704" { // undefined_object
		return fmt.Errorf("the run archive needs PostgreSQL 14 or later: %w", err)
	}
	if err != nil {
		return err
	}
	return useFirstSchema(ctx, conn)
}

// useFirstSchema reduces the search path to one schema. With "second,public", a table that second lacks would otherwise be found in
// public, which may hold the archive of another cluster. PostgreSQL also skips a schema that does not exist, with the same effect, so
// only the default entry "$user" may be missing.
func useFirstSchema(ctx context.Context, conn *pgx.Conn) error {
	var path, schema string
	err := conn.QueryRow(ctx, "SELECT current_setting('search_path'), coalesce(current_schema(), '')").Scan(&path, &schema)
	if err != nil {
		return err
	}
	if first := firstSchema(path); schema == "" || first != schema && first != "$user" {
		return fmt.Errorf("the first schema of search_path (%s) does not exist, or the user may not use it: "+
			"create it, grant USAGE and CREATE on it, or remove it from the path", path)
	}
	_, err = conn.Exec(ctx, "SET search_path = "+pgx.Identifier{schema}.Sanitize())
	return err
}

var firstIdentifier = regexp.MustCompile(`^\s*(?:"((?:[^"]|"")*)"|([^,\s]*))`)

// firstSchema returns the first name in a search path. As in SQL, only a quoted name keeps its case.
func firstSchema(path string) string {
	const maxIdentifier = 63
	match := firstIdentifier.FindStringSubmatch(path)
	name := strings.ReplaceAll(match[1], `""`, `"`) + strings.ToLower(match[2])
	return name[:min(len(name), maxIdentifier)]
}
