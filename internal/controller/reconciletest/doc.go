// SPDX-License-Identifier: Apache-2.0

// Package reconciletest provides the manual work queue and the flags that controller tests share.
package reconciletest
