// SPDX-License-Identifier: Apache-2.0

package gang

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/core/gang"
)

// These tests are about what kube-scheduler does with the pods that admission releases.

// wait lets time pass in steps of a second.
func (w *world) wait(d time.Duration) {
	for range d / time.Second {
		w.tick(time.Second)
	}
}

// expectWaits checks the reason for which a workload waits, and a part of its message.
func (w *world) expectWaits(name, reason, text string) {
	w.t.Helper()
	if c := unschedulable(w.groups[name]); c.Reason != reason || !strings.Contains(c.Message, text) {
		w.t.Fatalf("%s waits with %s %q, want %s and %q\n%s", name, c.Reason, c.Message, reason, text, w)
	}
}

// preemptions counts the gangs that were evicted whole. Each has an event on its PodGroup and one on its Job.
func (w *world) preemptions() int {
	return len(slices.DeleteFunc(slices.Clone(w.events), func(e string) bool { return !strings.HasPrefix(e, "Preempted: Preempted") })) / 2
}

// service creates the pods of a Deployment.
func (w *world) service(name string, n int32, spec corev1.PodSpec) {
	if w.groups[name] == nil {
		w.group(name, scheduling.PodGroupSpec{MinMember: 1})
	}
	w.plain(name, "t", n, spec)
	for _, p := range w.members(name) {
		p.OwnerReferences = []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: "ReplicaSet", Name: name, Controller: new(true)}}
		w.storePod(p)
	}
}

func (w *world) cordon(i int) {
	w.nodes[i] = w.nodes[i].DeepCopy()
	w.nodes[i].Spec.Unschedulable = true
	w.limitsChanged()
}

var failsIfEvicted = batch.JobSpec{Policies: []batch.LifecyclePolicy{{Event: batch.PodEvictedEvent, Action: batch.TerminateJobAction}}}

// Rule 7: an unused share is withdrawn.

func TestRejectedGangIsWithdrawnAndTriedAgainWithBackoff(t *testing.T) {
	w := newWorld(t, 8, 8)
	w.job("bad", failsIfEvicted, rejected(task("t", 2, 2, 8)))
	w.wait(5 * time.Second)
	w.gang("good", 16)
	w.wait(50 * time.Second)
	w.expectRunning("bad=0 good=0")
	w.wait(15 * time.Second)
	w.expectRunning("bad=0 good=16")
	w.expectWaits("bad", gang.ReasonWithdrawn, "(scheduler: no node)")
	w.succeed("good")
	var pauses []time.Duration
	for len(pauses) < 3 {
		for len(w.members("bad")) == 0 {
			w.tick(time.Second)
		}
		for len(w.members("bad")) > 0 {
			w.tick(time.Second)
		}
		begin := w.clock.Now()
		for w.restart(); len(w.members("bad")) == 0; {
			w.tick(time.Second)
		}
		pauses = append(pauses, w.clock.Since(begin).Round(time.Minute))
	}
	if want := []time.Duration{2 * time.Minute, 4 * time.Minute, 8 * time.Minute}; !slices.Equal(pauses, want) {
		t.Errorf("the gang paused for %v, want %v", pauses, want)
	}
	if s := w.jobs["bad"].Status; s.State.Phase != batch.Pending || s.RetryCount+s.Version > 0 {
		t.Errorf("the withdrawals changed the Job: %+v", s)
	}
}

func TestLeaderThatIsKilledOftenStillWithdraws(t *testing.T) {
	w := newWorld(t, 8)
	w.job("bad", batch.JobSpec{}, rejected(task("t", 2, 2, 4)))
	w.wait(5 * time.Second)
	w.gang("good", 8)
	for range 4 {
		w.wait(20 * time.Second)
		w.restart()
	}
	w.wait(5 * time.Second)
	w.expectRunning("bad=0 good=8")
}

func TestGangThatWaitsForOthersToFinishIsNotWithdrawn(t *testing.T) {
	w := newWorld(t, 10)
	w.gang("first", 10)
	w.gang("next", 2)
	w.wait(10 * time.Second)
	pending := w.pods["next-t-0"].UID
	if w.settle(); w.pods["next-t-0"].UID != pending {
		t.Errorf("its pods were replaced:\n%s", w)
	}
}

func TestWithoutTheCapacityCheckAShareIsWithdrawnAfterTenMinutes(t *testing.T) {
	for name, tc := range map[string]struct {
		native     bool
		capability int64
		withdrawn  bool
	}{
		"with an autoscaler":                {true, 0, true},
		"pod by pod, in a limited queue":    {false, 8, true},
		"pod by pod, unless nothing limits": {false, 0, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 1)
			w.queue("q", tc.capability)
			w.cfg = Config{Native: tc.native}
			w.restart()
			w.job("a", batch.JobSpec{}, task("t", 2, 2, 4))
			w.wait(9 * time.Minute)
			w.expectWaits("a", gang.ReasonNotEnoughResources, "no node")
			if w.wait(90 * time.Second); tc.withdrawn != (len(w.members("a")) == 0) {
				t.Errorf("withdrawn is not %v:\n%s", tc.withdrawn, w)
			}
		})
	}
}

func TestPodPendingPolicyExpiresDespiteWithdrawals(t *testing.T) {
	w := newWorld(t, 8)
	timeout := &metav1.Duration{Duration: 5 * time.Minute}
	policy := batch.LifecyclePolicy{Event: batch.PodPendingEvent, Action: batch.AbortJobAction, Timeout: timeout}
	w.job("bad", batch.JobSpec{Policies: []batch.LifecyclePolicy{policy}}, rejected(task("t", 2, 2, 1)))
	for _, step := range []struct {
		wait time.Duration
		want batch.JobPhase
	}{{290 * time.Second, batch.Pending}, {30 * time.Second, batch.Aborted}} {
		if w.wait(step.wait); w.jobs["bad"].Status.State.Phase != step.want {
			t.Fatalf("the Job is %+v, want %s", w.jobs["bad"].Status.State, step.want)
		}
	}
}

func TestRejectedPlainPodsAreDeletedOnlyIfThatCostsNothing(t *testing.T) {
	w := newWorld(t, 8)
	spec := rejected(task("t", 1, 1, 4)).Template.Spec
	w.service("deployment", 1, spec)
	w.group("bare", scheduling.PodGroupSpec{MinMember: 1})
	w.plain("bare", "t", 1, spec)
	w.wait(5 * time.Second)
	w.gang("good", 8)
	w.wait(70 * time.Second)
	w.expectRunning("bare=0 deployment=0 good=8")
	if len(w.members("bare")) != 1 || len(w.members("deployment")) != 0 {
		t.Errorf("want only the bare pod to remain:\n%s", w)
	}
}

func TestUnschedulableSurplusBlocksNoMinimum(t *testing.T) {
	w := newWorld(t, 8, 8)
	w.job("elastic", batch.JobSpec{}, task("master", 1, 1, 1), rejected(task("t", 7, 0, 2)))
	w.wait(5 * time.Second)
	w.job("other", batch.JobSpec{}, task("t", 2, 2, 6))
	w.wait(20 * time.Second)
	w.expectRunning("elastic=1 other=2")
}

func TestOnePerNodeIsEvaluated(t *testing.T) {
	w := newWorld(t, 8, 8)
	w.job("elastic", batch.JobSpec{}, onePerNode("elastic", task("t", 8, 1, 2)))
	w.job("spread", batch.JobSpec{}, onePerNode("spread", task("t", 3, 3, 1)))
	w.settle()
	w.job("other", batch.JobSpec{}, task("t", 2, 2, 6))
	w.wait(5 * time.Second)
	w.expectRunning("elastic=2 other=2 spread=0")
	w.expectWaits("spread", gang.ReasonNoMatchingNodes, "needs nodes for 3 pods at once, one per node")
	if n := len(w.members("elastic")); n != 2 {
		t.Errorf("elastic has %d pods on two nodes", n)
	}
}

// Rule 8: room goes to the gang that it was held or freed for.

func TestPreemptorEvictsEachVictimOnce(t *testing.T) {
	for restartAt := range 12 {
		w := newWorld(t, 8, 8, 8, 8)
		w.enablePreemption(0)
		for i := range 12 {
			w.gang(fmt.Sprint("small", i), 1)
			w.pass(time.Second)
		}
		w.job("big", urgent, task("t", 2, 2, 8))
		for i := range 30 {
			if w.tick(100 * time.Millisecond); i == restartAt {
				w.restart()
			}
		}
		if w.settle(); len(w.matching(isRunning)) != 14 || w.preemptions() != 6 {
			t.Fatalf("with a restart at step %d: %d preemptions, want 6, and every gang running:\n%s", restartAt, w.preemptions(), w)
		}
	}
}

func TestLeaderThatIsKilledAfterItRecordedTheVictimsLeavesThemToTheNext(t *testing.T) {
	w := newWorld(t, 8, 8)
	w.enablePreemption(0)
	for _, name := range []string{"a", "b"} {
		w.job(name, batch.JobSpec{}, task("t", 1, 1, 8))
	}
	w.settle()
	w.job("big", urgent, task("t", 2, 2, 8))
	w.clock.Step(time.Second)
	w.cycle()
	w.syncJob("big")
	if !gang.HasEvicted(w.groups["big"], "ns/a") || gang.IsPreempted(w.groups["a"]) {
		t.Fatalf("want the victims recorded, and not evicted yet:\n%s", w)
	}
	w.restart()
	w.wait(5 * time.Second)
	w.expectRunning("a=0 b=0 big=2")
}

func TestNothingIsReleasedBeforeTheGangForWhichNodesWereHeldIsBound(t *testing.T) {
	w := newWorld(t, 8, 8, 8)
	w.job("a", batch.JobSpec{}, task("t", 2, 2, 8))
	w.foreignPod("service", "n2", 4)
	w.job("large", batch.JobSpec{}, task("t", 2, 2, 8))
	w.settle()
	w.gang("early", 1) // the scheduler sees it first, and prefers the emptiest node
	w.settle()
	w.succeed("a")
	w.wait(5 * time.Second)
	w.expectRunning("early=1 large=2")
}

func TestOvercommittedGangDoesNotTakeTheNodeOfOneThatIsStarting(t *testing.T) {
	w := newWorld(t, 8)
	w.job("large", batch.JobSpec{}, task("t", 1, 1, 8))
	w.clock.Step(time.Second)
	w.gang("early", 1) // the scheduler sees it first
	w.wait(5 * time.Second)
	w.expectRunning("early=0 large=1")
}

// Rule 4: preemption is never in vain.

func TestPreemptorThatWantsOnePodPerNodeFreesEnoughNodes(t *testing.T) {
	w := newWorld(t, 8, 8)
	w.enablePreemption(0)
	w.job("old", batch.JobSpec{}, task("t", 1, 1, 8))
	w.job("new", batch.JobSpec{}, task("t", 1, 1, 8))
	w.settle()
	w.job("high", urgent, onePerNode("high", task("t", 2, 2, 4)))
	w.wait(5 * time.Second)
	w.expectRunning("high=2 new=0 old=0")
}

func TestPreemptorEvictsOnlyBoundPodsAndGetsTheirRoomAcrossARestart(t *testing.T) {
	for name, tc := range map[string]struct {
		tasks   []batch.TaskSpec
		need    int64
		evicted []string
	}{
		"a gang that has not started": {[]batch.TaskSpec{rejected(task("t", 2, 2, 4))}, 8, nil},
		"the surplus of a gang":       {[]batch.TaskSpec{task("master", 1, 1, 2), rejected(task("t", 3, 0, 2))}, 6, nil},
		"a gang with its surplus":     {[]batch.TaskSpec{task("master", 1, 1, 2), rejected(task("t", 3, 0, 2))}, 8, []string{"low-master-0"}},
		"surplus that runs":           {[]batch.TaskSpec{task("t", 2, 1, 4)}, 4, []string{"low-t-1"}},
	} {
		t.Run(name, func(t *testing.T) {
			for restartAt := range 4 {
				w := newWorld(t, 100)
				w.enablePreemption(8)
				w.job("low", failsIfEvicted, tc.tasks...)
				w.wait(5 * time.Second)
				if used := w.used(func(*corev1.Pod) bool { return true }); used != 8 {
					t.Fatalf("low has pods for %d CPUs, want 8", used)
				}
				w.job("high", urgent, task("t", 1, 1, tc.need))
				for i := range 10 {
					if w.tick(time.Second); i == restartAt {
						w.restart()
					}
				}
				if len(w.running("high")) != 1 || !slices.Equal(w.evicted, tc.evicted) {
					t.Fatalf("with a restart at step %d: evicted %q, want %q, and high running:\n%s", restartAt, w.evicted, tc.evicted, w)
				}
			}
		})
	}
}

func TestNoPreemptionForAConstraintThatAdmissionCannotEvaluate(t *testing.T) {
	for name, constrain := range map[string]func(*corev1.PodSpec){
		"topology spread constraints": func(s *corev1.PodSpec) { *s = rejected(task("t", 1, 1, 8)).Template.Spec },
		"host ports":                  func(s *corev1.PodSpec) { s.Containers[0].Ports = []corev1.ContainerPort{{HostPort: 80}} },
		"ResourceClaims":              func(s *corev1.PodSpec) { s.ResourceClaims = []corev1.PodResourceClaim{{Name: "gpu"}} },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 8)
			w.enablePreemption(0)
			w.gang("low", 8)
			w.settle()
			high := task("t", 1, 1, 8)
			constrain(&high.Template.Spec)
			w.job("job", urgent, high)
			w.group("plain", scheduling.PodGroupSpec{MinMember: 1, PriorityClassName: "high"})
			w.plain("plain", "t", 1, high.Template.Spec)
			w.settle()
			w.expectRunning("job=0 low=8 plain=0")
			w.expectWaits("job", gang.ReasonNotEnoughResources, "it does not preempt, because admission cannot evaluate its "+name)
		})
	}
}

// Rule 2: nothing is held for a gang that cannot use it.

func TestQueueIsNotHeldBesideADeployment(t *testing.T) {
	w := newWorld(t, 100)
	w.queue("q", 16)
	w.service("notebook", 1, podSpec(1))
	w.settle()
	w.gang("whole", 16)
	w.settle()
	w.gang("small", 1)
	w.settle()
	w.expectRunning("notebook=1 small=1 whole=0")
}

func TestNodesAreNotHeldForAPodThatCannotFitBesideItsSiblings(t *testing.T) {
	w := newWorld(t, 8, 8, 8)
	w.job("gang", batch.JobSpec{}, task("t", 3, 3, 6))
	w.settle()
	w.cordon(0)
	w.removePod(w.matching(func(p *corev1.Pod) bool { return p.Spec.NodeName == "n0" })[0])
	w.settle()
	w.gang("small", 1)
	w.wait(5 * time.Second)
	w.expectRunning("gang=2 small=1")
	w.addNode("new", 8)
	w.wait(5 * time.Second)
	w.expectRunning("gang=3 small=1")
}

func TestGangThatCannotFitBesideItsSiblingsDoesNotCostAnEqualOneItsHold(t *testing.T) {
	w := newWorld(t, 8, 8, 8)
	w.cfg.Overcommit = 1
	w.restart()
	w.job("gang", batch.JobSpec{}, task("t", 3, 3, 6))
	w.settle()
	w.cordon(0)
	w.removePod(w.matching(func(p *corev1.Pod) bool { return p.Spec.NodeName == "n0" })[0])
	w.settle()
	w.job("next", batch.JobSpec{}, task("t", 1, 1, 6)) // the same as the missing pod, but it fits once gang has finished
	w.settle()
	w.gang("small", 1)
	w.wait(5 * time.Second)
	w.expectRunning("gang=2 next=0 small=0")
}

// Rule 9: limits are checked until the pods are bound.

func TestLoweredCapabilityStopsAGangThatHasNotStarted(t *testing.T) {
	w := newWorld(t, 10)
	w.gang("first", 10)
	w.job("next", failsIfEvicted, task("t", 2, 2, 1))
	w.settle()
	w.queue("q", 1)
	w.wait(5 * time.Second)
	w.succeed("first")
	w.expect(`next Pending 0/0 needs 2 CPUs at once and can never fit, because queue "q" is limited to 1 CPU: ` +
		"raise its capability or request less")
	w.queue("q", 2)
	w.expect("next Running 2/2")
}

func TestLoweredQuotaStopsOnlyTheLastGangsThatHaveNotStarted(t *testing.T) {
	w := newWorld(t, 20)
	quota := w.quota(30)
	w.gang("first", 20)
	w.settle()
	for _, name := range []string{"older", "younger"} {
		w.job(name, failsIfEvicted, task("t", 2, 2, 1))
		w.settle()
	}
	kept := w.pods["older-t-0"]
	quota.Status.Used = corev1.ResourceList{corev1.ResourceRequestsCPU: cpus(24)[corev1.ResourceCPU]} // and it lags from here on
	quota.Spec.Hard[corev1.ResourceRequestsCPU] = cpus(23)[corev1.ResourceCPU]
	w.limitsChanged()
	w.wait(5 * time.Second)
	w.expectWaits("younger", gang.ReasonQuotaExceeded, "needs 2 requests.cpu at once")
	if len(w.members("younger")) > 0 || w.pods["older-t-0"] != kept {
		t.Fatalf("want only the pods of the younger gang withdrawn:\n%s", w)
	}
	quota.Status.Used = nil
	w.succeed("first")
	w.expect("older Running 2/2", "younger Running 2/2")
}

func TestInjectedSidecarDoesNotWithdrawAGangThatFillsItsQueue(t *testing.T) {
	w := newWorld(t, 10)
	w.queue("q", 2)
	w.queue("other", 0)
	w.job("first", batch.JobSpec{Queue: "other"}, task("t", 1, 1, 10))
	w.settle()
	w.gang("next", 2)
	w.settle()
	p := w.pods["next-t-0"]
	w.removePod(p)
	injected := p.DeepCopy()
	injected.UID, injected.Spec.Containers = w.meta("").UID, podSpec(2).Containers
	w.storePod(injected)
	if w.settle(); w.pods["next-t-0"] != injected {
		t.Errorf("the pod was withdrawn:\n%s", w)
	}
}

// The hierarchy.

func TestParentsShareByWeightAndPriority(t *testing.T) {
	for name, tc := range map[string]struct{ weight, priority, want int32 }{"weight": {3, 0, 6}, "priority": {1, 10, 8}} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.cfg.Overcommit = 1
			w.restart()
			w.queue("research", 0)
			prod := w.queue("prod", 0)
			prod.Spec.Weight, prod.Spec.Priority = tc.weight, tc.priority
			for leaf, parent := range map[string]string{"lab0": "research", "lab1": "research", "lab2": "research", "serving": "prod"} {
				w.queue(leaf, 0).Spec.Parent = parent
				for i := range 8 {
					w.job(fmt.Sprint(leaf, ".", i), batch.JobSpec{Queue: leaf}, task("t", 1, 1, 1))
				}
			}
			w.addNode("n", 8)
			w.settle()
			if got := w.used(func(p *corev1.Pod) bool { return isRunning(p) && w.queueOf(p) == "serving" }); got != int64(tc.want) {
				t.Errorf("prod has %d of 8 CPUs, want %d:\n%s", got, tc.want, w)
			}
		})
	}
}

func TestCapabilityThatIsNeverReachedDoesNotDefeatWeights(t *testing.T) {
	w := newWorld(t, 8)
	w.queue("heavy", 0).Spec.Weight = 3
	w.queue("light", 1000)
	w.gang("first", 8)
	for _, queue := range []string{"light", "heavy"} { // the backlog of the lighter queue is older, as it becomes over time
		for i := range 30 {
			w.job(fmt.Sprint(queue, i), batch.JobSpec{Queue: queue}, task("t", 1, 1, 1))
		}
		w.clock.Step(time.Second)
	}
	w.settle()
	w.succeed("first")
	heavy := 0
	for i := range 27 {
		w.wait(5 * time.Second)
		if n := w.used(func(p *corev1.Pod) bool { return isRunning(p) && w.queueOf(p) == "heavy" }); n < 6 || n > 7 {
			t.Fatalf("after %d Jobs, the queue of weight 3 has %d of 8 CPUs", i, n)
		}
		oldest := slices.MinFunc(w.matching(isRunning), byCreation)
		if w.finish(oldest, corev1.PodSucceeded); w.queueOf(oldest) == "heavy" {
			heavy++
		}
	}
	if heavy < 19 || heavy > 22 {
		t.Errorf("the queue of weight 3 got %d of 27 places, want about 20", heavy)
	}
}

func TestQueuesThatUseNothingTakeTurnsByAge(t *testing.T) {
	w := newWorld(t, 1)
	w.queue("heavy", 0).Spec.Weight = 3
	w.gang("first", 1)
	w.wait(2 * time.Second)
	w.gang("light", 1)
	w.wait(2 * time.Second)
	w.job("heavy", batch.JobSpec{Queue: "heavy"}, task("t", 1, 1, 1))
	w.wait(2 * time.Second)
	w.succeed("first")
	w.wait(5 * time.Second)
	w.expectRunning("heavy=0 light=1")
}

func TestOverdueGangDoesNotStopThePreemptionOfAHigherQueue(t *testing.T) {
	w := newWorld(t, 8, 8)
	w.queue("other", 0)
	q := w.queue("q", 0)
	q.Spec.Priority, q.Annotations[gang.PreemptionKey] = 10, "true"
	w.job("low", batch.JobSpec{}, task("t", 1, 1, 8))
	w.job("busy", batch.JobSpec{Queue: "other"}, task("t", 1, 1, 8))
	w.settle()
	w.annotatedJob("overdue", map[string]string{gang.WaitingTimeKey: "1s"}, batch.JobSpec{Queue: "other"}, task("t", 2, 2, 8))
	w.settle()
	w.job("urgent", urgent, task("t", 1, 1, 8))
	w.wait(5 * time.Second)
	w.expectRunning("busy=1 low=0 overdue=0 urgent=1")
}

func TestQueueRaisesAShortWaitingTime(t *testing.T) {
	for minimum, want := range map[string]string{"1s": "overdue=1 urgent=0", "24h": "overdue=0 urgent=1", "never": "overdue=0 urgent=1"} {
		w := newWorld(t, 100)
		w.queue("q", 1).Annotations[gang.MinWaitingTimeKey] = minimum
		w.gang("a", 1)
		w.settle()
		w.job("urgent", urgent, task("t", 1, 1, 1))
		w.annotatedJob("overdue", map[string]string{gang.WaitingTimeKey: "1m"}, batch.JobSpec{}, task("t", 1, 1, 1))
		w.settle()
		w.succeed("a")
		w.settle()
		w.expectRunning(want)
	}
}

func TestJobThatIsCreatedAgainUnderItsNameStartsOver(t *testing.T) {
	for name, restart := range map[string]bool{"under the same leader": false, "under the next": true} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 8)
			w.job("withdrawn", batch.JobSpec{}, rejected(task("t", 2, 2, 4)))
			w.wait(70 * time.Second)
			w.expectWaits("withdrawn", gang.ReasonWithdrawn, "until")
			if restart {
				w.restart()
				w.wait(time.Second)
			}
			w.remove("withdrawn")
			w.job("withdrawn", batch.JobSpec{}, task("t", 2, 2, 4))
			w.wait(5 * time.Second)
			w.expectRunning("withdrawn=2") // without the backoff

			for _, name := range []string{"first", "second"} {
				w.job(name, batch.JobSpec{}, task("t", 1, 1, 8))
				w.wait(2 * time.Minute)
			}
			w.remove("first")
			w.job("first", batch.JobSpec{}, task("t", 1, 1, 8))
			w.wait(5 * time.Second)
			w.succeed("withdrawn")
			w.wait(5 * time.Second)
			w.expectRunning("first=0 second=1") // without the place and the hold
		})
	}
}

// Scheduling gates.

func TestClearedGatesDoNotComeBack(t *testing.T) {
	for name, pause := range map[string]time.Duration{"at once": 2 * time.Second, "after the timeout": 3 * time.Minute} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 8, 8)
			w.job("a", batch.JobSpec{}, gated(task("t", 2, 2, 4)))
			w.settle()
			for _, name := range []string{"a-t-0", "a-t-1"} {
				w.pods[name].Spec.SchedulingGates = nil
				w.storePod(w.pods[name])
				w.wait(pause)
			}
			w.expect("a Running 2/2")
		})
	}
}

func TestPodThatNamesAMissingNodeIsNotCreated(t *testing.T) {
	w := newWorld(t, 8)
	pinned := task("t", 1, 1, 1)
	pinned.Template.Spec.NodeName = "later"
	w.job("a", batch.JobSpec{}, pinned)
	w.expect(`a Pending 0/0 no node matches the nodeName "later" of its pods; the gang holds nothing until that node exists`)
	w.addNode("later", 1)
	if w.settle(); len(w.members("a")) != 1 {
		t.Errorf("the Job has no pod:\n%s", w)
	}
}

// What a waiting gang is told.

func TestWaitingGangsKnowTheirPosition(t *testing.T) {
	w := newWorld(t, 100)
	w.queue("q", 1)
	w.gang("first", 1)
	w.settle()
	w.job("typo", batch.JobSpec{}, onNode("ssd", task("t", 1, 1, 1)))
	for i := 2; i <= 45; i++ {
		w.gang(fmt.Sprintf("g%02d", i), 1)
	}
	w.job("urgent", urgent, task("t", 1, 1, 1))
	expect := func(want string) {
		t.Helper()
		w.settle()
		var got []string
		for _, name := range []string{"typo", "urgent", "g02", "g20", "g21", "g40", "g41", "g45"} {
			got = append(got, gang.PositionOf(w.groups[name]).String())
		}
		if strings.Join(got, ",") != want {
			t.Errorf("positions %q, want %s", got, want)
		}
	}
	expect(",1,2,20,21 or later,21 or later,41 or later,41 or later")
	w.succeed("first")
	expect(",,1,19,20,21 or later,21 or later,41 or later")
}

func TestMessagesNameNoWorkloadOfAnotherNamespace(t *testing.T) {
	w := newWorld(t, 8)
	for i, want := range []string{
		"waiting for a workload in another namespace", "waiting for 2 workloads in other namespaces", "waiting for ns/own and 2 others",
	} {
		p := &corev1.Pod{ObjectMeta: w.meta(fmt.Sprint("secret", i)), Spec: podSpec(2), Status: corev1.PodStatus{Phase: corev1.PodRunning}}
		if p.Namespace, p.Spec.NodeName = "ns-other", "n0"; i == 2 {
			p.Namespace, p.Name = "ns", "own"
		}
		w.storePod(p)
		if i == 0 {
			w.job("a", batch.JobSpec{}, task("t", 1, 1, 8))
		}
		w.settle()
		w.expectWaits("a", gang.ReasonNotEnoughResources, want)
	}
}

func TestVictimIsNotToldThePreemptorOfAnotherNamespace(t *testing.T) {
	w := newWorld(t, 100)
	w.enablePreemption(1)
	w.gang("low", 1)
	w.settle()
	secret := &scheduling.PodGroup{ObjectMeta: w.meta("secret"), Spec: scheduling.PodGroupSpec{
		Queue: "q", PriorityClassName: "high", MinMember: 1, MinResources: new(cpus(1)),
	}}
	secret.Namespace = "other"
	w.storeGroup(secret)
	w.settle()
	w.expectWaits("low", gang.ReasonPreempted, "preempted by a workload in another namespace")
	if visible := fmt.Sprint(w.groups["low"], w.jobs["low"], w.events); strings.Contains(visible, "secret") {
		t.Errorf("the victim sees the preemptor's name: %s", visible)
	}
}
