// SPDX-License-Identifier: Apache-2.0

package job

import (
	"context"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
)

// confirmExists reports whether pods may be created for the Job, which the cache shows as existing. It reads the Job from the API
// server only after a sign of its deletion, so a Job whose pods simply finish costs no request.
//
// Differs: upstream trusts its cache. While the Job watch lags, it replaces the pods that the garbage collector removes, so the work of
// a deleted or replaced Job starts again.
func (s *jobSync) confirmExists(ctx context.Context) (bool, error) {
	// The pods alone are not enough: a Job can be deleted before it has one, or its last pod can finish before it is collected.
	if !s.state.tracker.JobMayBeDeleted() && !s.c.deleted.IsRequested(s.job.UID) {
		return true, nil
	}
	live, err := s.c.api.Job(ctx, s.job.Namespace, s.job.Name)
	switch {
	case apierrors.IsNotFound(err), err == nil && live.UID != s.job.UID:
		s.c.markGone(s.job.UID)
		return false, nil
	case err != nil:
		return false, fmt.Errorf("checking that Job %s still exists: %w", s.key, err)
	case live.DeletionTimestamp != nil: // its pods must still be counted, or their finalizers would block a foreground deletion
		s.state.overlay.RecordRead(live)
		s.c.queue.Add(s.key)
		return false, nil
	}
	s.state.tracker.ConfirmJob()
	return true, nil
}

// markGone stops the syncs of a Job that no longer exists, even if the cache still has it.
func (c *Controller) markGone(uid types.UID) {
	c.deleted.Confirm(uid)
	c.states.Delete(uid)
}
