// SPDX-License-Identifier: Apache-2.0

package backoff

import (
	"testing"
	"time"
)

func TestReplacementsSlowDownUntilAnObjectLasts(t *testing.T) {
	var r Replacements
	now := time.Unix(1e9, 0)
	for i, seconds := range []time.Duration{0, 0, 0, 2, 4, 8, 16, 32, 60, 60} {
		r.Observe("a", now, now)
		if got := r.Remaining("a", now); got != seconds*time.Second {
			t.Errorf("replacement %d waits %v, want %d s", i+1, got, seconds)
		}
	}
	if got := r.Remaining("b", now); got != 0 {
		t.Errorf("another name waits %v", got)
	}
	r.Observe("a", now.Add(-time.Minute), now)
	r.Observe("a", now, now)
	if got := r.Remaining("a", now); got != 0 {
		t.Errorf("after a long-lived object, the replacement waits %v", got)
	}
}
