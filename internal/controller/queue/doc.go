// SPDX-License-Identifier: Apache-2.0

// Package queue reconciles Volcano Queues. The decisions are in core/queue.
package queue
