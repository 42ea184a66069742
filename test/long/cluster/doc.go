// SPDX-License-Identifier: Apache-2.0

// Package cluster tests installing, upgrading and removing drover-controller with real tools: released Kubernetes control planes,
// helm, kustomize, promtool and dpkg. It installs them into the user's cache directory with micromamba and apt-get.
package cluster
