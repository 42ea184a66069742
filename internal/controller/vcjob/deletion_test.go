// SPDX-License-Identifier: Apache-2.0

package vcjob

import (
	"math"
	"testing"
	"time"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
)

// passWithoutJobEvents lets time pass while all watches work but that of Jobs. The scheduler admits every PodGroup.
func (w *vcWorld) passWithoutJobEvents(d time.Duration) {
	for end := w.clock.Now().Add(d); w.clock.Now().Before(end); w.setTime(w.clock.Now().Add(time.Second)) {
		w.admit()
		for _, m := range w.cluster.Messages(w.seen) {
			w.seen = m.Version
			if _, isJob := m.Object.(*batch.Job); !isJob {
				w.message(m)
			}
		}
		w.deliverPods(math.MaxInt)
		w.work(100)
	}
}

func TestADeletedJobGetsNothingWhileTheJobWatchLags(t *testing.T) {
	for name, remove := range map[string]func(w *vcWorld){
		"by a user while it runs": func(w *vcWorld) {
			w.admit()
			w.settle()
			w.startAll()
			w.pass(time.Minute)
			w.cluster.Remove(w.job())
			w.cluster.EvictPod(w.mustPod("t", 0), 0) // the garbage collector reaches the pod before the PodGroup
			w.kubelet()
		},
		"by a user while it is queued": func(w *vcWorld) {
			w.cluster.Remove(w.job())
			w.cluster.CollectGarbage()
		},
		"by this process just before its admission": func(w *vcWorld) {
			w.c.deleted.Request(w.job().UID)
			w.cluster.Remove(w.job())
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newVCWorld(t, Config{})
			w.submit(vcJob(vcTask("t", 1)))
			w.pass(time.Minute)
			remove(w)
			groups := w.groups()
			w.passWithoutJobEvents(time.Minute)
			if pods := w.podNames(); len(pods) > 0 || w.groups() > groups {
				t.Errorf("pods %v, and %d new PodGroups", pods, w.groups()-groups)
			}
		})
	}
}
