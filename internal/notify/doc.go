// SPDX-License-Identifier: Apache-2.0

// Package notify reports failed, missed, long-running and recovered runs to targets that the operator defines.
//
// It only observes: no controller waits for it. Workloads choose targets by name and can never supply a URL. Notifications go
// through an outbox that is stored in a Secret, so delivery is at least once, across restarts and failovers.
//
// Start reading at Notifier.Run. detect.go decides what to report, and outbox.go when to send it.
package notify
