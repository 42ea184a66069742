// SPDX-License-Identifier: Apache-2.0

// Package arch tests the architecture: the import layers, the purity of core, and which packages may link the control plane.
package arch
