// SPDX-License-Identifier: Apache-2.0

package faults

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/core/podstate"
	"github.com/drover-dev/drover/internal/testutil/simulate"
)

// simulate.Server checks the invariants of Jobs, CronJobs and Volcano Jobs. These depend on the scenario.

// checkOneWriter checks that Drover does not write to a CronJob that the built-in controller has always scheduled. After a release,
// a write may be in flight, and only its effect is judged.
func (r *run) checkOneWriter(w *request) {
	if c, ok := r.server.Target(w.Request).(*batchv1.CronJob); ok && r.builtIn != nil && !*c.Spec.Suspend && !r.released[c.UID] {
		r.violate("%v writes to a CronJob of the built-in controller", w)
	}
}

// checkNothingIsStranded checks that no finalizer holds an object at the end.
func (r *run) checkNothingIsStranded() {
	for _, o := range r.server.Objects() {
		if o.GetDeletionTimestamp() != nil || isFinishedJob(o) && len(o.GetFinalizers()) > 0 {
			r.violate("%s keeps the finalizers %v", nameOf(o), o.GetFinalizers())
		}
	}
}

// checkRequestLimit checks the writes in flight against the scenario's limit. A namespace may exceed it only by the one request that
// each other class is guaranteed, and all its creates are of one class.
func (r *run) checkRequestLimit() {
	limit := r.scenario.config.MaxRequestLimit
	if limit == 0 {
		return
	}
	writes, creates := map[string]int{}, map[string]int{}
	for _, w := range r.pending {
		if !w.from.faulted {
			continue
		}
		writes[w.Namespace]++
		if w.Method == http.MethodPost {
			creates[w.Namespace]++
		}
	}
	for namespace, n := range writes {
		if n > limit+2 || creates[namespace] > limit {
			r.abort("namespace %s has %d writes in flight, %d of them creates, and the request limit is %d", namespace, n, creates[namespace], limit)
		}
	}
}

// checkQueueCapabilities checks that the active pods without a gate fit in the CPU capability of their queue.
func (r *run) checkQueueCapabilities() {
	for _, q := range simulate.List[*scheduling.Queue](r.server) {
		limit, limited := q.Spec.Capability[corev1.ResourceCPU]
		if !limited {
			continue
		}
		var used int64
		for _, p := range simulate.List[*corev1.Pod](r.server) {
			like := &scheduling.PodGroup{ObjectMeta: metav1.ObjectMeta{Namespace: p.Namespace, Name: p.Annotations[batch.GroupNameKey]}}
			queue := p.Annotations[batch.QueueKey]
			if group, exists := simulate.Get(r.server, like); exists {
				queue = group.Spec.Queue
			}
			if queue == q.Name && !podstate.IsFinished(p) && p.DeletionTimestamp == nil && len(p.Spec.SchedulingGates) == 0 {
				used += p.Spec.Containers[0].Resources.Requests.Cpu().Value()
			}
		}
		if used > limit.Value() {
			r.violate("queue %s holds %d CPUs, and its capability is %d", q.Name, used, limit.Value())
		}
	}
}

// checkStartConditions checks a new pod against the annotations of its Job. It shares no code with the controllers.
func (r *run) checkStartConditions(w *request, response *http.Response) {
	p, isPod := r.server.Target(w.Request).(*corev1.Pod)
	if !isPod || w.Method != http.MethodPost || response.StatusCode != http.StatusOK {
		return
	}
	jobs := map[types.UID]simulate.Object{} // the last version of each, even if it is deleted
	for _, rev := range r.server.Revisions() {
		if simulate.ResourceOf(rev.After).Kind == "Job" {
			jobs[rev.After.GetUID()] = rev.After
		}
	}
	owner := jobs[ownerOf(p).UID]
	if owner == nil {
		return
	}
	for entry := range strings.FieldsFuncSeq(owner.GetAnnotations()["drover.dev/after"], func(c rune) bool { return c == ',' || c == ' ' }) {
		upstream, anyResult := strings.CutSuffix(entry, ":finished")
		if !slices.ContainsFunc(slices.Collect(maps.Values(jobs)), func(o simulate.Object) bool {
			kind, name, _ := strings.Cut(strings.ToLower(nameOf(o)), "/")
			return (kind+"/"+name == upstream || kind+"/"+o.GetAnnotations()["drover.dev/retry-of"] == upstream) &&
				isFinishedJob(o) && (anyResult || strings.HasPrefix(describe(o), "Complete"))
		}) {
			r.violate("pod %s precedes its upstream %s", p.Name, entry)
		}
	}
	group := owner.GetAnnotations()["drover.dev/group"]
	limit, _ := strconv.Atoi(cmp.Or(owner.GetAnnotations()["drover.dev/group-limit"], "1"))
	running := map[types.UID]bool{}
	for _, other := range simulate.List[*corev1.Pod](r.server) {
		if j := jobs[ownerOf(other).UID]; j != nil && j.GetAnnotations()["drover.dev/group"] == group && !podstate.IsFinished(other) {
			running[j.GetUID()] = true
		}
	}
	if group != "" && len(running) > limit {
		r.violate("with pod %s, group %s has %d Jobs with pods, and its limit is %d", p.Name, group, len(running), limit)
	}
}
