// SPDX-License-Identifier: Apache-2.0

package vcjob

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/core/pipeline/start"
	"github.com/drover-dev/drover/internal/core/run"
)

// recordStart stores the state of the Job's start conditions. An Aborted Job gives up its slot, and needs a new one once it is resumed.
func (t *decision) recordStart() {
	switch d := t.o.Start; {
	case d == nil:
	case t.phase() == batch.Aborted:
		t.record(start.StateKey, d.State.Released().String())
	default:
		t.record(start.StateKey, d.State.String())
	}
}

// awaitStart applies the decision on the Job's start conditions, and reports whether the step ends there. A Job waits in the phase
// Pending, without a PodGroup.
func (t *decision) awaitStart() bool {
	d, state := t.o.Start, &t.status.State
	if d == nil {
		held := t.phase() == batch.Pending && run.IsWait(state.Reason)
		if held {
			t.because("%s", state.Message)
		}
		return held
	}
	if d.After > 0 {
		t.wake(d.After)
	}
	switch {
	case t.phase() != batch.Pending:
		return t.plan.Now
	case d.Failed && t.stored.State.Phase != "":
		t.event(corev1.EventTypeWarning, d.Reason, "%s", d.Message)
		t.to(batch.Failed, d.Reason, "%s", d.Message)
	case d.Failed: // watchers see Pending first
	case d.State.Admitted:
		if run.IsWait(state.Reason) {
			t.event(corev1.EventTypeNormal, "Admitted", "the start conditions are met")
			t.to(batch.Pending, "", "")
		}
		return t.plan.Now
	case state.Reason != d.Reason || state.Message != d.Message:
		t.event(start.EventType(d.Reason), d.Reason, "%s", d.Message)
		t.to(batch.Pending, d.Reason, "%s", d.Message)
	default:
		t.enforceDeadline() // it keeps running while a resumed Job waits for a slot
	}
	return true
}
