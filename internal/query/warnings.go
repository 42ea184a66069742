// SPDX-License-Identifier: Apache-2.0

package query

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// withArchivedWarnings adds the warning events that were stored when w ended, and that have expired since. It ignores errors, because the
// user may not be allowed to list events, and an older drover-server has none.
func (s *Source) withArchivedWarnings(ctx context.Context, w *Workload, live []corev1.Event) []corev1.Event {
	if s.Archive == nil || w.State != Failed && w.State != Canceled {
		return live
	}
	stored, _ := s.Archive.Warnings(ctx, w.Object.GetUID())
	stored = slices.DeleteFunc(stored, func(e corev1.Event) bool {
		return slices.ContainsFunc(live, func(l corev1.Event) bool {
			return l.InvolvedObject.UID == e.InvolvedObject.UID && l.Reason == e.Reason
		})
	})
	return slices.Concat(live, stored)
}
