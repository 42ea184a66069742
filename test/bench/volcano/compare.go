// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/client-go/tools/cache"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/kubeclient/volcano/client"
	"github.com/drover-dev/drover/test/bench/usage"
)

// figure is one measured value.
type figure struct {
	name  string
	value float64
}

// compare runs a scenario with each controller in turn, on a fresh cluster every time, and prints the medians as a Markdown table.
func (b *bench) compare(ctx context.Context, title string, jobs int, scenario func(context.Context, *atomic.Int64) error) error {
	binaries, header := []string{b.binary}, " median |\n|--|--|"
	if b.before != "" {
		binaries, header = []string{b.before, b.binary}, " before | after |\n|--|--|--|"
	}
	runs := make([][][]figure, len(binaries))
	for round := range b.rounds {
		for i, binary := range binaries {
			figures, err := b.measure(ctx, binary, jobs, scenario)
			if err != nil {
				return fmt.Errorf("%s with %s: %w", title, binary, err)
			}
			fmt.Fprintf(os.Stderr, "%s, round %d, %s: %v\n", title, round+1, binary, figures)
			runs[i] = append(runs[i], figures)
		}
	}
	fmt.Printf("\n| %s |%s\n", title, header)
	for row, f := range runs[0][0] {
		fmt.Printf("| %s |", f.name)
		for _, side := range runs {
			var values []float64
			for _, figures := range side {
				values = append(values, figures[row].value)
			}
			slices.Sort(values)
			fmt.Printf(" %.2f |", values[len(values)/2])
		}
		fmt.Println()
	}
	return nil
}

// measure runs scenario once. Its argument counts the Completed Jobs.
func (b *bench) measure(ctx context.Context, binary string, jobs int, scenario func(context.Context, *atomic.Int64) error) ([]figure, error) {
	if err := b.up(ctx); err != nil {
		return nil, err
	}
	if err := b.control(ctx, binary, "--gang=native"); err != nil {
		return nil, err
	}
	var completed, jobWrites, groupWrites atomic.Int64
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for informer, updated := range map[cache.SharedIndexInformer]func(before, after any){
		client.NewInformer(b.kinds.PodGroups(namespace), &scheduling.PodGroup{}, 0, nil): func(_, _ any) { groupWrites.Add(1) },
		client.NewInformer(b.kinds.Jobs(namespace), &batch.Job{}, 0, nil): func(before, after any) {
			jobWrites.Add(1)
			if before.(*batch.Job).Status.State.Phase != batch.Completed && after.(*batch.Job).Status.State.Phase == batch.Completed {
				completed.Add(1)
			}
		},
	} {
		if _, err := informer.AddEventHandler(cache.ResourceEventHandlerFuncs{UpdateFunc: updated}); err != nil {
			return nil, fmt.Errorf("counting writes: %w", err)
		}
		watching.Go(func() { informer.RunWithContext(ctx) })
		if !cache.WaitForCacheSync(ctx.Done(), informer.HasSynced) {
			return nil, ctx.Err()
		}
	}
	begin, controller, plane, n := time.Now(), b.controllerCPU(), usage.CPU(b.plane.Process.Pid), float64(jobs)
	if err := scenario(ctx, &completed); err != nil {
		return nil, err
	}
	figures := []figure{
		{"Jobs per second", n / time.Since(begin).Seconds()},
		{"controller CPU per Job, ms", (b.controllerCPU() - controller).Seconds() * 1000 / n},
		{"control plane CPU per Job, ms", (usage.CPU(b.plane.Process.Pid) - plane).Seconds() * 1000 / n},
		{"controller memory, MiB", usage.Resident(b.controller.Process.Pid)},
		{"status writes per Job", float64(jobWrites.Load()) / n},
		{"PodGroup updates per Job", float64(groupWrites.Load()) / n},
	}
	cancel()
	return figures, b.down()
}

// runJobs submits one-pod Jobs, whose pods need no scheduler, and waits until all are Completed.
func (b *bench) runJobs(ctx context.Context, completed *atomic.Int64) error {
	end, err := b.finishPods(ctx, b.podRun)
	if err != nil {
		return err
	}
	defer end()
	if err := b.createJobs(ctx, batch.DefaultQueue, "job-", b.jobs, 1, onNode()); err != nil {
		return err
	}
	return await(ctx, func(context.Context) (bool, error) { return completed.Load() >= int64(b.jobs), nil })
}

// runGangs submits all gangs at once and waits until every pod is bound.
func (b *bench) runGangs(ctx context.Context, _ *atomic.Int64) error {
	_, err := b.schedule(ctx, "Volcano Jobs", b.makeJobs)
	return err
}
