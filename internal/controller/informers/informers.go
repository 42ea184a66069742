// SPDX-License-Identifier: Apache-2.0

package informers

import (
	"context"
	"time"

	"k8s.io/client-go/tools/cache"
)

// informerStopTimeout limits the wait for a stopped informer. One that cannot reach the API server may sleep for up to a
// minute before it notices, and does nothing meanwhile.
const informerStopTimeout = time.Second

// Follow runs an informer until ctx is canceled.
func Follow(ctx context.Context, informer cache.SharedInformer) {
	waitWithStopTimeout(ctx.Done(), func() { informer.RunWithContext(ctx) })
}

// waitWithStopTimeout returns when wait does, or informerStopTimeout after stop has been closed.
func waitWithStopTimeout(stop <-chan struct{}, wait func()) {
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		wait()
	}()
	select {
	case <-exited:
		return
	case <-stop:
	}
	timeout := time.NewTimer(informerStopTimeout)
	defer timeout.Stop()
	select {
	case <-exited:
	case <-timeout.C:
	}
}
