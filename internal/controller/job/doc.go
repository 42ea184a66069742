// SPDX-License-Identifier: Apache-2.0

// Package job reconciles batch/v1 Jobs: it feeds watch events to core/job, which makes the decisions, and performs the
// resulting writes. Separate queues remove the finalizers of orphaned pods and delete expired Jobs.
//
// Start reading at Controller.syncJob.
package job
