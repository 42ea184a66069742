// SPDX-License-Identifier: Apache-2.0

// Package backfill holds the request and the progress of a backfill, and their stored forms: the Backfill resource, the ranges in the
// CronJobHistory, and the annotation of older clients (annotation.go). Package cronjob selects and starts its runs.
//
// Start reading at State.
package backfill
