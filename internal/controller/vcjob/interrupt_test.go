// SPDX-License-Identifier: Apache-2.0

package vcjob

import (
	"context"
	"math"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
)

// hookedAPI is an apiServer that reports each pod that it has created.
type hookedAPI struct {
	apiServer

	created func()
}

func (a hookedAPI) CreatePod(ctx context.Context, p *corev1.Pod) (*corev1.Pod, error) {
	defer a.created()
	return a.apiServer.CreatePod(ctx, p)
}

func TestCreationsEndWhenTheJobIsStopped(t *testing.T) {
	for name, stop := range map[string]func(w *vcWorld){
		"by a Command":    func(w *vcWorld) { w.command("stop", "AbortJob") },
		"by its deletion": func(w *vcWorld) { w.cluster.Remove(w.job()) },
	} {
		t.Run(name, func(t *testing.T) {
			w, created := newVCWorld(t, Config{}), 0
			w.c.api = hookedAPI{w.c.api, func() {
				if created++; created == 10 {
					stop(w)
					w.deliverOthers(math.MaxInt)
				}
			}}
			w.submit(vcJob(vcTask("t", 100)))
			w.settle()
			w.admit()
			if w.pass(time.Minute); created != 10 {
				t.Errorf("%d pods were created, want the 10 from before it was stopped", created)
			}
		})
	}
}
