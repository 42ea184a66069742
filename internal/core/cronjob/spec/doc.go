// SPDX-License-Identifier: Apache-2.0

// Package spec is what users and the API server say about a CronJob: the fields of a batch/v1 or Volcano CronJob and of its Jobs, its
// parsed schedule and annotations, and the Job that a start creates. It knows nothing of earlier runs, and decides nothing.
//
// Start reading at CronJob and Rules. Only batch.go and volcano.go import the API types of Jobs and CronJobs.
package spec
