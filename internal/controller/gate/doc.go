// SPDX-License-Identifier: Apache-2.0

// Package gate applies the start conditions of Jobs and Volcano Jobs to the controllers' caches: upstreams, and slots in concurrency
// groups. Package start makes the decisions, and each controller stores them in its Job's status; the gate writes nothing.
//
// Start reading at Gate.Check. group.go explains when a slot is occupied, and namespace.go how the state is locked.
package gate
