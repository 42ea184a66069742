// SPDX-License-Identifier: Apache-2.0

// Package jobflow decides which Jobs of a JobFlow to create and what its status is. It uses no client, clock or logger.
//
//	""  ──▶ Pending ──▶ Running ──▶ Succeed   every Job is Completed
//	            │           │
//	            └───────────┴──────▶ Failed    a Job has Failed or was Terminated: no more Jobs are created
//
// The Job of a step is created once all its targets have completed or, with a probe, pass the probe. A Job that was deleted after it
// completed counts as completed; one that was deleted earlier is recreated.
//
// Start reading at Decide. The behaviour follows Volcano's JobFlow controller, which ignores probe and patch. Deliberate differences
// are marked "Differs:".
package jobflow
