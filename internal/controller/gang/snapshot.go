// SPDX-License-Identifier: Apache-2.0

package gang

import (
	"cmp"
	"slices"

	corev1 "k8s.io/api/core/v1"
	schedulingv1 "k8s.io/api/scheduling/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	corev1helpers "k8s.io/component-helpers/scheduling/corev1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"
	"k8s.io/klog/v2"
	"k8s.io/utils/ptr"

	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/core/gang"
	"github.com/drover-dev/drover/internal/core/podstate"
	"github.com/drover-dev/drover/internal/core/queue"
	"github.com/drover-dev/drover/internal/core/vcjob"
)

// snapshot is the cluster as one admission pass sees it. All usage comes from a single listing of the pods, so a pod that is being
// bound counts exactly once.
type snapshot struct {
	limits  gang.Limits
	members map[string][]*corev1.Pod // by PodGroup key
	usage   gang.UsageCache

	defaultsVersion int64
	limitRanges     map[string][]*corev1.LimitRange // by namespace
	priorities      map[string]int32
	neverPreempts   sets.Set[string]
	defaultClass    string
}

func (c *Controller) snapshot() *snapshot {
	s := &snapshot{
		members: map[string][]*corev1.Pod{}, usage: gang.UsageCache{}, defaultsVersion: c.defaultsVersion.Load(),
		limitRanges: map[string][]*corev1.LimitRange{}, priorities: map[string]int32{}, neverPreempts: sets.New[string](),
	}
	for _, o := range c.queues.List() {
		s.limits.Queues = append(s.limits.Queues, queue.ForAdmission(o.(*scheduling.Queue)))
	}
	for _, o := range c.priorities.List() {
		s.addPriorityClass(o.(*schedulingv1.PriorityClass))
	}
	limitRanges, _ := c.limitRanges.List()
	for _, r := range byName(limitRanges) {
		s.limitRanges[r.Namespace] = append(s.limitRanges[r.Namespace], r)
	}
	var unfinished []*corev1.Pod
	for _, o := range c.pods.List() {
		p := o.(*corev1.Pod)
		if key := informers.GroupOfPod(p); key != "" {
			s.members[key] = append(s.members[key], p)
		}
		if !podstate.IsFinished(p) {
			unfinished = append(unfinished, p)
		}
	}
	quotas, _ := c.quotas.List()
	s.addQuotas(byName(quotas), unfinished)
	if nodes, complete := c.nodes.List(); complete {
		s.addNodes(byName(nodes), unfinished)
		s.limits.Cluster.Overcommit = c.cfg.Overcommit
	}
	return s
}

func byName[T metav1.Object](objects []T) []T {
	slices.SortFunc(objects, func(a, b T) int { return cmp.Compare(a.GetName(), b.GetName()) })
	return objects
}

func (s *snapshot) addPriorityClass(class *schedulingv1.PriorityClass) {
	s.priorities[class.Name] = class.Value
	if class.GlobalDefault {
		s.defaultClass = class.Name
	}
	if ptr.Deref(class.PreemptionPolicy, "") == corev1.PreemptNever {
		s.neverPreempts.Insert(class.Name)
	}
}

func (s *snapshot) podDefaults(namespace string) vcjob.PodDefaults {
	return vcjob.PodDefaults{Priorities: s.priorities, PriorityClass: s.defaultClass, LimitRanges: s.limitRanges[namespace]}
}

func (s *snapshot) addQuotas(quotas []*corev1.ResourceQuota, pods []*corev1.Pod) {
	byNamespace := make(map[string]gang.PodSets, len(quotas))
	for _, q := range quotas {
		byNamespace[q.Namespace] = nil
	}
	for _, p := range pods {
		if active, limited := byNamespace[p.Namespace]; limited && gang.IsActive(p) {
			byNamespace[p.Namespace] = append(active, gang.PodSet{Count: 1, Usage: s.usage.Of(p), Spec: &p.Spec})
		}
	}
	for _, q := range quotas {
		s.limits.Quotas = append(s.limits.Quotas, gang.QuotaOf(q, byNamespace[q.Namespace]))
	}
}

// addNodes counts tainted nodes too: accelerators are usually on those.
func (s *snapshot) addNodes(nodes []*corev1.Node, pods []*corev1.Pod) {
	cluster, used := &s.limits.Cluster, make(map[string]gang.Amounts, len(nodes))
	for _, node := range nodes {
		used[node.Name] = gang.Amounts{}
		cluster.Nodes = append(cluster.Nodes, gang.Node{
			Allocatable: gang.AmountsOf(node.Status.Allocatable), Used: used[node.Name],
			Accepts: func(spec *corev1.PodSpec) bool { return accepts(node, spec) },
		})
	}
	cluster.Terminating = gang.Amounts{}
	for _, p := range pods {
		if sum := used[p.Spec.NodeName]; sum != nil {
			sum.Add(s.usage.Of(p), 1)
			if p.DeletionTimestamp != nil {
				cluster.Terminating.Add(s.usage.Of(p), 1)
			}
		}
	}
	cluster.Holders = func(name corev1.ResourceName) map[string]int64 {
		holders := map[string]int64{}
		for _, p := range pods {
			if n := s.usage.Of(p)[name]; n > 0 && p.Spec.NodeName != "" && gang.IsActive(p) {
				holders[gang.OwnerName(p)] += n
			}
		}
		return holders
	}
}

// accepts applies kube-scheduler's node name, node affinity, taint and cordon filters.
func accepts(node *corev1.Node, spec *corev1.PodSpec) bool {
	if spec.NodeName != "" {
		return spec.NodeName == node.Name
	}
	taints := node.Spec.Taints
	if node.Spec.Unschedulable {
		taints = append(slices.Clip(taints), corev1.Taint{Key: corev1.TaintNodeUnschedulable, Effect: corev1.TaintEffectNoSchedule})
	}
	_, untolerated := corev1helpers.FindMatchingUntoleratedTaint(klog.Logger{}, taints, spec.Tolerations,
		func(t *corev1.Taint) bool { return t.Effect != corev1.TaintEffectPreferNoSchedule }, true)
	matches, err := nodeaffinity.NewRequiredNodeAffinity(spec.NodeSelector, spec.Affinity).Match(node)
	return !untolerated && matches && err == nil
}
