// SPDX-License-Identifier: Apache-2.0

// Package graph evaluates the start conditions of CronJobs: which upstream run a run needs, whether that has succeeded, and the first
// cause if it has not. It reads only stored state, so the controller and the commands agree.
//
// Start reading at Step and Graph.Check.
package graph
