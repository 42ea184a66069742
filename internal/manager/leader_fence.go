// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	coordinationv1client "k8s.io/client-go/kubernetes/typed/coordination/v1"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
	"k8s.io/utils/ptr"
)

var (
	// errLeaseStale rejects a write of a process that cannot be sure that it is still the leader.
	errLeaseStale = errors.New("the leader election lease was not renewed in time")
	// errLeaseDeleted keeps a standby from creating a deleted lease while its holder may still write.
	errLeaseDeleted = errors.New("the lease was deleted while another replica held it; waiting until it would have expired")
)

// fencedLock is a resourcelock.Interface that knows how recently this process has renewed the lease.
//
// client-go stops a leader only after its renewals have failed for the renew deadline. That deadline starts again when a paused
// process resumes, so the process would keep writing long after a standby has taken over.
type fencedLock struct {
	client   coordinationv1client.LeaseInterface
	meta     metav1.ObjectMeta // the namespace and name
	identity string
	maxAge   time.Duration // of the last renewal, for a write to be sent
	now      func() time.Time
	lost     chan struct{} // closed once this process is deposed

	// Only one goroutine at a time calls Get, Create and Update.
	lease        *coordinationv1.Lease // as last read or written
	missingSince time.Time             // zero while the lease exists

	mu      sync.Mutex
	renewed time.Time // when the last successful renewal was sent; zero until the lease is acquired
}

func (l *fencedLock) Identity() string   { return l.identity }
func (l *fencedLock) Describe() string   { return l.meta.Namespace + "/" + l.meta.Name }
func (l *fencedLock) RecordEvent(string) {}

// Get returns the lease, and bytes that change with each renewal.
//
// A process that has led is deposed permanently unless it finds the same object with itself as the holder. A lease that is released,
// deleted or restored from a copy may have had another holder meanwhile. client-go would acquire it again, and the controllers would
// continue from state that predates the other leader.
func (l *fencedLock) Get(ctx context.Context) (*resourcelock.LeaderElectionRecord, []byte, error) {
	lease, err := l.client.Get(ctx, l.meta.Name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		l.deposeIfLeader()
		if l.missingSince.IsZero() {
			l.missingSince = l.now()
		}
	}
	if err != nil {
		return nil, nil, err
	}
	record := resourcelock.LeaseSpecToLeaderElectionRecord(&lease.Spec)
	if record.HolderIdentity != l.identity || l.lease != nil && l.lease.UID != lease.UID {
		l.deposeIfLeader()
	}
	l.lease, l.missingSince = lease, time.Time{}
	// client-go's own lock returns the record as JSON, in whole seconds. A standby then overlooks a second renewal within the same
	// second, and can take over up to a second too early.
	version := fmt.Appendf(nil, "%s %d %d", record.HolderIdentity, record.LeaseDurationSeconds, record.RenewTime.UnixMicro())
	return record, version, nil
}

// Create creates the lease. If another replica held it when it was deleted, that replica writes until it notices, so the
// deletion counts as its last renewal.
func (l *fencedLock) Create(ctx context.Context, record resourcelock.LeaderElectionRecord) error {
	if l.lease != nil && ptr.Deref(l.lease.Spec.HolderIdentity, "") != "" && !l.isLost() {
		duration := time.Duration(ptr.Deref(l.lease.Spec.LeaseDurationSeconds, 0)) * time.Second
		if l.now().Sub(l.missingSince) < duration {
			return errLeaseDeleted
		}
	}
	lease := &coordinationv1.Lease{ObjectMeta: l.meta, Spec: resourcelock.LeaderElectionRecordToLeaseSpec(&record)}
	return l.renew(func() (*coordinationv1.Lease, error) { return l.client.Create(ctx, lease, metav1.CreateOptions{}) })
}

// Update replaces the version of the lease that was last read or written. client-go calls it only after a successful Get or Create.
func (l *fencedLock) Update(ctx context.Context, record resourcelock.LeaderElectionRecord) error {
	lease := l.lease.DeepCopy()
	lease.Spec = resourcelock.LeaderElectionRecordToLeaseSpec(&record)
	return l.renew(func() (*coordinationv1.Lease, error) { return l.client.Update(ctx, lease, metav1.UpdateOptions{}) })
}

func (l *fencedLock) renew(write func() (*coordinationv1.Lease, error)) error {
	if l.isLost() {
		return ErrLeaderLost
	}
	sent := l.now() // a standby counts from the write, which may be long before its response is read here
	lease, err := write()
	if err != nil {
		return err
	}
	if l.lease != nil && l.lease.UID != lease.UID { // an update of a missing Lease may create it
		l.deposeIfLeader()
	}
	l.lease, l.missingSince = lease, time.Time{}
	if ptr.Deref(lease.Spec.HolderIdentity, "") != l.identity {
		sent = time.Time{} // released
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.renewed = sent
	return nil
}

func (l *fencedLock) deposeIfLeader() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.renewed.IsZero() && !l.isLost() {
		close(l.lost)
	}
}

func (l *fencedLock) isLost() bool {
	select {
	case <-l.lost:
		return true
	default:
		return false
	}
}

// isFresh reports whether no standby can have taken the lease yet. Both clocks must agree: the monotonic clock stands still while
// a machine is suspended, and the wall clock can be set back.
func (l *fencedLock) isFresh() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.now()
	return !l.isLost() && max(now.Sub(l.renewed), now.Round(0).Sub(l.renewed)) < l.maxAge
}

// fencedTransport sends writes only while the lease is fresh. Reads always pass.
type fencedTransport struct {
	lock *fencedLock
	next http.RoundTripper
}

func (t fencedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method == http.MethodGet || t.lock.isFresh() {
		return t.next.RoundTrip(r)
	}
	if r.Body != nil {
		_ = r.Body.Close() // a RoundTripper must close it, and the request fails either way
	}
	return nil, errLeaseStale
}

// WrappedRoundTripper lets client-go reach the underlying transport, to cancel requests and close idle connections.
func (t fencedTransport) WrappedRoundTripper() http.RoundTripper { return t.next }
