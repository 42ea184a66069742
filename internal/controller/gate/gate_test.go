// SPDX-License-Identifier: Apache-2.0

package gate

import (
	"sync"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/clock"

	"github.com/drover-dev/drover/internal/core/run"
)

// hookedIndexer is an empty cache that calls read for every index lookup.
type hookedIndexer struct {
	cache.Indexer

	read func()
}

func (h hookedIndexer) ByIndex(_, _ string) ([]any, error) {
	h.read()
	return nil, nil
}

// On a standby's caches, the Job controller receives events while the Volcano Job controller is still being built.
func TestAttachWaitsForARunningHandler(t *testing.T) {
	g := New(nil, clock.RealClock{})
	empty := cache.NewIndexer(cache.MetaNamespaceKeyFunc, Indexers())
	attached := make(chan struct{})
	g.Attach(run.KindJob, Kind{Cache: hookedIndexer{empty, sync.OnceFunc(func() {
		go func() {
			defer close(attached)
			g.Attach(run.KindVolcanoJob, Kind{Cache: empty})
		}()
		select {
		case <-attached:
			t.Error("a kind was added while a handler iterated over the kinds, which can crash the process")
		case <-time.After(50 * time.Millisecond):
		}
	})}})
	g.JobChanged(nil, &batchv1.Job{})
	<-attached
}
