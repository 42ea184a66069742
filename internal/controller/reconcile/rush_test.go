// SPDX-License-Identifier: Apache-2.0

package reconcile

import (
	"strconv"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestWhatMayWaitWaitsForTheEndOfTheRush(t *testing.T) {
	var r Rush
	leave := func() string {
		key, any := r.Leave()
		if any != (key != "") {
			t.Errorf("key %q, any %v", key, any)
		}
		return key
	}
	r.Enter()
	r.Enter()
	if r.Hold("early") {
		t.Errorf("two syncs are a rush")
	}
	r.Enter()
	r.Enter()
	for _, key := range []string{"first", "second", "first", "forgotten", "third"} {
		if !r.Hold(key) {
			t.Errorf("four syncs are no rush for %q", key)
		}
	}
	r.Forget("forgotten")
	r.Forget("nobody")

	// The second to last sync leaves room for one, which is a sync of its own, and so on.
	got := []string{leave(), leave(), leave(), leave()}
	if diff := cmp.Diff([]string{"", "", "first", "second"}, got); diff != "" {
		t.Errorf("handed out (-want +got):\n%s", diff)
	}
	r.Enter()
	if got := leave(); got != "third" {
		t.Errorf("then comes %q, want the third", got)
	}
	r.Enter()
	if got := leave(); got != "" {
		t.Errorf("%q comes after all have come", got)
	}
}

func TestARushThatDoesNotEndTakesNoMoreAndMoreMemory(t *testing.T) {
	var r Rush
	for range CalmSyncs + 1 {
		r.Enter()
	}
	for i := range 10_000 {
		if !r.Hold(strconv.Itoa(i)) {
			t.Fatal("it is no rush")
		}
		r.Forget(strconv.Itoa(i - 10)) // by then its end is told
	}
	if n := max(len(r.order), len(r.held)); n > 100 {
		t.Errorf("%d keys are kept for 10 that wait", n)
	}
}
