// SPDX-License-Identifier: Apache-2.0

// Package gangs tests gang admission against the real kube-scheduler, on simulated GPU nodes, and measures a generated day of such a
// cluster. The tests are the kubelet of those nodes. A seed fixes the workloads and the faults, but not the timing.
//
//	go test ./test/gangs -seeds 60 -timeout 1h
//	go test ./test/gangs -release 4c8c9ba            # the binaries of a release instead of bin/
//	go test ./test/gangs -run '^$' -bench Day -timeout 1h
package gangs
