// SPDX-License-Identifier: Apache-2.0

// Package cluster tests the chart next to a real kubelet, containerd, scheduler and built-in controllers. Run it with make test-cluster.
// Each test starts its own cluster with internal/testutil/realcluster.
package cluster
