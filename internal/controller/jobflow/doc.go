// SPDX-License-Identifier: Apache-2.0

// Package jobflow reconciles JobFlows and JobTemplates. The decisions are in core/jobflow.
package jobflow
