// SPDX-License-Identifier: Apache-2.0

// Package reconcile is the runtime that all controllers share. Its only workload-specific rule is that TTL deletion waits
// until a CronJob has recorded its Job.
//
//   - Runner waits for caches, runs the sync loops and retries failed syncs.
//   - FairQueue divides workers between namespaces. Package limiter does the same for API requests.
//   - Overlay keeps a controller's own writes visible until the informer cache has them. The only other records of such writes
//     are the pure job.PodTracker and cronjob.Memory, and the gang controller's sets of pods.
//   - TTL deletes finished objects.
//   - OutcomeOf, IsGone and IsTransient classify API errors.
//
// Start reading at Runner.
package reconcile
