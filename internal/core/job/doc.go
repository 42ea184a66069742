// SPDX-License-Identifier: Apache-2.0

// Package job makes the decisions of the batch/v1 Job controller. It is pure: it has no client, clock, logger or metric.
//
// A PodTracker follows a Job's pod events, so the cost of a decision depends on what changed and not on the number of
// pods. A sync has three steps:
//
//	Claim    which pods to adopt or release
//	Decide   which pods to delete or create; the controller acts and updates the tracker
//	Account  the new status, and which tracking finalizers to remove after it is stored
//
// Account is called again after the finalizers are removed. Every step derives its result from the stored status and
// the tracker, so an interrupted or failed step is simply repeated.
//
// Each pod is counted once: it is listed in the status, then loses its finalizer, and then moves to a counter. A
// terminal status counts its pods directly, because a finished Job is never recounted.
//
// Start reading at Decide. The behavior is that of the Kubernetes v1.37 Job controller as seen through the API.
// Deliberate differences are marked "Differs:" and listed in docs/differences.md.
package job
