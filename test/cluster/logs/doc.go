// SPDX-License-Identifier: Apache-2.0

// Package logs compares the logs that drover-server stores with what containers wrote on a real kubelet.
package logs
