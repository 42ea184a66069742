// SPDX-License-Identifier: Apache-2.0

package gang

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/core/podstate"
)

// pod is a cached pod and the decisions on it that the cache does not show yet.
type pod struct {
	*corev1.Pod
	usage                        usage
	released, evicted, withdrawn bool
	abandoned                    bool // it was not scheduled in time, and cannot be withdrawn

	shape      *shape // computed on demand
	shapeEpoch int
}

// GroupKey returns the "namespace/name" of p's PodGroup, or "".
func GroupKey(p *corev1.Pod) string {
	if name := p.Annotations[batch.GroupNameKey]; name != "" {
		return p.Namespace + "/" + name
	}
	return ""
}

// counts reports whether p counts against its queue.
func (p *pod) counts() bool { return podstate.IsActive(p.Pod) && (p.released || !IsGated(p.Pod)) }

// isLeaving reports whether p is being deleted or is about to be.
func (p *pod) isLeaving() bool {
	return p.DeletionTimestamp != nil || p.evicted || p.withdrawn || isMarked(p.Pod)
}

func isMarked(p *corev1.Pod) bool {
	_, marked := p.Annotations[batch.OutOfSyncKey]
	return marked
}

// isPermanent reports whether admission cannot expect p to finish: it is outside the queues, or belongs to a service.
func isPermanent(p *corev1.Pod) bool {
	return p.DeletionTimestamp == nil && (p.Annotations[batch.GroupNameKey] == "" || isService(p))
}

// isService reports whether p runs until it is deleted, and is then replaced.
func isService(p *corev1.Pod) bool {
	owner := metav1.GetControllerOfNoCopy(p)
	return owner != nil && (owner.APIVersion == "apps/v1" || owner.Kind == "ReplicationController")
}

// SetPod adds or updates a pod, as the pod cache has it.
func (s *State) SetPod(object *corev1.Pod) (relevant bool) {
	key, old := GroupKey(object), s.pods[object.UID]
	switch {
	case key == "" && podstate.IsFinished(object):
		return s.DeletePod(object)
	case old != nil && s.isEquivalent(old.Pod, object):
		old.Pod = object
		return false
	}
	p := &pod{Pod: object, usage: s.usages.of(object)}
	if old != nil {
		s.DeletePod(old.Pod)
		p.released, p.evicted = old.released, old.evicted
		if old.Spec.NodeName == object.Spec.NodeName { // otherwise kube-scheduler was quicker
			p.withdrawn, p.abandoned = old.withdrawn, old.abandoned
		}
	}
	s.pods[p.UID] = p
	s.account(p, 1)
	if key == "" {
		return s.contended
	}
	e := s.entry(key)
	if e.pods == nil {
		e.pods = map[types.UID]*pod{}
	}
	e.pods[p.UID] = p
	if old == nil {
		delete(e.claims, p.Name)
		e.rejections = 0
	}
	s.dirty.Insert(e)
	return true
}

// DeletePod removes a pod.
func (s *State) DeletePod(object *corev1.Pod) (relevant bool) {
	p := s.pods[object.UID]
	if p == nil {
		return false
	}
	delete(s.pods, p.UID)
	s.account(p, -1)
	e := s.groups[GroupKey(p.Pod)]
	if e == nil {
		return s.contended
	}
	delete(e.pods, p.UID)
	s.dirty.Insert(e)
	return true
}

// isEquivalent reports whether two versions of a pod are the same to admission.
func (s *State) isEquivalent(a, b *corev1.Pod) bool {
	key := GroupKey(b)
	if GroupKey(a) != key || a.Spec.NodeName != b.Spec.NodeName || a.Spec.Resources != b.Spec.Resources ||
		podstate.IsFinished(a) != podstate.IsFinished(b) || (a.DeletionTimestamp == nil) != (b.DeletionTimestamp == nil) ||
		(a.Spec.ActiveDeadlineSeconds == nil) != (b.Spec.ActiveDeadlineSeconds == nil) ||
		OwnerName(a) != OwnerName(b) || isPermanent(a) != isPermanent(b) ||
		key != "" && SchedulerMessage(a) != SchedulerMessage(b) {
		return false
	}
	if len(a.Spec.SchedulingGates) > 0 { // the node constraints of a gated pod are mutable
		return false
	}
	if e := s.groups[key]; e != nil && e.Job != nil && e.Job.Startable != nil {
		return false // a task may be waiting for the pod to become ready
	}
	return key == "" || isMarked(a) == isMarked(b) && maps.Equal(a.Labels, b.Labels) && len(a.Spec.Tolerations) == len(b.Spec.Tolerations)
}

// account adds p to the totals of its node and namespace, or subtracts it if sign is -1.
func (s *State) account(p *pod, sign int64) {
	if podstate.IsFinished(p.Pod) {
		return
	}
	if p.DeletionTimestamp == nil {
		if s.byNamespace[p.Namespace] == nil {
			s.byNamespace[p.Namespace] = namespaceUsage{}
		}
		if s.byNamespace[p.Namespace].add(p, sign); len(s.byNamespace[p.Namespace]) == 0 {
			delete(s.byNamespace, p.Namespace)
		}
	}
	if p.Spec.NodeName == "" {
		return
	}
	s.nodes.account(p, sign)
	switch {
	case p.DeletionTimestamp == nil:
		s.onNodes.add(OwnerName(p), p.usage.onNode, sign)
	case sign > 0:
		s.terminating.Insert(p)
	default:
		s.terminating.Delete(p)
	}
}

// queueLedger is the usage of the groups of one queue, without its descendants.
type queueLedger struct {
	used, permanent Amounts
	holders         holders
	groups          sets.Set[*entry]
}

// ledgerEntry is what the totals currently include for a group.
type ledgerEntry struct {
	queue, name     string
	used, permanent Amounts
	bound           bool
	podPriority     int32
}

// count replaces e's part of the totals with that of its current plan.
func (s *State) count(e *entry) {
	next := ledgerEntry{queue: e.queue, name: e.name, used: e.used.atMostEach(maxGroupAmount), bound: len(e.bound) > 0, podPriority: e.podPriority}
	next.permanent = e.permanent.atMostEach(maxGroupAmount)
	s.post(e, e.counted, -1)
	s.post(e, next, 1)
	e.counted = next
}

func (s *State) post(e *entry, l ledgerEntry, sign int64) {
	if len(l.used) == 0 {
		return
	}
	if l.bound {
		if s.priorities[l.podPriority] += int(sign); s.priorities[l.podPriority] == 0 {
			delete(s.priorities, l.podPriority)
		}
	}
	ledger := s.byQueue[l.queue]
	if ledger == nil {
		ledger = &queueLedger{used: Amounts{}, permanent: Amounts{}, holders: holders{}, groups: sets.New[*entry]()}
		s.byQueue[l.queue] = ledger
	}
	ledger.used.adjust(l.used, sign)
	ledger.permanent.adjust(l.permanent, sign)
	ledger.holders.add(l.name, l.used, sign)
	if sign > 0 {
		ledger.groups.Insert(e)
	} else if ledger.groups.Delete(e); len(ledger.groups) == 0 {
		delete(s.byQueue, l.queue)
	}
}

// holders is the usage of each resource by workload, for messages.
type holders map[corev1.ResourceName]map[string]int64

func (h holders) add(holder string, amounts Amounts, sign int64) {
	for name, n := range amounts {
		if n == 0 || isQuotaOnly(name) {
			continue
		}
		if h[name] == nil {
			h[name] = map[string]int64{}
		}
		if h[name][holder] += sign * n; h[name][holder] == 0 {
			if delete(h[name], holder); len(h[name]) == 0 {
				delete(h, name)
			}
		}
	}
}

// stranger stands for a workload of another namespace. Whoever may read a PodGroup may not be allowed to know its name.
const stranger = "a workload in another namespace"

// nameFor returns the "namespace/name" of a workload as the users of a namespace may see it.
func nameFor(namespace, name string) string {
	if !isIn(namespace, name) {
		return stranger
	}
	return name
}

func isIn(namespace, name string) bool {
	rest, found := strings.CutPrefix(name, namespace)
	return found && strings.HasPrefix(rest, "/")
}

// rankings caches the rankings of one set of holders during a cycle.
type rankings map[rankingKey]*ranking

type rankingKey struct {
	namespace string
	resource  corev1.ResourceName
}

// ranking is the largest holders of one resource in one namespace.
type ranking struct {
	namespace string
	sources   []map[string]int64
	top       []string // at most three, so that two remain without the waiting group itself
	count     int      // in all namespaces
}

func newRanking(namespace string, sources ...map[string]int64) *ranking {
	r := &ranking{namespace: namespace, sources: sources}
	var top []holding
	for _, source := range sources {
		r.count += len(source)
		for name, n := range source {
			if h := (holding{name, n}); (len(top) < 3 || compareHoldings(h, top[2]) < 0) && isIn(namespace, name) {
				top = append(top, h)
				slices.SortFunc(top, compareHoldings)
				top = top[:min(3, len(top))]
			}
		}
	}
	for _, h := range top {
		r.top = append(r.top, h.name)
	}
	return r
}

type holding struct {
	name   string
	amount int64
}

func compareHoldings(a, b holding) int {
	if a.amount != b.amount {
		return cmp.Compare(b.amount, a.amount)
	}
	return cmp.Compare(a.name, b.name)
}

// describe names the largest holders in the namespace other than self, and counts the rest: "; waiting for a/x, a/y and 3 others".
// It adds to granted, which holds what the current cycle has admitted.
func (r *ranking) describe(self string, granted map[string]int64) string {
	for _, name := range append(slices.Clip(r.top), self) {
		granted[name] += 0
	}
	count := r.count
	var largest []holding
	for name, n := range granted {
		var before int64
		for _, source := range r.sources {
			before += source[name]
		}
		switch {
		case name == self && before > 0:
			count--
		case name != self && before+n > 0:
			if isIn(r.namespace, name) {
				largest = append(largest, holding{name, before + n})
			}
			if before == 0 {
				count++
			}
		}
	}
	slices.SortFunc(largest, compareHoldings)
	var names []string
	for _, h := range largest[:min(2, len(largest))] {
		names = append(names, h.name)
	}
	switch rest := count - len(names); {
	case count <= 0:
		return ""
	case len(names) == 0 && rest == 1:
		names = []string{stranger}
	case len(names) == 0:
		names = []string{fmt.Sprintf("%d workloads in other namespaces", rest)}
	case rest == 1:
		names = append(names, "another")
	case rest > 1:
		names = append(names, fmt.Sprintf("%d others", rest))
	}
	text, last := "; waiting for ", len(names)-1
	if last > 0 {
		text += strings.Join(names[:last], ", ") + " and "
	}
	return text + names[last]
}
