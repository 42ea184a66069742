// SPDX-License-Identifier: Apache-2.0

package server

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/drover-dev/drover/internal/archive"
)

var errArchiveFails = errors.New("reading the run archive fails: the log of drover-server has the cause")

const hiddenErrorLogEvery = 10 * time.Second

// lastHiddenError is the interval in which an error was last logged. Every open page repeats its requests.
var lastHiddenError atomic.Int64

// hide returns what a user may see of an error of the archive. Those of the database name its address, its name and its user.
func hide(ctx context.Context, err error) error {
	for _, harmless := range []error{nil, archive.ErrNotFound, archive.ErrLogUnavailable, archive.ErrNotRecording, archive.ErrUnsupported} {
		if errors.Is(err, harmless) {
			return err
		}
	}
	if errors.Is(err, context.Canceled) {
		return context.Canceled
	}
	interval := time.Now().Truncate(hiddenErrorLogEvery).Unix()
	if a, noUser := accessOf(ctx); noUser == nil && lastHiddenError.Swap(interval) != interval {
		a.server.Log.Warn("Could not read the run archive", "err", err)
	}
	for _, class := range []error{archive.ErrDamaged, archive.ErrFull} {
		if errors.Is(err, class) {
			return class
		}
	}
	return errArchiveFails
}
