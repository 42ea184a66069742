// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/uuid"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/util/retry"
)

// Lease configures leader election.
type Lease struct {
	Namespace, Name string
	Duration        time.Duration // how long a standby waits after the last renewal
	Renew           time.Duration // how long the leader retries a renewal before it stops
	Retry           time.Duration // interval between attempts
}

// DefaultLease returns a lease in the namespace with kube-controller-manager's timing.
func DefaultLease(namespace string) Lease {
	return Lease{Namespace: namespace, Name: "drover-controller", Duration: 15 * time.Second, Renew: 10 * time.Second, Retry: 2 * time.Second}
}

// Validate reports inconsistent durations by their flag names.
func (l Lease) Validate() error {
	switch {
	case l.Retry <= 0:
		return fmt.Errorf("--leader-elect-retry-period: %v is too short", l.Retry)
	case l.Renew <= l.Retry*6/5: // client-go's jitter factor
		return fmt.Errorf("--leader-elect-renew-deadline: %v must be more than 1.2 times --leader-elect-retry-period, %v", l.Renew, l.Retry)
	case l.Duration <= l.Renew:
		return fmt.Errorf("--leader-elect-lease-duration: %v is not longer than --leader-elect-renew-deadline, %v", l.Duration, l.Renew)
	}
	return nil
}

// requestTimeout leaves time for a second attempt when one lease request stalls.
func (l Lease) requestTimeout() time.Duration { return l.Renew / 2 }

// writeLimit is the age of the last renewal at which writes stop. The rest of the lease is left for requests in flight.
func (l Lease) writeLimit() time.Duration { return (l.Renew + l.Duration) / 2 }

// storedDuration is the duration rounded up to the whole seconds that a Lease holds. client-go rounds down: with 1.9s, a standby
// would take over after 1s, while the leader still writes.
func (l Lease) storedDuration() time.Duration {
	return (l.Duration + time.Second - 1).Truncate(time.Second)
}

// ErrLeaderLost means that another replica may be the leader now. The process must exit, because its requests may still be in flight.
var ErrLeaderLost = errors.New("lost the lease")

// Elector runs leader election for one process.
type Elector struct {
	lease    Lease
	lock     *fencedLock
	elector  *leaderelection.LeaderElector
	acquired chan context.Context // receives a context that is canceled when the lease is lost
	log      *slog.Logger
}

// NewElector returns an elector for the lease. It sends no request yet.
func NewElector(l Lease, rc *rest.Config, log *slog.Logger) (*Elector, error) {
	rc = rest.AddUserAgent(rest.CopyConfig(rc), "drover-controller-lease")
	rc.Timeout = l.requestTimeout()
	client, err := kubernetes.NewForConfig(rc)
	if err != nil {
		return nil, fmt.Errorf("creating the lease client: %w", err)
	}
	host, err := os.Hostname()
	if err != nil {
		return nil, fmt.Errorf("reading the host name for the lease: %w", err)
	}
	lock := &fencedLock{
		client: client.CoordinationV1().Leases(l.Namespace), meta: metav1.ObjectMeta{Namespace: l.Namespace, Name: l.Name},
		identity: host + "_" + string(uuid.NewUUID()), maxAge: l.writeLimit(), now: time.Now, lost: make(chan struct{}),
	}
	e := &Elector{lease: l, lock: lock, acquired: make(chan context.Context, 1), log: log}
	// ReleaseOnCancel stays off: client-go would try to release a lost lease before it cancels the work, and that attempt can
	// outlast the lease.
	e.elector, err = leaderelection.NewLeaderElector(leaderelection.LeaderElectionConfig{
		Name: l.Name, Lock: e.lock, LeaseDuration: l.storedDuration(), RenewDeadline: l.Renew, RetryPeriod: l.Retry,
		Callbacks: leaderelection.LeaderCallbacks{
			OnStartedLeading: func(held context.Context) { e.acquired <- held },
			OnStoppedLeading: func() {},
		},
	})
	if err != nil {
		return nil, fmt.Errorf("setting up leader election: %w", err)
	}
	return e, nil
}

// Fence returns a copy of rc whose clients send writes only while this process holds a recently renewed lease.
func (e *Elector) Fence(rc *rest.Config) *rest.Config {
	rc = rest.CopyConfig(rc)
	rc.Wrap(func(next http.RoundTripper) http.RoundTripper { return fencedTransport{e.lock, next} })
	return rc
}

// Run calls lead once this process holds the lease. It returns when ctx is canceled, lead returns, or the lease is lost
// (ErrLeaderLost). The lease is renewed until lead has returned and is then released, so a standby takes over promptly. Call it once.
func (e *Elector) Run(ctx context.Context, lead func(ctx context.Context) error) (err error) {
	e.log.Info("Waiting for the lease", "lease", e.lock.Describe())
	electing, stop := context.WithCancel(context.WithoutCancel(ctx))
	var running sync.WaitGroup
	running.Go(func() { e.elector.Run(electing) })
	defer func() {
		stop()
		running.Wait()
		if e.elector.IsLeader() && !errors.Is(err, ErrLeaderLost) {
			e.release(context.WithoutCancel(ctx))
		}
	}()
	select {
	case <-ctx.Done():
		return nil
	case held := <-e.acquired:
		work, cancel := context.WithCancel(held)
		defer cancel()
		defer context.AfterFunc(ctx, cancel)()
		running.Go(func() {
			select {
			case <-e.lock.lost:
				cancel()
			case <-work.Done():
			}
		})
		e.log.Info("Leading", "lease", e.lock.Describe())
		err := lead(work)
		if held.Err() != nil || e.lock.isLost() {
			return errors.Join(ErrLeaderLost, err)
		}
		return err
	}
}

// Check is a liveness check. It fails if the lease of this process has expired and the process is still running.
func (e *Elector) Check() error { return e.elector.Check(0) }

func (e *Elector) release(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, e.lease.requestTimeout())
	defer cancel()
	err := retry.RetryOnConflict(retry.DefaultRetry, func() error { // a canceled renewal may still be applied
		record, _, err := e.lock.Get(ctx)
		if err != nil || record.HolderIdentity != e.lock.Identity() {
			return err
		}
		record.HolderIdentity, record.LeaseDurationSeconds = "", 1
		return e.lock.Update(ctx, *record)
	})
	if err != nil {
		e.log.Warn("Releasing the lease failed; the next leader waits for it to expire", "err", err)
	}
}
