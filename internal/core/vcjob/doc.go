// SPDX-License-Identifier: Apache-2.0

// Package vcjob makes the decisions for Volcano Jobs (batch.volcano.sh): defaults and validation, phases, policies, and which pods to
// create and delete.
//
// Decide takes the stored state of one Job and returns one step. The caller executes the step and decides again until nothing is left
// to do. No decision depends on having seen a watch event: pod history is read from the pods, and earlier decisions from the Job's
// status. The phase, retry count and version are therefore written before any pod is deleted, so that a controller that takes over
// after a crash continues the same action.
//
//	        ┌──────────────── Restarting ◄───────────────┐
//	        ▼                  ▲      └──► Failed        │ resume
//	""─►Pending ⇄ Running ─────┤                         │
//	        │        │         ├──► Aborting ───► Aborted┘
//	        │        │         ├──► Completing ─► Completed
//	        │        │         └──► Terminating ► Terminated
//	        └────────┴──────────────────────────► Completed, Failed
//
// The package uses no client, clock or logger. Start reading at Decide, then phase_*.go.
package vcjob
