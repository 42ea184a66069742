// SPDX-License-Identifier: Apache-2.0

package diagnosis_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/flow"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/core/diagnosis"
)

type observed = diagnosis.Observed

// cases maps a sentence to a state and its diagnosis, in the form of brief.
type cases map[string]struct {
	observed
	want string
}

// brief returns "STATE CATEGORY POD/CONTAINER=CODE: SUMMARY", without the parts that d lacks.
func brief(d *diagnosis.Diagnosis) string {
	if d == nil {
		return ""
	}
	who := d.Pod
	if d.Container != "" {
		who += "/" + d.Container
	}
	if d.ExitCode != nil {
		who += fmt.Sprintf("=%d", *d.ExitCode)
	}
	if d.Previous {
		who += " previous"
	}
	return strings.TrimSpace(fmt.Sprintf("%s %s %s", d.State, d.Category, who)) + ": " + d.Summary
}

// check also requires a next step, and the same result from trimmed pods in reverse order.
func (all cases) check(t *testing.T) {
	t.Helper()
	for name, tc := range all {
		t.Run(name, func(t *testing.T) {
			d := diagnosis.Diagnose(tc.observed)
			if got := brief(d); got != tc.want {
				t.Fatalf("diagnosis\n got %s\nwant %s", got, tc.want)
			}
			if d != nil && d.NextStep == "" {
				t.Error("it has no next step")
			}
			other := tc.observed
			other.Pods = nil
			if !diagnosis.Suspect(tc.Workload) && !cmp.Equal(d, diagnosis.Diagnose(observed{Workload: tc.Workload})) {
				t.Error("Suspect is false, but the pods or events matter")
			}
			for _, p := range slices.Backward(tc.Pods) {
				other.Pods = append(other.Pods, diagnosis.TrimPod(p))
			}
			if diff := cmp.Diff(d, diagnosis.Diagnose(other)); diff != "" {
				t.Errorf("with trimmed pods in reverse order (-want +got):\n%s", diff)
			}
		})
	}
}

func TestContainerFailures(t *testing.T) {
	of := func(options ...podOption) observed {
		return observed{Workload: failedJob(), Pods: failedPod(options...)}
	}
	cases{
		"an exit code":     {of(work(exited(3, 5))), "failed ExitCode a/main=3: container main exited with code 3"},
		"a segfault":       {of(work(exited(139, 5))), "failed Signal a/main=139: container main was killed by SIGSEGV (exit code 139)"},
		"255 is no signal": {of(work(exited(255, 5))), "failed ExitCode a/main=255: container main exited with code 255"},
		"137 alone is no OOM kill": {
			of(work(exited(137, 5)), limited), "failed Signal a/main=137: container main was killed by SIGKILL (exit code 137)",
		},
		"an OOM kill names the limit": {
			of(work(oomKilled(5)), limited), "failed OutOfMemory a/main=137: container main ran out of memory (OOMKilled, limit 64Mi)",
		},
		"an OOM kill without a limit": {
			of(work(oomKilled(5))), "failed OutOfMemory a/main=137: container main ran out of memory (OOMKilled, no limit set)",
		},
		"a missing program": {
			of(work(terminated(128, "StartError", `exec: "pyhton": executable file not found in $PATH`, 5))),
			`failed StartError a/main=128: container main could not start: exec: "pyhton": executable file not found in $PATH`,
		},
		"a failed liveness probe": {
			observed{Workload: failedJob(), Pods: failedPod(work(exited(137, 50))), Events: warning("a", "Unhealthy", "Liveness probe failed: timeout", 20)},
			"failed Signal a/main=137: container main was killed after a failed liveness probe (exit code 137)",
		},
		"an init container": {
			of(initContainer(exited(2, 5)), work(waiting("PodInitializing", ""))), "failed ExitCode a/setup=2: init container setup exited with code 2",
		},
		"an init container that succeeded at its second attempt is not blamed": {
			of(initContainer(exited(0, 4), exited(2, 2)), work(exited(3, 9))), "failed ExitCode a/main=3: container main exited with code 3",
		},
		"a sidecar that was stopped with the pod is not blamed": {
			of(sidecar(exited(143, 6)), work(exited(3, 5))), "failed ExitCode a/main=3: container main exited with code 3",
		},
		"a sidecar that crashed first is blamed": {
			of(sidecar(oomKilled(4)), work(exited(1, 5))),
			"failed OutOfMemory a/proxy=137: sidecar container proxy ran out of memory (OOMKilled, no limit set)",
		},
		"a sidecar that was down when the main container failed is blamed": {
			of(sidecar(exited(143, 12), exited(2, 4)), work(exited(1, 5))), "failed ExitCode a/proxy=2 previous: sidecar container proxy exited with code 2",
		},
		"a sidecar that had recovered is not blamed": {
			of(sidecar(running(3), exited(2, 2)), work(exited(1, 50))), "failed ExitCode a/main=1: container main exited with code 1",
		},
		"of two containers, the one that failed first": {
			of(work(exited(1, 9)), container("db", exited(7, 5))), "failed ExitCode a/db=7: container db exited with code 7",
		},
		"the failure before a restart, not the kill on deletion": {
			of(work(exited(137, 40), exited(4, 5)), deleted(10)), "failed ExitCode a/main=4 previous: container main exited with code 4",
		},
		"a kill long before the deletion is the container's own": {
			of(work(exited(137, 5)), deleted(90)), "failed Signal a/main=137: container main was killed by SIGKILL (exit code 137)",
		},
	}.check(t)
}

func TestDisruptions(t *testing.T) {
	of := func(options ...podOption) observed {
		return observed{Workload: failedJob(), Pods: failedPod(options...)}
	}
	cases{
		"node pressure": {
			of(work(exited(137, 11)), reason("Evicted", "The node was low on resource: memory. "), disrupted("TerminationByKubelet", "", 10)),
			"failed Evicted a/main=137: the pod was evicted: The node was low on resource: memory.",
		},
		"a storage limit": {
			of(work(vanished()), reason("Evicted", `Usage of EmptyDir volume "tmp" exceeds the limit "1Gi". `)),
			`failed Evicted a: the pod was evicted: Usage of EmptyDir volume "tmp" exceeds the limit "1Gi".`,
		},
		"a drain, whatever the exit code": {
			of(work(exited(1, 12)), deleted(10), disrupted("EvictionByEvictionAPI", "Eviction API: evicting", 10)),
			"failed Evicted a/main=1: the pod was evicted from node n1, for example by a drain",
		},
		"a failure before the drain": {
			of(work(exited(3, 5)), container("other", exited(143, 11)), deleted(10), disrupted("EvictionByEvictionAPI", "", 10)),
			"failed ExitCode a/main=3: container main exited with code 3",
		},
		"preemption": {
			of(work(exited(143, 10)), deleted(10), disrupted("PreemptionByScheduler", "default-scheduler: preempting to accommodate a higher priority pod", 10)),
			"failed Preempted a/main=143: the pod was preempted by a pod with a higher priority",
		},
		"a deleted node": {
			of(work(running(1)), disrupted("DeletionByPodGC", "PodGC: node no longer exists", 10)),
			"failed NodeLost a/main: node n1 was lost while the pod ran",
		},
		"an unreachable node": {
			observed{Workload: failedJob(), Pods: pods(newPod("a", corev1.PodRunning, work(running(1)), deleted(10), disrupted("DeletionByTaintManager", "", 10)))},
			"failed NodeLost a/main: node n1 became unreachable or got a NoExecute taint",
		},
		"a node shutdown": {
			of(work(exited(143, 11)), reason("Terminated", "Pod was terminated in response to imminent node shutdown."), disrupted("TerminationByKubelet", "", 10)),
			"failed NodeLost a/main=143: node n1 shut down while the pod ran",
		},
		"a node restart": {of(work(vanished())), "failed NodeLost a: node n1 lost track of the container, usually because it restarted"},
		"a rejection by the kubelet": {
			of(reason("OutOfcpu", "Pod was rejected: Node didn't have enough resource: cpu")),
			"failed Unschedulable a: node n1 rejected the pod (OutOfcpu): Node didn't have enough resource: cpu",
		},
		"the pod's own deadline": {
			of(work(exited(143, 61)), reason("DeadlineExceeded", ""), func(p *corev1.Pod) { p.Spec.ActiveDeadlineSeconds = new(int64(3600)) }),
			"failed Deadline a/main=143: the pod exceeded its deadline of 1h",
		},
		"a deletion by a user": {of(work(exited(143, 10)), deleted(10)), "failed PodDeleted a/main=143: the pod was deleted before it finished"},
	}.check(t)
}

const quotaMessage = `Error creating: pods "j-x7k2p" is forbidden: exceeded quota: team, requested: pods=1, used: pods=5, limited: pods=5`

func TestFailedJobs(t *testing.T) {
	const policy = "Container main for pod ns/b failed with exit code 42 matching FailJob rule at index 0"
	byPolicy := newJob(condition(batchv1.JobFailureTarget, "PodFailurePolicy", policy))
	timesOut := func(j *batchv1.Job) { j.Annotations = map[string]string{"drover.dev/start-timeout": "30s"} }
	cases{
		"the last of successive attempts": {
			observed{Workload: failedJob(), Pods: pods(newPod("a", corev1.PodFailed, work(oomKilled(5))), newPod("b", corev1.PodFailed, created(15), work(exited(3, 20))))},
			"failed ExitCode b/main=3: container main exited with code 3",
		},
		"the first of concurrent workers": {
			observed{Workload: failedJob(indexes("", "")), Pods: pods(
				newPod("a", corev1.PodFailed, index(0), work(exited(1, 8))), newPod("b", corev1.PodFailed, index(1), work(oomKilled(5)), limited),
			)},
			"failed OutOfMemory b/main=137: index 1: container main ran out of memory (OOMKilled, limit 64Mi)",
		},
		"an OOM kill precedes an error in the same second": {
			observed{Workload: failedJob(), Pods: pods(newPod("a", corev1.PodFailed, work(exited(1, 5))), newPod("b", corev1.PodFailed, work(oomKilled(5))))},
			"failed OutOfMemory b/main=137: container main ran out of memory (OOMKilled, no limit set)",
		},
		"not the workers that the Job stopped": {
			observed{Workload: failedJob(), Pods: pods(
				newPod("a", corev1.PodFailed, work(exited(3, 5))), newPod("b", corev1.PodFailed, created(5), work(exited(1, 9)), deleted(6)),
			)},
			"failed ExitCode a/main=3: container main exited with code 3",
		},
		"only failed indexes": {
			observed{Workload: newJob(indexes("0,2", "1,3"), condition(batchv1.JobFailed, "FailedIndexes", "Job has failed indexes")), Pods: pods(
				newPod("a", corev1.PodFailed, index(0), work(exited(9, 2))), newPod("b", corev1.PodFailed, index(1), work(exited(4, 5))),
			)},
			"failed ExitCode b/main=4: index 1: container main exited with code 4; 2 indexes failed",
		},
		"each reason for which indexes failed": {
			observed{Workload: newJob(indexes("0", "1-3"), condition(batchv1.JobFailed, "FailedIndexes", "Job has failed indexes")), Pods: pods(
				newPod("b", corev1.PodFailed, index(1), work(exited(4, 5))), newPod("c", corev1.PodFailed, index(2), work(exited(4, 6))),
				newPod("d", corev1.PodFailed, index(3), work(exited(7, 6))),
			)},
			"failed ExitCode b/main=4: index 1: container main exited with code 4; index 3: container main exited with code 7; 3 indexes failed",
		},
		"the index whose pod exceeded its own deadline": {
			observed{
				Workload: newJob(indexes("0,2-3", "1"), condition(batchv1.JobFailed, "FailedIndexes", "Job has failed indexes")),
				Pods:     failedPod(index(1), work(exited(143, 5)), reason("DeadlineExceeded", "")),
			},
			"failed Deadline a/main=143: index 1: the pod exceeded its deadline",
		},
		"failed indexes without pods": {
			observed{Workload: newJob(indexes("0,2", "1,3"), condition(batchv1.JobFailed, "FailedIndexes", "Job has failed indexes"))},
			"failed Unknown: indexes 1,3 failed",
		},
		"the pod that matched podFailurePolicy": {
			observed{Workload: byPolicy, Pods: pods(newPod("a", corev1.PodFailed, work(exited(1, 2))), newPod("b", corev1.PodFailed, work(exited(42, 5))))},
			"failed ExitCode b/main=42: container main exited with code 42; podFailurePolicy allows no retry",
		},
		"podFailurePolicy without pods": {
			observed{Workload: byPolicy}, "failed ExitCode b/main=42: container main exited with code 42; podFailurePolicy allows no retry",
		},
		"no pods": {observed{Workload: failedJob(counts(0, 0, 7))}, "failed Unknown: 7 pods failed, and no retries are left"},
		"no pods with restartPolicy OnFailure": {
			observed{Workload: failedJob(onFailure)}, "failed Unknown: a container kept failing, and no retries are left",
		},
		"a deadline, not the signal that enforced it": {
			observed{Workload: lateJob(), Pods: failedPod(work(exited(137, 90)), deleted(60))}, "failed Deadline a/main=137: the Job exceeded its deadline of 1m",
		},
		"a deadline, not an earlier attempt": {
			observed{Workload: lateJob(), Pods: pods(
				newPod("a", corev1.PodFailed, work(exited(3, 5))), newPod("b", corev1.PodSucceeded, created(15), work(exited(0, 61)), deleted(60)),
			)},
			"failed Deadline b/main: the Job exceeded its deadline of 1m",
		},
		"a deadline without pods": {observed{Workload: lateJob()}, "failed Deadline: the Job exceeded its deadline of 1m"},
		"failures until the deadline": {
			observed{Workload: lateJob(), Pods: failedPod(work(exited(3, 50)))},
			"failed ExitCode a/main=3: container main exited with code 3; the Job then exceeded its deadline of 1m",
		},
		"an image error until the deadline": {
			observed{Workload: lateJob(), Pods: failedPod(work(vanished()), deleted(60)), Events: warning("a", "Failed", `Failed to pull image "x": not found`, 3)},
			`failed Image a: failed to pull image "x": not found; the Job then exceeded its deadline of 1m`,
		},
		"a pod that never started, after its events have expired": {
			observed{Workload: lateJob(), Pods: failedPod(work(vanished()), deleted(60))},
			"failed Deadline a: the Job exceeded its deadline of 1m before its pod started",
		},
		"a recorded pod keeps why it never started": {
			observed{Workload: lateJob(), Pods: pods(diagnosis.KeepWaitReasons(
				failedPod(work(vanished()), deleted(60))[0], pendingPod(work(waiting("ErrImagePull", "not found")))[0],
			))},
			`failed Image a/main: image "example.com/app:1" cannot be pulled: not found; the Job then exceeded its deadline of 1m`,
		},
		"a quota until the deadline": {
			observed{Workload: lateJob(), Events: warning("j", "FailedCreate", quotaMessage, 50)},
			"failed Quota: pods cannot be created: exceeded quota: team, requested: pods=1, used: pods=5, limited: pods=5; the Job then exceeded its deadline of 1m",
		},
		"the start timeout with its pod": {
			observed{Workload: failedJob(timesOut), Pods: pendingPod(unschedulable("0/1 nodes are available: 1 Insufficient cpu."), deleted(30))},
			"failed Unschedulable a: the pod cannot be scheduled: 0/1 nodes are available: 1 Insufficient cpu; the pod then exceeded the start timeout of 30s",
		},
		"the start timeout without its pod": {
			observed{Workload: failedJob(timesOut), Events: warning("j", "StartTimeout", "Pod a has not started within 30s and counts as failed: not scheduled", 30)},
			"failed Deadline: a pod did not start within 30s: not scheduled",
		},
	}.check(t)
}

func TestJobsThatCannotStart(t *testing.T) {
	of := func(options ...podOption) observed {
		return observed{Workload: newJob(counts(1, 0, 0)), Pods: pendingPod(options...)}
	}
	warned := func(o observed, reason, message string) observed {
		o.Events = warning("a", reason, message, 3)
		return o
	}
	rejected := func(message string) observed {
		return observed{Workload: newJob(), Events: warning("j", "FailedCreate", message, 3)}
	}
	inGroup := of(gate("drover.dev/queue-admission"))
	inGroup.PodGroup = &scheduling.PodGroup{Spec: scheduling.PodGroupSpec{Queue: "research"}, Status: scheduling.PodGroupStatus{
		Conditions: []scheduling.PodGroupCondition{{
			Type: scheduling.GroupUnschedulable, Status: corev1.ConditionTrue, Message: `needs 4 CPUs at once, and queue "research" has 1 of 8 left`,
		}},
	}}
	cases{
		"a missing image": {
			of(work(waiting("ErrImagePull", "manifest unknown"))), `stuck Image a/main: image "example.com/app:1" cannot be pulled: manifest unknown`,
		},
		"a pull backoff gets its cause from the event": {
			warned(of(work(waiting("ImagePullBackOff", `Back-off pulling image "example.com/app:1"`))), "Failed", `Failed to pull image "example.com/app:1": 401 Unauthorized`),
			`stuck Image a/main: image "example.com/app:1" cannot be pulled: 401 Unauthorized`,
		},
		"an invalid image of an init container": {
			of(initContainer(waiting("InvalidImageName", "invalid reference format")), work(waiting("PodInitializing", ""))),
			`stuck Image a/setup: image "example.com/setup:1" has an invalid name: invalid reference format`,
		},
		"a missing Secret": {
			of(work(waiting("CreateContainerConfigError", `secret "db" not found`))),
			`stuck Configuration a/main: container main cannot be created: secret "db" not found`,
		},
		"a missing volume": {
			warned(of(work(waiting("ContainerCreating", ""))), "FailedMount", `configmap "settings" not found`),
			`stuck Configuration a: a volume cannot be mounted: configmap "settings" not found`,
		},
		"no node has room": {
			of(unschedulable("0/3 nodes are available: 3 Insufficient memory. no new claims to deallocate, preemption: 0/3 nodes are available: 3 Preemption is not helpful for scheduling.")),
			"stuck Unschedulable a: the pod cannot be scheduled: 0/3 nodes are available: 3 Insufficient memory",
		},
		"a quota": {rejected(quotaMessage), "stuck Quota: pods cannot be created: exceeded quota: team, requested: pods=1, used: pods=5, limited: pods=5"},
		"a webhook": {
			rejected(`Error creating: admission webhook "policy.example.com" denied the request: the label team is required`),
			`stuck Denied: pods cannot be created: admission webhook "policy.example.com" denied the request: the label team is required`,
		},
		"Pod Security": {
			rejected(`Error creating: pods "j-1" is forbidden: violates PodSecurity "baseline:latest": privileged`),
			`stuck Denied: pods cannot be created: violates PodSecurity "baseline:latest": privileged`,
		},
		"a missing ServiceAccount": {
			rejected(`Error creating: pods "j-" is forbidden: error looking up service account ns/ci: serviceaccount "ci" not found`),
			`stuck Configuration: pods cannot be created: error looking up service account ns/ci: serviceaccount "ci" not found`,
		},
		"a gated pod names its queue": {
			of(gate("drover.dev/queue-admission"), func(p *corev1.Pod) { p.Annotations[scheduling.QueueNameKey] = "research" }),
			`waiting Queue a: waiting in queue "research"`,
		},
		"a gated pod's PodGroup says why": {inGroup, `waiting Queue a: needs 4 CPUs at once, and queue "research" has 1 of 8 left`},
		"another controller's gate":       {of(gate("example.com/wait")), `waiting Unschedulable a: the pod is held by the scheduling gate "example.com/wait"`},
		"Kueue holds the Job": {
			observed{Workload: newJob(func(j *batchv1.Job) {
				j.Spec.Suspend, j.Labels = new(true), map[string]string{"kueue.x-k8s.io/queue-name": "gpu"}
			})},
			`waiting Queue: waiting for Kueue to admit it to queue "gpu"`,
		},
	}.check(t)
}

func TestUnfinishedJobs(t *testing.T) {
	failed, replacement := newPod("a", corev1.PodFailed, work(exited(3, 5))), newPod("b", corev1.PodRunning, created(15), work(running(15)))
	const retrying = "retrying ExitCode a/main=3: container main exited with code 3"
	cases{
		"in backoff":                   {observed{Workload: newJob(counts(0, 0, 1)), Pods: pods(failed)}, retrying},
		"running again after failures": {observed{Workload: newJob(counts(1, 0, 5)), Pods: pods(failed, replacement)}, retrying},
		"failures without pods":        {observed{Workload: newJob(counts(1, 0, 5))}, "retrying Unknown: 5 pods failed"},
		"a crash loop": {
			observed{Workload: newJob(onFailure, counts(1, 0, 0)), Pods: pods(newPod("a", corev1.PodRunning, work(waiting("CrashLoopBackOff", ""), exited(3, 5))))},
			retrying,
		},
		"a ready container that has restarted": {
			observed{
				Workload: newJob(onFailure, counts(1, 0, 0), func(j *batchv1.Job) { j.Status.Ready = new(int32(1)) }),
				Pods:     pods(newPod("a", corev1.PodRunning, work(running(15), exited(3, 5)))),
			},
			"retrying ExitCode a/main=3 previous: container main exited with code 3",
		},
		"a pod on an unreachable node": {
			observed{Workload: newJob(counts(1, 0, 0)), Pods: pods(newPod("a", corev1.PodRunning, work(running(1)), reason("NodeLost", "")))},
			"stuck NodeLost a/main: node n1 is unreachable",
		},
		"a rejection before the last pod is over": {
			observed{Workload: newJob(counts(0, 0, 1)), Pods: pods(failed), Events: warning("j", "FailedCreate", quotaMessage, 0)}, retrying,
		},
		"a failure that successes have followed is over": {observed{Workload: newJob(counts(1, 8, 1)), Pods: pods(failed, replacement)}, ""},
		"an index that has succeeded since is over": {
			observed{Workload: newJob(indexes("0", ""), counts(1, 1, 1)), Pods: pods(newPod("a", corev1.PodFailed, index(0), work(exited(3, 5))), replacement)}, "",
		},
		"pods may wait for room while others run": {
			observed{Workload: newJob(counts(2, 0, 0)), Pods: append(pendingPod(unschedulable("1 Insufficient cpu")), replacement)}, "",
		},
		"starting": {observed{Workload: newJob(counts(1, 0, 0)), Pods: pendingPod(work(waiting("ContainerCreating", "")))}, ""},
		"an eviction that did not happen": {
			observed{Workload: newJob(counts(1, 0, 0)), Pods: pods(newPod("a", corev1.PodRunning, work(running(1)), disrupted("EvictionByEvictionAPI", "", 5)))}, "",
		},
		"suspended":                {observed{Workload: newJob(counts(0, 0, 1), func(j *batchv1.Job) { j.Spec.Suspend = new(true) }), Pods: pods(failed)}, ""},
		"complete after a failure": {observed{Workload: newJob(counts(0, 1, 1), condition(batchv1.JobComplete, "", "")), Pods: pods(failed)}, ""},
	}.check(t)
}

func TestVolcanoWorkloads(t *testing.T) {
	gang := pods(
		newPod("train-ps-0", corev1.PodFailed, work(exited(1, 8)), deleted(6)), newPod("train-worker-1", corev1.PodFailed, work(oomKilled(5)), limited),
	)
	const event = "pod train-worker-1 has failed with exit code 137"
	const oom = "OutOfMemory train-worker-1/main=137: pod train-worker-1: container main ran out of memory (OOMKilled, limit 64Mi)"
	failedFlow := &flow.JobFlow{Status: flow.JobFlowStatus{
		State: flow.State{Phase: flow.Failed}, FailedJobs: []string{"etl-load", "etl-parse"},
		JobStatusList: []flow.JobStatus{{Name: "etl-load", EndTimestamp: at(9)}, {Name: "etl-parse", EndTimestamp: at(5)}},
	}}
	cases{
		"the pod that made a policy stop the gang": {observed{Workload: volcanoJob(batch.Terminated, "PodFailed", event, 0), Pods: gang}, "failed " + oom},
		"under Volcano's controller":               {observed{Workload: volcanoJob(batch.Failed, "", "", 0), Pods: gang}, "failed " + oom},
		"restarted":                                {observed{Workload: volcanoJob(batch.Running, "EnoughPods", "", 1), Pods: gang}, "retrying " + oom},
		"its pods are gone": {
			observed{Workload: volcanoJob(batch.Failed, "MaxRetry", "retries are exhausted: pod train-w-0 has failed with exit code 4 (retry 3 of 3)", 3)},
			"failed ExitCode train-w-0=4: pod train-w-0: a container exited with code 4",
		},
		"a deletion, not the failure of an earlier pod of that name": {
			observed{Workload: volcanoJob(batch.Aborted, "PodEvicted", "pod train-worker-1 was deleted", 1), Pods: pods(
				gang[1], newPod("train-worker-1", corev1.PodFailed, created(20), work(exited(143, 30)), deleted(30)),
			)},
			"failed PodDeleted train-worker-1: pod train-worker-1 was deleted",
		},
		"canceled by a user": {observed{Workload: volcanoJob(batch.Terminated, "CommandIssued", "Command c requested TerminateJob", 0), Pods: gang}, ""},
		"queued": {
			observed{Workload: volcanoJob(batch.Pending, "PodGroupPending", "its pods are being deleted", 0)},
			`waiting Queue: waiting in queue "research": its pods are being deleted`,
		},
		"its selector has a typo": {
			observed{Workload: volcanoJob(batch.Pending, "PodGroupPending", "no node matches the node selector of its pods", 0)},
			"stuck Unschedulable: no node matches the node selector of its pods",
		},
		"it is merely next": {
			observed{Workload: volcanoJob(batch.Pending, "Unschedulable", "needs 2 CPUs at once; waiting for ns/first (scheduler: no room)", 0)},
			`waiting Queue: waiting in queue "research": needs 2 CPUs at once; waiting for ns/first`,
		},
		"withdrawn": {
			observed{Workload: volcanoJob(batch.Pending, "PodGroupPending",
				"its pods were not scheduled in time (scheduler: volume \"v\" does not exist. preemption: no victims)", 0)},
			`stuck Unschedulable: its pods were not scheduled in time: volume "v" does not exist`,
		},
		"its queue is missing": {
			observed{Workload: volcanoJob(batch.Pending, "QueueNotFound", `queue "research" does not exist`, 0)}, `stuck Queue: queue "research" does not exist`,
		},
		"preempted": {
			observed{Workload: volcanoJob(batch.Pending, "Preempted", "preempted by ns/urgent, which has a higher priority", 0)},
			"waiting Preempted: preempted by ns/urgent, which has a higher priority",
		},
		"a flow blames the Job that failed first": {observed{Workload: failedFlow}, "failed Unknown: Job etl-parse failed"},
		"a flow has the cause of that Job": {
			observed{Workload: failedFlow, Step: diagnosis.Diagnose(observed{Workload: lateJob()})},
			"failed Deadline: Job etl-parse: the Job exceeded its deadline of 1m",
		},
	}.check(t)
}

func TestWithdrawnGangWithAMissingClaim(t *testing.T) {
	const message = `its pods were not scheduled in time; check its PersistentVolumeClaim "data" (scheduler: internal error)`
	d := diagnosis.Diagnose(observed{Workload: volcanoJob(batch.Pending, "PodGroupPending", message, 0)})
	if want := "Check that the PersistentVolumeClaim exists and can be bound."; d.NextStep != want {
		t.Errorf("the next step is %q, want %q", d.NextStep, want)
	}
}

func TestStartConditions(t *testing.T) {
	held := func(reason, message string) observed {
		return observed{Workload: newJob(func(j *batchv1.Job) {
			j.Status.Conditions = []batchv1.JobCondition{{Type: "drover.dev/Admitted", Status: corev1.ConditionFalse, Reason: reason, Message: message}}
		})}
	}
	late := volcanoJob(batch.Terminated, "DeadlineExceeded", "", 0)
	late.Annotations = map[string]string{"drover.dev/deadline": "2h"}
	cases{
		"an upstream": {held("WaitingForDependency", "waiting for job/migrate"), "waiting Dependency: waiting for job/migrate"},
		"a group":     {held("WaitingForGroup", "waiting for a slot in group db"), "waiting Group: waiting for a slot in group db"},
		"a cycle":     {held("DependencyCycle", "the upstreams form a cycle"), "stuck Dependency: the upstreams form a cycle"},
		"a failed upstream": {
			observed{Workload: newJob(condition(batchv1.JobFailed, "DependencyFailed", "upstream job/migrate has failed"))},
			"failed Dependency: upstream job/migrate has failed",
		},
		"a Volcano Job's upstream": {
			observed{Workload: volcanoJob(batch.Pending, "WaitingForDependency", "waiting for job/migrate", 0)}, "waiting Dependency: waiting for job/migrate",
		},
		"a Volcano Job's deadline": {
			observed{Workload: late, Pods: failedPod(work(exited(143, 60)), deleted(60))}, "failed Deadline a/main=143: the Job exceeded its deadline of 2h",
		},
	}.check(t)
}

// The JSON form is stored in the run archive, and scripts read it.
func TestJSON(t *testing.T) {
	last := oomKilled(5)
	last.Terminated.Message = "allocating\nmore"
	d := diagnosis.Diagnose(observed{Workload: failedJob(indexes("", "")), Pods: failedPod(index(2), work(last), limited)})
	got, err := json.Marshal(d)
	if err != nil {
		t.Fatal(err)
	}
	const want = `{"state":"failed","category":"OutOfMemory","summary":"index 2: container main ran out of memory (OOMKilled, limit 64Mi)",` +
		`"nextStep":"Raise the memory limit of container main above 64Mi, or make it use less.","reason":"BackoffLimitExceeded",` +
		`"pod":"a","podUID":"a","node":"n1","index":2,"container":"main","exitCode":137,"signal":"SIGKILL","memoryLimit":"64Mi",` +
		`"message":"allocating","failures":1,"since":"2026-03-01T12:00:05Z"}`
	if diff := cmp.Diff(want, string(got)); diff != "" {
		t.Errorf("JSON (-want +got):\n%s", diff)
	}
}

func TestSummaryIsOneShortLine(t *testing.T) {
	message := "first\n\x1b[2Jsecond " + strings.Repeat("é", 1000)
	s := diagnosis.Diagnose(observed{Workload: newJob(), Events: warning("j", "FailedCreate", message, 3)}).Summary
	if len(s) > 400 || strings.ContainsAny(s, "\n\x1b") || !utf8.ValidString(s) || !strings.Contains(s, "first [2Jsecond") {
		t.Errorf("summary of %d bytes: %q", len(s), s)
	}
}

func TestSeverity(t *testing.T) {
	var got []int
	for _, p := range pods(
		newPod("succeeded", corev1.PodSucceeded, work(exited(0, 5))),
		newPod("restarted", corev1.PodSucceeded, work(exited(0, 5), exited(1, 2))),
		newPod("stopped", corev1.PodFailed, work(exited(1, 12)), deleted(10)),
		newPod("failed", corev1.PodFailed, work(exited(1, 5)), deleted(10)),
		newPod("evicted", corev1.PodFailed, reason("Evicted", "")),
	) {
		got = append(got, diagnosis.Severity(p))
	}
	if want := []int{0, 1, 1, 2, 2}; !slices.Equal(got, want) {
		t.Errorf("severities %v, want %v", got, want)
	}
}
