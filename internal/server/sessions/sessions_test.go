// SPDX-License-Identifier: Apache-2.0

package sessions

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	clocktesting "k8s.io/utils/clock/testing"

	"github.com/drover-dev/drover/internal/testutil/testpostgres"
)

func TestReplicasShareValuesUntilTheyExpire(t *testing.T) {
	clock := clocktesting.NewFakeClock(time.Now())
	dir, url := t.TempDir(), testpostgres.Start(t).NewSchema(t)
	for name, open := range map[string]func() (*Table, error){
		"SQLite":     func() (*Table, error) { return SQLite(dir, clock) },
		"PostgreSQL": func() (*Table, error) { return Postgres(url, clock) },
	} {
		t.Run(name, func(t *testing.T) {
			var replicas [4]*Table
			var added atomic.Int32
			var running sync.WaitGroup
			expiry := clock.Now().Add(time.Minute)
			for i := range replicas {
				table, err := open()
				if err != nil {
					t.Fatal(err)
				}
				defer table.Close()
				replicas[i] = table
				running.Go(func() {
					if ok, err := table.Add(t.Context(), "key", "first", expiry); err != nil {
						t.Error(err)
					} else if ok {
						added.Add(1)
					}
				})
			}
			if running.Wait(); added.Load() != 1 {
				t.Errorf("%d replicas have added the key", added.Load())
			}
			want := func(want string, err error) {
				t.Helper()
				if got, getErr := replicas[0].Get(t.Context(), "key"); got != want || err != nil || getErr != nil {
					t.Errorf("got %q, %v, %v; want %q", got, err, getErr, want)
				}
			}
			want("first", nil)
			want("second", replicas[1].Put(t.Context(), "key", "second", expiry))
			clock.Step(time.Minute)
			want("", nil)
			ok, err := replicas[1].Add(t.Context(), "key", "true", clock.Now().Add(time.Minute))
			want(fmt.Sprint(ok), err)
			want("", replicas[1].Delete(t.Context(), "key"))
		})
	}
}
