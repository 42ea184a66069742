// SPDX-License-Identifier: Apache-2.0

// Package queue reconciles Volcano queues: it applies OpenQueue and CloseQueue Commands, counts PodGroups and, without Volcano's
// scheduler, reports allocated resources. The decisions are in core/queue. Start reading at sync.
package queue
