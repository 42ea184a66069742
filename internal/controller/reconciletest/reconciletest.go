// SPDX-License-Identifier: Apache-2.0

package reconciletest

import (
	"flag"
	"testing"
	"time"

	clocktesting "k8s.io/utils/clock/testing"
)

var Update = flag.Bool("update", false, "rewrite the golden files")

var (
	SeedFlag  = flag.Uint64("seed", 0, "run only this seed of the property tests")
	SeedsFlag = flag.Uint64("seeds", 400, "how many seeds the property tests run")
	StepsFlag = flag.Int("steps", 600, "how many steps each seed takes")
)

var Start = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

func Must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// ManualQueue is a keyQueue that is worked off by hand.
type ManualQueue struct {
	Clock *clocktesting.FakeClock
	Due   map[string]time.Time
	Tries map[string]int
}

func (q *ManualQueue) add(key string, at time.Time) {
	if due, ok := q.Due[key]; !ok || at.Before(due) {
		q.Due[key] = at
	}
}

func (q *ManualQueue) Add(key string) { q.add(key, q.Clock.Now()) }

func (q *ManualQueue) AddAfter(key string, d time.Duration) { q.add(key, q.Clock.Now().Add(d)) }

func (q *ManualQueue) AddLazily(key string, d time.Duration) { q.add(key, q.Clock.Now().Add(d)) }

func (q *ManualQueue) Forget(key string) { delete(q.Tries, key) }

func (q *ManualQueue) NumRequeues(key string) int { return q.Tries[key] }

func (q *ManualQueue) Get() (string, bool) { panic("worked off by hand") }

func (q *ManualQueue) Done(string) {}

func (q *ManualQueue) ShutDown() {}

func (q *ManualQueue) AddRateLimited(key string) {
	q.Tries[key]++
	q.AddAfter(key, min(10*time.Second, 100*time.Millisecond<<min(q.Tries[key], 10)))
}

// Pop takes the key that has been due for the longest time.
func (q *ManualQueue) Pop() (string, bool) {
	var first string
	for key, due := range q.Due {
		if due.After(q.Clock.Now()) {
			continue
		}
		if first == "" || due.Before(q.Due[first]) || due.Equal(q.Due[first]) && key < first {
			first = key
		}
	}
	delete(q.Due, first)
	return first, first != ""
}
