// SPDX-License-Identifier: Apache-2.0

// Command bench measures Drover and prints Markdown tables. Every scenario alternates between sides, such as Drover and upstream's
// controllers or an earlier release. They run as child processes and are observed only through the API and /proc. Start it with
// hack/bench.sh; docs/performance.md describes the method. Start reading at scenarios.
package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/drover-dev/drover/internal/testutil/registry"
)

// The named sides. A side can also be a directory with other Drover binaries, such as bin/release-7fc41fb.
const (
	drover    = "drover"
	upstream  = "upstream"   // kube-controller-manager, tuned
	shipped   = "shipped"    // kube-controller-manager with its default workers and rate limit
	floor     = "floor"      // Jobs and pods that are created without a controller
	manageAll = "manage-all" // Drover instead of the built-in controllers, where the side drover runs next to them
	noArchive = "no-archive" // drover up --archive-retention=0
	scheduler = "scheduler"  // pods and PodGroups that are created without a controller
	podman    = "podman"
	bare      = "bare" // the OCI runtime alone
)

const defaultScenarios = "cron,cron-100ms,cron-2s,managed,managed-forbid,managed-no-history,cron-capacity,webhook-jobs," +
	"webhook-cronjobs,jobs,idle,indexed,group,other-pods,shape-1,shape-20,shape-500,shape-all,cron-spread,indexed-kills," +
	"up,up-jobs,up-idle,real-jobs"

type options struct {
	scenarios, sides, bin, controllerArgs, ociRuntime, profileDir string

	pairs, gogc, profileSeconds                                                               int
	upstreamWorkers                                                                           uint
	jobs, singleJobs, indexedPods, cronJobs, suspendedCronJobs, finishedJobs, stuck, minutes  int
	vcjobs, nodes, gangs, gangSize, waitingGangs                                              int
	upJobs, keptJobs, soakJobs, soakRate, batchJobs, runningPods                              int
	distantCronJobs, hourlyCronJobs, indexes, otherPods, shapePods, schedulerNodes, pipelines int
	managedCronJobs, managedMinutes, leaderKills, members, realJobs, vcjobPods                int
	capacityDrover, capacityUpstream, capacityShipped                                         int
	capacityMinutes, capacityPercent, capacityTrials                                          int
	scales                                                                                    string
	podRuntime, webhookDelay, rest, idle, spreadTime, timeout                                 time.Duration

	tb registry.TB
}

func main() {
	var o options
	sizes := map[string]*int{}
	size := func(p *int, name string, value int, usage string) {
		flag.IntVar(p, name, value, usage)
		sizes[name] = p
	}
	flag.StringVar(&o.scenarios, "scenarios", defaultScenarios, "comma-separated list of "+scenarioNames())
	flag.StringVar(&o.sides, "sides", "", "comma-separated sides to measure instead of the scenario's own; a side with a slash is a directory of other Drover binaries")
	size(&o.pairs, "pairs", 3, "runs per side; the sides alternate")
	flag.StringVar(&o.bin, "bin", "bin", "directory of drover, drover-controller and kube-controller-manager")
	flag.StringVar(&o.controllerArgs, "controller-args", "", "extra arguments for drover-controller")
	flag.UintVar(&o.upstreamWorkers, "upstream-workers", 0, "Job and CronJob workers of upstream; 0: the best number that is known for the scenario")
	size(&o.gogc, "gogc", 100, "GOGC of the controllers")
	size(&o.jobs, "jobs", 1000, "Jobs in scenario jobs")
	flag.DurationVar(&o.podRuntime, "run", 5*time.Second, "how long pods run in scenarios jobs and vcjobs")
	size(&o.singleJobs, "single-jobs", 15, "Jobs that run one after another in scenarios idle, up, host-pods and oci-pods")
	size(&o.indexedPods, "indexed-pods", 50000, "pods in scenario indexed")
	size(&o.vcjobPods, "vcjob-pods", 2000, "pods in scenario vcjob-large")
	size(&o.members, "members", 5000, "Jobs in scenario group")
	size(&o.realJobs, "real-jobs", 1000, "Jobs in scenario real-jobs")
	size(&o.cronJobs, "cronjobs", 2000, "CronJobs in scenarios cron and cron-100ms")
	size(&o.distantCronJobs, "distant-cronjobs", 160, "CronJobs in scenario cron-2s")
	size(&o.managedCronJobs, "managed-cronjobs", 1000, "CronJobs in the managed scenarios")
	size(&o.managedMinutes, "managed-minutes", 10, "length of the managed scenarios, 1 to 30")
	size(&o.capacityDrover, "capacity-drover", 6000, "CronJobs in Drover's first trial of scenario cron-capacity")
	size(&o.capacityUpstream, "capacity-upstream", 3500, "the same for the side upstream")
	size(&o.capacityShipped, "capacity-shipped", 250, "the same for the side shipped")
	size(&o.capacityMinutes, "capacity-minutes", 5, "length of a trial in scenario cron-capacity, 1 to 30")
	size(&o.capacityPercent, "capacity-resolution", 10, "cron-capacity ends when a trial has failed at most this many percent above a pass")
	size(&o.capacityTrials, "capacity-trials", 8, "most trials per side in scenario cron-capacity")
	size(&o.leaderKills, "leader-kills", 3, "kills in scenario cron-spread, at even intervals")
	size(&o.hourlyCronJobs, "hourly-cronjobs", 100000, "CronJobs in scenario cron-spread")
	flag.DurationVar(&o.spreadTime, "spread-time", 20*time.Minute, "length of scenario cron-spread")
	size(&o.indexes, "indexes", 100000, "indexes in scenario indexed-kills")
	size(&o.otherPods, "other-pods", 100000, "pods in scenario other-pods")
	size(&o.shapePods, "shape-pods", 10000, "pods in the shape scenarios")
	size(&o.schedulerNodes, "shape-nodes", 1000, "simulated nodes in the shape scenarios")
	flag.StringVar(&o.scales, "scales", "0.1,1", "comma-separated factors for the sizes of the Job and CronJob scenarios")
	size(&o.suspendedCronJobs, "suspended-cronjobs", 10000, "CronJobs in scenario cron-suspended")
	size(&o.minutes, "minutes", 1, "scheduled times to measure in the cron scenarios, 1 to 30")
	size(&o.finishedJobs, "finished-jobs", 10000, "Jobs in scenario restart")
	size(&o.stuck, "stuck", 200, "Jobs or CronJobs in the webhook scenarios")
	flag.DurationVar(&o.webhookDelay, "webhook-delay", 9*time.Second, "response time of the slow webhook")
	size(&o.pipelines, "pipelines", 100, "pipelines in the pipeline scenarios; those named -x10 run ten times as many")
	size(&o.vcjobs, "vcjobs", 500, "Volcano Jobs in scenario vcjobs")
	size(&o.nodes, "nodes", 100, "simulated nodes of 40 CPUs in the Volcano scenarios")
	size(&o.gangs, "gangs", 1000, "gangs in scenario gangs")
	size(&o.gangSize, "gang-size", 4, "pods of a gang, of 1 CPU each")
	size(&o.waitingGangs, "waiting-gangs", 10000, "gangs in scenario gangs-waiting")
	size(&o.upJobs, "up-jobs", 300, "Jobs in scenario up-jobs")
	size(&o.keptJobs, "kept-jobs", 1000, "finished Jobs at the restart in scenario up")
	flag.DurationVar(&o.rest, "rest", time.Minute, "wait before the measurement in scenario up-idle")
	flag.DurationVar(&o.idle, "idle", 20*time.Second, "length of the measurement in scenarios up-idle and gangs-waiting")
	size(&o.soakJobs, "soak-jobs", 20000, "Jobs in scenario soak")
	flag.IntVar(&o.soakRate, "soak-rate", 10, "Jobs per second in scenario soak; 0: unlimited")
	size(&o.batchJobs, "batch-jobs", 100, "concurrent Jobs in scenarios host-pods and oci-pods")
	size(&o.runningPods, "running-pods", 50, "pods whose memory scenarios host-pods and oci-pods measure")
	flag.StringVar(&o.ociRuntime, "oci-runtime", "runc", "runc or crun, for scenario oci-pods")
	flag.DurationVar(&o.timeout, "timeout", 15*time.Minute, "time limit of each wait")
	flag.StringVar(&o.profileDir, "profile", "", "directory for CPU profiles of drover-controller and the API server")
	size(&o.profileSeconds, "profile-seconds", 15, "length of each profile, from the start of the load")
	flag.Parse()

	registry.Main(func(tb registry.TB) {
		for name, value := range sizes {
			if *value < 1 {
				tb.Fatal("bench: -" + name + " must be at least 1")
			}
		}
		ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
		defer stop()
		o.tb = tb
		if err := o.run(ctx); err != nil {
			tb.Fatal("bench:", err)
		}
	})
}

func (o *options) run(ctx context.Context) error {
	if err := checkRealCluster(); err != nil && o.scenarios == defaultScenarios {
		fmt.Fprintf(os.Stderr, "bench: %v, so it is left out\n", err)
		o.scenarios = strings.TrimSuffix(o.scenarios, ",real-jobs")
	}
	var sides, measured []string
	for text := range strings.SplitSeq(o.scales, ",") {
		factor, err := strconv.ParseFloat(text, 64)
		if err != nil || factor <= 0 {
			return fmt.Errorf("-scales: %q is not a positive number such as 0.1", text)
		}
		scaled := o.scaled(factor)
		selected, err := scaled.selectScenarios()
		if err != nil {
			return err
		}
		for _, s := range selected {
			if slices.Contains(measured, s.workload) { // it has only one size
				continue
			}
			results, err := scaled.measure(ctx, s)
			if err != nil {
				return fmt.Errorf("scenario %s: %w", s.name, err)
			}
			if !slices.Equal(s.sides, sides) {
				fmt.Print(tableHeader(s.sides))
			}
			fmt.Print(tableRows(s.workload, results))
			sides, measured = s.sides, append(measured, s.workload)
		}
	}
	return nil
}

// scaled returns a copy of o with the sizes of the Job and CronJob scenarios multiplied by factor.
func (o *options) scaled(factor float64) *options {
	s := *o
	for _, size := range []*int{
		&s.jobs, &s.indexedPods, &s.cronJobs, &s.distantCronJobs, &s.suspendedCronJobs, &s.hourlyCronJobs, &s.finishedJobs, &s.stuck,
		&s.indexes, &s.otherPods, &s.shapePods, &s.schedulerNodes, &s.managedCronJobs, &s.members, &s.vcjobPods,
	} {
		*size = max(1, int(float64(*size)*factor))
	}
	return &s
}

// selectScenarios returns the scenarios of -scenarios, with the sides of -sides.
func (o *options) selectScenarios() (selected []scenario, err error) {
	if max(o.minutes, o.managedMinutes, o.capacityMinutes) > scheduleMinutes {
		return nil, fmt.Errorf("-minutes, -managed-minutes and -capacity-minutes must be at most %d", scheduleMinutes)
	}
	if least := time.Duration(o.leaderKills+1) * minKillInterval; o.spreadTime < least {
		return nil, fmt.Errorf("-spread-time must be at least %v with -leader-kills %d", least, o.leaderKills)
	}
	all := scenarios(o)
	for name := range strings.SplitSeq(o.scenarios, ",") {
		i := slices.IndexFunc(all, func(s scenario) bool { return s.name == name })
		if i < 0 {
			return nil, fmt.Errorf("-scenarios: unknown scenario %q; use %s", name, scenarioNames())
		}
		s, known := all[i], strings.Join(all[i].sides, ",")
		s.sides = strings.Split(cmp.Or(o.sides, known), ",")
		for _, side := range s.sides {
			if !isDirectory(side) && !slices.Contains(all[i].sides, side) {
				return nil, fmt.Errorf("-sides: scenario %s has no side %q; use %s or a directory such as bin/release-7fc41fb", name, side, known)
			}
		}
		selected = append(selected, s)
	}
	return selected, nil
}

func isDirectory(side string) bool { return strings.Contains(side, "/") }

// measure returns the metrics of all runs of a scenario, in the order of its sides.
func (o *options) measure(ctx context.Context, s scenario) ([][]metric, error) {
	var c *cluster
	defer func() { c.remove() }()
	results := make([][]metric, len(s.sides))
	pairs := o.pairs
	if s.once {
		pairs = 1
	}
	for pair := range pairs {
		for turn := range s.sides {
			begin, i := time.Now(), (pair+turn)%len(s.sides) // no side always runs first
			if c == nil || !s.reuseCluster {
				c.remove()
				c = &cluster{options: o, scenario: s.name, dir: o.tb.TempDir()}
			}
			metrics, err := c.runScenario(ctx, s, s.sides[i])
			if err != nil {
				return nil, fmt.Errorf("%s: %w", s.sides[i], err)
			}
			fmt.Fprintf(os.Stderr, "%s %d/%d %s (%v): %v\n", s.name, pair+1, pairs, s.sides[i], time.Since(begin).Round(time.Second), metrics)
			results[i] = append(results[i], metrics...)
		}
	}
	return results, nil
}
