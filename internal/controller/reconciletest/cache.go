// SPDX-License-Identifier: Apache-2.0

package reconciletest

import "k8s.io/client-go/tools/cache"

// AfterNextRead returns a cache that calls f once, between its next GetByKey and the caller's use of the result. It
// simulates watch events that overtake a sync.
func AfterNextRead(indexer cache.Indexer, f func()) cache.Indexer {
	return &interruptedCache{indexer, f}
}

type interruptedCache struct {
	cache.Indexer

	after func()
}

// GetByKey implements cache.Store.
func (c *interruptedCache) GetByKey(key string) (any, bool, error) {
	if f := c.after; f != nil {
		c.after = nil
		defer f()
	}
	return c.Indexer.GetByKey(key)
}
