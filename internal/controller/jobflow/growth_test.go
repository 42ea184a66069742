// SPDX-License-Identifier: Apache-2.0

package jobflow

import (
	"fmt"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/apis/volcano/flow"
	"github.com/drover-dev/drover/internal/controller/reconciletest"
)

func TestRejectionsWithChangingMessagesDoNotAccumulate(t *testing.T) {
	w := newFlowWorld(t, flow.Flow{Name: "a"})
	for i := range 2 * maxEmitted {
		w.fault = func(string) (error, bool) { return apierrors.NewBadRequest(fmt.Sprint("request ", i)), false }
		if w.sync() == nil {
			t.Fatal("a rejection returned no error")
		}
	}
	if n := len(w.c.states.Get(w.flow.UID).emitted); n > maxEmitted+1 {
		t.Errorf("%d events are remembered, want at most %d", n, maxEmitted+1)
	}
}

func TestRemovedStepsAreForgotten(t *testing.T) {
	w := newFlowWorld(t)
	for i := range 10 {
		name := fmt.Sprint("step", i)
		reconciletest.Must(t, w.c.templates.Add(&flow.JobTemplate{ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: name}}))
		w.flow = w.flow.DeepCopy()
		w.flow.ResourceVersion, w.flow.Generation, w.flow.Spec.Flows = w.next(), w.flow.Generation+1, []flow.Flow{{Name: name}}
		w.deliverFlow()
		w.deliverJobs()
		reconciletest.Must(t, w.sync())
	}
	if n := w.c.states.Get(w.flow.UID).jobs.Len(); n != 1 || len(w.created) != 10 {
		t.Errorf("%d of %d created Jobs are remembered, want 1 of 10", n, len(w.created))
	}
}
