// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/drover-dev/drover/internal/testutil/registry"
)

// measureMemory returns the megabytes that each running pod adds to all processes but the workload, including the
// control plane. It does not count kernel memory.
func measureMemory(tb registry.TB, e engine, pods int) float64 {
	time.Sleep(settleTime)
	before, _ := scanProcesses()
	check(tb, e.start(podNames("sleep", pods)))
	check(tb, waitFor("the pods to run", func() (bool, error) {
		_, sleepers := scanProcesses()
		return sleepers == pods, nil
	}))
	time.Sleep(settleTime)
	after, _ := scanProcesses()
	check(tb, e.clear())
	return float64(after-before) / 1e6 / float64(pods)
}

// scanProcesses returns the number of "sleep" processes, and the proportional set size of all others except this one.
func scanProcesses() (bytes int64, sleepers int) {
	dirs, _ := filepath.Glob("/proc/[0-9]*")
	for _, dir := range dirs {
		// A process that has exited reads as empty.
		cmdline, _ := os.ReadFile(dir + "/cmdline")
		rollup, _ := os.ReadFile(dir + "/smaps_rollup")
		_, pss, _ := strings.Cut(string(rollup), "\nPss:")
		var kib int64
		if strings.HasPrefix(string(cmdline), "sleep\x00") {
			sleepers++
		} else if _, err := fmt.Sscan(pss, &kib); err == nil && dir != fmt.Sprint("/proc/", os.Getpid()) {
			bytes += kib << 10
		}
	}
	return bytes, sleepers
}
