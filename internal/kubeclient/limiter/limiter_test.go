// SPDX-License-Identifier: Apache-2.0

package limiter

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// server is an API server on the fake clock. It works on capacity requests at a time, and queues or throttles the rest.
type server struct {
	*Limiter

	roundTrip, work time.Duration
	webhook         map[string]time.Duration // by namespace
	workers         chan struct{}
	throttles       bool

	mu       sync.Mutex
	answered []string // "method namespace/resource"
}

func newServer(roundTrip, work time.Duration, capacity int) *server {
	return &server{Limiter: New(), roundTrip: roundTrip, work: work, workers: make(chan struct{}, capacity)}
}

func (s *server) RoundTrip(r *http.Request) (*http.Response, error) {
	kind := kindOf(r)
	time.Sleep(s.roundTrip + s.webhook[kind.namespace])
	select {
	case s.workers <- struct{}{}:
	default:
		if s.throttles {
			return &http.Response{StatusCode: http.StatusTooManyRequests, Body: http.NoBody}, nil
		}
		s.workers <- struct{}{}
	}
	time.Sleep(s.work)
	<-s.workers
	s.mu.Lock()
	defer s.mu.Unlock()
	s.answered = append(s.answered, r.Method+" "+strings.TrimPrefix(r.URL.Path, "/api/v1/namespaces/"))
	return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, nil
}

func (s *server) send(ctx context.Context, request string) error {
	method, path, _ := strings.Cut(request, " ")
	r, err := http.NewRequestWithContext(ctx, method, "http://simulated.invalid/api/v1/namespaces/"+path, nil)
	if err != nil {
		return err
	}
	answer, err := s.Wrap(s).RoundTrip(r)
	if err != nil {
		return err
	}
	return answer.Body.Close()
}

// burst sends n requests at once, and returns the function that waits for them.
func (s *server) burst(t *testing.T, n int, request string) (wait func()) {
	t.Helper()
	var sent sync.WaitGroup
	for range n {
		sent.Go(func() {
			if err := s.send(context.Background(), request); err != nil {
				t.Error(err)
			}
		})
	}
	synctest.Wait()
	return sent.Wait
}

func TestClassesAreServedInOrderWithAMinimumShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, requests := newServer(0, time.Millisecond, 1), []string{"POST a/events", "PUT a/jobs", "POST a/pods"}
		var waits []func()
		for _, request := range requests {
			waits = append(waits, s.burst(t, 400, request))
		}
		for _, wait := range waits {
			wait()
		}
		last := func(request string) (position int) {
			for i, answered := range s.answered {
				if answered == request {
					position = i
				}
			}
			return position
		}
		if events, statuses, starts := last(requests[0]), last(requests[1]), last(requests[2]); starts > 550 || statuses > 950 || events != 1199 {
			t.Errorf("the last start, status and event are responses %d, %d and %d of 1200", starts, statuses, events)
		}
		for _, request := range requests {
			if !slices.Contains(s.answered[200:300], request) {
				t.Errorf("no %q was served during the starts", request)
			}
		}
		if len(s.namespaces) != 0 || s.running != 0 {
			t.Errorf("an idle limiter keeps %d namespaces and %d requests", len(s.namespaces), s.running)
		}
	})
}

func TestSlowNamespacesDoNotDelayAnother(t *testing.T) {
	for _, slow := range []int{1, 3, 100} {
		synctest.Test(t, func(t *testing.T) {
			s := newServer(time.Millisecond, 0, 1000)
			s.webhook = map[string]time.Duration{}
			for i := range slow {
				s.webhook[fmt.Sprint("slow-", i)] = 9 * time.Second
			}
			for namespace := range s.webhook {
				defer s.burst(t, 20, "POST "+namespace+"/pods")()
			}
			begin := time.Now()
			s.burst(t, 10, "POST other/pods")()
			s.burst(t, 10, "PUT other/jobs")()
			if took := time.Since(begin); took > 20*time.Millisecond {
				t.Errorf("20 requests took %v next to %d slow namespaces", took, slow)
			}
		})
	}
}

func TestOneSlowNamespaceDoesNotDelayTheStatusesOfMany(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(time.Millisecond, 0, 1000)
		s.webhook = map[string]time.Duration{"slow": 9 * time.Second}
		defer s.burst(t, 20, "POST slow/pods")()
		defer s.burst(t, 20, "PATCH slow/pods")()
		defer s.burst(t, 1, "POST slow/events")()
		for i := range 40 {
			defer s.burst(t, 1, fmt.Sprint("POST other-", i, "/events"))()
		}
		begin := time.Now()
		s.burst(t, 10, "PUT other-0/jobs")()
		if took := time.Since(begin); took > 20*time.Millisecond {
			t.Errorf("10 statuses took %v", took)
		}
	})
}

func TestLimitFollowsTheAPIServer(t *testing.T) {
	for name, tc := range map[string]struct {
		roundTrip, work, webhook time.Duration
		capacity                 int
		throttles                bool
		atLeast, atMost          int
	}{
		"a nearby, saturated server":           {work: 4 * time.Millisecond, capacity: 2, atLeast: baseLimit, atMost: 2 * baseLimit},
		"a distant, idle server":               {roundTrip: 2 * time.Second, capacity: 1000, atLeast: maxLimit, atMost: maxLimit},
		"a distant server that fills up":       {roundTrip: 100 * time.Millisecond, work: 4 * time.Millisecond, capacity: 2, atLeast: 50, atMost: 200},
		"a webhook in only the busy namespace": {webhook: 100 * time.Millisecond, capacity: 1000, atLeast: maxLimit, atMost: maxLimit},
		"a server that throttles":              {work: 4 * time.Millisecond, capacity: 4, throttles: true, atLeast: minLimit, atMost: 6},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newServer(tc.roundTrip, tc.work, tc.capacity)
				s.throttles, s.webhook = tc.throttles, map[string]time.Duration{"a": tc.webhook}
				s.burst(t, 1, "POST other/pods")()
				s.burst(t, 3000, "POST a/pods")()
				if limit := s.limit.get(); limit < tc.atLeast || limit > tc.atMost {
					t.Errorf("the limit is %d, want %d to %d", limit, tc.atLeast, tc.atMost)
				}
			})
		})
	}
}

func TestPromotedFlowPassesOtherStatuses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(0, time.Millisecond, 1)
		defer s.burst(t, 500, "PUT a/jobs")()
		yielded := false
		ctx, flow := s.NewFlow(t.Context(), "a", func() { yielded = true })
		time.AfterFunc(time.Millisecond, flow.Promote)
		begin := time.Now()
		if err := errors.Join(s.send(ctx, "PUT a/jobs/late"), s.send(ctx, "PATCH a/pods/late")); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(begin); took > 100*time.Millisecond || !yielded {
			t.Errorf("the flow took %v behind 500 ms of statuses; yielded: %v", took, yielded)
		}
	})
}

func TestRequestsThatGoAheadKeepTheirOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(0, time.Millisecond, 1)
		wait := s.burst(t, 100, "PUT a/jobs")
		want := []string{"PUT a/cronjobs/1", "PUT a/cronjobs/2", "PUT a/cronjobs/3"}
		for _, request := range want {
			go func() {
				if err := s.send(Ahead(t.Context()), request); err != nil {
					t.Error(err)
				}
			}()
			synctest.Wait()
		}
		wait()
		if got := s.answered[baseLimit:][:3]; !slices.Equal(got, want) {
			t.Errorf("the requests after the running ones are %q, want %q", got, want)
		}
	})
}

func TestCanceledRequestIsNotSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(time.Minute, 0, 100)
		wait := s.burst(t, baseLimit, "POST a/pods")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		err := s.send(ctx, "POST a/jobs")
		wait()
		if !errors.Is(err, context.DeadlineExceeded) || len(s.answered) != baseLimit || len(s.namespaces) != 0 {
			t.Errorf("error %v, %d requests sent, %d namespaces left", err, len(s.answered), len(s.namespaces))
		}
	})
}

func TestLargeBatchTakesTurnsWithOtherSyncs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(0, time.Millisecond, 1)
		ctx, _ := s.NewFlow(t.Context(), "a", func() {})
		var batch sync.WaitGroup
		batch.Go(func() {
			Each(ctx, Start, 500, func(int) {
				if err := s.send(ctx, "POST a/pods"); err != nil {
					t.Error(err)
				}
			})
		})
		synctest.Wait()
		s.burst(t, 1, "POST a/jobs")()
		batch.Wait()
		if i := slices.Index(s.answered, "POST a/jobs"); i > 2*baseLimit || len(s.answered) != 501 {
			t.Errorf("the single request is response %d of %d", i, len(s.answered))
		}
	})
}

func TestSlowStartStopsAfterTheFailedBatch(t *testing.T) {
	ctx, _ := New().NewFlow(t.Context(), "a", func() {})
	for failing, want := range map[int]int32{0: 1, 1: 3, 3: 7, -1: 10} {
		var calls atomic.Int32
		SlowStartBatch(ctx, 10, func(i int) bool { calls.Add(1); return i != failing })
		if calls.Load() != want {
			t.Errorf("%d calls when call %d fails, want %d", calls.Load(), failing, want)
		}
	}
}

func TestSlowNamespaceDoesNotDelayTheCleanupOfAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(time.Millisecond, 0, 1000)
		s.webhook = map[string]time.Duration{"slow": 9 * time.Second}
		defer s.burst(t, 100, "POST slow/pods")()
		defer s.burst(t, 100, "POST slow/events")()
		begin := time.Now()
		s.burst(t, 10, "POST other/events")()
		if took := time.Since(begin); took > 20*time.Millisecond {
			t.Errorf("10 events took %v", took)
		}
	})
}

func TestFirstBurstStartsFromTheRoundTrip(t *testing.T) {
	for name, tc := range map[string]struct {
		roundTrip, webhook time.Duration
		rounds             int
	}{
		"distant":                {roundTrip: 2 * time.Second, rounds: 1},
		"nearby, with a webhook": {roundTrip: time.Millisecond, webhook: 2 * time.Second, rounds: 4},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newServer(tc.roundTrip, 0, 1000)
				s.webhook = map[string]time.Duration{"a": tc.webhook}
				s.burst(t, 1, "GET other/pods?watch=true")()
				s.burst(t, 1, "POST a/jobs")()
				begin := time.Now()
				s.burst(t, 160, "POST a/jobs")()
				if rounds := int(time.Since(begin) / (tc.roundTrip + tc.webhook)); rounds != tc.rounds {
					t.Errorf("160 requests took %d round trips, want %d", rounds, tc.rounds)
				}
			})
		})
	}
}

func TestBatchWaitsOnceForManyStatusWriters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(0, time.Millisecond, 1)
		var writers sync.WaitGroup
		var done atomic.Bool
		for range 500 {
			writers.Go(func() {
				for !done.Load() && s.send(t.Context(), "PUT a/jobs") == nil {
					continue
				}
			})
		}
		synctest.Wait()
		ctx, _ := s.NewFlow(t.Context(), "a", func() {})
		begin := time.Now()
		Each(ctx, Status, 100, func(int) {
			if err := s.send(ctx, "PATCH a/pods"); err != nil {
				t.Error(err)
			}
		})
		if took := time.Since(begin); took > time.Second {
			t.Errorf("100 requests took %v beside writers that take 500 ms for a round", took)
		}
		done.Store(true)
		writers.Wait()
		if len(s.namespaces) != 0 {
			t.Errorf("an idle limiter keeps %d namespaces", len(s.namespaces))
		}
	})
}

func TestRateLimitKeepsTurnsAndClasses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(time.Millisecond, 0, 1000)
		s.LimitRate(5)
		begin := time.Now()
		waits := []func(){s.burst(t, 20, "POST busy/events"), s.burst(t, 20, "PUT busy/jobs"), s.burst(t, 150, "POST busy/pods")}
		time.Sleep(3 * time.Second)
		asked := time.Now()
		s.burst(t, 1, "POST quiet/pods")()
		if took := time.Since(asked); took > time.Second {
			t.Errorf("the other namespace waited %v", took)
		}
		for _, wait := range waits {
			wait()
		}
		if took := time.Since(begin); took < 36*time.Second || took > 37*time.Second {
			t.Errorf("191 requests took %v at 5 a second with a burst of 10", took)
		}
		counts := map[string]int{}
		for _, request := range s.answered[30:94] {
			counts[request]++
		}
		if counts["POST busy/events"] != 4 || counts["PUT busy/jobs"] != 4 {
			t.Errorf("64 tokens went to %v, want a sixteenth each for statuses and events", counts)
		}
		if limit := s.limit.get(); limit != baseLimit {
			t.Errorf("the limit is %d, although only the rate held requests back", limit)
		}
	})
}

func TestRateLimitCountsEveryRequestButWatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(0, 0, 1000)
		s.LimitRate(0.25)
		begin := time.Now()
		s.burst(t, 10, "GET a/pods?watch=true")()
		s.burst(t, 1, "GET a/pods")()
		ctx, _ := s.NewFlow(t.Context(), "a", func() {})
		Each(ctx, Start, 5, func(int) {
			if err := errors.Join(s.send(ctx, "POST a/pods"), s.send(ctx, "GET a/pods/taken")); err != nil {
				t.Error(err)
			}
		})
		if took := time.Since(begin).Round(time.Second); took != 40*time.Second {
			t.Errorf("11 requests took %v at one in 4 s", took)
		}
	})
}

func TestCanceledBatchDoesNotWaitForTokens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(0, 0, 1000)
		s.LimitRate(1)
		ctx, cancel := context.WithTimeout(t.Context(), 2500*time.Millisecond)
		defer cancel()
		ctx, _ = s.NewFlow(ctx, "a", func() {})
		var failed atomic.Int32
		begin := time.Now()
		Each(ctx, Start, 100, func(int) {
			if s.send(ctx, "POST a/pods") != nil {
				failed.Add(1)
			}
		})
		if took := time.Since(begin); took != 2500*time.Millisecond || len(s.answered) != 4 || failed.Load() != 96 || len(s.namespaces) != 0 {
			t.Errorf("took %v; %d sent, %d failed, %d namespaces left", took, len(s.answered), failed.Load(), len(s.namespaces))
		}
	})
}

func TestStoppedBatchGivesUpItsPlaces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(0, time.Millisecond, 1)
		wait := s.burst(t, 200, "PUT a/jobs")
		var stop atomic.Bool
		ctx, flow := s.NewFlow(Until(t.Context(), stop.Load), "a", func() {})
		time.AfterFunc(5*time.Millisecond, func() { stop.Store(true); flow.Promote() })
		begin := time.Now()
		Each(ctx, Status, 100, func(i int) { t.Errorf("call %d was made after the stop", i) })
		if took := time.Since(begin); took > 20*time.Millisecond {
			t.Errorf("the batch ended after %v", took)
		}
		if wait(); len(s.namespaces) != 0 || s.running != 0 {
			t.Errorf("an idle limiter keeps %d namespaces and %d requests", len(s.namespaces), s.running)
		}
	})
}
