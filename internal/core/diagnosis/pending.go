// SPDX-License-Identifier: Apache-2.0

package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/drover-dev/drover/internal/apis/kueue"
	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/core/gang"
	"github.com/drover-dev/drover/internal/core/podstate"
)

// podObstacle returns what keeps p from starting, or what did until p was deleted. It returns nil for a pod that starts normally.
// group may be nil.
func podObstacle(p *corev1.Pod, events warnings, group *scheduling.PodGroup) *Diagnosis {
	if p.Status.Phase == corev1.PodSucceeded {
		return nil
	}
	d := cmp.Or(gated(p, group), unschedulable(p, group), waitingContainer(p, events), failedSetup(p, events))
	if d == nil {
		return nil
	}
	d.State, d.Since = cmp.Or(d.State, Stuck), cmp.Or(d.Since, p.CreationTimestamp.Time)
	return d.about(p)
}

func gated(p *corev1.Pod, group *scheduling.PodGroup) *Diagnosis {
	if len(p.Spec.SchedulingGates) == 0 {
		return nil
	}
	switch gate := p.Spec.SchedulingGates[0].Name; {
	case gang.IsGated(p), gate == scheduling.AllocationGateKey:
		queue, why := cmp.Or(p.Annotations[scheduling.QueueNameKey], p.Annotations[batch.QueueKey]), ""
		if group != nil {
			queue, why = cmp.Or(group.Spec.Queue, queue), groupMessage(group)
		}
		return inQueue(queue, why)
	case gate == kueue.PodGate:
		return inKueue(p.Labels[kueue.QueueLabel])
	default:
		return &Diagnosis{
			State: Waiting, Category: Unschedulable, Summary: fmt.Sprintf("the pod is held by the scheduling gate %q", gate),
			NextStep: "Check the controller that removes this gate.",
		}
	}
}

// groupMessage returns why a PodGroup is not scheduled, or "".
func groupMessage(g *scheduling.PodGroup) string {
	for _, c := range slices.Backward(g.Status.Conditions) {
		if c.Type == scheduling.GroupUnschedulable && c.Status == corev1.ConditionTrue {
			return c.Message
		}
	}
	return ""
}

// inQueue describes a wait for admission to a Volcano Queue. why is the message of the admission, if there is one.
func inQueue(queue, why string) *Diagnosis {
	d := &Diagnosis{State: Waiting, Category: Queue, Summary: "waiting for admission to its queue"}
	d.NextStep = "It starts when the queue and the nodes have room for it."
	switch {
	case strings.Contains(why, fmt.Sprintf("queue %q", queue)):
		d.Summary = why
	case queue != "":
		d.Summary = joined(fmt.Sprintf("waiting in queue %q", queue), why)
	default:
		d.Summary = joined(d.Summary, why)
	}
	why, scheduler := cutScheduler(why)
	switch {
	case strings.Contains(why, "exceeded quota"):
		return rejection(why)
	case strings.Contains(why, "no node matches"), strings.Contains(why, "even when they are empty"):
		d.State, d.Category, d.Summary, d.NextStep = Stuck, Unschedulable, why, checkSelector
	case strings.Contains(why, "not scheduled in time"), strings.Contains(why, "was withdrawn"):
		d = noNode(joined(why, scheduler)) // admission names a missing claim if the scheduler does not
		d.Summary = joined(why, trimSchedulerMessage(scheduler))
	case strings.Contains(why, "can never fit"):
		d.State, d.NextStep = Stuck, "Request less, or add capacity to the queue or the cluster."
	case strings.Contains(why, "does not exist"):
		d.State, d.NextStep = Stuck, "Create the queue, or use another one."
	case strings.Contains(why, "is closed"):
		d.State, d.NextStep = Stuck, "Open the queue, or use another one."
	}
	return d
}

// pendingInQueue describes released pods from the message of their PodGroup. It returns nil unless admission has put its own reason
// before the scheduler's, as it does if the gang only waits for others to finish, or if it has given up on the pods.
func pendingInQueue(queue, message string) *Diagnosis {
	switch own, scheduler := cutScheduler(message); {
	case scheduler == "":
		return nil
	case strings.HasPrefix(own, "needs "):
		return inQueue(queue, own)
	}
	return inQueue(queue, message)
}

func unschedulable(p *corev1.Pod, group *scheduling.PodGroup) *Diagnosis {
	c := podCondition(p, corev1.PodScheduled)
	if c == nil || c.Status != corev1.ConditionFalse || p.Spec.NodeName != "" {
		return nil
	}
	d := noNode(cmp.Or(c.Message, c.Reason))
	if group != nil {
		d = cmp.Or(pendingInQueue(group.Spec.Queue, groupMessage(group)), d)
	}
	d.Since = c.LastTransitionTime.Time
	return d
}

// cutScheduler splits a message of gang admission from that of the scheduler, which it may quote.
func cutScheduler(message string) (own, scheduler string) {
	own, scheduler, _ = strings.Cut(message, " (scheduler: ")
	return own, strings.TrimSuffix(scheduler, ")")
}

// trimSchedulerMessage drops the scheduler's account of the preemption that it also tried.
func trimSchedulerMessage(message string) string {
	for _, rest := range [...]string{" no new claims to deallocate", " preemption: "} {
		message, _, _ = strings.Cut(message, rest)
	}
	return strings.TrimRight(message, ".,")
}

const checkSelector = "Check the pod's node selector, affinity and tolerations against the nodes."

// noNode describes a message of the scheduler.
func noNode(message string) *Diagnosis {
	message = trimSchedulerMessage(message)
	d := &Diagnosis{State: Stuck, Category: Unschedulable, Summary: joined("the pod cannot be scheduled", message)}
	switch lower := strings.ToLower(message); {
	case strings.Contains(lower, "insufficient"):
		d.NextStep = "Lower the pod's requests, add a node, or wait for other pods to finish."
	case strings.Contains(lower, "persistentvolumeclaim"):
		d.NextStep = "Check that the PersistentVolumeClaim exists and can be bound."
	default:
		d.NextStep = checkSelector
	}
	return d
}

// waitingContainer describes the first container that the kubelet cannot create.
func waitingContainer(p *corev1.Pod, events warnings) *Diagnosis {
	for _, s := range slices.Concat(p.Status.InitContainerStatuses, p.Status.ContainerStatuses) {
		w := s.State.Waiting
		if w == nil {
			continue
		}
		var d *Diagnosis
		switch w.Reason {
		case "", "ContainerCreating", "PodInitializing", "CrashLoopBackOff", "RestartingAllContainers":
			continue
		case "ErrImagePull", "ImagePullBackOff", "InvalidImageName", "ErrImageNeverPull", "ImageInspectError", "RegistryUnavailable",
			"SignatureValidationFailed":
			image := s.Image
			if c := containerSpec(p, s.Name); c != nil {
				image = cmp.Or(c.Image, image)
			}
			d = imageError(image, w, events.newest(p.UID, isPullFailure))
		default:
			d = &Diagnosis{Category: Configuration, NextStep: fixReference}
			d.Summary = joined(containerLabel(p, s.Name)+" cannot be created", cmp.Or(w.Message, w.Reason))
		}
		d.Container = s.Name
		return d
	}
	return nil
}

const (
	fixReference = "Create the missing object, or correct the pod template and create the workload again."
	fixImage     = "Check the image's name and tag, and the imagePullSecrets if the registry is private."
)

// imageError prefers the event of the last pull, which may be nil, to the message of a backoff, which older kubelets give no cause.
func imageError(image string, w *corev1.ContainerStateWaiting, pull *corev1.Event) *Diagnosis {
	why := w.Message
	if w.Reason == "ImagePullBackOff" && pull != nil {
		why = pull.Message
	}
	for _, prefix := range [...]string{fmt.Sprintf("Back-off pulling image %q", image), fmt.Sprintf("Failed to pull image %q", image), "ErrImagePull"} {
		why = strings.TrimPrefix(strings.TrimPrefix(why, prefix), ": ")
	}
	problem := "cannot be pulled"
	switch w.Reason {
	case "InvalidImageName":
		problem = "has an invalid name"
	case "ErrImageNeverPull":
		problem, why = "is not on the node, and imagePullPolicy is Never", ""
	}
	return &Diagnosis{Category: Image, Summary: joined(fmt.Sprintf("image %q %s", image, problem), why), NextStep: fixImage}
}

// failedSetup describes a pod in which no container has started, from its events. The status does not name a missing volume, and
// loses the reason why a container waited when the pod is deleted.
func failedSetup(p *corev1.Pod, events warnings) *Diagnosis {
	if p.Spec.NodeName == "" || slices.ContainsFunc(slices.Concat(p.Status.InitContainerStatuses, p.Status.ContainerStatuses), hasStarted) {
		return nil
	}
	if !podstate.IsActive(p) {
		if e := events.newest(p.UID, isImageFailure); e != nil {
			return &Diagnosis{Category: Image, Summary: lowerFirst(e.Message), NextStep: fixImage}
		}
		if e := events.newest(p.UID, isCreateFailure); e != nil {
			summary := joined("a container cannot be created", strings.TrimPrefix(e.Message, "Error: "))
			return &Diagnosis{Category: Configuration, Summary: summary, NextStep: fixReference}
		}
	}
	if c := podCondition(p, corev1.PodReadyToStartContainers); c != nil && c.Status == corev1.ConditionTrue {
		return nil // the events are from before
	}
	if e := events.newest(p.UID, hasReason("FailedMount", "FailedAttachVolume", "FailedMapVolume")); e != nil {
		return &Diagnosis{Category: Configuration, Summary: joined("a volume cannot be mounted", e.Message), NextStep: fixReference}
	}
	if e := events.newest(p.UID, hasReason("FailedCreatePodSandBox", "NetworkNotReady")); e != nil {
		return &Diagnosis{Category: Configuration, Summary: lowerFirst(e.Message), NextStep: "Check the node's container runtime and network."}
	}
	return nil
}

// KeepWaitReasons returns final, or a copy in which the containers that never started wait for the reason that they had in earlier,
// a previous state of the same pod. The kubelet overwrites that reason when it finishes a deleted pod, and events expire.
func KeepWaitReasons(final, earlier *corev1.Pod) *corev1.Pod {
	if waitingContainer(earlier, nil) == nil {
		return final
	}
	final = final.DeepCopy()
	before := slices.Concat(earlier.Status.InitContainerStatuses, earlier.Status.ContainerStatuses)
	for _, statuses := range [...][]corev1.ContainerStatus{final.Status.InitContainerStatuses, final.Status.ContainerStatuses} {
		for i := range statuses {
			s := &statuses[i]
			j := slices.IndexFunc(before, func(b corev1.ContainerStatus) bool { return b.Name == s.Name && b.State.Waiting != nil })
			if j >= 0 && !hasStarted(*s) {
				s.State = *before[j].State.DeepCopy()
			}
		}
	}
	return final
}

// rejection describes the API server's response to a request to create a pod.
func rejection(message string) *Diagnosis {
	if _, rest, found := strings.Cut(message, " is forbidden: "); found { // the pod's name differs in every attempt
		message = rest
	}
	message = strings.TrimPrefix(strings.TrimPrefix(message, "Error creating: "), "Error creating pods: ")
	d := &Diagnosis{State: Stuck, Category: Configuration, Summary: joined("pods cannot be created", message), NextStep: fixReference}
	has := func(texts ...string) bool {
		return slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(message, text) })
	}
	switch {
	case has("exceeded quota"):
		d.Category, d.NextStep = Quota, "Raise the ResourceQuota, request less, or wait for other pods in the namespace to finish."
	case has("failed quota"):
		d.Category, d.NextStep = Quota, "Set the requests and limits that the ResourceQuota requires."
	case has("failed calling webhook"):
		d.Category, d.NextStep = Denied, "Check the service behind that admission webhook."
	case has("denied the request", "denied request", "PodSecurity", "Pod Security", "usage per "):
		d.Category, d.NextStep = Denied, "Change the pod template to satisfy that policy, and create the workload again."
	}
	return d
}

func lowerFirst(text string) string {
	if text == "" || text[0] < 'A' || text[0] > 'Z' {
		return text
	}
	return strings.ToLower(text[:1]) + text[1:]
}
