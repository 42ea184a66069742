// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/gentype"
	"k8s.io/client-go/kubernetes"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/bus"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/core/run"
	"github.com/drover-dev/drover/internal/core/vcjob"
)

// VCJob is the type name of Volcano Jobs.
const VCJob = run.KindVolcanoJob

func vcJobKind() *Kind {
	return &Kind{
		Name:             VCJob,
		Plural:           "vcjobs",
		Aliases:          []string{"vj", "job.batch.volcano.sh", "jobs.batch.volcano.sh"},
		GroupVersionKind: batch.GroupVersion.WithKind("Job"),
		Summarize:        func(o runtime.Object) Summary { return SummarizeVCJob(o.(*batch.Job)) },
		Columns:          []string{"PHASE", "MIN", "TASKS", "RETRY", "QUEUE", "DURATION"},
		Cells:            func(o runtime.Object, now time.Time) []string { return vcJobCells(o.(*batch.Job), now) },
		PodSelector: func(o runtime.Object) string {
			return batch.JobNameKey + "=" + o.(*batch.Job).Name
		},
		ManyPods: func(o runtime.Object) bool {
			n := int32(0)
			for _, t := range o.(*batch.Job).Spec.Tasks {
				n += t.Replicas
			}
			return n > 1
		},
		Command: func(ctx context.Context, client kubernetes.Interface, o runtime.Object, action string) error {
			return commandVCJob(ctx, client, o.(*batch.Job), action)
		},
		PendingCommand: func(ctx context.Context, client kubernetes.Interface, o runtime.Object, action string) string {
			return pendingCommand(ctx, client, o.(*batch.Job), action)
		},
		Open: func(client kubernetes.Interface, namespace string) Client { return VCJobs(client, namespace) },
	}
}

// SummarizeVCJob returns the Summary of a Volcano Job. Its status is the phase, which Volcano's users know.
func SummarizeVCJob(j *batch.Job) Summary {
	r := run.Of(j)
	status := string(cmp.Or(j.Status.State.Phase, batch.Pending))
	switch r.State {
	case run.Failed, run.Canceled:
		status = withReason(status, r.Reason)
	case run.Held:
		status = "Waiting"
	default:
	}
	s := newSummary(r, status, taskContainers(&j.Spec))
	s.Retries = int(j.Status.RetryCount)
	s.Starting = j.Status.Pending > 0
	return s
}

func taskContainers(spec *batch.JobSpec) (containers []corev1.Container) {
	for i := range spec.Tasks {
		containers = append(containers, spec.Tasks[i].Template.Spec.Containers...)
	}
	return containers
}

// vcJobCells returns the columns of a list of Volcano Jobs. TASKS counts running and succeeded pods.
func vcJobCells(j *batch.Job, now time.Time) []string {
	var tasks []string
	for _, t := range j.Spec.Tasks {
		count := j.Status.TaskStatusCount[t.Name].Phase
		tasks = append(tasks, fmt.Sprintf("%s %d/%d", t.Name, count[corev1.PodRunning]+count[corev1.PodSucceeded], t.Replicas))
	}
	s := SummarizeVCJob(j)

	phase := string(j.Status.State.Phase)
	if j.DeletionTimestamp != nil {
		phase = "Deleting"
	}
	return []string{phase, strconv.Itoa(int(j.Spec.MinAvailable)), strings.Join(tasks, " "), strconv.Itoa(s.Retries), j.Spec.Queue, s.HumanDuration(now)}
}

// commandVCJob creates a Command, as vcctl does. A resume is marked so that Drover's controller does not count it as a retry.
func commandVCJob(ctx context.Context, client kubernetes.Interface, j *batch.Job, action string) error {
	ref := vcjob.ControllerRef(j)
	c := &bus.Command{
		TypeMeta: metav1.TypeMeta{APIVersion: bus.GroupVersion.String(), Kind: "Command"},
		ObjectMeta: metav1.ObjectMeta{
			Namespace: j.Namespace, GenerateName: j.Name + "-" + strings.ToLower(action) + "-", OwnerReferences: []metav1.OwnerReference{ref},
		},
		Action: action, TargetObject: &ref,
	}
	if action == string(batch.ResumeJobAction) {
		c.Annotations = map[string]string{vcjob.FreeKey: "true"}
	}
	return CreateVolcano(ctx, client, bus.GroupVersion, "commands", j.Namespace, c)
}

// CommandsFor returns the Commands that name a Volcano Job.
func CommandsFor(ctx context.Context, client kubernetes.Interface, namespace, name string) ([]*bus.Command, error) {
	list, err := VCCommands(client, namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("listing Commands: %w", err)
	}
	var commands []*bus.Command
	for i := range list.Items {
		if c := &list.Items[i]; run.KindOfReference(c.TargetObject) == run.KindVolcanoJob && c.TargetObject.Name == name {
			commands = append(commands, c)
		}
	}
	return commands, nil
}

func pendingCommand(ctx context.Context, client kubernetes.Interface, j *batch.Job, action string) string {
	commands, _ := CommandsFor(ctx, client, j.Namespace, j.Name) // the permission to list them is optional
	for _, c := range commands {
		if c.Action == action && vcjob.IsTargetOf(c, j) {
			return c.Name
		}
	}
	return ""
}

// VCJobs returns the client for Volcano Jobs. Without the CRD, its lists are empty.
func VCJobs(client kubernetes.Interface, namespace string) Client {
	return openVolcano(client, batch.GroupVersion, "jobs", namespace,
		func() *batch.Job { return &batch.Job{} }, func() *batch.JobList { return &batch.JobList{} })
}

// PodGroups returns the client for Volcano PodGroups.
func PodGroups(client kubernetes.Interface, namespace string) *gentype.ClientWithList[*scheduling.PodGroup, *scheduling.PodGroupList] {
	return vcClient(client, scheduling.GroupVersion, "podgroups", namespace,
		func() *scheduling.PodGroup { return &scheduling.PodGroup{} }, func() *scheduling.PodGroupList { return &scheduling.PodGroupList{} })
}

// ListPodGroups returns the PodGroups of a namespace. It is empty if they cannot be listed.
func ListPodGroups(ctx context.Context, client kubernetes.Interface, namespace string) []scheduling.PodGroup {
	list, err := openVolcano(client, scheduling.GroupVersion, "podgroups", namespace,
		func() *scheduling.PodGroup { return &scheduling.PodGroup{} }, func() *scheduling.PodGroupList { return &scheduling.PodGroupList{} },
	).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil
	}
	return list.(*scheduling.PodGroupList).Items
}

// VCCommands returns the client for Volcano Commands.
func VCCommands(client kubernetes.Interface, namespace string) *gentype.ClientWithList[*bus.Command, *bus.CommandList] {
	return vcClient(client, bus.GroupVersion, "commands", namespace,
		func() *bus.Command { return &bus.Command{} }, func() *bus.CommandList { return &bus.CommandList{} })
}

// Queues returns the client for Volcano Queues. Without the CRD, its lists are empty.
func Queues(client kubernetes.Interface) Client {
	return openVolcano(client, scheduling.GroupVersion, "queues", "",
		func() *scheduling.Queue { return &scheduling.Queue{} }, func() *scheduling.QueueList { return &scheduling.QueueList{} })
}
