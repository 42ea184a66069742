// SPDX-License-Identifier: Apache-2.0

package gang

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/controller/reconciletest"
	"github.com/drover-dev/drover/internal/core/gang"
)

// TestGangsStayWholeAndQueuesWithinCapability interleaves the components at random, with lagging watches, failed writes, lost
// responses and restarts. Queues are checked after every step, and gangs whenever the cluster has settled.
func TestGangsStayWholeAndQueuesWithinCapability(t *testing.T) {
	first, last := uint64(1), *reconciletest.SeedsFlag/8
	if seed := *reconciletest.SeedFlag; seed != 0 {
		first, last = seed, seed
	}
	for seed := first; seed <= last; seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 0))
			w := newWorld(t, 6+rng.Int64N(14))
			w.queue("top", 8+rng.Int64N(20))
			for _, name := range []string{"q0", "q1"} {
				q := w.queue(name, rng.Int64N(16))
				q.Spec.Parent, q.Annotations[gang.PreemptionKey] = "top", fmt.Sprint(rng.IntN(3) == 0)
			}
			if rng.IntN(3) == 0 {
				w.quota(6 + rng.Int64N(14))
			}
			for range 4 {
				w.fault = func() (bool, error) {
					if rng.IntN(8) == 0 {
						return rng.IntN(2) == 0, errLost
					}
					return true, nil
				}
				for range *reconciletest.StepsFlag / 4 {
					w.randomStep(rng)
					w.checkQueues()
				}
				w.fault = func() (bool, error) { return true, nil }
				w.settle()
				w.checkQueues()
				w.checkGangs()
			}
			w.checkDrains()
		})
	}
}

func (w *world) randomStep(rng *rand.Rand) {
	w.clock.Step(50 * time.Millisecond)
	names := w.names()
	if len(names) == 0 || rng.IntN(40) == 0 {
		w.submitRandom(rng)
		return
	}
	switch n, name := rng.IntN(100), names[rng.IntN(len(names))]; {
	case n < 1:
		w.restart()
	case n < 3:
		w.remove(name)
	case n < 10:
		deliver(&w.groupWatch)
	case n < 17:
		deliver(&w.podWatch)
	case n < 27:
		w.work(w.c.passes, w.c.admit)
	case n < 50:
		w.work(w.c.queue, w.c.sync)
	case n < 75:
		w.createPod(name)
	default:
		w.schedule(name)
	}
}

func (w *world) submitRandom(rng *rand.Rand) {
	name, queue, class := "g"+w.nextVersion(), fmt.Sprint("q", rng.IntN(2)), []string{"", "", "high"}[rng.IntN(3)]
	workers, extra, each := 1+rng.Int32N(3), rng.Int32N(2)*rng.Int32N(4), 1+rng.Int64N(2)
	// Gated pods use quota from their creation, which the pod webhook guards and this controller cannot.
	if len(w.quotas) > 0 || rng.IntN(2) == 0 {
		w.job(name, batch.JobSpec{Queue: queue, PriorityClassName: class}, task("early", workers+extra, workers, each), task("master", 1, 1, 2))
		return
	}
	spec := scheduling.PodGroupSpec{Queue: queue, PriorityClassName: class, MinMember: workers + 1}
	switch rng.IntN(4) {
	case 0:
		spec.MinTaskMember = map[string]int32{"master": 1}
	case 1:
		spec.MinResources = new(cpus(1 + rng.Int64N(8)))
	case 2:
		spec.MinMember = 0
		spec.SubGroupPolicy = []scheduling.SubGroupPolicySpec{{SubGroupSize: new(int32(1)), MinSubGroups: new(int32(2)), MatchLabelKeys: []string{batch.TaskKey}}}
	}
	w.group(name, spec)
	w.plain(name, "early", workers+extra, podSpec(each))
	w.plain(name, "master", 1, podSpec(2))
}

// checkQueues counts every pod that the scheduler may bind.
func (w *world) checkQueues() {
	w.t.Helper()
	for _, o := range w.c.queues.List() {
		q := o.(*scheduling.Queue)
		used := w.used(func(p *corev1.Pod) bool {
			return !gang.IsGated(p) && (q.Name == "top" || w.groups[p.Annotations[batch.GroupNameKey]].Spec.Queue == q.Name)
		})
		if limit := q.Spec.Capability.Cpu().Value(); limit > 0 && used > limit {
			w.t.Fatalf("queue %s uses %d CPUs of %d:\n%s", q.Name, used, limit, w)
		}
	}
}

// checkGangs requires each gang to have its minimum or nothing: on the nodes, and of the pods that count against its queue.
func (w *world) checkGangs() {
	w.t.Helper()
	for name, g := range w.groups {
		for state, counts := range map[string]func(*corev1.Pod) bool{
			"bound":    func(p *corev1.Pod) bool { return p.Spec.NodeName != "" },
			"released": func(p *corev1.Pod) bool { return !gang.IsGated(p) },
		} {
			byTask, all := map[string]int32{}, int32(0)
			for _, p := range w.members(name) {
				if counts(p) {
					byTask[p.Labels[batch.TaskKey]]++
					all++
				}
			}
			whole := all >= g.Spec.MinMember
			for task, n := range g.Spec.MinTaskMember {
				whole = whole && byTask[task] >= n
			}
			for _, policy := range g.Spec.SubGroupPolicy {
				whole = whole && min(byTask["early"], byTask["master"]) >= *policy.SubGroupSize
			}
			if all > 0 && !whole {
				w.t.Fatalf("%s has only %v %s of %+v:\n%s", name, byTask, state, g.Spec, w)
			}
		}
	}
}

// checkDrains requires every gang that can fit to run once those before it are gone.
func (w *world) checkDrains() {
	w.t.Helper()
	for len(w.groups) > 0 {
		before := len(w.groups)
		for _, name := range w.names() {
			g := w.groups[name]
			evicted := gang.JobOf(g) == nil && strings.Contains(w.c.states.Get(g.UID).decision.Load().incomplete, "waiting for pods") // nothing recreates them
			if evicted || g.Status.Phase == scheduling.GroupRunning || strings.Contains(unschedulableMessage(g), "never") {
				w.remove(name)
			}
		}
		if len(w.groups) == before {
			w.t.Fatalf("deadlock:\n%s", w)
		}
		w.settle()
		w.checkQueues()
		w.checkGangs()
	}
}
