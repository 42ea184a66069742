// SPDX-License-Identifier: Apache-2.0

package queue

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/core/gang"
)

// maxDepth is the maximum depth of the hierarchy below root.
const maxDepth = 5

// Default applies the defaults of a new queue.
//
// Source: Volcano's webhook for new queues.
func Default(q *scheduling.Queue) {
	if q.Spec.Weight == 0 {
		q.Spec.Weight = 1
	}
	if q.Spec.Reclaimable == nil {
		q.Spec.Reclaimable = new(true)
	}
	path, weights := q.Annotations[scheduling.HierarchyKey], q.Annotations[scheduling.WeightsKey]
	if first, _, _ := strings.Cut(path, "/"); path != "" && weights != "" && first != batch.RootQueue {
		q.Annotations[scheduling.HierarchyKey], q.Annotations[scheduling.WeightsKey] = batch.RootQueue+"/"+path, "1/"+weights
	}
}

// Validate returns all problems of a new or updated queue. old is nil for a new one. all lists the existing queues, with or without q.
//
// Source: Volcano's webhook for queues.
// Differs: unchanged fields and the state are not validated again, so that a Closing queue can be updated.
func Validate(q, old *scheduling.Queue, all []scheduling.Queue) []string {
	isNew := old == nil
	amounts := isNew || !equality.Semantic.DeepEqual(amountsOf(q), amountsOf(old))
	moved := isNew || parentOf(q) != parentOf(old)
	v := &validator{queue: q, byName: map[string]*scheduling.Queue{}, below: map[string][]*scheduling.Queue{}}
	for i := range all {
		if all[i].Name != q.Name {
			v.know(&all[i])
		}
	}
	v.know(q)
	if value, set := q.Annotations[gang.PreemptionKey]; set && value != "true" && value != "false" {
		v.add(`annotation %s must be "true" or "false", not %q`, gang.PreemptionKey, value)
	}
	if _, err := gang.MinWaitingTime(q.Annotations); err != nil {
		v.add("%v", err)
	}
	if amounts {
		v.amounts()
	}
	if isNew || hierarchyOf(q) != hierarchyOf(old) {
		v.hierarchy()
	}
	switch {
	case q.Name != batch.RootQueue && (amounts || moved):
		v.place(moved)
	case q.Name == batch.RootQueue && amounts && !isNew:
		v.add("capability, deserved and guarantee of queue `%s` can not be changed", batch.RootQueue)
	}
	if amounts {
		v.sums(q)
	}
	return v.problems
}

// ValidateDelete returns the reasons why a queue cannot be deleted.
func ValidateDelete(name string, all []scheduling.Queue) []string {
	if name == batch.RootQueue || name == batch.DefaultQueue {
		return []string{fmt.Sprintf("`%s` queue can not be deleted", name)}
	}
	var below []string
	for i := range all {
		if all[i].Name != name && all[i].Spec.Parent == name {
			below = append(below, all[i].Name)
		}
	}
	if len(below) == 0 {
		return nil
	}
	slices.Sort(below)
	return []string{fmt.Sprintf("queue `%s` can not be deleted because it has %d child queues: %s", name, len(below), strings.Join(below, ", "))}
}

// validator validates one queue against the others.
type validator struct {
	queue    *scheduling.Queue
	byName   map[string]*scheduling.Queue   // including queue
	below    map[string][]*scheduling.Queue // by parent
	problems []string
}

func (v *validator) add(format string, args ...any) {
	v.problems = append(v.problems, fmt.Sprintf(format, args...))
}

func (v *validator) know(q *scheduling.Queue) {
	v.byName[q.Name] = q
	if q.Name != batch.RootQueue {
		v.below[parentOf(q)] = append(v.below[parentOf(q)], q)
	}
}

func parentOf(q *scheduling.Queue) string { return cmp.Or(q.Spec.Parent, batch.RootQueue) }

// amountsOf returns the capability, deserved and guaranteed resources of q.
func amountsOf(q *scheduling.Queue) []corev1.ResourceList {
	return []corev1.ResourceList{q.Spec.Capability, q.Spec.Deserved, q.Spec.Guarantee.Resource}
}

// amounts checks guarantee <= deserved <= capability. Clients match "must be >= guarantee" and "must be <= capability".
func (v *validator) amounts() {
	s := &v.queue.Spec
	for _, name := range slices.Sorted(maps.Keys(s.Guarantee.Resource)) {
		guarantee := s.Guarantee.Resource[name]
		if deserved, set := s.Deserved[name]; !set || deserved.Cmp(guarantee) < 0 {
			v.add("queue `%s`: deserved[%s]=%s must be >= guarantee[%[2]s]=%[4]s", v.queue.Name, name, deserved.String(), guarantee.String())
		}
	}
	v.withinCapability("deserved", s.Deserved)
	v.withinCapability("guarantee", s.Guarantee.Resource)
}

func (v *validator) withinCapability(field string, list corev1.ResourceList) {
	for _, name := range slices.Sorted(maps.Keys(list)) {
		have := list[name]
		if limit, set := v.queue.Spec.Capability[name]; set && have.Cmp(limit) > 0 {
			v.add("queue `%s`: %s[%s]=%s must be <= capability[%[3]s]=%[5]s", v.queue.Name, field, name, have.String(), limit.String())
		}
	}
}

// hierarchyOf returns the hierarchy annotations of q: its path and the weights along it.
func hierarchyOf(q *scheduling.Queue) [2]string {
	return [2]string{q.Annotations[scheduling.HierarchyKey], q.Annotations[scheduling.WeightsKey]}
}

func (v *validator) hierarchy() {
	both := hierarchyOf(v.queue)
	path, weights := both[0], both[1]
	if path == "" && weights == "" {
		return
	}
	names, numbers := strings.Split(path, "/"), strings.Split(weights, "/")
	if len(names) != len(numbers) {
		v.add("%s %s must have the same length with %s %s", scheduling.HierarchyKey, path, scheduling.WeightsKey, weights)
	}
	for _, text := range numbers {
		if n, err := strconv.ParseFloat(text, 64); err != nil || n <= 0 || math.IsNaN(n) {
			v.add("%s %s: %q must be a positive number", scheduling.WeightsKey, weights, text)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(v.byName)) {
		other := hierarchyOf(v.byName[name])[0]
		if name == v.queue.Name || other == "" || path == "" {
			continue
		}
		if strings.HasPrefix(path, other+"/") || strings.HasPrefix(other, path+"/") {
			v.add("%s %s is not allowed to be in the sub path of %s of queue %s, or vice versa", scheduling.HierarchyKey, path, other, name)
		}
	}
}

// place validates the position of q in the hierarchy. moved is true if its parent is new.
func (v *validator) place(moved bool) {
	name := parentOf(v.queue)
	parent := v.byName[name]
	switch {
	case name == v.queue.Name:
		v.add("queue `%s` can not be its own parent", name)
		return
	case parent == nil && name != batch.RootQueue:
		v.add("parent queue `%s` of queue `%s` does not exist", name, v.queue.Name)
		return
	}
	above, ok := v.ancestors()
	if !ok {
		v.add("queue `%s` can not be a child of queue `%s`, which is not a descendant of root", v.queue.Name, name)
		return
	}
	if depth := len(above) + v.height(v.queue.Name); depth > maxDepth {
		v.add("queue `%s` would make the hierarchy %d levels deep; the limit is %d", v.queue.Name, depth, maxDepth)
	}
	if parent == nil {
		return
	}
	if moved && name != batch.RootQueue && len(v.below[name]) == 1 {
		if pods := parent.Status.Allocated[corev1.ResourcePods]; pods.Sign() > 0 {
			v.add("queue `%s` can not be the parent of queue `%s` because it has %s allocated pods", name, v.queue.Name, pods.String())
		}
	}
	for _, what := range slices.Sorted(maps.Keys(v.queue.Spec.Capability)) {
		have := v.queue.Spec.Capability[what]
		i := slices.IndexFunc(above, func(a *scheduling.Queue) bool { _, named := a.Spec.Capability[what]; return named })
		if i < 0 {
			continue
		}
		if limit := above[i].Spec.Capability[what]; have.Cmp(limit) > 0 {
			v.add("queue `%s`: the capability of %s is %s, which exceeds the %s of its ancestor `%s`", v.queue.Name, what, have.String(), limit.String(), above[i].Name)
		}
	}
	v.sums(parent)
}

// ancestors returns the ancestors, nearest first and root last, and false if they form a cycle.
func (v *validator) ancestors() (list []*scheduling.Queue, ok bool) {
	seen := map[string]bool{v.queue.Name: true}
	for name := parentOf(v.queue); name != batch.RootQueue; {
		q := v.byName[name]
		if q == nil || seen[name] {
			return nil, false
		}
		seen[name] = true
		list = append(list, q)
		name = parentOf(q)
	}
	root := v.byName[batch.RootQueue]
	if root == nil {
		root = &scheduling.Queue{}
	}
	return append(list, root), true
}

// height returns the number of levels below a queue.
func (v *validator) height(name string) int {
	most := 0
	for _, q := range v.below[name] {
		if q.Name != name {
			most = max(most, 1+v.height(q.Name))
		}
	}
	return most
}

// sums checks that a queue's children are promised no more than the queue itself.
func (v *validator) sums(parent *scheduling.Queue) {
	for _, promise := range []struct {
		name string
		of   func(q *scheduling.Queue) corev1.ResourceList
	}{
		{"guarantee", func(q *scheduling.Queue) corev1.ResourceList { return q.Spec.Guarantee.Resource }},
		{"deserved", func(q *scheduling.Queue) corev1.ResourceList { return q.Spec.Deserved }},
	} {
		for _, name := range slices.Sorted(maps.Keys(promise.of(parent))) {
			limit, sum := promise.of(parent)[name], resource.Quantity{}
			for _, q := range v.below[parent.Name] {
				sum.Add(promise.of(q)[name])
			}
			if sum.Cmp(limit) > 0 {
				v.add("the %s of %s of all children of queue `%s` is %s, which exceeds its own of %s", promise.name, name, parent.Name, sum.String(), limit.String())
			}
		}
	}
}
