// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/uuid"
	"k8s.io/client-go/kubernetes"
	coordinationclient "k8s.io/client-go/kubernetes/typed/coordination/v1"

	"github.com/drover-dev/drover/internal/cli/cmdutil"
	"github.com/drover-dev/drover/internal/query/workload"
)

// A Lease that has not changed for lockExpiry belongs to a command that was killed. Its holder gives up after lockRenewDeadline without
// a renewal, which leaves time for a request that is already on its way.
const (
	lockExpiry        = 30 * time.Second
	lockRenewDeadline = 20 * time.Second
	lockRenewPeriod   = 5 * time.Second
	lockPollPeriod    = 200 * time.Millisecond
)

var errLockLost = errors.New("its Lease could not be renewed in time; check the CronJob's history, and try again")

// cronLock is the Lease that a command holds while it reads a CronJob's record of runs and starts an attempt. Job names cannot do that,
// because a trigger, a retry and a backfill of one run each have their own.
type cronLock struct {
	factory *cmdutil.Factory
	leases  coordinationclient.LeaseInterface
	name    string
}

// withLock calls do while no other command holds the lock of the CronJob. locked is false if the user may not use Leases, or if the
// Lease may have expired before do returned.
func withLock(
	ctx context.Context, f *cmdutil.Factory, client kubernetes.Interface, namespace string, ref workload.Ref,
	do func(context.Context) error,
) (locked bool, err error) {
	l := cronLock{factory: f, leases: client.CoordinationV1().Leases(namespace), name: "drover-" + ref.Kind.Name + "-" + ref.Name}
	lease, err := l.acquire(ctx)
	// If the namespace is missing or the name is invalid, the requests of do have the better error.
	if apierrors.IsForbidden(err) || apierrors.IsNotFound(err) || apierrors.IsInvalid(err) {
		return false, do(ctx)
	}
	if err != nil {
		return false, fmt.Errorf("taking the Lease %s: %w", l.name, err)
	}

	held, stop := context.WithCancel(ctx)
	var renewing sync.WaitGroup
	renewing.Go(func() {
		defer stop()
		locked = l.renew(held, lease)
	})
	err = do(held)
	stop()
	renewing.Wait()
	l.release(ctx, lease)
	if !locked && errors.Is(err, context.Canceled) && ctx.Err() == nil {
		err = errLockLost
	}
	return locked, err
}

// acquire waits until it has created the Lease. It measures the expiry on its own clock, because that of the holder may differ.
func (l cronLock) acquire(ctx context.Context) (*coordinationv1.Lease, error) {
	clock := l.factory.Clock
	wanted := &coordinationv1.Lease{
		ObjectMeta: metav1.ObjectMeta{Name: l.name},
		Spec: coordinationv1.LeaseSpec{
			HolderIdentity:       new(string(uuid.NewUUID())),
			LeaseDurationSeconds: new(int32(lockExpiry / time.Second)),
		},
	}
	var seen coordinationv1.LeaseSpec // of the other command's Lease
	var seenAt time.Time
	for warned := false; ; {
		lease, err := l.leases.Create(ctx, wanted, metav1.CreateOptions{FieldManager: cmdutil.FieldManager})
		if !apierrors.IsAlreadyExists(err) {
			return lease, err
		}
		other, err := l.leases.Get(ctx, l.name, metav1.GetOptions{})
		switch {
		case err != nil:
		case seenAt.IsZero() || !equality.Semantic.DeepEqual(other.Spec, seen):
			seen, seenAt = other.Spec, clock.Now()
		case clock.Since(seenAt) >= lockExpiry:
			unchanged := metav1.Preconditions{UID: &other.UID, ResourceVersion: &other.ResourceVersion}
			err = l.leases.Delete(ctx, l.name, metav1.DeleteOptions{Preconditions: &unchanged})
		case clock.Since(seenAt) > 2*lockRenewPeriod && !warned:
			warned = true
			l.factory.Printf("Waiting up to %s for the Lease %s, which an interrupted command has left.\n", lockExpiry, l.name)
		}
		if err != nil && !apierrors.IsNotFound(err) && !apierrors.IsConflict(err) {
			return nil, err
		}
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-clock.After(lockPollPeriod):
		}
	}
}

// renew keeps the Lease until ctx is canceled. It returns false as soon as another command may have taken it.
func (l cronLock) renew(ctx context.Context, lease *coordinationv1.Lease) bool {
	clock := l.factory.Clock
	for renewed := clock.Now(); ; {
		select {
		case <-ctx.Done():
		case <-clock.After(min(lockRenewPeriod, lockRenewDeadline-clock.Since(renewed))):
		}
		// The deadline comes first, because a process that was stopped can find ctx canceled when it continues.
		now := clock.Now()
		if now.Sub(renewed) >= lockRenewDeadline {
			return false
		}
		if ctx.Err() != nil {
			return true
		}
		// An update would always conflict once the response to one was lost. The UID keeps the patch from another command's Lease.
		patch := fmt.Appendf(nil, `{"metadata":{"uid":%q},"spec":{"renewTime":%q}}`, lease.UID, now.UTC().Format(metav1.RFC3339Micro))
		request, cancel := context.WithTimeout(ctx, lockRenewDeadline-now.Sub(renewed))
		_, err := l.leases.Patch(request, l.name, types.MergePatchType, patch, metav1.PatchOptions{FieldManager: cmdutil.FieldManager})
		cancel()
		if err == nil {
			renewed = now
		}
	}
}

// release deletes the Lease, also after Ctrl-C. It ignores errors, because the Lease then expires.
func (l cronLock) release(ctx context.Context, lease *coordinationv1.Lease) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lockRenewPeriod)
	defer cancel()
	_ = l.leases.Delete(ctx, l.name, metav1.DeleteOptions{Preconditions: metav1.NewUIDPreconditions(string(lease.UID))})
}
