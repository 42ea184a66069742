// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"math"
	"os"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
)

// trial is the result of running a number of every-minute CronJobs.
type trial struct {
	cronJobs  int
	passed    bool    // every run had its pod before the next scheduled time
	perMinute float64 // the rate at which pods were created in the slowest minute
	metrics   []metric
}

// capacitySearch narrows the range between the most CronJobs that passed a trial and the fewest that failed one.
type capacitySearch struct {
	step           float64 // the search ends when failed is at most this multiple of passed
	passed, failed int     // 0: none yet
}

// next records a trial, and returns the number of CronJobs for the next one, or 0 at the end of the search.
func (s *capacitySearch) next(t trial) int {
	if t.passed {
		s.passed = t.cronJobs
	} else {
		s.failed = t.cronJobs
	}
	// A failure at above or a pass at below would end the search, so a smaller change would waste a trial.
	above := max(s.passed+1, int(float64(s.passed)*s.step))
	below := min(s.failed-1, int(math.Ceil(float64(s.failed)/s.step)))
	guess := int(min(t.perMinute, 2*float64(t.cronJobs)))
	switch {
	case s.failed == 0:
		return max(guess, above)
	case s.failed <= above:
		return 0
	case s.passed == 0: // an overloaded side can fall far below the rate that it would sustain
		return min(max(guess, s.failed/2), below)
	case above < below && s.passed <= guess && guess < s.failed:
		return min(max(guess, above), below)
	}
	// Other trials contradict the rate, or either result in the middle ends the search.
	return max(s.passed+1, int(math.Sqrt(float64(s.passed)*float64(s.failed))))
}

// cronCapacity searches for the most every-minute CronJobs that miss no run. Each trial has a new cluster.
func (c *cluster) cronCapacity(ctx context.Context) ([]metric, error) {
	n := c.capacityDrover
	switch c.side {
	case upstream:
		n = c.capacityUpstream
	case shipped:
		n = c.capacityShipped
	}
	search, best := capacitySearch{step: 1 + float64(c.capacityPercent)/100}, trial{}
	for trials := 0; n > 0 && trials < c.capacityTrials; trials++ {
		fresh := &cluster{options: c.options, scenario: c.scenario, side: c.side, dir: c.tb.TempDir()}
		t, err := fresh.runTrial(ctx, n)
		if err != nil {
			return nil, fmt.Errorf("%d CronJobs: %w", n, err)
		}
		if t.passed {
			best = t
		}
		n = search.next(t)
	}
	if n > 0 {
		fmt.Fprintf(os.Stderr, "  %s: -capacity-trials has ended the search; the next trial would have %d CronJobs\n", c.side, n)
	}
	known := func(n int) float64 {
		if n == 0 {
			return math.NaN()
		}
		return float64(n)
	}
	return append([]metric{
		{"Most CronJobs that missed no run", known(search.passed), ratioAtLeast(1.3)},
		{"Fewest CronJobs that missed a run", known(search.failed), nil},
	}, best.metrics...), nil
}

// runTrial ends at the first missed run. A run needs its pod, because the Job controller can be the one that falls behind.
func (c *cluster) runTrial(ctx context.Context, n int) (trial, error) {
	defer c.remove()
	defer c.stopController()
	if err := c.setUpJobs(ctx); err != nil {
		return trial{}, err
	}
	var template batchv1.CronJob
	template.Spec.JobTemplate.Spec = jobSpec(0)
	first, minutes, err := c.scheduleEveryMinute(ctx, n, c.capacityMinutes, &template)
	if err != nil {
		return trial{}, err
	}
	var slowest float64
	for i, jobs := range minutes {
		started, end := c.seen.reached(podCreated, jobs...), first.Add(time.Duration(i+1)*time.Minute)
		if err := c.await(ctx, "the scheduled pods", func() bool { return started() || time.Now().After(end) }); err != nil {
			return trial{}, err
		}
		progress := fmt.Sprintf("  %s, %d CronJobs, minute %d of %d:", c.side, n, i+1, len(minutes))
		if missed := c.lateByAMinute(podCreated, jobs); missed > 0 {
			fmt.Fprintf(os.Stderr, "%s failed; %d runs have no pod, and %d no Job\n", progress, missed, c.lateByAMinute(jobCreated, jobs))
			return trial{cronJobs: n, perMinute: float64(n - missed)}, nil
		}
		last := slices.Max(c.seen.delays(submitted, podCreated, jobs...))
		fmt.Fprintf(os.Stderr, "%s last pod after %s s\n", progress, formatValue(last))
		slowest = max(slowest, last)
	}
	// A side that starts runs first can pass while its other work piles up.
	earlier := c.seen.delays(submitted, statusComplete, slices.Concat(minutes[:len(minutes)-1]...)...)
	incomplete := slices.DeleteFunc(earlier, func(seconds float64) bool { return !math.IsInf(seconds, 1) })
	metrics := []metric{
		{"At the most: scheduled time to pod, max (s)", slowest, nil},
		{"At the most: runs of earlier minutes not Complete at the end", float64(len(incomplete)), nil},
		{"At the most: doubled runs", float64(c.seen.doubled(slices.Concat(minutes...))), atMost(0)},
		{"At the most: controller peak memory (MiB)", c.controller.peakResidentMiB(), nil},
	}
	fmt.Fprintf(os.Stderr, "  %s, %d CronJobs: passed: %v\n", c.side, n, metrics)
	return trial{cronJobs: n, passed: true, perMinute: float64(n) * 60 / slowest, metrics: metrics}, nil
}
