// SPDX-License-Identifier: Apache-2.0

// Command bench compares drover-controller with the Job and CronJob controllers of Kubernetes and prints a Markdown
// table. Both run as child processes against the same kind of API server and are observed only through watches and
// /proc. docs/performance.md describes the method. Start reading at scenarios.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"
)

// The sides of the comparison.
const (
	drover   = "drover"
	upstream = "upstream"
)

type options struct {
	scenarios, sides string
	pairs            int

	server, controller, controllerArgs, upstream string
	upstreamWorkers, gogc                        int

	jobs, idleJobs, indexedPods, cronJobs, suspendedCronJobs, finishedJobs, stuck, minutes int
	podRuntime, webhookDelay, timeout                                                      time.Duration

	profileDir     string
	profileSeconds int
}

func main() {
	var o options
	flag.StringVar(&o.scenarios, "scenarios", scenarioNames(), "comma-separated scenarios to run")
	flag.StringVar(&o.sides, "sides", drover+","+upstream, "controllers to measure")
	flag.IntVar(&o.pairs, "pairs", 3, "runs per side; the sides alternate")
	flag.StringVar(&o.server, "server", "bin/drover", "drover binary that provides the API server")
	flag.StringVar(&o.controller, "controller", "bin/drover-controller", "drover-controller binary")
	flag.StringVar(&o.controllerArgs, "controller-args", "--conflict-check=false", "extra arguments for drover-controller")
	flag.StringVar(&o.upstream, "upstream", "bin/kube-controller-manager", "kube-controller-manager binary")
	flag.IntVar(&o.upstreamWorkers, "upstream-workers", 20, "Job and CronJob workers of upstream")
	flag.IntVar(&o.gogc, "gogc", 100, "GOGC of both controllers")
	flag.IntVar(&o.jobs, "jobs", 1000, "Jobs in scenario jobs")
	flag.DurationVar(&o.podRuntime, "run", 5*time.Second, "how long pods run in scenario jobs")
	flag.IntVar(&o.idleJobs, "idle-jobs", 9, "Jobs in scenario idle")
	flag.IntVar(&o.indexedPods, "indexed-pods", 2000, "pods in scenario indexed")
	flag.IntVar(&o.cronJobs, "cronjobs", 2000, "CronJobs in scenario cron")
	flag.IntVar(&o.suspendedCronJobs, "suspended-cronjobs", 10000, "CronJobs in scenario cron-suspended")
	flag.IntVar(&o.minutes, "minutes", 2, "scheduled times to measure in the cron scenarios, 1 to 30")
	flag.IntVar(&o.finishedJobs, "finished-jobs", 10000, "Jobs in scenario restart")
	flag.IntVar(&o.stuck, "stuck", 200, "Jobs or CronJobs in the webhook scenarios")
	flag.DurationVar(&o.webhookDelay, "webhook-delay", 9*time.Second, "response time of the slow webhook")
	flag.DurationVar(&o.timeout, "timeout", 15*time.Minute, "time limit of each wait")
	flag.StringVar(&o.profileDir, "profile", "", "directory for CPU profiles of drover-controller and the API server")
	flag.IntVar(&o.profileSeconds, "profile-seconds", 15, "length of each profile, from the start of the load")
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := o.run(ctx)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func (o *options) run(ctx context.Context) error {
	selected, err := o.validate()
	if err != nil {
		return err
	}
	fmt.Print(tableHeader)
	for _, s := range selected {
		results, err := o.measure(ctx, s)
		if err != nil {
			return fmt.Errorf("scenario %s: %w", s.name, err)
		}
		fmt.Print(tableRows(s.workload, results))
	}
	return nil
}

func (o *options) validate() (selected []scenario, err error) {
	if min(o.pairs, o.jobs, o.idleJobs, o.indexedPods, o.cronJobs, o.suspendedCronJobs, o.finishedJobs, o.stuck, o.minutes) < 1 || o.minutes > scheduleMinutes {
		return nil, fmt.Errorf("-pairs and all sizes must be at least 1, and -minutes from 1 to %d", scheduleMinutes)
	}
	for side := range strings.SplitSeq(o.sides, ",") {
		if side != drover && side != upstream {
			return nil, fmt.Errorf("-sides: unknown side %q; use %s or %s", side, drover, upstream)
		}
	}
	all := scenarios(o)
	for name := range strings.SplitSeq(o.scenarios, ",") {
		i := slices.IndexFunc(all, func(s scenario) bool { return s.name == name })
		if i < 0 {
			return nil, fmt.Errorf("-scenarios: unknown scenario %q; use %s", name, scenarioNames())
		}
		selected = append(selected, all[i])
	}
	return selected, nil
}

// measure returns the metrics of each run of a scenario, by side.
func (o *options) measure(ctx context.Context, s scenario) (map[string][][]metric, error) {
	var c *cluster
	defer func() { c.stop() }()
	results := map[string][][]metric{}
	for pair := range o.pairs {
		for side := range strings.SplitSeq(o.sides, ",") {
			begin := time.Now()
			if c == nil || !s.reuseCluster {
				c.stop()
				c = &cluster{options: o, scenario: s.name}
				if err := c.start(ctx); err != nil {
					return nil, err
				}
			}
			metrics, err := c.runScenario(ctx, s, side)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", side, err)
			}
			fmt.Fprintf(os.Stderr, "%s %d/%d %s (%v): %v\n", s.name, pair+1, o.pairs, side, time.Since(begin).Round(time.Second), metrics)
			results[side] = append(results[side], metrics)
		}
	}
	return results, nil
}
