// SPDX-License-Identifier: Apache-2.0

package gang

import (
	"slices"
	"strconv"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	schedulingv1beta1 "k8s.io/api/scheduling/v1beta1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/core/gang"
)

var urgent = batch.JobSpec{PriorityClassName: "high"}

func TestQueueAdmitsInOrder(t *testing.T) {
	w := newWorld(t, 100)
	w.queue("q", 4)
	w.gang("a", 3)
	w.gang("b", 2)
	w.gang("c", 1)
	w.expect("a Running 3/3", `b Pending 0/0 needs 2 CPUs at once, and queue "q" has 1 of 4 left; waiting for ns/a`,
		`c Pending 0/0 waiting in queue "q" behind PodGroups that came earlier or have a higher priority`)
	writes := w.writes
	w.restart()
	if w.settle(); w.writes != writes {
		t.Errorf("a restart caused %d writes", w.writes-writes)
	}
	w.remove("a")
	w.expect("b Running 2/2", "c Running 1/1")
}

func TestLostResponseDoesNotAdmitTwice(t *testing.T) {
	w := newWorld(t, 100)
	w.queue("q", 2)
	w.gang("a", 2)
	healthy := w.fault
	w.tick(0)
	w.tick(time.Second)
	w.fault = func() fault { return lostResponse }
	w.tick(time.Second)
	w.fault = healthy
	w.job("b", urgent, task("t", 2, 2, 1))
	w.expect("a Running 2/2", `b Pending 0/0 needs 2 CPUs at once, and queue "q" has 0 of 2 left; waiting for ns/a`)
}

func TestGangsDoNotSplitAQuota(t *testing.T) {
	for name, each := range map[string]int64{"with their own requests": 1, "with requests from a LimitRange": 0} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 100)
			w.quota(4)
			w.limitRanges = append(w.limitRanges, &corev1.LimitRange{
				ObjectMeta: w.meta("defaults"), Spec: corev1.LimitRangeSpec{Limits: []corev1.LimitRangeItem{{Type: corev1.LimitTypeContainer, DefaultRequest: cpus(1)}}},
			})
			w.job("huge", batch.JobSpec{}, task("t", 5, 5, each))
			w.job("a", batch.JobSpec{}, task("t", 6, 3, each))
			w.job("b", batch.JobSpec{}, task("t", 4, 4, each))
			const huge = "huge Pending 0/0 exceeded quota: room: needs 5 requests.cpu at once and can never fit the limit of 4: raise the quota or request less"
			w.expect("a Running 3/3", "b Pending 0/0 exceeded quota: room: needs 4 requests.cpu at once, and too little of the limit of 4 is left", huge)
			w.remove("a")
			w.expect("b Running 4/4", huge)
		})
	}
}

func TestQuotaAppliesOnlyInItsScope(t *testing.T) {
	w := newWorld(t, 100)
	w.quota(1).Spec.Scopes = []corev1.ResourceQuotaScope{corev1.ResourceQuotaScopePriorityClass}
	w.gang("a", 2)
	w.job("b", urgent, task("t", 2, 2, 1))
	w.expect("a Running 2/2", "b Pending 0/0 exceeded quota: room: needs 2 requests.cpu at once and can never fit the limit of 1: raise the quota or request less")
}

func TestCapacityLimitsAdmissionAndMessagesStayCurrent(t *testing.T) {
	w := newWorld(t, 10)
	w.gang("a", 1)
	w.gang("b", 5)
	w.settle()
	w.gang("c", 6)
	w.gang("d", 7)
	w.expect("a Running 1/1", "b Running 5/5",
		"c Inqueue 0/6 needs 6 CPUs at once, the node has 4 free; waiting for ns/b and ns/a (scheduler: no node)",
		"d Pending 0/0 needs 7 CPUs at once, the node has 0 free; waiting for ns/c, ns/b and another")
	w.remove("a")
	w.expect("b Running 5/5", "c Inqueue 0/6 needs 6 CPUs at once, the node has 5 free; waiting for ns/b (scheduler: no node)",
		"d Pending 0/0 needs 7 CPUs at once, the node has 0 free; waiting for ns/c and ns/b")
	w.remove("b")
	w.expect("c Running 6/6", "d Pending 0/0 needs 7 CPUs at once, the node has 4 free; waiting for ns/c")
}

func TestGangThatCanNeverFitSaysSoUnlessTheClusterAutoscales(t *testing.T) {
	w := newWorld(t, 2, 2)
	w.job("a", batch.JobSpec{}, task("t", 1, 1, 3))
	w.job("million", batch.JobSpec{}, task("t", 1e6, 1e6, 0))
	w.expect("a Pending 0/0 needs 3 CPUs for one pod and can never fit: the largest node has 2; add a larger node or request less",
		"million Pending 0/0 needs 1000000 pods at once and can never fit: the 2 nodes have 200 in total; add capacity or request less")
	w.remove("million")
	w.cfg.Overcommit = 0
	w.restart()
	w.expect("a Inqueue 0/1 no node")
}

func TestHigherPriorityWaitsUnlessTheQueuePreempts(t *testing.T) {
	w := newWorld(t, 10)
	w.gang("long", 7)
	w.gang("small", 1)
	w.settle()
	w.job("urgent", urgent, task("t", 4, 4, 1)) // within the overcommit, but its pods would preempt
	w.expect("long Running 7/7", "small Running 1/1", "urgent Inqueue 0/0 needs 4 CPUs at once, the node has 2 free; waiting for ns/long and ns/small")
	w.queue("q", 10).Annotations[gang.PreemptionKey] = "true"
	w.expect(`long Pending 0/0 preempted by ns/urgent, which has a higher priority; needs 7 CPUs at once, and queue "q" has 5 of 10 left; waiting for ns/urgent and ns/small`,
		"small Running 1/1", "urgent Running 4/4")
	if !slices.Contains(w.events, `Preempted: Preempted by ns/urgent, which has a higher priority in queue "q"`) {
		t.Errorf("events: %q", w.events)
	}
	w.remove("urgent")
	w.expect("long Running 7/7", "small Running 1/1")
}

func TestPreemptionThatWouldNotSufficeEvictsNothing(t *testing.T) {
	w := newWorld(t, 4)
	w.queue("q", 0).Annotations[gang.PreemptionKey] = "true"
	w.gang("low", 2)
	w.annotatedJob("protected", map[string]string{batch.PreemptableKey: "false"}, batch.JobSpec{}, task("t", 2, 2, 1))
	w.settle()
	w.job("urgent", urgent, task("t", 3, 3, 1))
	w.expect("low Running 2/2", "protected Running 2/2", "urgent Pending 0/0 needs 3 CPUs at once, the node has 0 free; waiting for ns/low and ns/protected")
}

func TestScalingUpStaysWithinTheQueue(t *testing.T) {
	w := newWorld(t, 100)
	w.gang("a", 2)
	w.settle()
	w.queue("q", 3)
	j := w.jobs["a"].DeepCopy()
	j.Generation, j.Spec.Tasks[0].Replicas = 2, 5
	w.storeJob(j)
	w.expect("a Running 3/3")
}

func TestExtraPodsLeaveRoomForADependentTask(t *testing.T) {
	w := newWorld(t, 100)
	w.queue("q", 3)
	train := task("train", 1, 1, 2)
	train.DependsOn = &batch.DependsOn{Name: []string{"prep"}}
	w.job("a", batch.JobSpec{}, task("prep", 3, 1, 1), train)
	w.expect("a Running 2/2")
	if w.pods["a-train-0"] == nil {
		t.Errorf("the pods are %s, want train among them", w.running("a"))
	}
}

func TestPlainPodsStartAsTheQueueHasRoom(t *testing.T) {
	w := newWorld(t, 100)
	w.queue("q", 2)
	w.group("a", scheduling.PodGroupSpec{MinMember: 2})
	w.plain("a", "t", 3, podSpec(1))
	w.expect("a Running 2/3")
	w.succeed("a")
	w.expect("a Running 1/3")
	w.succeed("a")
	w.gang("b", 2)
	w.expect("a Completed 0/3", "b Running 2/2")
	w.plain("a", "t", 1, podSpec(1))
	w.expect(`a Pending 0/4 needs 1 CPU at once, and queue "q" has 0 of 2 left; waiting for ns/b`, "b Running 2/2")
}

func TestPlainPodsWaitForEveryMinimum(t *testing.T) {
	for missing, spec := range map[string]scheduling.PodGroupSpec{
		"the group has 3 of 4 (spec.minMember)":         {MinMember: 4},
		`task "master" has 0 of 2 (spec.minTaskMember)`: {MinMember: 2, MinTaskMember: map[string]int32{"master": 2}},
		`1 of 2 subgroups of "s" are complete (spec.subGroupPolicy)`: {
			SubGroupPolicy: []scheduling.SubGroupPolicySpec{{Name: "s", SubGroupSize: new(int32(2)), MinSubGroups: new(int32(2)), MatchLabelKeys: []string{batch.TaskKey}}},
		},
	} {
		t.Run(missing, func(t *testing.T) {
			w := newWorld(t, 4)
			w.group("a", spec)
			w.plain("a", "early", 3, podSpec(1))
			w.expect("a Inqueue 0/3 waiting for pods: " + missing)
			w.plain("a", "master", 2, podSpec(1))
			w.expect("a Running 4/5")
			w.checkGangs()
		})
	}
}

func TestMinResourcesAreReservedForLaterPods(t *testing.T) {
	w := newWorld(t, 100)
	w.queue("q", 4)
	w.group("spark", scheduling.PodGroupSpec{MinMember: 1, MinResources: new(cpus(3))})
	w.plain("spark", "driver", 1, podSpec(1))
	w.gang("z", 2)
	const waits = `z Pending 0/0 needs 2 CPUs at once, and queue "q" has 1 of 4 left; waiting for ns/spark`
	w.expect("spark Running 1/1", waits)
	w.plain("spark", "executor", 5, podSpec(1))
	w.expect("spark Running 3/6", waits)
	raised := w.groups["spark"].DeepCopy()
	raised.Spec.MinResources = new(cpus(6))
	w.storeGroup(raised)
	w.expect("spark Running 3/6", waits)
}

func TestPlainGangWaitsUntilEveryPodHasANode(t *testing.T) {
	selective := podSpec(1)
	selective.NodeSelector = map[string]string{"node": "n0"}
	for name, spec := range map[string]corev1.PodSpec{"fragmented capacity": podSpec(2), "a node selector": selective} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 3, 3, 3)
			w.group("a", scheduling.PodGroupSpec{MinMember: 4})
			w.plain("a", "t", 4, spec)
			w.expect("a Pending 0/4 needs nodes for 4 pods at once, and too few nodes that match the node selectors, node affinity and " +
				"tolerations have room, even when they are empty")
		})
	}
}

func TestGangThatLosesAPodIsUnknown(t *testing.T) {
	w := newWorld(t, 10)
	w.gang("a", 2)
	w.expect("a Running 2/2")
	native := &schedulingv1beta1.PodGroup{ObjectMeta: w.meta("native")}
	native.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(w.groups["a"], scheduling.GroupVersion.WithKind("PodGroup"))}
	native.Status.Conditions = []metav1.Condition{{Type: schedulingv1beta1.PodGroupInitiallyScheduled, Status: metav1.ConditionFalse, Message: "minCount"}}
	w.c.natives = cache.NewIndexer(cache.MetaNamespaceKeyFunc, cache.Indexers{informers.NativesOfGroup: nativesByGroup})
	w.c.natives.Add(native)
	w.foreignPod("other", "n0", 9)
	w.removePod(w.pods["a-t-0"])
	if w.wait(30 * time.Second); w.String() != "a Unknown 1/2 minCount" {
		t.Fatalf("before the timeout: %s", w)
	}
	w.expect("a Unknown 1/1 the share of its unscheduled pods was withdrawn, because they would not fit the nodes even if all other " +
		"gangs finished; it is tried again when they do (scheduler: no node)")
}

func TestGangThatLosesAPodWhileItStartsIsUnknown(t *testing.T) {
	w := newWorld(t, 10)
	w.gang("a", 2)
	w.tick(20 * time.Millisecond)
	w.tick(20 * time.Millisecond)
	for _, p := range w.members("a") {
		bound := p.DeepCopy()
		bound.Status = corev1.PodStatus{Phase: corev1.PodPending}
		w.storePod(bound)
	}
	w.tick(20 * time.Millisecond)
	if got, want := w.String(), "a Inqueue 0/2"; got != want {
		t.Fatalf("while the pods start: got %q, want %q", got, want)
	}
	native := &schedulingv1beta1.PodGroup{ObjectMeta: w.meta("native")}
	native.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(w.groups["a"], scheduling.GroupVersion.WithKind("PodGroup"))}
	w.c.natives = cache.NewIndexer(cache.MetaNamespaceKeyFunc, cache.Indexers{informers.NativesOfGroup: nativesByGroup})
	w.c.natives.Add(native)
	w.foreignPod("other", "n0", 9)
	w.removePod(w.pods["a-t-0"])
	if w.wait(30 * time.Second); w.String() != "a Unknown 0/2 no node" {
		t.Fatalf("before the timeout: %s", w)
	}
}

func TestPhasesAreWrittenAtOnceUnderLoad(t *testing.T) {
	w := newWorld(t, 100)
	for i := range 100 {
		w.gang(strconv.Itoa(i), 1)
	}
	for _, want := range []scheduling.PodGroupPhase{scheduling.GroupInqueue, scheduling.GroupInqueue, scheduling.GroupRunning} {
		w.tick(20 * time.Millisecond)
		for _, name := range w.names() {
			if g := w.groups[name]; g == nil || g.Status.Phase != want {
				t.Fatalf("PodGroup %s is not %s:\n%s", name, want, w)
			}
		}
	}
}

func TestStrictQueueDoesNotDeadlockOnQuotaUsedByGatedPods(t *testing.T) {
	w := newWorld(t, 100)
	w.queue("q", 0).Spec.DequeueStrategy = scheduling.DequeueFIFO
	w.quota(3)
	w.gang("a", 2)
	w.group("b", scheduling.PodGroupSpec{MinMember: 2})
	w.plain("b", "t", 2, podSpec(1))
	w.settle()
	w.succeed("b")
	w.expect("a Running 2/2", "b Completed 0/2")
}

func TestPreemptedGangIsNotReadmittedByOvercommit(t *testing.T) {
	w := newWorld(t, 5)
	w.queue("q", 0).Annotations[gang.PreemptionKey] = "true"
	w.gang("long", 4)
	w.settle()
	w.job("urgent", urgent, task("t", 2, 2, 1))
	w.expect("long Pending 0/0 preempted by ns/urgent, which has a higher priority; needs 4 CPUs at once, the node has 3 free; waiting for ns/urgent", "urgent Running 2/2")
}
