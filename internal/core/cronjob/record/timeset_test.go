// SPDX-License-Identifier: Apache-2.0

package record

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

func TestTimeSetAgreesWithAList(t *testing.T) {
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 0))
		var set TimeSet
		var list Times
		for range 60 {
			at := time.Unix(1+rng.Int64N(30)*rng.Int64N(4), 0).UTC()
			if rng.IntN(3) == 0 {
				set, list = set.without(at), slices.DeleteFunc(list, at.Equal)
			} else {
				set, list = set.With(at), append(list, at).Sorted()
			}
		}
		parsed, err := ParseTimeSet(list.String())
		if err != nil || !slices.Equal(parsed, set) || set.String() != list.String() || !slices.Equal(set.Newest(100), list) {
			t.Fatalf("seed %d: the set is %q, want %q: %v", seed, set, list, err)
		}
		for second := range int64(100) {
			if at := time.Unix(second, 0); set.Has(at) != list.Contains(at) {
				t.Fatalf("seed %d: %q has %d: %t", seed, set, second, set.Has(at))
			}
		}
	}
}

func TestFullResultsDropTheOldestAndThenStayUnchanged(t *testing.T) {
	var results Results
	at := func(n int64) time.Time { return time.Unix(1e9+n*n, 0) }
	for n := range int64(1000) {
		results.Set(at(n), RunSucceeded)
	}
	full := results.Succeeded
	for n := range int64(1000) { // the Jobs still exist
		results.Set(at(n), RunSucceeded)
		if want := n >= 1000-maxResultStrides; results.Succeeded.Has(at(n)) != want {
			t.Fatalf("has time %d: %t", n, !want)
		}
	}
	results.Kept, results.Failed = true, TimeSet{}.With(at(3))
	decoded, err := DecodeLedger(Ledger{WasStep: true, Runs: Runs{Results: results}}.Encode("uid"), "uid")
	if got := decoded.Results; err != nil || !got.Kept || !slices.Equal(got.Succeeded, full) || !slices.Equal(got.Failed, results.Failed) {
		t.Errorf("stored and read again, the results are %v: %v", got, err)
	}
}

func TestAResultThatCannotBeStoredIsNotAwaited(t *testing.T) {
	var r Results
	newest := time.Unix(1_000_000, 0)
	for i := range 2 * maxResultStrides {
		newest = newest.Add(time.Duration(i+1) * time.Minute)
		r.Set(newest, RunSucceeded)
	}
	if r.lacks(time.Unix(60, 0), RunSucceeded) {
		t.Error("a time before the first of a full set is awaited")
	}
	if !r.lacks(newest.Add(time.Minute), RunSucceeded) {
		t.Error("a new time is not awaited")
	}
}
