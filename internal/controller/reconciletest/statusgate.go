// SPDX-License-Identifier: Apache-2.0

package reconciletest

import (
	"context"

	"github.com/drover-dev/drover/internal/controller/reconcile"
)

// SyncContext returns the context for a sync of key, whose status is postponed whenever busy returns true. busy may be nil.
func SyncContext(queue reconcile.Queue, key string, busy func() bool) context.Context {
	if busy == nil {
		return context.Background()
	}
	return reconcile.WithStatusGate(context.Background(), statusGate{queue, busy}, key)
}

type statusGate struct {
	queue reconcile.Queue
	busy  func() bool
}

// Enter implements reconcile.StatusGate.
func (g statusGate) Enter(key string) bool {
	if !g.busy() {
		return true
	}
	g.queue.Add(key)
	return false
}

// Leave implements reconcile.StatusGate.
func (statusGate) Leave(string) {}

// IsFull implements reconcile.StatusGate.
func (g statusGate) IsFull() bool { return g.busy() }
