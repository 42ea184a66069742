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

	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/testutil/testcluster"
)

// TestScenes covers the rules whose conditions a random workload rarely meets, or whose outcome only a fixed order decides.
func TestScenes(t *testing.T) {
	t.Parallel()
	c := startCluster(t, time.Hour) // however slow the scheduler is, nothing is withdrawn
	for name, scene := range map[string]func(*pool){
		"packing": smallJobsShareANode, "victims": victimsAreEvictedOnce, "lowered": loweredCapabilityStopsAGang,
		"parents": parentsShareByWeight, "stream": largeGangPassesAStream, "explain": explainTellsWaitingFromStuck,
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

	explain := func(kubeconfig, namespace, job, want string) (text string) {
		p.tb.Helper()
		must(p.tb, retry(p.tb.Context(), func() error {
			out, _ := testcluster.Command(p.tb, "--kubeconfig", kubeconfig, "explain", "vcjob/"+job, "-n", namespace).CombinedOutput()
			if text = string(out); !regexp.MustCompile("(?s)" + want).MatchString(text) {
				return fmt.Errorf("explain %s does not match %s:\n%s", job, want, text)
			}
			return nil
		}))
		return text
	}
	explain(admin, p.name, "typo", `Stuck.*no node matches.*Check the pod's node selector`)
	explain(admin, p.name, "next", `waiting for explain/first.*It starts when.*position +1 in queue`)
	explain(admin, team.name, "second", `position +2 in queue "explain-q", behind explain/next`)
	if text := explain(member, team.name, "second", `position +2 in queue`); strings.Contains(text, "explain/") {
		p.tb.Errorf("a member of another team sees a name:\n%s", text)
	}
}
