// SPDX-License-Identifier: Apache-2.0

package backoff

import (
	"time"
)

const (
	// freeReplacements is how many short-lived objects of one name are replaced without delay.
	freeReplacements = 3
	// stableLifetime is how long an object must exist to reset the backoff of its name. It is also the longest delay.
	stableLifetime = time.Minute
)

// Replacements limits how fast objects with fixed names are recreated, whatever removes them. After three short-lived objects in a row,
// consecutive creations of a name are at least 2 s apart, then 4 s, and so on up to one minute. The zero value is empty.
type Replacements struct{ byName map[string]Record }

// Observe records that an object, created at the given time, no longer exists at now.
func (r *Replacements) Observe(name string, created, now time.Time) {
	if now.Sub(created) >= stableLifetime {
		delete(r.byName, name)
		return
	}
	if r.byName == nil {
		r.byName = map[string]Record{}
	}
	if created.After(now) { // clock skew
		created = now
	}
	r.byName[name] = Record{Failures: r.byName[name].Failures + 1, Last: created}
}

// Remaining returns how long the next object of that name must still wait.
func (r *Replacements) Remaining(name string, now time.Time) time.Duration {
	record := r.byName[name]
	return Policy{Base: 2 * time.Second, Max: stableLifetime}.Remaining(record.Failures-freeReplacements, record.Last, now)
}
