// SPDX-License-Identifier: Apache-2.0

// Command oci measures how long pods take from creation to completion, and how much memory a running pod costs, in
// Drover's OCI runtime and in "podman kube play". The bare runtime, without a pod network or an overlay, is the floor.
// All three use the same cached image and the same runtime binary. Start it with run.sh.
package main

import (
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-dev/drover/internal/testutil/registry"
)

const (
	imageName = "localhost/busybox:bench"
	timeout   = 20 * time.Minute
	// settleTime lets the cleanup after one measurement finish before the next begins.
	settleTime = time.Second
)

// engine runs pods with one container.
type engine interface {
	// complete runs "true" in a pod for each name and returns when all have succeeded.
	complete(names []string) error
	// start starts "sleep" in a pod for each name.
	start(names []string) error
	// clear removes all pods.
	clear() error
}

type contender struct {
	engine
	name      string
	one, many []time.Duration
	megabytes float64
}

func main() {
	binary := flag.String("drover", "bin/drover", "path of the drover binary")
	singles := flag.Int("singles", 15, "number of measurements of one Job")
	batches := flag.Int("batches", 3, "number of measurements of many Jobs")
	jobs := flag.Int("jobs", 100, "number of Jobs in a batch")
	pods := flag.Int("pods", 50, "number of running pods for the memory measurement")
	flag.Parse()
	registry.Main(func(tb registry.TB) {
		if min(*singles, *batches, *jobs, *pods) < 1 {
			tb.Fatal("-singles, -batches, -jobs and -pods must be at least 1")
		}
		if interfaces, err := net.Interfaces(); err != nil || len(interfaces) != 1 || os.Getppid() != 1 {
			tb.Fatal("start the benchmark with test/bench/oci/run.sh, which isolates it from the host")
		}
		archive := registry.Archive(tb, registry.Busybox(tb), imageName)
		floor := newBare(tb)
		ours := &contender{name: "Drover", engine: newDrover(tb, *binary, floor.program, archive)}
		theirs := &contender{name: "podman kube play", engine: newPodman(tb, floor.program, archive)}
		all := []*contender{ours, theirs, {name: "bare runtime", engine: floor}}
		for _, c := range all {
			tb.Cleanup(func() { check(tb, c.clear()) })
			measureTime(tb, c, "warmup", 1)
			c.megabytes = measureMemory(tb, c, *pods)
		}
		// The engines take turns, so that a change in the machine's load affects all of them.
		for i := range *singles {
			for _, c := range all {
				c.one = append(c.one, measureTime(tb, c, fmt.Sprint("one", i), 1))
			}
		}
		for i := range *batches {
			for _, c := range all {
				c.many = append(c.many, measureTime(tb, c, fmt.Sprint("many", i), *jobs))
			}
		}
		fmt.Printf("%s, %d CPUs; median (range)\n\n", floor.program, runtime.NumCPU())
		fmt.Printf("| | 1 Job, ms | %d Jobs, ms | MB per running pod |\n|--|--|--|--|\n", *jobs)
		for _, c := range all {
			fmt.Printf("| %s | %s | %s | %.1f |\n", c.name, summarize(c.one), summarize(c.many), c.megabytes)
		}
		fmt.Printf("| Drover / podman | %.2f | %.2f | |\n",
			median(ours.one).Seconds()/median(theirs.one).Seconds(), median(ours.many).Seconds()/median(theirs.many).Seconds())
	})
}

func measureTime(tb registry.TB, e engine, prefix string, count int) time.Duration {
	time.Sleep(settleTime)
	begin := time.Now()
	check(tb, e.complete(podNames(prefix, count)))
	took := time.Since(begin)
	check(tb, e.clear())
	return took
}

func podNames(prefix string, count int) []string {
	names := make([]string, count)
	for i := range names {
		names[i] = fmt.Sprintf("bench-%s-%d", prefix, i)
	}
	return names
}

func median(samples []time.Duration) time.Duration {
	sorted := slices.Sorted(slices.Values(samples))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

func summarize(samples []time.Duration) string {
	return fmt.Sprintf("%d (%d-%d)", median(samples).Milliseconds(), slices.Min(samples).Milliseconds(), slices.Max(samples).Milliseconds())
}

// workers is the number of concurrent clients of each engine.
var workers = 4 * runtime.NumCPU()

func inParallel[T any](items []T, do func(T) error) error {
	var group errgroup.Group
	group.SetLimit(workers)
	for _, item := range items {
		group.Go(func() error { return do(item) })
	}
	return group.Wait()
}

func run(cmd *exec.Cmd) error {
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", cmd, err, out)
	}
	return nil
}

func waitFor(what string, done func() (bool, error)) error {
	for begin := time.Now(); time.Since(begin) < timeout; time.Sleep(100 * time.Millisecond) {
		if ok, err := done(); ok || err != nil {
			return err
		}
	}
	return fmt.Errorf("timed out waiting for %s", what)
}

func check(tb registry.TB, err error) {
	if err != nil {
		tb.Fatal(err)
	}
}
