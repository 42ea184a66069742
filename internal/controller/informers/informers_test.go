// SPDX-License-Identifier: Apache-2.0

package informers

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/client-go/tools/cache"
)

// sleepy is an informer that cannot reach its API server: it looks up from its pause only after a minute.
type sleepy struct{ cache.SharedInformer }

func (sleepy) RunWithContext(context.Context) { time.Sleep(time.Minute) }

func TestAnAPIServerThatIsGoneDoesNotKeepAControllerFromEnding(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		began := time.Now()
		Follow(ctx, sleepy{})
		if took := time.Since(began); took != 11*time.Second {
			t.Errorf("it was followed for %v; it is to end a second after ten", took)
		}
		time.Sleep(time.Minute) // until the informer has ended, too
	})
}
