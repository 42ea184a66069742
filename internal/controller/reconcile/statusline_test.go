// SPDX-License-Identifier: Apache-2.0

package reconcile

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/utils/clock"

	"github.com/drover-dev/drover/internal/kubeclient/limiter"
)

func TestBurstOfStatusesWaitsAsKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const keys = 1000
		var mu sync.Mutex
		var writing, mostWriting int
		written, tried := map[string]int{}, map[string]bool{}
		count := func(key string, n int) {
			mu.Lock()
			defer mu.Unlock()
			writing += n
			mostWriting = max(mostWriting, writing)
			written[key] += max(0, -n)
		}
		syncKey := func(ctx context.Context, key string) error {
			mu.Lock()
			again := tried[key]
			tried[key] = true
			mu.Unlock()
			if again && key[len(key)-1] == '7' { // nothing is left to write, so the place must be passed on
				return nil
			}
			end, ok := BeginStatus(ctx)
			if !ok {
				return nil
			}
			defer end()
			count(key, 1)
			defer count(key, -1)
			limiter.Each(ctx, limiter.Status, 1, func(int) { time.Sleep(time.Second) })
			return nil
		}
		q := NewFairQueue("", 4, clock.RealClock{})
		go NewRunner(slog.New(slog.DiscardHandler)).Run(t.Context(), Spec{Loops: []Loop{{Queue: q, Sync: syncKey}}})
		for i := range keys {
			q.Add(fmt.Sprint("busy/", i))
		}
		synctest.Wait()
		q.Add("quiet/job")
		time.Sleep(2500 * time.Millisecond)
		mu.Lock()
		if written["quiet/job"] != 1 {
			t.Error("the status of another namespace waits for the burst")
		}
		mu.Unlock()
		time.Sleep(time.Hour)
		mu.Lock()
		defer mu.Unlock()
		for i := range keys {
			if n := written[fmt.Sprint("busy/", i)]; n != 1 && i%10 != 7 {
				t.Fatalf("status %d was written %d times", i, n)
			}
		}
		if mostWriting > statusPlaces+1 {
			t.Errorf("%d syncs waited for the limiter at once", mostWriting)
		}
	})
}
