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
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		informer.RunWithContext(ctx)
	}()
	select {
	case <-exited:
		return
	case <-ctx.Done():
	}
	select {
	case <-exited:
	case <-time.After(informerStopTimeout):
	}
}
