// SPDX-License-Identifier: Apache-2.0

package spec

import "time"

// FormatTime formats a time for logs, events and errors.
func FormatTime(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// Earlier returns the earlier of two times.
func Earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

// Later returns the later of two times.
func Later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
