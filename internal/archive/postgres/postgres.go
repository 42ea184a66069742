// SPDX-License-Identifier: Apache-2.0

// Package postgres stores the run archive in PostgreSQL 14 or later. Start reading at New.
//
// The writer's only connection holds an advisory lock. That elects one recorder among the replicas and also fences it: a replica that has
// lost the lock has lost the connection that it writes with.
package postgres

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/drover-dev/drover/internal/archive"
)

const connectTimeout = 10 * time.Second

// New returns the archive at a connection URL or in a libpq keyword string. libpq's environment variables, such as PGPASSWORD, apply. It
// does not connect.
func New(url string) (*archive.Store, error) {
	config, err := pgx.ParseConfig(url)
	if err != nil { // it quotes the URL, and cannot always find the password in a malformed one
		return nil, errors.New("the database URL is invalid, or a file that it names is unreadable: " +
			"use postgres://USER:PASSWORD@HOST:5432/DATABASE, with special characters percent-encoded")
	}
	if config.ConnectTimeout == 0 {
		config.ConnectTimeout = connectTimeout
	}
	if config.RuntimeParams["application_name"] == "" {
		config.RuntimeParams["application_name"] = "drover-server"
	}
	return &archive.Store{
		Name:    "postgres://" + net.JoinHostPort(config.Host, strconv.Itoa(int(config.Port))) + "/" + config.Database,
		Dialect: dialect,
		Open: func(_ context.Context, write bool) (*sql.DB, error) {
			if write {
				return openWriter(*config, true), nil
			}
			return openReader(*config), nil
		},
		OpenUnelected: func() *sql.DB { return openWriter(*config, false) },
	}, nil
}

var dialect = &archive.Dialect{
	Version: func(ctx context.Context, db *sql.DB) (version int, err error) {
		var exists bool
		if err = db.QueryRowContext(ctx, "SELECT to_regclass('drover_schema') IS NOT NULL").Scan(&exists); err == nil && exists {
			err = db.QueryRowContext(ctx, "SELECT version FROM drover_schema").Scan(&version)
		}
		return version, err
	},
	Migration: func(version int) string {
		return fmt.Sprintf("%s; UPDATE drover_schema SET version = %d", migrations[version], version+1)
	},
	Additions: additions,
	HasTable:  "SELECT to_regclass($1) IS NOT NULL",
	Classify: func(err error) error {
		e, ok := errors.AsType[*pgconn.PgError](err)
		if !ok {
			return nil
		}
		// The classes are data exception, integrity constraint violation, program limit exceeded, and errors that a trigger raises.
		if slices.ContainsFunc([]string{"22", "23", "54", "P0"}, func(class string) bool { return strings.HasPrefix(e.Code, class) }) {
			return archive.ErrRejected
		}
		return map[string]error{"53100": archive.ErrFull, "XX001": archive.ErrDamaged, "XX002": archive.ErrDamaged}[e.Code]
	},
	Replicated: true,
	Snapshot: "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ, READ ONLY; SET LOCAL statement_timeout = 0; " +
		"SET LOCAL idle_in_transaction_session_timeout = 0",
	DamageAdvice: "restore the database from a backup, or use an empty one",

	InSubquery: "= ANY (ARRAY (%s))",
	InList:     "= ANY ('{%s}'::bigint[])", // one constant is parsed and planned much faster than many
	Contains:   "strpos",
	NameSearch: func(trigrams []string, prefix bool) string {
		match := "'" + strings.Join(trigrams, "' & '") + "'"
		if prefix {
			match += ":*"
		}
		// With the caller's limit in view, the planner would scan the table and hope for early matches.
		return "WITH found AS MATERIALIZED (SELECT id FROM run_names WHERE trigrams @@ $q$" + match + "$q$::tsquery) SELECT id FROM found"
	},
	LabelSearch: func(terms []archive.LabelTerm) string {
		match := "true"
		for _, term := range terms {
			match += fmt.Sprintf(" AND (words && '{\"%s\"}') = %t", strings.Join(term.Words, `","`), !term.Negated)
		}
		return "WITH found AS MATERIALIZED (SELECT id FROM run_labels WHERE " + match + ") SELECT id FROM found"
	},
	Size: "SELECT bytes FROM space",
}
