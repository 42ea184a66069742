// SPDX-License-Identifier: Apache-2.0

package archive

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"strings"
)

// Store is the location of an archive. It holds no connection.
type Store struct {
	// Name identifies the database in messages. It contains no credentials.
	Name string
	// DataDir is the data directory of a SQLite archive, and otherwise empty.
	DataDir string
	// Open returns a connection pool, or nil for reading if the database does not exist. A pool for writing may fail with ErrLocked
	// whenever it connects.
	Open func(ctx context.Context, write bool) (*sql.DB, error)
	// OpenUnelected returns a pool for writing that takes no part in the election. It is nil if that is also true of Open.
	OpenUnelected func() *sql.DB
	Dialect       *Dialect
}

// Dialect holds what differs between databases. All other statements are shared, and use $1 for parameters.
type Dialect struct {
	// Version returns the version of the schema: 0 for an empty database.
	Version func(ctx context.Context, db *sql.DB) (int, error)
	// Migration returns the statements that take the schema from version to version+1, and record that.
	Migration func(version int) string
	// Additions extend the latest version in ways that earlier releases tolerate. See sqliteAdditions.
	Additions []string
	// HasTable is the query for whether the table $1 exists.
	HasTable string
	// Replicated is true if a failover can replace the database with a copy that lacks its last commits.
	Replicated bool
	// Snapshot is the statement, if one is needed, that makes a transaction read one state for as long as it takes.
	Snapshot string
	// Classify returns ErrDamaged, ErrFull, ErrRejected or nil for an error of the driver.
	Classify func(error) error
	// DamageAdvice tells the user how to recover from ErrDamaged.
	DamageAdvice string

	// IndexHint follows a table to choose one of its indexes. It is a format string, or empty if the planner needs no help.
	IndexHint string
	// InSubquery is the format of an IN operator whose correlated subquery drives an index lookup.
	InSubquery string
	// InList is the format of an IN operator for thousands of numbers.
	InList string
	// Contains is the function that returns the position of a substring, or 0.
	Contains string
	// NameSearch returns the query for the IDs of the runs whose names have all the given trigrams, or a trigram with the one given
	// prefix. They consist of lower-case letters, digits, "-" and ".".
	NameSearch func(trigrams []string, prefix bool) string
	// LabelSearch returns the query for the IDs of the runs that satisfy all terms.
	LabelSearch func(terms []LabelTerm) string
	// Size is the query for the bytes in use.
	Size string
}

// version rejects a schema that is too new.
func (s *Store) version(ctx context.Context, db *sql.DB) (int, error) {
	version, err := s.Dialect.Version(ctx, db)
	if err == nil && version > schemaVersion {
		err = fmt.Errorf("its schema has version %d, and this version of Drover supports up to %d; upgrade Drover", version, schemaVersion)
	}
	return version, err
}

// additions returns how many of Dialect.Additions the schema has. That can be more than this release knows.
func (s *Store) additions(ctx context.Context, db querier) (applied int, err error) {
	var exists bool
	if err = eachRow(ctx, db, s.Dialect.HasTable, []any{"additions"}, []any{&exists}, nil); err == nil && exists {
		err = eachRow(ctx, db, "SELECT applied FROM additions", nil, []any{&applied}, nil)
	}
	return applied, err
}

// classify adds ErrDamaged, ErrFull or ErrRejected to an error that means so, and returns other errors unchanged.
func (s *Store) classify(err error) error {
	if err == nil || errors.Is(err, ErrDamaged) || errors.Is(err, ErrFull) || errors.Is(err, ErrRejected) {
		return err
	}
	switch class := s.Dialect.Classify(err); {
	case errors.Is(class, ErrDamaged):
		return fmt.Errorf("%w: %w; %s", class, err, s.Dialect.DamageAdvice)
	case class != nil:
		return fmt.Errorf("%w: %w", class, err)
	}
	return err
}

// querier is a database or a transaction.
type querier interface {
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
}

// eachRow scans every row of a query into dest and then calls visit, which may be nil.
func eachRow(ctx context.Context, db querier, query string, args, dest []any, visit func() error) error {
	rows, err := db.QueryContext(ctx, query, portable(args)...)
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

// portable converts arguments to values that every database accepts. PostgreSQL rejects text with NUL or invalid UTF-8, which a tenant
// could use to stop the recorder.
func portable(args []any) []any {
	values := make([]any, len(args))
	for i, arg := range args {
		value, err := driver.DefaultParameterConverter.ConvertValue(arg)
		if err != nil {
			value = arg // the driver reports it
		}
		switch v := value.(type) {
		case string:
			value = strings.ToValidUTF8(strings.ReplaceAll(v, "\x00", "\uFFFD"), "\uFFFD")
		case bool:
			if value = int64(0); v {
				value = int64(1)
			}
		}
		values[i] = value
	}
	return values
}
