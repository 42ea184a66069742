// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
)

// leaseStore stores one lease, with the API server's preconditions.
type leaseStore struct {
	mu      sync.Mutex
	lease   *coordinationv1.Lease
	version int
}

// change replaces the lease as another client would. nil deletes it.
func (s *leaseStore) change(edit func(*coordinationv1.Lease) *coordinationv1.Lease) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.putLocked(edit(s.lease))
}

func (s *leaseStore) putLocked(lease *coordinationv1.Lease) {
	s.version++
	if s.lease = lease; lease != nil {
		lease.ResourceVersion = strconv.Itoa(s.version)
		lease.UID = cmp.Or(lease.UID, types.UID(lease.ResourceVersion))
	}
}

func (s *leaseStore) serve(r *http.Request) (code int, body []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.Method != http.MethodGet {
		sent := &coordinationv1.Lease{}
		_ = json.NewDecoder(r.Body).Decode(sent)
		if stored := cmp.Or(s.lease, &coordinationv1.Lease{}); sent.ResourceVersion != stored.ResourceVersion {
			return http.StatusConflict, nil
		}
		s.putLocked(sent)
	}
	if s.lease == nil {
		return http.StatusNotFound, nil
	}
	body, _ = json.Marshal(s.lease)
	return http.StatusOK, body
}

func heldBy(holder string) func(*coordinationv1.Lease) *coordinationv1.Lease {
	return func(l *coordinationv1.Lease) *coordinationv1.Lease { l.Spec.HolderIdentity = &holder; return l }
}

func deleted(*coordinationv1.Lease) *coordinationv1.Lease { return nil }

func recreated(l *coordinationv1.Lease) *coordinationv1.Lease { l.UID = ""; return l }

// leaseConnection is one replica's connection to the store.
type leaseConnection struct {
	store  *leaseStore
	stalls atomic.Int32 // the number of following requests that get no response
}

func (c *leaseConnection) RoundTrip(r *http.Request) (*http.Response, error) {
	if c.stalls.Add(-1) >= 0 {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	code, body := c.store.serve(r)
	header := http.Header{"Content-Type": {"application/json"}}
	return &http.Response{StatusCode: code, Header: header, Body: io.NopCloser(bytes.NewReader(body))}, nil
}

type candidate struct {
	leaseConnection
	elector *Elector
	working atomic.Bool
	paused  atomic.Int64 // time that has passed for the lease, but not for the timers of client-go
	stop    context.CancelFunc
	result  chan error
}

// startCandidate runs an elector whose work takes linger to stop.
func startCandidate(t *testing.T, store *leaseStore, linger time.Duration) *candidate {
	t.Helper()
	return startCandidateFor(t, DefaultLease("default"), store, linger)
}

func startCandidateFor(t *testing.T, lease Lease, store *leaseStore, linger time.Duration) *candidate {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	c := &candidate{leaseConnection: leaseConnection{store: store}, stop: stop, result: make(chan error, 1)}
	rc := &rest.Config{Host: "http://localhost", Transport: c, QPS: -1, ContentConfig: rest.ContentConfig{ContentType: "application/json"}}
	var err error
	if c.elector, err = NewElector(lease, rc, slog.New(slog.DiscardHandler)); err != nil {
		t.Fatal(err)
	}
	c.elector.lock.now = func() time.Time { return time.Now().Add(time.Duration(c.paused.Load())) }
	go func() {
		defer close(c.result)
		c.result <- c.elector.Run(ctx, func(ctx context.Context) error {
			c.working.Store(true)
			defer c.working.Store(false)
			<-ctx.Done()
			<-time.After(linger)
			return nil
		})
	}()
	t.Cleanup(func() { <-c.result })
	synctest.Wait()
	return c
}

// send sends a request of the controllers, and returns the error of the fence.
func (c *candidate) send(t *testing.T, method string) error {
	t.Helper()
	client, err := rest.HTTPClientFor(c.elector.Fence(&rest.Config{Transport: &leaseConnection{store: &leaseStore{}}}))
	if err != nil {
		t.Fatal(err)
	}
	request, _ := http.NewRequestWithContext(t.Context(), method, "http://localhost/apis/batch/v1/jobs", bytes.NewReader([]byte("{}")))
	response, err := client.Do(request)
	if err == nil {
		response.Body.Close()
	}
	return err
}

func TestResumedLeaderSendsNoWriteUntilItHasRenewed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &leaseStore{}
		leader, standby := startCandidate(t, store, 0), startCandidate(t, store, 0)
		if err := leader.send(t, http.MethodPost); err != nil {
			t.Errorf("write of the leader: %v", err)
		}
		leader.paused.Store(int64(27 * time.Second))
		for _, method := range []string{http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete} {
			for name, c := range map[string]*candidate{"resumed leader": leader, "standby": standby} {
				if err := c.send(t, method); !errors.Is(err, errLeaseStale) {
					t.Errorf("%s of the %s: got %v, want errLeaseStale", method, name, err)
				}
			}
		}
		if err := leader.send(t, http.MethodGet); err != nil {
			t.Errorf("read of the resumed leader: %v", err)
		}
		time.Sleep(3 * time.Second)
		if err := leader.send(t, http.MethodPost); err != nil {
			t.Errorf("write after a renewal: %v", err)
		}
	})
}

func TestDeposedLeaderStopsAndNeverLeadsAgain(t *testing.T) {
	for name, edit := range map[string]func(*coordinationv1.Lease) *coordinationv1.Lease{
		"held by another replica": heldBy("other"), "released by another replica": heldBy(""),
		"deleted": deleted, "deleted and restored with the same holder": recreated,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				store := &leaseStore{}
				leader := startCandidate(t, store, time.Minute)
				store.change(edit)
				time.Sleep(3 * time.Second)
				if err := leader.send(t, http.MethodPost); !errors.Is(err, errLeaseStale) {
					t.Fatalf("write: got %v, want errLeaseStale", err)
				}
				if err := <-leader.result; !errors.Is(err, ErrLeaderLost) {
					t.Errorf("got %v, want ErrLeaderLost", err)
				}
			})
		})
	}
}

// wantTakeoverWithoutOverlap runs until the standby may write, and fails if the leader still may.
func wantTakeoverWithoutOverlap(t *testing.T, leader, standby *candidate) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !standby.elector.lock.isFresh(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the standby does not take over")
		}
	}
	if leader.elector.lock.isFresh() {
		t.Error("two replicas may write at once")
	}
}

func TestStandbyWaitsForTheHolderOfADeletedLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &leaseStore{}
		leader, standby := startCandidate(t, store, 0), startCandidate(t, store, 0)
		leader.stalls.Store(1000) // so it does not notice
		store.change(deleted)
		wantTakeoverWithoutOverlap(t, leader, standby)
	})
}

func TestFractionalLeaseDurationsNeverGiveTwoWriters(t *testing.T) {
	const ms = time.Millisecond
	for name, lease := range map[string]Lease{
		"a fraction above whole seconds": {Duration: 2900 * ms, Renew: 2500 * ms, Retry: 200 * ms},
		"less than a second":             {Duration: 900 * ms, Renew: 600 * ms, Retry: 100 * ms},
		"several renewals in a second":   {Duration: 2000 * ms, Renew: 1800 * ms, Retry: 100 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				lease.Namespace, lease.Name = "default", "lease"
				store := &leaseStore{}
				leader, standby := startCandidateFor(t, lease, store, 0), startCandidateFor(t, lease, store, 0)
				time.Sleep(5950 * ms)
				if !leader.working.Load() || standby.working.Load() {
					t.Fatal("the standby took a lease that is being renewed")
				}
				leader.stalls.Store(1000)
				wantTakeoverWithoutOverlap(t, leader, standby)
			})
		})
	}
}

func TestLeaderStopsBeforeItsLeaseExpiresWhenRequestsStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader := startCandidate(t, &leaseStore{}, 0)
		leader.stalls.Store(1000)
		time.Sleep(DefaultLease("").Duration - time.Second)
		if leader.working.Load() {
			t.Error("the leader still works a second before its lease expires")
		}
		if err := <-leader.result; !errors.Is(err, ErrLeaderLost) {
			t.Errorf("got %v, want ErrLeaderLost", err)
		}
	})
}

func TestLeaderSurvivesOneStalledRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader := startCandidate(t, &leaseStore{}, 0)
		leader.stalls.Store(1)
		time.Sleep(time.Minute)
		if err := leader.elector.Check(); err != nil || !leader.working.Load() {
			t.Errorf("the leader has stopped (liveness: %v)", err)
		}
	})
}

func TestLeaseIsReleasedOnlyAfterWorkHasStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &leaseStore{}
		leader, standby := startCandidate(t, store, time.Minute), startCandidate(t, store, 0)
		leader.stop()
		time.Sleep(time.Minute - time.Second)
		if standby.working.Load() {
			t.Error("two replicas work at once")
		}
		time.Sleep(6 * time.Second)
		if !standby.working.Load() {
			t.Error("the standby waits for the lease to expire")
		}
	})
}

func TestLivenessFailsWhenWorkOutlivesTheLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader := startCandidate(t, &leaseStore{}, time.Hour)
		leader.stalls.Store(1000)
		time.Sleep(time.Minute)
		if leader.elector.Check() == nil {
			t.Error("the liveness check passes")
		}
	})
}
