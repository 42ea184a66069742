// SPDX-License-Identifier: Apache-2.0

package once

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/drover-dev/drover/internal/testutil/realcluster"
)

var (
	seeds    = flag.String("seeds", "1,2,3", "seeds of the soak test, separated by commas; each has its own cluster")
	duration = flag.Duration("duration", 30*time.Minute, "how long the soak test acts on each cluster")
	previous = flag.String("previous", "4c8c9ba", "the release to which the soak test rolls back")
	repairs  = flag.Bool("repairs", true, "the user also reruns and triggers past times, and edits, replaces and recreates pipeline steps")
)

// maxDuration keeps every run within the 50 entries of a CronJob's history.
const maxDuration = 35 * time.Minute

// TestSoak lets a user act at random on 50 CronJobs while faults hit Drover. Then it compares what the containers wrote with what the
// user asked for, and with "drover history". A seed fixes the CronJobs and the random choices, but not the timing.
func TestSoak(t *testing.T) {
	if *duration > maxDuration {
		t.Fatalf("-duration is at most %s; add seeds instead", maxDuration)
	}
	for text := range strings.SplitSeq(*seeds, ",") {
		seed, err := strconv.ParseUint(text, 10, 64)
		check(t, err)
		t.Run("seed="+text, func(t *testing.T) {
			t.Parallel()
			runSoak(t, seed)
		})
	}
}

// soak is the state of one seed.
type soak struct {
	scenario
	crons []*cron
	begin time.Time
	end   time.Time // of the actions and faults

	// turn is held for each action of the user, and while the API server is down. A command therefore never has an unknown outcome.
	turn       sync.Mutex
	rolledBack bool    // guarded by turn
	restarts   periods // of the API server; guarded by turn

	mu      sync.Mutex
	journal []entry
	counts  map[string]int // of the actions that were accepted, and the faults
}

// entry is an action or a fault.
type entry struct {
	at      time.Time
	cronJob string // empty for a fault
	text    string
}

// cron is what the user knows about a CronJob.
type cron struct {
	name     string
	manifest *batchv1.CronJob // without the schedule, the adoption and the pause
	steps    []*cron          // of its pipeline, or nil
	upstream *cron

	schedules      []schedule
	paused         periods
	builtIn        periods // while it was not adopted
	absent         periods // while it was deleted
	pauseAnnotated bool    // it was paused or adopted through drover.dev/suspend, and not only spec.suspend
	requests       map[time.Time][]request
	fillIns        map[time.Time][]request // "backfill --with-upstream" of a later step, which asks only for a run that has not succeeded
	erased         []row                   // its history before each replace
	erasedAt       time.Time
}

// schedule is "*/minutes * * * *", from a given time on.
type schedule struct {
	minutes int
	from    time.Time
}

// request is an accepted command that asks for one more attempt of a run.
type request struct {
	at      time.Time
	command string
}

func (c *cron) period() time.Duration {
	return time.Duration(c.schedules[len(c.schedules)-1].minutes) * time.Minute
}

func (c *cron) expression() string { return fmt.Sprintf("*/%.0f * * * *", c.period().Minutes()) }

// periods is a list of time spans, of which the last may still be open.
type periods []struct{ from, to time.Time }

func (p periods) open() bool { return len(p) > 0 && p[len(p)-1].to.IsZero() }

func (p *periods) start(at time.Time) {
	if !p.open() {
		*p = append(*p, struct{ from, to time.Time }{from: at})
	}
}

func (p periods) stop(at time.Time) {
	if p.open() {
		p[len(p)-1].to = at
	}
}

func (p periods) overlap(from, to time.Time) bool {
	for _, span := range p {
		if span.from.Before(to) && (span.to.IsZero() || span.to.After(from)) {
			return true
		}
	}
	return false
}

func runSoak(t *testing.T, seed uint64) {
	t.Helper()
	c := realcluster.Start(t, realcluster.Options{Release: *previous, Audit: true, KubeletConfig: quickRestarts})
	s := &soak{scenario: newScenario(t, c, "soak"), counts: map[string]int{}}
	t.Logf("the cluster's directory is %s", c.Dir)
	s.Run("install", *release)
	s.Kubectl("label", "namespace", s.namespace, "drover.dev/managed=true")
	awaitRollout(t, c)
	s.begin = time.Now()
	s.end = s.begin.Add(*duration)
	s.createCronJobs(rand.New(rand.NewPCG(seed, 0)))

	// Subtests, because a goroutine of its own must not end a test.
	var actors sync.WaitGroup
	actors.Go(func() { t.Run("user", func(t *testing.T) { s.act(t, rand.New(rand.NewPCG(seed, 1))) }) })
	actors.Go(func() { t.Run("faults", func(t *testing.T) { s.injectFaults(t, rand.New(rand.NewPCG(seed, 2))) }) })
	actors.Wait()
	s.stopSchedules()
	s.verify()
}

// createCronJobs creates 38 single CronJobs and four pipelines of three steps. Together they start about 20 pods a minute.
func (s *soak) createCronJobs(rng *rand.Rand) {
	for i := range 38 {
		c := s.newCron(rng, fmt.Sprintf("single%02d", i), pick(rng, 1, 2, 2, 3, 3, 4, 5, 5))
		switch spec := &c.manifest.Spec; rng.IntN(8) {
		case 0, 1:
			spec.ConcurrencyPolicy = batchv1.ForbidConcurrent
		case 2, 3:
			spec.ConcurrencyPolicy = batchv1.ReplaceConcurrent
		case 4:
			spec.StartingDeadlineSeconds = ptr.To(pick[int64](rng, 20, 300))
		}
		if c.manifest.Spec.ConcurrencyPolicy != "" && rng.IntN(3) == 0 {
			setEnv(c.manifest, "DURATION", "75") // outlasts a period of one minute
		}
		if rng.IntN(4) == 0 {
			c.builtIn.start(s.begin)
		} else if c.manifest.Spec.ConcurrencyPolicy == "" && rng.IntN(4) == 0 {
			c.manifest.Annotations["drover.dev/catch-up"] = "all"
		}
	}
	for i := range 4 {
		minutes := pick(rng, 2, 3)
		var steps []*cron
		for _, name := range []string{"extract", "transform", "load"} {
			c := s.newCron(rng, fmt.Sprint(name, i), minutes)
			c.manifest.Annotations["drover.dev/run-env"] = "true"
			if len(steps) > 0 {
				c.upstream = steps[len(steps)-1]
				c.manifest.Annotations["drover.dev/after"] = "cronjob/" + c.upstream.name
			}
			steps = append(steps, c)
		}
		for _, c := range steps {
			c.steps = steps
		}
	}
	for _, c := range s.crons {
		s.create(c.desired())
		c.schedules[0].from = time.Now()
	}
}

func (s *soak) newCron(rng *rand.Rand, name string, minutes int) *cron {
	manifest := newCronJob(s.Cluster, name, "", pick(rng, 0, 0, 1, 3, 8))
	manifest.Spec.SuccessfulJobsHistoryLimit = ptr.To(pick[int32](rng, 0, 0, 1, 3))
	manifest.Spec.FailedJobsHistoryLimit = ptr.To(pick[int32](rng, 0, 1, 1, 2))
	manifest.Spec.JobTemplate.Labels = map[string]string{"cronjob": name}
	job := &manifest.Spec.JobTemplate.Spec
	job.TTLSecondsAfterFinished = pick(rng, nil, nil, nil, ptr.To[int32](0), ptr.To[int32](5), ptr.To[int32](90))
	job.ManagedBy = ptr.To(pick(rng, jobManager, batchv1.JobControllerName))
	setEnv(manifest, "FAIL", pick(rng, "", "012", "01234"))
	c := &cron{
		name: name, manifest: manifest, schedules: []schedule{{minutes: minutes}},
		requests: map[time.Time][]request{}, fillIns: map[time.Time][]request{},
	}
	s.crons = append(s.crons, c)
	return c
}

func setEnv(manifest *batchv1.CronJob, name, value string) {
	env := &manifest.Spec.JobTemplate.Spec.Template.Spec.Containers[0].Env
	*env = slices.DeleteFunc(*env, func(v corev1.EnvVar) bool { return v.Name == name })
	*env = append(*env, corev1.EnvVar{Name: name, Value: value})
}

// desired returns the manifest that keeps the CronJob as it is.
func (c *cron) desired() *batchv1.CronJob {
	manifest := c.manifest.DeepCopy()
	manifest.Spec.Schedule = c.expression()
	manifest.Spec.Suspend = ptr.To(c.paused.open())
	if !c.builtIn.open() {
		adopt(manifest)
	}
	if c.paused.open() && c.pauseAnnotated {
		manifest.Annotations[pauseKey] = "true"
	}
	return manifest
}

// stopSchedules suspends all CronJobs, between two scheduled times.
func (s *soak) stopSchedules() {
	sleepUntil(s.t, nextSecond(40))
	s.end = time.Now()
	s.drover(*release, "suspend", "cronjobs", "--all")
	s.note("", "suspend all CronJobs")
	for _, c := range s.crons {
		c.paused.start(time.Now())
	}
}

// note adds an entry to the journal, and to log/journal.log for following a run.
func (s *soak) note(cronJob, format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := entry{at: time.Now(), cronJob: cronJob, text: fmt.Sprintf(format, args...)}
	s.journal = append(s.journal, e)
	if log, err := os.OpenFile(filepath.Join(s.Dir, "log", "journal.log"), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644); err == nil {
		fmt.Fprintln(log, clock(e.at), e.cronJob, e.text)
		log.Close()
	}
}

func (s *soak) count(what string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.counts[what]++
}

func pick[T any](rng *rand.Rand, choices ...T) T { return choices[rng.IntN(len(choices))] }

// nextSecond returns the next time that lies that many seconds after a whole minute.
func nextSecond(second int) time.Time {
	offset := time.Duration(second) * time.Second
	return time.Now().Add(-offset).Truncate(time.Minute).Add(time.Minute + offset)
}

// sleepUntil paces actions and faults. No check depends on it.
func sleepUntil(t *testing.T, at time.Time) {
	t.Helper()
	select {
	case <-time.After(time.Until(at)):
	case <-t.Context().Done():
	}
}
