// SPDX-License-Identifier: Apache-2.0

package gang

import (
	"cmp"
	"context"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	schedulingv1 "k8s.io/api/scheduling/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	corev1helpers "k8s.io/component-helpers/scheduling/corev1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"
	"k8s.io/klog/v2"
	"k8s.io/utils/ptr"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/gang"
	"github.com/drover-dev/drover/internal/core/queue"
	"github.com/drover-dev/drover/internal/core/vcjob"
)

// The pause after a cycle is proportional to its duration, which limits its share of a core.
const (
	cyclePauseFactor = 10
	minCyclePause    = 5 * time.Millisecond
	maxCyclePause    = 500 * time.Millisecond
)

// staleInputs lists what has changed in the caches since gang.State last read it. Pods are passed on as their events arrive.
type staleInputs struct {
	queues, quotas, nodes, defaults bool
	groups                          sets.Set[string]
}

// podDefaults is what the API server applies to new pods.
type podDefaults struct {
	limitRanges   map[string][]*corev1.LimitRange // by namespace
	priorities    map[string]int32
	neverPreempts sets.Set[string]
	defaultClass  string
}

// runCycle runs one admission cycle and enqueues the PodGroups and Jobs whose decision has changed. It sends no requests.
func (c *Controller) runCycle(context.Context, string) error {
	start := c.clock.Now()
	if start.Before(c.nextCycle) {
		c.cycles.AddAfter(cycleKey, c.nextCycle.Sub(start))
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	observed := c.readInputs()
	changed, next := c.admission.Cycle(start)
	for _, key := range changed {
		c.announce(key)
		observed.Delete(key)
	}
	for key := range observed { // a proposal keeps its decision when it is stored
		c.announce(key)
	}
	now := c.clock.Now()
	c.nextCycle = now.Add(min(max(cyclePauseFactor*now.Sub(start), minCyclePause), maxCyclePause))
	if !next.IsZero() {
		c.cycles.AddAfter(cycleKey, next.Sub(now))
	}
	return nil
}

// announce enqueues the PodGroup with that key, and its Job if that has to act on the decision.
func (c *Controller) announce(key string) {
	pg, proposed := c.groupOrProposal(key)
	if pg == nil {
		return
	}
	d := c.admission.Decision(key, pg.UID)
	if d == nil {
		return
	}
	grants := len(d.Create)+len(d.CreateGated) > 0
	if ref := gang.JobOf(pg); ref != nil && c.enqueueJob != nil && (proposed || grants || d.Admitted && d.Waits != "") {
		c.enqueueJob(pg.Namespace + "/" + ref.Name)
	}
	switch {
	case proposed:
	case grants || len(d.Release)+len(d.Evict)+len(d.Withdraw) > 0:
		c.queue.AddWithPriority(key, reconcile.Urgent, 0)
	default:
		c.queue.Add(key)
	}
}

func (c *Controller) groupOrProposal(key string) (pg *scheduling.PodGroup, proposed bool) {
	if pg := cached[scheduling.PodGroup](c.groups, key); pg != nil {
		return pg, false
	}
	return c.proposals[key], true
}

// readInputs passes the stale inputs to gang.State, and returns the keys of the PodGroups among them.
func (c *Controller) readInputs() sets.Set[string] {
	stale := c.stale
	c.stale = staleInputs{groups: sets.New[string]()}
	if stale.queues {
		var queues []gang.Queue
		for _, o := range c.queues.List() {
			queues = append(queues, queue.ForAdmission(o.(*scheduling.Queue)))
		}
		c.admission.SetQueues(queues)
	}
	if stale.quotas {
		quotas, _ := c.quotas.List()
		c.admission.SetQuotas(quotas)
	}
	if stale.nodes {
		nodes, complete := c.nodes.List()
		c.admission.SetNodes(nodes, complete)
		c.stale.nodes = !complete
	}
	if stale.defaults {
		c.defaults = c.readDefaults()
		stale.groups.Insert(c.groups.ListKeys()...)
		for key := range c.proposals {
			stale.groups.Insert(key)
		}
	}
	for key := range stale.groups {
		c.readGroup(key)
	}
	return stale.groups
}

func (c *Controller) readDefaults() podDefaults {
	d := podDefaults{limitRanges: map[string][]*corev1.LimitRange{}, priorities: map[string]int32{}, neverPreempts: sets.New[string]()}
	for _, o := range c.priorities.List() {
		class := o.(*schedulingv1.PriorityClass)
		if d.priorities[class.Name] = class.Value; class.GlobalDefault {
			d.defaultClass = class.Name
		}
		if ptr.Deref(class.PreemptionPolicy, "") == corev1.PreemptNever {
			d.neverPreempts.Insert(class.Name)
		}
	}
	limitRanges, _ := c.limitRanges.List()
	slices.SortFunc(limitRanges, func(a, b *corev1.LimitRange) int { return cmp.Compare(a.Name, b.Name) })
	for _, r := range limitRanges {
		d.limitRanges[r.Namespace] = append(d.limitRanges[r.Namespace], r)
	}
	return d
}

// readGroup describes the PodGroup with that key to gang.State.
func (c *Controller) readGroup(key string) {
	pg, proposed := c.groupOrProposal(key)
	var job *batch.Job
	if pg != nil {
		job = c.jobOf(pg)
	}
	if pg == nil || proposed && job == nil {
		delete(c.proposals, key)
		c.admission.DeleteGroup(key)
		return
	}
	if proposal := c.proposals[key]; !proposed && proposal != nil && proposal.Annotations[vcjob.RoundKey] == pg.Annotations[vcjob.RoundKey] {
		if delete(c.proposals, key); proposal.Spec.Queue == pg.Spec.Queue {
			c.report(proposal, pg)
		}
	}
	class, annotations := cmp.Or(pg.Spec.PriorityClassName, c.defaults.defaultClass), pg.Annotations
	g := gang.Group{
		PodGroup: pg, PriorityClass: class, Priority: c.defaults.priorities[class], NeverPreempts: c.defaults.neverPreempts.Has(class),
		Orphaned: pg.DeletionTimestamp != nil || gang.JobOf(pg) != nil && (job == nil || !vcjob.UsesGroup(job, pg)),
	}
	if job != nil && !g.Orphaned {
		defaults := vcjob.PodDefaults{Priorities: c.defaults.priorities, PriorityClass: c.defaults.defaultClass, LimitRanges: c.defaults.limitRanges[pg.Namespace]}
		g.Job, annotations = vcjob.ForAdmission(job, defaults, c.cfg.Native), job.Annotations
	}
	var err error
	if g.WaitingTime, err = gang.WaitingTime(annotations); err != nil && gang.JobOf(pg) == nil { // a Job reports its own annotations
		c.events.Event(pg, corev1.EventTypeWarning, vcjob.ReasonInvalidAnnotation, err.Error())
	}
	c.admission.SetGroup(key, g)
}

// jobOf returns the unfinished Volcano Job that controls pg, or nil.
func (c *Controller) jobOf(pg *scheduling.PodGroup) *batch.Job {
	ref := gang.JobOf(pg)
	if ref == nil {
		return nil
	}
	job := cached[batch.Job](c.jobs, pg.Namespace+"/"+ref.Name)
	if job == nil || job.UID != ref.UID || vcjob.IsFinal(job.Status.State.Phase) || vcjob.TooLarge(job) {
		return nil
	}
	return job
}

// nodeFilter returns kube-scheduler's node name, node affinity, taint and cordon filters for a pod.
func nodeFilter(spec *corev1.PodSpec) func(*corev1.Node) bool {
	if spec.NodeName != "" {
		return func(node *corev1.Node) bool { return node.Name == spec.NodeName }
	}
	affinity := nodeaffinity.NewRequiredNodeAffinity(spec.NodeSelector, spec.Affinity)
	return func(node *corev1.Node) bool {
		taints := node.Spec.Taints
		if node.Spec.Unschedulable {
			taints = append(slices.Clip(taints), corev1.Taint{Key: corev1.TaintNodeUnschedulable, Effect: corev1.TaintEffectNoSchedule})
		}
		_, untolerated := corev1helpers.FindMatchingUntoleratedTaint(klog.Logger{}, taints, spec.Tolerations,
			func(t *corev1.Taint) bool { return t.Effect != corev1.TaintEffectPreferNoSchedule }, true)
		matches, err := affinity.Match(node)
		return !untolerated && matches && err == nil
	}
}
