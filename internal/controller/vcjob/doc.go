// SPDX-License-Identifier: Apache-2.0

// Package vcjob reconciles Volcano Jobs. The decisions are in core/vcjob.
package vcjob
