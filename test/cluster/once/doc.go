// SPDX-License-Identifier: Apache-2.0

// Package once tests that each scheduled time of a CronJob runs exactly once next to the real built-in controllers.
//
// The evidence does not come from Drover. Each container appends its start and its result to a file on the node (attempts_test.go), and
// the API server's audit log tells who created each Job (audit_test.go). cases_test.go has fixed scenarios, and soak_test.go a random one.
package once
