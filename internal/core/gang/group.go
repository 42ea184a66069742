// SPDX-License-Identifier: Apache-2.0

package gang

import (
	"cmp"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/core/run"
)

// Group is a PodGroup and what admission needs to know about it from other objects.
type Group struct {
	// PodGroup has no UID if its Job has only proposed it, in order to create it with the decision already in its status.
	PodGroup *scheduling.PodGroup
	// Job is nil for a PodGroup of plain pods.
	Job *Job
	// Orphaned is true if the PodGroup is being deleted or its Job creates no more pods for it. Its pods only count as usage.
	Orphaned bool

	PriorityClass string
	Priority      int32
	NeverPreempts bool // the PriorityClass has preemptionPolicy Never
	// WaitingTime is the value of WaitingTimeKey, or 0.
	WaitingTime time.Duration
}

// Decision is the result of admission for one PodGroup. It is not modified once Cycle has returned it.
type Decision struct {
	Verdict
	// Share is the usage of the active pods that are not preempted, and of those that may start.
	Share Share
	// Create lists the missing pods that the Volcano Job may create. CreateGated lists those that it may create with Gate.
	Create, CreateGated Grant
	// Release lists the pods that are to lose Gate.
	Release []types.UID
	// Evict lists the preempted pods. They are to be deleted, except those that Withdraw lists too and that still have no node.
	Evict []types.UID
	// Withdraw lists pods that their controller is to replace, without treating them as evicted. A pod that has been bound since the
	// decision is spared, unless WithdrawsBound is true.
	Withdraw       []types.UID
	WithdrawsBound bool
	// Evictor is the key of the PodGroup that Evict frees room for, if this leader has decided that.
	Evictor string
	// Attempts is the value of AttemptsKey, or "".
	Attempts string

	attempts
	admittedAt      time.Time
	reserved        Amounts   // the part of spec.minResources that was admitted
	waitingSince    time.Time // for its next pod, after the earlier ones have finished
	lead            lead      // it is next in some limit, and has waited for passingPeriod
	preemptingSince time.Time

	// The clocks of watchMinimum and watchSurplus, and the progress at which they were last read.
	unboundSince, surplusSince time.Time
	steps, surplusPods         int32
}

// Verdict is the part of a Decision that the PodGroup's status reports.
type Verdict struct {
	Admitted bool
	Position Position
	// Waits says why the group does not get its minimum. Reason is set where it is not ReasonNotEnoughResources.
	Waits, Reason string
	// Shortage says which resource the nodes lack for pods that were released.
	Shortage string
	// Incomplete says which plain pods must be created before the group can start.
	Incomplete string
	// PreemptedBy names the preemptor of the whole group, until the group is admitted again. EvictedBy names that of Evict.
	// Like every message, they do not name a workload of another namespace.
	PreemptedBy, EvictedBy string
}

func (d *Decision) equal(other *Decision) bool {
	return d.Verdict == other.Verdict && d.Attempts == other.Attempts && d.WithdrawsBound == other.WithdrawsBound &&
		d.Share.Pods == other.Share.Pods &&
		maps.Equal(d.Share.Amounts, other.Share.Amounts) && maps.Equal(d.reserved, other.reserved) &&
		maps.EqualFunc(d.Create, other.Create, slices.Equal) && maps.EqualFunc(d.CreateGated, other.CreateGated, slices.Equal) &&
		slices.Equal(d.Release, other.Release) && slices.Equal(d.Evict, other.Evict) && slices.Equal(d.Withdraw, other.Withdraw)
}

// Grant lists pods of a Volcano Job by task name and index.
type Grant map[string][]Span

// Span is a range of pod indexes.
type Span struct {
	First int32 `json:"first"`
	Count int32 `json:"count"`
}

// Has reports whether g lists that pod.
func (g Grant) Has(task string, index int) bool { return g.covers(task, Span{int32(index), 1}) }

func (g Grant) covers(task string, want Span) bool {
	spans := g[task]
	i, found := slices.BinarySearchFunc(spans, want, compareSpans)
	if !found {
		i--
	}
	return i >= 0 && want.First+want.Count <= spans[i].First+spans[i].Count
}

func compareSpans(a, b Span) int { return cmp.Compare(a.First, b.First) }

// with adds the missing pods of requests, keeping the spans sorted and merged.
func (g Grant) with(requests []request) Grant {
	for _, r := range requests {
		if r.pod != nil {
			continue
		}
		if g == nil {
			g = Grant{}
		}
		span, spans := Span{r.first, r.Count}, g[r.task]
		i, _ := slices.BinarySearchFunc(spans, span, compareSpans)
		spans = slices.Insert(spans, i, span)
		for _, k := range [...]int{i + 1, i} {
			if k > 0 && k < len(spans) && spans[k-1].First+spans[k-1].Count == spans[k].First {
				spans[k-1].Count += spans[k].Count
				spans = slices.Delete(spans, k, k+1)
			}
		}
		g[r.task] = spans
	}
	return g
}

// PodSet is a number of identical pods.
type PodSet struct {
	Count int32
	Usage Amounts         // of one pod
	Spec  *corev1.PodSpec // for quota scopes and node constraints
}

// PodSets is a list of PodSet.
type PodSets []PodSet

// request is one existing pod, or consecutive pods of a task that are not in the cache yet.
type request struct {
	PodSet
	shape *shape
	pod   *pod // nil if the pods are missing
	task  string
	first int32
	// completesPartition is true for a surplus pod whose partition is partly bound. Its Job would replace it at once.
	completesPartition bool
}

func usageOf(requests []request) Amounts {
	sum := Amounts{}
	for _, r := range requests {
		sum.Add(r.Usage, int64(r.Count))
	}
	return sum
}

func countOf(requests []request) (n int32) {
	for _, r := range requests {
		n += r.Count
	}
	return n
}

// unit is pods that start together or not at all: a partition, or a single pod. A unit of missing pods stands for several
// consecutive ones, so that the cost of a Job does not grow with its replicas.
type unit struct {
	pods  []request
	times int32
}

// slice returns the pods of n repetitions of u, after skipping some.
func (u unit) slice(skip, n int32) []request {
	if u.times == 1 {
		return u.pods
	}
	r := u.pods[0]
	r.first, r.Count = r.first+skip*r.Count, n*r.Count
	return []request{r}
}

// plan is what a PodGroup uses and wants. It is derived from the group's pods, never accumulated.
type plan struct {
	used, bound Amounts // by the released pods that are neither finished nor terminating; by those of them that have a node
	evicting    Amounts // the part of used that belongs to preempted pods
	withdrawing Amounts // the part that belongs to other pods that are about to be deleted
	permanent   Amounts // the part that admission cannot expect to be freed
	occupied    occupancy
	active      int32 // released pods, except those that are about to be deleted
	finished    bool  // some pod of a Volcano Job has finished
	progressed  bool  // some pod counts towards the minimum although it has finished
	replacing   bool  // a pod that ran is about to be replaced

	// starting and extra are the released pods without a node: those of the minimum, and the others.
	starting, extra []request
	// needed are the pods of the minimum that are not released. reserve is the part of declared that no pod accounts for.
	needed            []request
	declared, reserve Amounts
	need              Amounts // of needed and reserve
	minimum           demand  // of starting, needed and reserve

	// misplaced are released pods that cannot be scheduled as they are, and must be replaced with gated ones.
	misplaced []*pod

	surplus []unit
	// preferred is the number of active pods up to which surplus comes before the minimums of other groups.
	preferred int32
	// parked are surplus pods that cannot start. The missing ones are created with Gate.
	parked []unit

	// awaitsDependency is true if needed only has pods of tasks that cannot be created yet.
	awaitsDependency bool

	gated      string // says which scheduling gate holds the minimum back
	incomplete string
	completed  bool // all plain pods have finished
	// oneByOne is true if kube-scheduler does not bind the minimum atomically, so that admission alone keeps the gang whole.
	oneByOne    bool
	podPriority int32 // the highest of its pods, which kube-scheduler preempts by
	protected   bool  // it cannot be preempted

	// fitsEmpty caches clusterLimits.fitsEmptyNodes for one version of the nodes.
	fitsEmpty    bool
	emptyVersion int
}

// OwnerName returns "namespace/name" of the controller of o, or of o if it has none.
func OwnerName(o metav1.Object) string {
	if owner := metav1.GetControllerOfNoCopy(o); owner != nil {
		return o.GetNamespace() + "/" + owner.Name
	}
	return o.GetNamespace() + "/" + o.GetName()
}

// JobOf returns the reference to the Volcano Job that controls o, or nil.
func JobOf(o metav1.Object) *metav1.OwnerReference {
	if ref := metav1.GetControllerOfNoCopy(o); run.KindOfReference(ref) == run.KindVolcanoJob {
		return ref
	}
	return nil
}
