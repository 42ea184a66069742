// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	schedulingv1 "k8s.io/api/scheduling/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/rest"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/core/gang"
	"github.com/drover-dev/drover/internal/core/podstate"
	"github.com/drover-dev/drover/internal/kubeclient/volcano/client"
	"github.com/drover-dev/drover/internal/testutil/testcluster"
)

// gangScene is a namespace, a queue and a pool of simulated nodes with one name. The test is the kubelet of those nodes.
type gangScene struct {
	*vcPlay
	config *rest.Config
}

// TestGangsOnSimulatedNodes runs admission against the real API server and kube-scheduler. The scenes share a cluster.
func TestGangsOnSimulatedNodes(t *testing.T) {
	inTurn(t)
	cluster := testcluster.Start(t, testcluster.Options{})
	kube := cluster.Client()
	vc, err := client.New(cluster.Config)
	if err != nil {
		t.Fatal(err)
	}
	awaitAdmission(t, vc)
	if _, err := kube.SchedulingV1().PriorityClasses().Create(t.Context(),
		&schedulingv1.PriorityClass{ObjectMeta: metav1.ObjectMeta{Name: "high"}, Value: 1000}, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	for name, run := range map[string]func(gangScene){
		"stages": twoStageJobsFinish, "finished": finishedPodsFreeTheQueue, "priority": highPriorityRunsNext, "elastic": minimumsComeBeforeSurplus,
		"preemption": preemptionTakesSurplus, "lost-node": preemptionIgnoresALostNode, "gated": gatedGangHoldsNothing,
		"unplaceable": unplaceableGangHoldsNothing, "partitions": partitionsRunWhole, "terminating": podGroupStaysRunning, "warning": queueWarns,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			run(gangScene{newVCPlay(t, kube, vc, name), cluster.Config})
		})
	}
}

func twoStageJobsFinish(s gangScene) {
	s.setUp(3, 4, 4)
	for _, name := range []string{"a", "b"} {
		s.submit(name, "minAvailable: 1,", s.task("prepare", 1, 1, ""), s.task("main", 1, 3, ""))
		s.runsPods(map[string]string{"a": "a=1", "b": "a=1 b=1"}[name])
	}
	s.succeed("a-prepare-0", "b-prepare-0")
	s.runsPods("a=1")
	s.succeed("a-main-0")
	s.runsPods("b=1")
	s.succeed("b-main-0")
	s.becomes("Completed succeeded=2")
}

func finishedPodsFreeTheQueue(s gangScene) {
	s.setUp(4, 4, 4)
	s.submit("straggler", "", s.task("quick", 3, 1, ""), s.task("slow", 1, 1, ""))
	s.runsPods("straggler=4")
	s.submit("tail", "", s.task("t", 1, 1, ""))
	s.says("has 0 of 4 left")
	s.succeed("straggler-quick-0", "straggler-quick-1", "straggler-quick-2")
	s.runsPods("straggler=1 tail=1")
}

func highPriorityRunsNext(s gangScene) {
	s.setUp(0, 4, 1)
	s.submit("base", "", s.task("t", 1, 4, ""))
	s.runsPods("base=1")
	s.submit("low1", "", s.task("t", 1, 1, ""))
	s.runsPods("base=1 low1=1")
	s.submit("low2", "", s.task("t", 1, 1, "")) // within the overcommit
	s.becomes("Pending pending=1")
	s.submit("low3", "", s.task("t", 1, 1, ""))
	s.submit("urgent", "priorityClassName: high,", s.task("t", 1, 1, ""))
	s.says("needs 1 CPU at once")
	for _, step := range [][2]string{{"low1", "low2"}, {"low2", "urgent"}, {"urgent", "low3"}} {
		s.succeed(step[0] + "-t-0")
		s.runsPods("base=1 " + step[1] + "=1")
	}
}

func minimumsComeBeforeSurplus(s gangScene) {
	s.setUp(1, 3, 3, 3)
	for _, name := range []string{"a", "b", "c"} {
		s.submit(name, "minAvailable: 2,", s.task("t", 9, 1, ""))
		s.says("can never fit")
	}
	s.patchQueue(`{"spec": {"capability": null}}`)
	s.runsPods("a=3 b=3 c=3")
}

func preemptionTakesSurplus(s gangScene) {
	s.setUp(0, 2, 2, 2, 2)
	s.patchQueue(`{"metadata": {"annotations": {"drover.dev/preemption": "true"}}}`)
	s.submit("low", "minAvailable: 1,", s.task("t", 8, 1, ""))
	s.runsPods("low=8")
	survivor := s.pod("low-t-3").UID
	s.submit("high", "minAvailable: 4, priorityClassName: high,", s.task("t", 8, 1, ""))
	s.runsPods("high=4 low=4")
	if s.pod("low-t-3").UID != survivor {
		s.t.Error("a pod was evicted that did not need to be")
	}
	s.job.Name = "low"
	s.awaitEvent(gang.ReasonPreempted, "beyond the minimum to preemption/high")
}

func preemptionIgnoresALostNode(s gangScene) {
	s.setUp(0, 2)
	s.patchQueue(`{"metadata": {"annotations": {"drover.dev/preemption": "true"}}}`)
	s.addNode("lost", "elsewhere", 2)
	requests := corev1.ResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("2")}}
	s.createPod(&corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Name: "stranded"},
		Spec:       corev1.PodSpec{NodeName: "lost", Containers: []corev1.Container{{Name: "c", Image: "busybox", Resources: requests}}},
	})
	s.must(s.kube.CoreV1().Pods(s.ns).Delete(s.ctx, "stranded", *metav1.NewDeleteOptions(3600)))
	s.submit("victim", "", s.task("t", 1, 2, ""))
	s.runsPods("victim=1")
	s.submit("preemptor", "priorityClassName: high,", s.task("t", 1, 2, ""))
	s.runsPods("preemptor=1")
}

func gatedGangHoldsNothing(s gangScene) {
	s.setUp(2, 2, 2)
	s.submit("held", "", s.task("t", 2, 1, "schedulingGates: [{name: example.com/data-ready}],"))
	s.says(`has the scheduling gate "example.com/data-ready"`)
	s.becomes("Pending pending=2")
	s.submit("ready", "", s.task("t", 1, 1, ""))
	s.runsPods("ready=1")
	for _, name := range []string{"held-t-0", "held-t-1"} {
		patch := `{"spec": {"schedulingGates": [{"name": "example.com/data-ready", "$patch": "delete"}]}}`
		_, err := s.kube.CoreV1().Pods(s.ns).Patch(s.ctx, name, types.StrategicMergePatchType, []byte(patch), metav1.PatchOptions{})
		s.must(err)
	}
	s.job.Name = "held"
	s.says("has 1 of 2 left")
	s.succeed("ready-t-0")
	s.runsPods("held=2")
}

func unplaceableGangHoldsNothing(s gangScene) {
	s.setUp(2, 2)
	s.submit("typo", "", strings.Replace(s.task("t", 2, 1, ""), "pool: unplaceable", "pool: late", 1))
	s.says("no node matches")
	s.awaitEvent("PodGroupPending", "no node matches")
	if c := s.group().Status.Conditions; len(c) != 1 || c[0].Reason != gang.ReasonNoMatchingNodes {
		s.t.Errorf("conditions %+v, want the reason %s", c, gang.ReasonNoMatchingNodes)
	}
	s.submit("fine", "", s.task("t", 1, 1, ""))
	s.runsPods("fine=1")
	s.succeed("fine-t-0")
	s.addNode("unplaceable-late", "late", 2)
	s.runsPods("typo=2")
}

func partitionsRunWhole(s gangScene) {
	s.setUp(10, 6, 6)
	s.submit("parts", "", strings.Replace(s.task("t", 12, 1, ""), "{", "{partitionPolicy: {totalPartitions: 4, partitionSize: 3, minPartitions: 2}, ", 1))
	s.runsPods("parts=9")
	s.says("no room yet for 3 pods")
}

func podGroupStaysRunning(s gangScene) {
	s.setUp(0, 2, 2)
	_, err := s.vc.CreatePodGroup(s.ctx, &scheduling.PodGroup{ObjectMeta: metav1.ObjectMeta{Namespace: s.ns, Name: "slow"}, Spec: scheduling.PodGroupSpec{MinMember: 2}})
	s.must(err)
	for _, name := range []string{"slow-0", "slow-1"} {
		s.createPod(&corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: map[string]string{batch.GroupNameKey: "slow"}},
			Spec: corev1.PodSpec{
				SchedulerName: "volcano", NodeSelector: map[string]string{"pool": s.ns}, Containers: []corev1.Container{{Name: "c", Image: "busybox"}},
			},
		})
	}
	s.runsPods("slow=2")
	running := func(n int32) (g *scheduling.PodGroup) {
		s.until("the PodGroup counts its pods", func() bool {
			g, err = s.vc.PodGroups(s.ns).Get(s.ctx, "slow", metav1.GetOptions{})
			return err == nil && g.Status.Running == n
		})
		return g
	}
	running(2)
	s.must(s.kube.CoreV1().Pods(s.ns).Delete(s.ctx, "slow-0", *metav1.NewDeleteOptions(3600)))
	if phase := running(1).Status.Phase; phase != scheduling.GroupRunning {
		s.t.Errorf("the PodGroup is %s while a member terminates, want Running", phase)
	}
}

type warningList []string

func (w *warningList) HandleWarningHeader(_ int, _, text string) { *w = append(*w, text) }

func queueWarns(s gangScene) {
	var warnings warningList
	config := rest.CopyConfig(s.config)
	config.WarningHandler, config.WarningHandlerWithContext = &warnings, nil
	vc, err := client.New(config)
	s.must(err)
	s.vc = vc
	s.setUp(0)
	s.patchQueue(`{"spec": {"deserved": {"cpu": "1"}}}`)
	if len(warnings) != 1 || !strings.HasPrefix(warnings[0], "spec.deserved is ignored") {
		s.t.Errorf("warnings %q, want one about spec.deserved", warnings)
	}
	devices := []byte(`{"spec": {"capability": {"deviceclass/gpu.example.com": "8"}}}`)
	_, err = vc.Queues().Patch(s.ctx, s.ns, types.MergePatchType, devices, metav1.PatchOptions{})
	if err == nil || !strings.Contains(err.Error(), "cannot be enforced") {
		s.t.Errorf("a capability for the devices of ResourceClaims: %v, want it denied", err)
	}
}

// setUp creates the queue, whose capability in CPUs is unlimited if 0, and a node for each number of CPUs.
func (s gangScene) setUp(capability int64, nodes ...int64) {
	s.t.Helper()
	q := &scheduling.Queue{TypeMeta: metav1.TypeMeta{APIVersion: scheduling.GroupVersion.String(), Kind: "Queue"}, ObjectMeta: metav1.ObjectMeta{Name: s.ns}}
	if capability > 0 {
		q.Spec.Capability = corev1.ResourceList{corev1.ResourceCPU: *resource.NewQuantity(capability, resource.DecimalSI)}
	}
	_, err := s.vc.Queues().Create(s.ctx, q, metav1.CreateOptions{})
	s.must(err)
	for i, cpus := range nodes {
		s.addNode(fmt.Sprint(s.ns, "-", i), s.ns, cpus)
	}
	s.until("the service account exists", func() bool {
		_, err := s.kube.CoreV1().ServiceAccounts(s.ns).Get(s.ctx, "default", metav1.GetOptions{})
		return err == nil
	})
}

func (s gangScene) addNode(name, pool string, cpus int64) {
	s.t.Helper()
	room := corev1.ResourceList{corev1.ResourceCPU: *resource.NewQuantity(cpus, resource.DecimalSI), corev1.ResourcePods: resource.MustParse("100")}
	_, err := s.kube.CoreV1().Nodes().Create(s.ctx, &corev1.Node{
		ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{"pool": pool}},
		Status:     corev1.NodeStatus{Capacity: room, Allocatable: room, Conditions: []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}},
	}, metav1.CreateOptions{})
	s.must(err)
	_, err = s.kube.CoreV1().Nodes().Patch(s.ctx, name, types.MergePatchType, []byte(`{"spec": {"taints": null}}`), metav1.PatchOptions{})
	s.must(err)
}

func (s gangScene) patchQueue(patch string) {
	s.t.Helper()
	_, err := s.vc.Queues().Patch(s.ctx, s.ns, types.MergePatchType, []byte(patch), metav1.PatchOptions{})
	s.must(err)
}

func (s gangScene) createPod(p *corev1.Pod) {
	s.t.Helper()
	_, err := s.kube.CoreV1().Pods(s.ns).Create(s.ctx, p, metav1.CreateOptions{})
	s.must(err)
}

// task returns a task for the nodes of the scene. Each field in podSpec, like each in the spec of submit, is followed by a comma.
func (s gangScene) task(name string, replicas, cpus int, podSpec string) string {
	return fmt.Sprintf(`{name: %s, replicas: %d, template: {spec: {%s restartPolicy: Never, nodeSelector: {pool: %s},
		containers: [{name: c, image: busybox, resources: {requests: {cpu: %d}}}]}}}`, name, replicas, podSpec, s.ns, cpus)
}

func (s gangScene) submit(name, spec string, tasks ...string) {
	s.t.Helper()
	s.create(fmt.Appendf(nil, `{apiVersion: batch.volcano.sh/v1alpha1, kind: Job, metadata: {name: %s}, spec: {queue: %s, %s tasks: [%s]}}`,
		name, s.ns, spec, strings.Join(tasks, ", ")))
}

// says waits until the status message of the current Job contains text.
func (s gangScene) says(text string) {
	s.t.Helper()
	s.await("saying "+text, func(j *batch.Job) bool { return strings.Contains(j.Status.State.Message, text) })
}

func (s gangScene) setPhase(name string, phase corev1.PodPhase) error {
	patch := fmt.Appendf(nil, `{"status": {"phase": %q}}`, phase)
	_, err := s.kube.CoreV1().Pods(s.ns).Patch(s.ctx, name, types.MergePatchType, patch, metav1.PatchOptions{}, "status")
	return err
}

func (s gangScene) succeed(pods ...string) {
	s.t.Helper()
	for _, name := range pods {
		s.must(s.setPhase(name, corev1.PodSucceeded))
	}
}

// runsPods starts bound pods and removes terminating ones, until the numbers of running pods are as wanted: "a=1 b=2".
func (s gangScene) runsPods(want string) {
	s.t.Helper()
	var got []string
	err := wait.PollUntilContextTimeout(s.ctx, pollEvery, outcomeLimit, true, func(ctx context.Context) (bool, error) {
		counts := map[string]int{}
		for _, p := range s.pods() {
			switch {
			case !strings.HasPrefix(p.Spec.NodeName, s.ns) || podstate.IsFinished(&p):
			case p.DeletionTimestamp != nil:
				s.must(s.kube.CoreV1().Pods(s.ns).Delete(ctx, p.Name, *metav1.NewDeleteOptions(0)))
			case p.Status.Phase == corev1.PodPending:
				s.must(s.setPhase(p.Name, corev1.PodRunning))
			default:
				workload, _, _ := strings.Cut(p.Name, "-")
				counts[workload]++
			}
		}
		got = nil
		for workload, n := range counts {
			got = append(got, fmt.Sprint(workload, "=", n))
		}
		slices.Sort(got)
		return strings.Join(got, " ") == want, nil
	})
	if err != nil {
		s.t.Fatalf("running pods are %s, want %s: %v", got, want, err)
	}
}
