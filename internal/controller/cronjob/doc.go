// SPDX-License-Identifier: Apache-2.0

// Package cronjob reconciles batch/v1 and Volcano CronJobs. The decisions are in core/cronjob; this package observes,
// acts and keeps time. Start reading at Controller.sync.
package cronjob
