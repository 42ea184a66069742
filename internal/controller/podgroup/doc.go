// SPDX-License-Identifier: Apache-2.0

// Package podgroup creates PodGroups for plain pods: pods that use Volcano's scheduler name and that no Volcano Job created. It
// replaces Volcano's pg-controller. Admission is left to package gang or to Volcano's scheduler. Start reading at syncPod.
package podgroup
