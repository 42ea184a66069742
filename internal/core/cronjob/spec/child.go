// SPDX-License-Identifier: Apache-2.0

package spec

import (
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/core/run"
)

// childOf returns the fields that a Job and a Volcano Job have in common.
func childOf(job metav1.Object) Child {
	s := run.Of(job)
	c := Child{
		Name:            s.Name,
		ResourceVersion: job.GetResourceVersion(),
		UID:             s.UID,
		Controller:      s.Owner.UID,
		Created:         s.Created,
		Deleting:        s.Deleting,
		DeletedAt:       timeOf(job.GetDeletionTimestamp()),
		Orphaning:       slices.Contains(job.GetFinalizers(), metav1.FinalizerOrphanDependents),
		Due:             s.Scheduled,
		Manual:          s.Manual,
		Triggered:       s.Triggered,
		Repeat:          s.IsRepeat(),
		Rerun:           s.IsRepeat() && s.RerunOf != "",
	}
	// Only a final state is a result. An aborted Job has an end too, but it can be resumed, so Forbid must still wait for it.
	switch {
	case s.State == run.Succeeded:
		c.Result, c.Ended = Complete, s.Ended
	case s.State.IsFinalFailure():
		c.Result, c.Ended = Failed, s.Ended
	}
	return c
}
