// SPDX-License-Identifier: Apache-2.0

package command

import (
	"k8s.io/utils/clock"

	"github.com/drover-dev/drover/internal/server/sessions"
)

// openSessions returns the table of sessions in the database of the archive.
func (o *options) openSessions() (*sessions.Table, error) {
	if o.databaseURL != "" {
		return sessions.Postgres(o.databaseURL, clock.RealClock{})
	}
	return sessions.SQLite(o.dataDir, clock.RealClock{})
}
