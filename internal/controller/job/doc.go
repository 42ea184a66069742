// SPDX-License-Identifier: Apache-2.0

// Package job reconciles batch/v1 Jobs. The decisions are in core/job.
package job
