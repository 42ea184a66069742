// SPDX-License-Identifier: Apache-2.0

// Package gang decides which PodGroups are admitted and what their status is, in clusters without Volcano's scheduler.
// kube-scheduler still chooses the nodes.
//
// The invariant is that a gang gets its minimum or holds nothing, and that a queue never exceeds its capability. A minimum must fit
// three limits at once: the queue and its ancestors, the ResourceQuotas of the namespace, and the capacity of the cluster.
//
// The package uses no client, clock or logger. ForJob and ForPods describe a PodGroup as a Group, Admit decides on all Groups, and
// Status reports the result.
package gang
