// SPDX-License-Identifier: Apache-2.0

package faults

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/drover-dev/drover/internal/manager/config"
	"github.com/drover-dev/drover/internal/testutil/simulate"
)

const (
	// writeLatency separates the timers that consecutive writes start, which would otherwise fire in random order.
	writeLatency = time.Millisecond
	// quietPeriod is longer than every delay after which a controller writes without a new event.
	quietPeriod = 65 * time.Second
	maxDuration = 10 * time.Minute
	maxWrites   = 300
)

// start is five seconds before the first scheduled time of the CronJob scenarios.
var start = time.Date(2026, 3, 1, 12, 0, 55, 0, time.UTC)

// run is one execution of a scenario in a synctest bubble. Its goroutine waits until all others are blocked, then takes
// one step in a fixed order of preference. So a run depends only on the scenario and the injections, except that syncs which start
// in the same instant can race in memory.
type run struct {
	scenario   *scenario
	injections []injection
	server     *simulate.Server
	node       node
	builtIn    *builtInCronJobs // nil without --manage=marked

	processes       []*process
	leaders         int
	running         sync.WaitGroup
	timers          []timer // by time
	beforeNextWrite func()
	wake            chan struct{}
	released        map[types.UID]bool // CronJobs that were adopted
	lastWrite       time.Time          // or other event that starts the quiet period
	facts

	mu      sync.Mutex // not needed by the run's own goroutine after synctest.Wait
	steps   int
	pending []*request // writes
	lists   []*request
	result
}

// result is what a run leaves for its checks.
type result struct {
	writes     []write // of the leaders, in order
	injected   int     // how many of the injections were reached
	outcome    []string
	violations []string
	windows    []*window // that the faults have opened
	trace      []string
}

type timer struct {
	at time.Time
	do func()
}

// aborted is the panic that ends a run early.
type aborted struct{}

// simulateRun runs a scenario until the controllers stop writing.
func simulateRun(t *testing.T, s *scenario, injections ...injection) (res result) {
	t.Helper()
	synctest.Test(t, func(*testing.T) {
		time.Sleep(time.Until(start))
		r := &run{scenario: s, injections: injections, server: simulate.NewServer(), wake: make(chan struct{}, 1), node: newNode()}
		r.released = map[types.UID]bool{}
		defer func() {
			if p := recover(); p != nil && p != (aborted{}) {
				panic(p)
			}
			r.outcome = r.summarize()
			r.stop()
			r.windows = r.openWindows()
			res = r.result
			res.violations = slices.Concat(r.server.Violations(), res.violations)
		}()
		r.apply(s.setup...)
		if s.config.Manage == config.ManageMarked {
			r.builtIn = newBuiltInCronJobs(r)
		}
		if !s.config.Runs("job") && s.config.Runs("cronjob") {
			r.start("built-in", config.Controllers{Enabled: []string{"job"}}, false)
		}
		r.startLeader()
		s.script(r)
		r.settle()
		r.checkNothingIsStranded()
		if len(injections) == 0 {
			r.checkRestartIsIdle()
		}
	})
	return res
}

func (r *run) startLeader() {
	r.leaders++
	r.noteLeader()
	r.lastWrite = time.Now() // it needs its own quiet period
	r.start(fmt.Sprint("leader-", r.leaders), r.scenario.config, true)
}

func (r *run) stop() {
	for _, p := range r.processes {
		p.kill()
	}
	if r.builtIn != nil {
		r.builtIn.stop()
	}
	r.running.Wait()
	time.Sleep(time.Minute) // client-go does not wait for all its goroutines, and the bubble's clock stops with this one
}

// settle runs until nothing is planned and nothing has been written for quietPeriod.
func (r *run) settle() {
	for len(r.timers) > 0 || time.Since(r.lastWrite) < quietPeriod {
		if time.Since(start) > maxDuration {
			r.abort("the controllers do not stop writing")
		}
		end := r.lastWrite.Add(quietPeriod)
		if len(r.timers) > 0 {
			end = r.timers[0].at
		}
		r.runUntil(end, func() bool { return false })
	}
}

// checkRestartIsIdle checks that deciding again on the final state, without the old process's memory, plans nothing.
func (r *run) checkRestartIsIdle() {
	before := len(r.writes)
	r.failOver(r.processes[len(r.processes)-1])
	r.settle()
	if len(r.writes) > before {
		r.violate("a restart after the end wrote %v", r.writes[before:])
	}
}

// runUntil takes steps until done is true while the cluster is idle, or until the deadline. It returns done's result.
func (r *run) runUntil(deadline time.Time, done func() bool) bool {
	for {
		if r.step() {
			continue
		}
		if ok := done(); ok || !time.Now().Before(deadline) {
			return ok
		}
		next := deadline
		if len(r.timers) > 0 && r.timers[0].at.Before(next) {
			next = r.timers[0].at
		}
		select {
		case <-r.wake:
		case <-time.After(time.Until(next)):
		}
	}
}

// step serves one list, sends one watch event, executes one write or lets one cluster component act. It returns false if the cluster is idle.
func (r *run) step() bool {
	synctest.Wait()
	r.steps++
	switch {
	case len(r.lists) > 0:
		list := popOldest(&r.lists)
		list.response <- r.server.Serve(list.Request)
	case slices.ContainsFunc(r.processes, func(p *process) bool { return p.ctx.Err() == nil && p.sendEvent() }):
	case len(r.pending) > 0:
		r.handleWrite()
	case len(r.timers) > 0 && !r.timers[0].at.After(time.Now()):
		due := r.timers[0]
		r.timers = r.timers[1:]
		due.do()
	default:
		return r.collectGarbage() || r.admitPodGroup() || r.runPods() || r.builtIn != nil && (r.releaseOrphan() || r.expireJob() || r.builtIn.act())
	}
	return true
}

// handleWrite executes the oldest write, or injects the fault that is planned for it.
func (r *run) handleWrite() {
	time.Sleep(writeLatency)
	synctest.Wait()
	r.checkRequestLimit()
	w := popOldest(&r.pending)
	if !w.from.faulted {
		w.response <- r.execute(w)
		return
	}
	if arrive := r.beforeNextWrite; arrive != nil {
		r.beforeNextWrite = nil
		arrive()
	}
	id := r.recordWrite(w)
	if len(r.writes) > maxWrites {
		r.abort("the controllers do not stop writing")
	}
	r.checkOneWriter(w)
	for _, i := range r.injections {
		if i.at == id {
			r.injected++
			r.tracef("FAULT %v: %v", i, w)
			i.inject(r, w)
			return
		}
	}
	w.response <- r.execute(w)
}

// popOldest removes the first request. Those of one step arrive in random order, so they are sorted.
func popOldest(requests *[]*request) *request {
	slices.SortStableFunc(*requests, func(a, b *request) int {
		return cmp.Or(cmp.Compare(a.step, b.step), cmp.Compare(a.from.name, b.from.name), cmp.Compare(a.String(), b.String()))
	})
	oldest := (*requests)[0]
	*requests = (*requests)[1:]
	return oldest
}

func (r *run) execute(w *request) *http.Response {
	before := len(r.server.Violations())
	response := r.server.Serve(w.Request)
	r.noteWrite(w, response)
	r.lastWrite = time.Now()
	state := ""
	if o := r.server.Target(w.Request); o != nil && *traceFlag {
		state = describe(o)
	}
	r.tracef("%s %v: %d %s", w.from.name, w, response.StatusCode, state)
	for _, v := range r.server.Violations()[before:] {
		r.tracef("VIOLATION %s", v)
	}
	r.checkQueueCapabilities()
	r.checkStartConditions(w, response)
	return response
}

// after schedules do.
func (r *run) after(d time.Duration, do func()) {
	r.timers = append(r.timers, timer{time.Now().Add(d), do})
	slices.SortStableFunc(r.timers, func(a, b timer) int { return a.at.Compare(b.at) })
}

func (r *run) wakeUp() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

func (r *run) tracef(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.trace = append(r.trace, time.Now().UTC().Format("15:04:05.000 ")+fmt.Sprintf(format, args...))
}

func (r *run) violate(format string, args ...any) {
	r.tracef("VIOLATION "+format, args...)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.violations = append(r.violations, fmt.Sprintf(format, args...))
}

// abort ends the run with a violation.
func (r *run) abort(format string, args ...any) {
	r.violate(format, args...)
	panic(aborted{})
}

func (r *run) must(err error) {
	if err != nil {
		r.abort("%v", err)
	}
}
