// SPDX-License-Identifier: Apache-2.0

package gangs

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/testutil/testcluster"
)

// TestScenes covers the rules whose conditions a random workload rarely meets, or whose outcome only a fixed order decides.
func TestScenes(t *testing.T) {
	t.Parallel()
	c := startCluster(t, time.Hour) // however slow the scheduler is, nothing is withdrawn
	for name, scene := range map[string]func(*pool){
		"packing": smallJobsShareANode, "victims": victimsAreEvictedOnce, "lowered": loweredCapabilityStopsAGang,
		"parents": parentsShareByWeight, "stream": largeGangPassesAStream, "explain": explainTellsWaitingFromStuck,
		"quota": loweredQuotaStopsAGang, "volumes": preemptorWaitsForItsVolume, "plain": releasedPlainPodIsNotStuck,
		"unbound": victimWithoutNodesFiresNoPolicy, "guard": nothingPassesAReleasedGang,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			scene(c.newPool(t, name))
		})
	}
}

func smallJobsShareANode(p *pool) {
	p.addNodes(4)
	p.addQueues(queue{name: "q"})
	for i := range 4 {
		p.awaitStart(p.submit(workload{name: fmt.Sprint("small", i), queue: "q", pods: 1, gpus: 1}))
	}
	nodes := sets.New[string]()
	for _, pod := range p.pods {
		nodes.Insert(pod.Spec.NodeName)
	}
	if len(nodes) != 1 {
		p.tb.Errorf("four pods of one GPU block the nodes %v", sets.List(nodes))
	}
}

// victimsAreEvictedOnce has victims that fit the other nodes, but could be bound to the freed ones if they came first.
func victimsAreEvictedOnce(p *pool) {
	p.addNodes(4)
	p.addQueues(queue{name: "q", preempts: true})
	filler := p.submit(workload{name: "filler", queue: "q", pods: 4, gpus: 6}) // so that every node gets two of the small Jobs
	p.awaitStart(filler)
	var small []*workload
	for i := range 8 {
		small = append(small, p.submit(workload{name: fmt.Sprint("small", i), queue: "q", pods: 1, gpus: 1}))
	}
	p.awaitStart(small...)
	p.finish(filler)
	big := p.submit(workload{name: "big", queue: "q", pods: 2, gpus: gpusPerNode, urgent: true})
	p.awaitStart(big)
	p.finish(small...)
	p.checkPreemptions()
	if kept, abandoned := p.checkGuards(); kept == 0 || abandoned > 0 {
		p.tb.Errorf("room was kept for its gang %d times, and given up %d times", kept, abandoned)
	}
}

// nothingPassesAReleasedGang has a gang that kube-scheduler never binds, so that it guards the nodes for as long as the test needs.
func nothingPassesAReleasedGang(p *pool) {
	p.addNodes(2)
	p.addQueues(queue{name: "q"})
	first := p.submit(workload{name: "first", queue: "q", pods: 2, gpus: gpusPerNode})
	p.awaitStart(first)
	next := p.submit(workload{name: "next", queue: "q", pods: 2, gpus: 4, spreadOver: absentKey})
	defer p.remove(next)
	p.await("nodes are held for next", func() bool { return next.group.held })
	p.finish(first)
	p.await("next is released", func() bool { return len(p.podsOf(next)) == 2 })
	small := p.submit(workload{name: "small", queue: "q", pods: 1, gpus: 1})
	p.await("small is decided on", func() bool { return small.group.admitted || strings.Contains(small.waits.Message, "behind") })
	if small.group.admitted {
		p.tb.Error("small was admitted, although it could be bound to the nodes that were held for next")
	}
}

func victimWithoutNodesFiresNoPolicy(p *pool) {
	p.addNodes(1)
	p.addQueues(queue{name: "q", preempts: true})
	low := p.submit(workload{name: "low", queue: "q", pods: 2, gpus: 4, spreadOver: absentKey, onEviction: batch.TerminateJobAction})
	defer p.remove(low)
	p.await("low has its pods", func() bool { return len(p.podsOf(low)) == 2 })
	high := p.submit(workload{name: "high", queue: "q", pods: 1, gpus: gpusPerNode, urgent: true})
	p.await("low is preempted", func() bool { return low.preemptions[high.name] > 0 && len(p.podsOf(low)) == 0 })
	p.finish(high)
	p.await("low is admitted again, or has ended", func() bool { return len(p.podsOf(low)) == 2 || low.status.State.Phase != batch.Pending })
	if low.status.State.Phase != batch.Pending {
		p.tb.Errorf("low has never run, and is %+v", low.status.State)
	}
}

// remove deletes a Job. While a released gang is unbound, no overcommitted gang of any scene gets its pods.
func (p *pool) remove(w *workload) {
	p.unlessGone(func() error { return p.vc.Jobs(p.name).Delete(p.tb.Context(), w.name, metav1.DeleteOptions{}) })
}

func preemptorWaitsForItsVolume(p *pool) {
	p.addNodes(2)
	p.addQueues(queue{name: "q", preempts: true})
	low := p.submit(workload{name: "low", queue: "q", pods: 2, gpus: gpusPerNode})
	p.awaitStart(low)
	zonal := p.submit(workload{name: "zonal", queue: "q", pods: 2, gpus: gpusPerNode, urgent: true, claim: "zonal"})
	p.awaitMessage(zonal, `"zonal", which is missing`)
	p.addVolume("zonal", "0")
	p.awaitMessage(zonal, "only some of the matching nodes")
	if len(low.preemptions) > 0 {
		p.tb.Errorf("low was evicted by %v", low.preemptions)
	}
	p.addVolume("shared", "0", "1")
	p.awaitStart(p.submit(workload{name: "shared", queue: "q", pods: 2, gpus: gpusPerNode, urgent: true, claim: "shared"}))
}

// addVolume adds a claim that is bound to a volume in some zones.
func (p *pool) addVolume(name string, zones ...string) {
	p.tb.Helper()
	size := corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Gi")}
	modes := []corev1.PersistentVolumeAccessMode{corev1.ReadWriteMany}
	inZones := []corev1.NodeSelectorRequirement{{Key: zoneKey, Operator: corev1.NodeSelectorOpIn, Values: zones}}
	nodes := &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{{MatchExpressions: inZones}}}
	create(p.tb, p.kube.CoreV1().PersistentVolumes().Create, &corev1.PersistentVolume{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: corev1.PersistentVolumeSpec{
			Capacity: size, AccessModes: modes, NodeAffinity: &corev1.VolumeNodeAffinity{Required: nodes},
			ClaimRef:               &corev1.ObjectReference{Namespace: p.name, Name: name},
			PersistentVolumeSource: corev1.PersistentVolumeSource{Local: &corev1.LocalVolumeSource{Path: "/data"}},
		},
	})
	create(p.tb, p.kube.CoreV1().PersistentVolumeClaims(p.name).Create, &corev1.PersistentVolumeClaim{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: corev1.PersistentVolumeClaimSpec{
			VolumeName: name, StorageClassName: new(""), AccessModes: modes, Resources: corev1.VolumeResourceRequirements{Requests: size},
		},
	})
}

func loweredQuotaStopsAGang(p *pool) {
	p.addNodes(3)
	p.addQueues(queue{name: "q"})
	quotas := p.kube.CoreV1().ResourceQuotas(p.name)
	create(p.tb, quotas.Create, &corev1.ResourceQuota{ObjectMeta: metav1.ObjectMeta{Name: "gpus"}})
	setQuota := func(gpus int) {
		patch := fmt.Appendf(nil, `{"spec": {"hard": {"requests.%s": "%d"}}}`, p.gpu, gpus)
		p.unlessGone(func() error {
			_, err := quotas.Patch(p.tb.Context(), "gpus", types.MergePatchType, patch, metav1.PatchOptions{})
			return err
		})
	}
	setQuota(100)
	first := p.submit(workload{name: "first", queue: "q", pods: 3, gpus: gpusPerNode})
	p.awaitStart(first)
	var next []*workload
	for _, name := range []string{"older", "younger"} {
		w := p.submit(workload{name: name, queue: "q", pods: 1, gpus: 2, onEviction: batch.TerminateJobAction})
		p.await(name+" has a Pending pod, within the overcommit", func() bool { return len(p.podsOf(w)) == 1 })
		next = append(next, w)
	}
	kept := p.podsOf(next[0])[0]
	setQuota(3*gpusPerNode + 2)
	p.awaitMessage(next[1], "exceeded quota")
	p.await("younger has no pod", func() bool { return len(p.podsOf(next[1])) == 0 })
	p.finish(first)
	p.awaitStart(next...)
	if kept.since.IsZero() {
		p.tb.Error("the pod of older was withdrawn, although it is within the quota")
	}
}

// releasedPlainPodIsNotStuck has a batch/v1 Job whose pod is released within the overcommit. The test is its Job controller.
func releasedPlainPodIsNotStuck(p *pool) {
	p.addNodes(1)
	p.addQueues(queue{name: "q"})
	p.awaitStart(p.submit(workload{name: "first", queue: "q", pods: 1, gpus: gpusPerNode}))
	template := p.template(p.add(&workload{name: "next", queue: "q", pods: 1, gpus: 1}))
	template.Annotations = map[string]string{scheduling.QueueNameKey: p.queueName("q")}
	template.Spec.RestartPolicy = corev1.RestartPolicyNever
	jobs := p.kube.BatchV1().Jobs(p.name)
	create(p.tb, jobs.Create, &batchv1.Job{ObjectMeta: metav1.ObjectMeta{Name: "next"}, Spec: batchv1.JobSpec{Template: template}})
	job, err := jobs.Get(p.tb.Context(), "next", metav1.GetOptions{})
	must(p.tb, err)
	pod := &corev1.Pod{ObjectMeta: job.Spec.Template.ObjectMeta, Spec: job.Spec.Template.Spec}
	pod.Name = "next-0"
	pod.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(job, batchv1.SchemeGroupVersion.WithKind("Job"))}
	create(p.tb, p.kube.CoreV1().Pods(p.name).Create, pod)
	p.awaitMessage(p.workloads["next"], "(scheduler: ")
	p.explain(p.kubeconfig, p.name, "job/next", `needs 1 .* at once.*It starts when.*position +1 in queue`)
}

// explain returns the output of "drover explain" once it matches want.
func (p *pool) explain(kubeconfig, namespace, name, want string) (text string) {
	p.tb.Helper()
	must(p.tb, retry(p.tb.Context(), func() error {
		out, _ := testcluster.Command(p.tb, "--kubeconfig", kubeconfig, "explain", name, "-n", namespace).CombinedOutput()
		if text = string(out); !regexp.MustCompile("(?s)" + want).MatchString(text) {
			return fmt.Errorf("explain %s does not match %s:\n%s", name, want, text)
		}
		return nil
	}))
	return text
}

func loweredCapabilityStopsAGang(p *pool) {
	p.addNodes(2)
	p.addQueues(queue{name: "other"}, queue{name: "q"})
	first := p.submit(workload{name: "first", queue: "other", pods: 2, gpus: gpusPerNode})
	p.awaitStart(first)
	next := p.submit(workload{name: "next", queue: "q", pods: 1, gpus: 2, onEviction: batch.TerminateJobAction})
	p.await("next has a Pending pod, within the overcommit", func() bool { return len(p.podsOf(next)) == 1 })
	p.patchQueue("q", `{"spec": {"capability": {"nvidia.com/gpu": 1}}}`)
	p.await("next has no pod", func() bool { return len(p.podsOf(next)) == 0 })
	p.finish(first)
	p.awaitMessage(next, "can never fit")
	p.patchQueue("q", `{"spec": {"capability": null}}`)
	p.finish(next)
}

func parentsShareByWeight(p *pool) {
	p.addNodes(1)
	p.addQueues(queue{name: "top", capability: 4}, queue{name: "first", parent: "top"},
		queue{name: "prod", parent: "top", weight: 3}, queue{name: "serving", parent: "prod"}, queue{name: "research", parent: "top"},
		queue{name: "lab0", parent: "research"}, queue{name: "lab1", parent: "research"})
	first := p.submit(workload{name: "first", queue: "first", pods: 1, gpus: 4})
	p.awaitStart(first)
	var jobs []*workload
	for i, name := range []string{"lab0", "lab1", "lab0", "serving", "serving", "serving", "serving"} {
		jobs = append(jobs, p.submit(workload{name: fmt.Sprint(name, "-", i), queue: name, pods: 1, gpus: 1}))
		p.awaitMessage(jobs[i], "queue")
	}
	p.finish(first)
	var started []string
	p.await("the capability is used", func() bool {
		started = nil
		for _, w := range jobs {
			if w.wasBound {
				started = append(started, p.queues[w.queue].parent)
			}
		}
		return len(started) == 4
	})
	if want := []string{"research", "prod", "prod", "prod"}; !slices.Equal(started, want) {
		p.tb.Errorf("the places went to %v, want %v", started, want)
	}
}

// largeGangPassesAStream keeps smaller Jobs of lower priority waiting until a large one has started.
func largeGangPassesAStream(p *pool) {
	p.addNodes(2)
	p.addQueues(queue{name: "q"})
	var stream []*workload
	refill := func() {
		if stream = slices.DeleteFunc(stream, (*workload).isComplete); len(stream) < 6 {
			name := fmt.Sprint("small", len(p.workloads))
			stream = append(stream, p.submit(workload{name: name, queue: "q", pods: 1, gpus: 4, runtime: 25 * pollPeriod}))
		}
	}
	p.await("the stream runs", func() bool { refill(); return len(p.workloads) > 6 })
	large := p.submit(workload{name: "large", queue: "q", pods: 2, gpus: gpusPerNode, urgent: true})
	p.await("large starts", func() bool { refill(); return !large.started.IsZero() })
}

// explainTellsWaitingFromStuck has two teams share a queue. A member of the second may read only its own namespace.
func explainTellsWaitingFromStuck(p *pool) {
	p.gpu = "amd.com/gpu" // messages name the holders of a resource only if no other node has it
	p.addNodes(2)
	p.addQueues(queue{name: "q"})
	p.awaitStart(p.submit(workload{name: "first", queue: "q", pods: 1, gpus: 3}))
	p.awaitMessage(p.submit(workload{name: "next", queue: "q", pods: 2, gpus: gpusPerNode}), "(scheduler: ")
	p.awaitMessage(p.submit(workload{name: "typo", queue: "q", pods: 1, gpus: 1, pool: "typo"}), "no node matches")
	team := p.newPool(p.tb, "other-team") // the name decides the order of Jobs that are created in the same second
	team.queuePrefix, team.gpu = p.name, p.gpu
	team.submit(workload{name: "second", queue: "q", pods: 2, gpus: gpusPerNode, pool: p.name})
	readAll := []rbacv1.PolicyRule{{Verbs: []string{"get", "list", "watch"}, APIGroups: []string{"*"}, Resources: []string{"*"}}}
	meta := metav1.ObjectMeta{Name: "member"}
	create(p.tb, p.kube.RbacV1().Roles(team.name).Create, &rbacv1.Role{ObjectMeta: meta, Rules: readAll})
	create(p.tb, p.kube.RbacV1().RoleBindings(team.name).Create, &rbacv1.RoleBinding{
		ObjectMeta: meta, RoleRef: rbacv1.RoleRef{Kind: "Role", Name: meta.Name}, Subjects: []rbacv1.Subject{{Kind: "User", Name: meta.Name}},
	})

	config, err := clientcmd.LoadFromFile(p.kubeconfig)
	must(p.tb, err)
	for _, user := range config.AuthInfos {
		user.Impersonate = meta.Name
	}
	admin, member := p.kubeconfig, filepath.Join(p.tb.TempDir(), "kubeconfig")
	must(p.tb, clientcmd.WriteToFile(*config, member))

	p.explain(admin, p.name, "vcjob/typo", `Stuck.*no node matches.*Check the pod's node selector`)
	p.explain(admin, p.name, "vcjob/next", `waiting for explain/first.*It starts when.*position +1 in queue`)
	p.explain(admin, team.name, "vcjob/second", `position +2 in queue "explain-q", behind explain/next`)
	if text := p.explain(member, team.name, "vcjob/second", `position +2 in queue`); strings.Contains(text, "explain/") {
		p.tb.Errorf("a member of another team sees a name:\n%s", text)
	}
}
