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

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/core/gang"
	"github.com/drover-dev/drover/internal/core/podstate"
	"github.com/drover-dev/drover/internal/core/vcjob"
)

func podSpec(n int64) corev1.PodSpec {
	spec := corev1.PodSpec{Containers: []corev1.Container{{Name: "c"}}}
	if n > 0 {
		spec.Containers[0].Resources.Requests = cpus(n)
	}
	return spec
}

func task(name string, replicas, minimum int32, each int64) batch.TaskSpec {
	return batch.TaskSpec{Name: name, Replicas: replicas, MinAvailable: &minimum, Template: corev1.PodTemplateSpec{Spec: podSpec(each)}}
}

func onNode(node string, t batch.TaskSpec) batch.TaskSpec {
	t.Template.Spec.NodeSelector = map[string]string{"node": node}
	return t
}

// onePerNode keeps the pods of t apart from all pods of that app.
func onePerNode(app string, t batch.TaskSpec) batch.TaskSpec {
	t.Template.Labels = map[string]string{"app": app}
	term := corev1.PodAffinityTerm{TopologyKey: corev1.LabelHostname, LabelSelector: &metav1.LabelSelector{MatchLabels: t.Template.Labels}}
	t.Template.Spec.Affinity = &corev1.Affinity{
		PodAntiAffinity: &corev1.PodAntiAffinity{RequiredDuringSchedulingIgnoredDuringExecution: []corev1.PodAffinityTerm{term}},
	}
	return t
}

// rejected gives t a constraint that admission does not evaluate and no node satisfies.
func rejected(t batch.TaskSpec) batch.TaskSpec {
	t.Template.Spec.TopologySpreadConstraints = []corev1.TopologySpreadConstraint{
		{MaxSkew: 1, TopologyKey: "rack", WhenUnsatisfiable: corev1.DoNotSchedule},
	}
	return t
}

const dataGate = "example.com/data-ready"

func gated(t batch.TaskSpec) batch.TaskSpec {
	t.Template.Spec.SchedulingGates = []corev1.PodSchedulingGate{{Name: dataGate}}
	return t
}

func partitioned(size int32, t batch.TaskSpec) batch.TaskSpec {
	t.PartitionPolicy = &batch.PartitionPolicySpec{TotalPartitions: t.Replicas / size, PartitionSize: size, MinPartitions: *t.MinAvailable / size}
	return t
}

func after(dependency string, t batch.TaskSpec) batch.TaskSpec {
	t.DependsOn = &batch.DependsOn{Name: []string{dependency}}
	return t
}

// job submits a Volcano Job to the queue "q", unless spec names another.
func (w *world) job(name string, spec batch.JobSpec, tasks ...batch.TaskSpec) {
	w.annotatedJob(name, nil, spec, tasks...)
}

func (w *world) annotatedJob(name string, annotations map[string]string, spec batch.JobSpec, tasks ...batch.TaskSpec) {
	spec.Tasks, spec.Queue = tasks, cmp.Or(spec.Queue, "q")
	j := &batch.Job{ObjectMeta: w.meta(name), Spec: spec, Status: batch.JobStatus{State: batch.JobState{Phase: batch.Pending}}}
	j.Annotations = annotations
	vcjob.Default(j, "")
	w.storeJob(j)
	w.syncJob(name)
}

// gang submits a Volcano Job of one-CPU pods that needs them all.
func (w *world) gang(name string, pods int32) { w.job(name, batch.JobSpec{}, task("t", pods, pods, 1)) }

// group creates a PodGroup for plain pods.
func (w *world) group(name string, spec scheduling.PodGroupSpec) {
	spec.Queue = cmp.Or(spec.Queue, "q")
	w.storeGroup(&scheduling.PodGroup{ObjectMeta: w.meta(name), Spec: spec})
}

// plain creates gated pods of a task.
func (w *world) plain(group, task string, n int32, spec corev1.PodSpec) {
	spec.SchedulingGates = append(spec.SchedulingGates, corev1.PodSchedulingGate{Name: gang.Gate})
	for range n {
		w.storePod(w.newPod(fmt.Sprintf("%s-%s-%05d", group, task, w.uids), group, task, spec))
	}
}

// foreignPod creates a running pod that belongs to no PodGroup.
func (w *world) foreignPod(name, node string, n int64) *corev1.Pod {
	p := &corev1.Pod{ObjectMeta: w.meta(name), Spec: podSpec(n), Status: corev1.PodStatus{Phase: corev1.PodRunning}}
	p.Spec.NodeName = node
	w.storePod(p)
	return p
}

func (w *world) newPod(name, group, task string, spec corev1.PodSpec) *corev1.Pod {
	p := &corev1.Pod{ObjectMeta: w.meta(name), Spec: *spec.DeepCopy(), Status: corev1.PodStatus{Phase: corev1.PodPending}}
	p.Labels = map[string]string{batch.TaskKey: task, gang.Gate: "true"}
	p.Annotations = map[string]string{batch.GroupNameKey: group, batch.VersionKey: "0"}
	p.OwnerReferences = []metav1.OwnerReference{{Kind: "Operator", Name: group, Controller: new(true)}}
	return p
}

func groupOf(p *corev1.Pod) string { return p.Annotations[batch.GroupNameKey] }

func (w *world) matching(matches func(*corev1.Pod) bool) (pods []*corev1.Pod) {
	for _, p := range w.pods {
		if matches(p) {
			pods = append(pods, p)
		}
	}
	slices.SortFunc(pods, func(a, b *corev1.Pod) int { return cmp.Or(len(a.Name)-len(b.Name), cmp.Compare(a.Name, b.Name)) })
	return pods
}

func (w *world) allPods() []*corev1.Pod { return w.matching(func(*corev1.Pod) bool { return true }) }

func (w *world) members(group string) []*corev1.Pod {
	return w.matching(func(p *corev1.Pod) bool { return groupOf(p) == group })
}

func isRunning(p *corev1.Pod) bool {
	return p.Status.Phase == corev1.PodRunning && p.DeletionTimestamp == nil
}

// running identifies the running pods of a workload.
func (w *world) running(group string) (ids []string) {
	for _, p := range w.members(group) {
		if isRunning(p) {
			ids = append(ids, p.Name+"@"+string(p.UID))
		}
	}
	return ids
}

// used returns the CPUs of the active pods that match.
func (w *world) used(matches func(*corev1.Pod) bool) (sum int64) {
	for _, p := range w.pods {
		if podstate.IsActive(p) && matches(p) {
			sum += cpusOf(&p.Spec)
		}
	}
	return sum
}

func cpusOf(spec *corev1.PodSpec) int64 { return spec.Containers[0].Resources.Requests.Cpu().Value() }

func (w *world) fitsQuota(more int64) bool {
	return !slices.ContainsFunc(w.quotas, func(q *corev1.ResourceQuota) bool {
		return q.Spec.Scopes == nil && w.used(func(*corev1.Pod) bool { return true })+more > q.Spec.Hard.Name(corev1.ResourceRequestsCPU, "").Value()
	})
}

// syncJob executes one plan of the Volcano Job controller, which sees its PodGroup through the cache.
func (w *world) syncJob(name string) {
	j := w.jobs[name]
	if j == nil || slices.ContainsFunc(w.creating, func(p *corev1.Pod) bool { return groupOf(p) == name }) {
		return
	}
	o := vcjob.Observed{
		Job: j, Pods: w.members(name), Group: cached[scheduling.PodGroup](w.c.groups, "ns/"+name), Native: w.natives[name],
		Prepared: true, Now: w.clock.Now(), Options: vcjob.Options{Own: true, Native: true},
	}
	w.addGrant(&o)
	plan := vcjob.Decide(o)
	for _, m := range plan.Mark {
		p := w.pods[m.Pod.Name]
		maps.Copy(p.Annotations, map[string]string{batch.OutOfSyncKey: "true", vcjob.RestartKey: m.Restart})
		w.storePod(p)
	}
	if plan.Status != nil {
		next := *j
		next.Status = *plan.Status
		if w.storeJob(&next); vcjob.IsFinal(next.Status.State.Phase) {
			w.removeGroup(name)
		}
	}
	for _, d := range plan.Delete {
		w.deletePod(w.pods[d.Pod.Name])
	}
	if g := plan.Group; g != nil {
		w.writeGroup(name, g)
	}
	if plan.Native != nil {
		w.natives[name] = plan.Native
	}
	for _, c := range plan.Create {
		if p := w.jobPod(j, c); w.claim(&o, c, p) {
			w.creating = append(w.creating, p)
		}
	}
}

func (w *world) writeGroup(name string, g *scheduling.PodGroup) {
	g.Name = name
	switch stored := w.groups[name]; {
	case stored != nil && stored.ResourceVersion == g.ResourceVersion:
		w.storeGroup(g)
	case stored == nil && g.ResourceVersion == "":
		if g = w.c.Propose(g); g != nil {
			created := w.meta(name)
			g.UID, g.CreationTimestamp = created.UID, w.jobs[name].CreationTimestamp
			w.storeGroup(g)
		}
	}
}

// jobPod returns a pod of a Volcano Job as the API server stores it.
func (w *world) jobPod(j *batch.Job, c vcjob.Creation) *corev1.Pod {
	task := &j.Spec.Tasks[c.Task]
	p := w.newPod(c.Name, j.Name, task.Name, task.Template.Spec)
	if cpusOf(&p.Spec) == 0 && len(w.limitRanges) > 0 {
		p.Spec = podSpec(w.limitRanges[0].Spec.Limits[0].DefaultRequest.Cpu().Value())
	}
	p.Spec.PriorityClassName = j.Spec.PriorityClassName
	if maps.Copy(p.Labels, task.Template.Labels); c.Ungated {
		p.Spec.SchedulingGates = nil
	}
	if c.Native != "" {
		p.Spec.SchedulingGroup = &corev1.PodSchedulingGroup{PodGroupName: &c.Native}
	}
	if policy := task.PartitionPolicy; policy != nil {
		p.Labels[batch.PartitionKey] = fmt.Sprint(int32(c.Index) / policy.PartitionSize)
	}
	p.OwnerReferences[0], p.Labels[batch.QueueKey] = vcjob.ControllerRef(j), j.Spec.Queue
	return p
}

// finishCreation lets one request of the Job controller arrive, or fail.
func (w *world) finishCreation(i int) {
	p := w.creating[i]
	w.creating = slices.Delete(w.creating, i, i+1)
	if w.fault() == lostRequest || !w.createPod(p) {
		w.c.Unclaim("ns/"+groupOf(p), p.Name)
	}
}

func (w *world) createPod(p *corev1.Pod) bool {
	if p.Spec.NodeName != "" && len(p.Spec.SchedulingGates) > 0 {
		w.t.Fatalf("pod %s is invalid: it has a node and a scheduling gate", p.Name)
	}
	j := w.jobs[groupOf(p)]
	if j == nil || vcjob.IsFinal(j.Status.State.Phase) || w.pods[p.Name] != nil || !w.fitsQuota(cpusOf(&p.Spec)) {
		return false
	}
	w.storePod(p)
	return true
}

// schedule binds the members of a Kubernetes PodGroup atomically, and other pods one at a time.
func (w *world) schedule(name string) {
	var together, single []*corev1.Pod
	need := 0
	if native := w.natives[name]; native != nil {
		need = int(native.Spec.SchedulingPolicy.Gang.MinCount)
	}
	heldBack := false
	for _, p := range w.members(name) {
		member := p.Spec.SchedulingGroup != nil
		switch {
		case !podstate.IsActive(p):
		case len(p.Spec.SchedulingGates) > 0:
			heldBack = heldBack || member
		case p.Spec.NodeName != "" && member:
			need--
		case p.Spec.NodeName != "":
		case member:
			together = append(together, p)
		default:
			single = append(single, p)
		}
	}
	if !heldBack && len(together) >= need {
		w.bind(together, need)
	}
	w.bind(single, 0)
}

// bind binds as many of pods as fit, if that is at least need. Like kube-scheduler's default profile, it prefers
// the emptiest node. It honors anti-affinity between nodes, and rejects every pod with a topology spread constraint.
func (w *world) bind(pods []*corev1.Pod, need int) {
	if len(pods) == 0 {
		return
	}
	free := map[string]int64{}
	for _, n := range w.nodes {
		free[n.Name] = n.Status.Allocatable.Cpu().Value()
	}
	for _, p := range w.pods {
		if !podstate.IsFinished(p) {
			free[p.Spec.NodeName] -= cpusOf(&p.Spec)
		}
	}
	chosen := map[*corev1.Pod]string{}
	for _, p := range slices.SortedFunc(slices.Values(pods), byCreation) { // kube-scheduler does not try the largest first
		accepts, best := nodeFilter(&p.Spec), ""
		for _, n := range w.nodes {
			if accepts(n) && free[n.Name] >= cpusOf(&p.Spec) && w.allows(p, n.Name, chosen) && (best == "" || free[n.Name] > free[best]) {
				best = n.Name
			}
		}
		if best != "" {
			chosen[p], free[best] = best, free[best]-cpusOf(&p.Spec)
		}
	}
	for _, p := range pods {
		if chosen[p] != "" && len(chosen) >= need {
			p.Spec.NodeName, p.Status = chosen[p], corev1.PodStatus{Phase: corev1.PodRunning}
			w.storePod(p)
		} else if p.Status.Conditions == nil {
			p.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodScheduled, Status: corev1.ConditionFalse, Message: "no node"}}
			w.storePod(p)
		}
	}
}

func byCreation(a, b *corev1.Pod) int {
	return cmp.Or(len(a.UID)-len(b.UID), cmp.Compare(a.UID, b.UID))
}

// allows applies the constraints of p that concern other pods. chosen holds the nodes of those that are about to be bound.
func (w *world) allows(p *corev1.Pod, node string, chosen map[*corev1.Pod]string) bool {
	if p.Spec.Affinity == nil {
		return len(p.Spec.TopologySpreadConstraints) == 0
	}
	app := p.Spec.Affinity.PodAntiAffinity.RequiredDuringSchedulingIgnoredDuringExecution[0].LabelSelector.MatchLabels["app"]
	return len(w.matching(func(other *corev1.Pod) bool {
		return other.Labels["app"] == app && !podstate.IsFinished(other) && cmp.Or(other.Spec.NodeName, chosen[other]) == node
	})) == 0
}

// finish ends a pod, if it runs.
func (w *world) finish(p *corev1.Pod, phase corev1.PodPhase) {
	if isRunning(p) {
		p.Status.Phase = phase
		w.storePod(p)
	}
}

// succeed finishes the running pods whose name starts with a workload's, or with that of a workload and a task.
func (w *world) succeed(prefix string) {
	for _, p := range w.matching(func(p *corev1.Pod) bool { return strings.HasPrefix(p.Name, prefix+"-") }) {
		w.finish(p, corev1.PodSucceeded)
	}
}

// openGates removes dataGate from the pods of a workload.
func (w *world) openGates(name string) {
	for _, p := range w.members(name) {
		if i := slices.Index(p.Spec.SchedulingGates, corev1.PodSchedulingGate{Name: dataGate}); i >= 0 {
			p.Spec.SchedulingGates = slices.Delete(p.Spec.SchedulingGates, i, i+1)
			w.storePod(p)
		}
	}
}
