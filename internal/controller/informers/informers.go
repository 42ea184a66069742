// SPDX-License-Identifier: Apache-2.0

package informers

import (
	"context"
	"time"

	"k8s.io/client-go/tools/cache"
)

// informerPatience is how long an informer is waited for after it has been told to end. One that has just failed to reach the API server
// notices only at its next try, up to a minute later; it does nothing until then.
const informerPatience = time.Second

// Follow runs an informer until ctx ends.
func Follow(ctx context.Context, informer cache.SharedInformer) {
	patiently(ctx.Done(), func() { informer.RunWithContext(ctx) })
}

// patiently returns when wait does, or informerPatience after stop has been closed.
func patiently(stop <-chan struct{}, wait func()) {
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		wait()
	}()
	select {
	case <-ended:
		return
	case <-stop:
	}
	patience := time.NewTimer(informerPatience)
	defer patience.Stop()
	select {
	case <-ended:
	case <-patience.C:
	}
}
