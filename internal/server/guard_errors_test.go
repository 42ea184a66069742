// SPDX-License-Identifier: Apache-2.0

package server

import (
	"context"
	"database/sql"
	"errors"
	"testing"

	"github.com/drover-dev/drover/internal/archive"
)

func TestDatabaseOutageNamesNoAddress(t *testing.T) {
	store := archive.SQLite(t.TempDir())
	store.Name, store.Open = "postgres://db.internal:5432/drover", func(context.Context, bool) (*sql.DB, error) {
		return nil, errors.New("failed to connect to `user=drover database=drover`")
	}
	if err := (guardedArchive{store.NewReader()}).Check(t.Context()); err == nil || err.Error() != errArchiveFails.Error() {
		t.Errorf("got %v", err)
	}
}
