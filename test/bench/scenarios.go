// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

const defaultUpstreamWorkers = 20

// bestUpstreamWorkers overrides the default by scenario. docs/performance.md describes how the numbers were chosen.
var bestUpstreamWorkers = map[string]uint{"jobs": 50, "cron-100ms": 200, "cron-2s": 200}

// scenario is one workload.
type scenario struct {
	name, workload string
	sides          []string
	setUp          func(*cluster, context.Context) error // starts the processes of the side; nil if run does that
	run            func(*cluster, context.Context) ([]metric, error)
	reuseCluster   bool // all runs share one API server; otherwise each gets a new one
	once           bool // one run per side, whatever -pairs says
}

// withTarget sets the target of a metric that other scenarios report without one.
func (s scenario) withTarget(name string, t *target) scenario {
	run := s.run
	s.run = func(c *cluster, ctx context.Context) ([]metric, error) {
		metrics, err := run(c, ctx)
		if i := slices.IndexFunc(metrics, func(m metric) bool { return m.name == name }); i >= 0 {
			metrics[i].target = t
		}
		return metrics, err
	}
	return s
}

func scenarios(o *options) []scenario {
	type runFunc = func(*cluster, context.Context) ([]metric, error)
	jobs := func(name string, run runFunc, format string, args ...any) scenario {
		return scenario{
			name: name, workload: fmt.Sprintf(format, args...), sides: []string{drover, upstream},
			setUp: (*cluster).setUpJobs, run: run, reuseCluster: name == "idle" || name == "restart",
		}
	}
	volcano := func(name, gang string, run runFunc, workload string, others ...string) scenario {
		setUp := func(c *cluster, ctx context.Context) error { return c.setUpVolcano(ctx, gang) }
		return scenario{name: name, workload: workload, sides: append([]string{drover}, others...), setUp: setUp, run: run}
	}
	standalone := func(name string, run runFunc, workload string, others ...string) scenario {
		return scenario{name: name, workload: workload, sides: append([]string{drover}, others...), setUp: (*cluster).setUpStandalone, run: run}
	}
	with := func(s scenario, sides ...string) scenario {
		s.sides = sides
		return s
	}
	delayed := func(s scenario, roundTrip time.Duration) scenario {
		s.workload += fmt.Sprintf(", %v round trip", roundTrip)
		s.setUp = func(c *cluster, ctx context.Context) error {
			c.roundTrip = roundTrip
			return c.setUpJobs(ctx)
		}
		return s
	}
	burst := func(name string, podRatio float64) scenario {
		run := func(c *cluster, ctx context.Context) ([]metric, error) { return c.manyCronJobs(ctx, podRatio) }
		return jobs(name, run, "%d CronJobs at once", o.cronJobs)
	}
	suspended := func(name string, n int) scenario {
		run := func(c *cluster, ctx context.Context) ([]metric, error) { return c.manySuspended(ctx, n) }
		return jobs(name, run, "%d CronJobs with suspended Jobs", n)
	}
	shape := func(name string, podsPerJob int) scenario {
		n := max(1, o.shapePods/max(1, podsPerJob))
		run := func(c *cluster, ctx context.Context) ([]metric, error) { return c.scheduledPods(ctx, n, podsPerJob) }
		s := jobs(name, run, "%d Jobs × %d pods on %d nodes", n, podsPerJob, o.schedulerNodes)
		s.setUp = func(c *cluster, ctx context.Context) error { return c.setUpJobsOn(ctx, c.schedulerNodes) }
		return s
	}
	return slices.Concat([]scenario{
		jobs("webhook-jobs", (*cluster).stuckJobs, "%d Jobs behind a %v pod webhook", o.stuck, o.webhookDelay),
		jobs("webhook-cronjobs", (*cluster).stuckCronJobs, "%d CronJobs behind a %v Job webhook", o.stuck, o.webhookDelay),
		jobs("jobs", (*cluster).manyJobs, "%d Jobs whose pods run %v", o.jobs, o.podRuntime),
		jobs("idle", (*cluster).idleJob, "One Job on an idle cluster"),
		jobs("indexed", (*cluster).indexedJob, "One Indexed Job of %d pods", o.indexedPods).
			withTarget("Pods per second", ratioAtLeast(1)).withTarget("Controller CPU per pod (ms)", ratioAtMost(0.7)),
		with(jobs("group", (*cluster).largeGroup, "%d members of one concurrency group", o.members), drover),
		with(burst("cron", 0.6), drover, upstream, shipped, floor).withTarget("Controller peak memory (MiB)", ratioAtMost(0.9)),
		delayed(burst("cron-100ms", 0.4), 100*time.Millisecond),
		delayed(suspended("cron-2s", o.distantCronJobs), 2*time.Second).withTarget("Scheduled time to Job, p99 (s)", ratioAtMost(1)),
		suspended("cron-suspended", o.suspendedCronJobs),
		with(jobs("cron-spread", (*cluster).spreadCronJobs, "%d hourly CronJobs with spread, %v, %d leader kills",
			o.hourlyCronJobs, o.spreadTime, o.leaderKills), drover),
		{
			name: "cron-capacity", workload: fmt.Sprintf("Every-minute CronJobs for %d minutes", o.capacityMinutes),
			sides: []string{drover, upstream, shipped}, run: (*cluster).cronCapacity, once: true,
		},
		{
			name: "real-jobs", workload: fmt.Sprintf("%d Jobs on a real node", o.realJobs),
			sides: []string{drover, upstream}, setUp: (*cluster).setUpReal, run: (*cluster).manyRealJobs,
		},
		with(jobs("indexed-kills", (*cluster).indexesUnderKills, "One Job of %d indexes, 1%% failures, %d kills", o.indexes, indexKills), drover),
		jobs("other-pods", (*cluster).podsWithoutJobs, "%d pods without a Job", o.otherPods),
		shape("shape-1", 1), shape("shape-20", 20), shape("shape-500", 500), shape("shape-all", o.shapePods),
		jobs("restart", (*cluster).restart, "Restart with %d finished Jobs and their pods", o.finishedJobs),

		volcano("vcjobs", "native", (*cluster).manyVolcanoJobs, fmt.Sprintf("%d Volcano Jobs whose pods run %v", o.vcjobs, o.podRuntime)),
		volcano("vcjob-large", "none", (*cluster).largeVolcanoJob, fmt.Sprintf("One Volcano Job of %d pods", o.vcjobPods)),
		volcano("gangs", "native", (*cluster).manyGangs, fmt.Sprintf("%d queued gangs of %d", o.gangs, o.gangSize), scheduler),
		volcano("gangs-waiting", "native", (*cluster).gangsInFullQueue, fmt.Sprintf("%d gangs in a full queue", o.waitingGangs)),

		standalone("up", (*cluster).startAndRestart, "Standalone cluster"),
		standalone("up-jobs", (*cluster).concurrentJobs, fmt.Sprintf("%d concurrent one-process Jobs", o.upJobs), noArchive),
		standalone("up-idle", (*cluster).idleCluster, "Idle standalone cluster"),
		standalone("soak", (*cluster).soak, fmt.Sprintf("%d runs of one CronJob", o.soakJobs)),

		{name: "host-pods", workload: "Host runtime", sides: []string{drover}, setUp: (*cluster).setUpHostPods, run: (*cluster).podCost},
		{
			name: "oci-pods", workload: "OCI runtime", sides: []string{drover, podman, bare},
			setUp: (*cluster).setUpOCIPods, run: (*cluster).podCost,
		},
	}, managedScenarios(o), pipelineScenarios(o.pipelines))
}

func scenarioNames() string {
	var names []string
	for _, s := range scenarios(&options{}) {
		names = append(names, s.name)
	}
	return strings.Join(names, ", ")
}

func (c *cluster) runScenario(ctx context.Context, s scenario, side string) ([]metric, error) {
	c.side = side
	defer c.stopController()
	if s.setUp != nil {
		if err := s.setUp(c, ctx); err != nil {
			return nil, err
		}
	}
	metrics, err := s.run(c, ctx)
	return metrics, errors.Join(err, c.profiles.Wait())
}
