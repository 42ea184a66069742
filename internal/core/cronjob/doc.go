// SPDX-License-Identifier: Apache-2.0

// Package cronjob decides what a batch/v1 or Volcano CronJob needs next. It is pure: it has no client, clock, logger or
// metric. Start reading at Decide. Imports run one way:
//
//	spec <- record <- backfill <- graph <- cronjob, view
//
// For each CronJob, a controller keeps the newest version, its Rules and a Memory. A sync is:
//
//	Decide(o)            what to check, replace, start and prune; the controller acts in that order
//	Account(o, plan, …)  the next Memory, events, and when to wake
//	Memory.Record(c)     the status and Ledger to write; then Memory.Written
//
// Until the status is written, Memory holds the difference as Changes, which apply to any later version of the CronJob, so neither
// a conflict nor a stale cache undoes a decision. In that interval a Job is the only record of its start: it is never deleted, and
// is added to the status when found.
//
// Backfills start at backfill_admit.go. Dependencies and skipped dates start at gate.go.
//
// The controller must:
//
//   - never pass an older version of a CronJob than it has passed or written before;
//   - call Account for every plan, and never overlap decisions for one CronJob;
//   - call Decide when another client changes the CronJob, when one of its Jobs or upstreams changes, when the clock is
//     set, at Accounting.Wake, and after a write if Plan.AfterStore is set, but not otherwise: after a schedule edit, the next
//     call may start a time that lies before the edit, as upstream does;
//   - reset Observed.Awake at startup, after system sleep, and when the clock is set forward.
//
// spec.Role selects the behavior next to the built-in controller. The reference is the Kubernetes v1.37 CronJob controller, as
// its API shows it. Deliberate differences are marked "Differs:".
package cronjob
