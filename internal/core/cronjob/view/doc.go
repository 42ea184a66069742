// SPDX-License-Identifier: Apache-2.0

// Package view holds the read models of CronJobs and pipelines, and the wording of their causes, for commands, the dashboard and
// notifications. No decision depends on it.
//
// Start reading at Pipelines.
package view
