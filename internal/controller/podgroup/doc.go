// SPDX-License-Identifier: Apache-2.0

// Package podgroup creates PodGroups for pods that no Volcano Job owns.
package podgroup
