// SPDX-License-Identifier: Apache-2.0

package vcjob

import (
	"context"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/drover-dev/drover/internal/core/vcjob"
)

// noteCollection looks for the garbage collector at work on the Job's PodGroup, which is all that a Job in a queue has. Lost pods are
// noted by noteGonePod.
func (s *jobSync) noteCollection(o vcjob.Observed) {
	if s.state.hadGroup && o.Group == nil {
		s.state.mayBeDeleted = true
	}
	s.state.hadGroup = o.Group != nil
}

// confirmExists reports whether objects may be created for the Job, which the cache shows as existing. It reads the Job from the API
// server only after a sign of its deletion. Otherwise, while the Job watch lags, the pods that the garbage collector removes would be
// created again.
func (s *jobSync) confirmExists(ctx context.Context) (bool, error) {
	if !s.state.mayBeDeleted && !s.c.deleted.IsRequested(s.job.UID) {
		return true, nil
	}
	live, err := s.c.api.Job(ctx, s.job.Namespace, s.job.Name)
	switch {
	case apierrors.IsNotFound(err), err == nil && live.UID != s.job.UID:
		s.c.deleted.Confirm(s.job.UID)
		return false, nil
	case err != nil:
		return false, fmt.Errorf("checking that Job %s still exists: %w", s.key, err)
	case live.DeletionTimestamp != nil:
		s.state.job.RecordRead(live)
		s.c.queue.Add(s.key)
		return false, nil
	}
	s.state.mayBeDeleted = false
	return true, nil
}
