// SPDX-License-Identifier: Apache-2.0

// Package gang admits PodGroups to their queues. The decisions are in core/gang.
package gang
