// SPDX-License-Identifier: Apache-2.0

package vcjob

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/core/gang"
	"github.com/drover-dev/drover/internal/core/podstate"
	"github.com/drover-dev/drover/internal/core/vcjob/plugin"
)

// decision is the state of one call of Decide.
type decision struct {
	o      Observed
	job    *batch.Job // with defaults
	spec   *batch.JobSpec
	stored *batch.JobStatus
	status *batch.JobStatus // the next one
	tasks  []taskView
	plan   Plan
}

// taskView is a task and its pods.
type taskView struct {
	spec *batch.TaskSpec
	at   []*podView // by index; nil if missing
	all  []*podView // with those beyond replicas
}

// podView is a pod, read once.
type podView struct {
	pod      *corev1.Pod
	task     int
	index    int
	version  int32
	deleting bool // it has a deletion timestamp
	marked   bool // the controller is about to delete it
}

func (p *podView) finished() bool { return podstate.IsFinished(p.pod) }
func (p *podView) key() PodKey    { return PodKey{Name: p.pod.Name, UID: p.pod.UID} }

func newDecision(o Observed) *decision {
	t := &decision{o: o, job: withDefaults(o.Job), stored: &o.Job.Status}
	t.spec = &t.job.Spec
	t.status = t.stored.DeepCopy()
	t.readPods()
	return t
}

// readPods sorts the pods by task and index. Pods that belong to no task are skipped.
func (t *decision) readPods() {
	t.tasks = make([]taskView, len(t.spec.Tasks))
	position := make(map[string]int, len(t.tasks))
	room := int32(MaxPods) // admission may have been bypassed
	for i := range t.tasks {
		task := &t.spec.Tasks[i]
		n := min(max(task.Replicas, 0), room)
		room -= n
		t.tasks[i] = taskView{spec: task, at: make([]*podView, n)}
		position[task.Name] = i
	}
	views := make([]podView, len(t.o.Pods))
	for n, p := range t.o.Pods {
		task, index, ok := t.locate(p, position)
		if !ok {
			t.because("pod %s belongs to no task", p.Name)
			continue
		}
		version, _ := strconv.ParseInt(p.Annotations[batch.VersionKey], 10, 32) // an invalid value counts as version 0
		_, marked := p.Annotations[batch.OutOfSyncKey]
		v := &views[n]
		*v = podView{pod: p, task: task, index: index, version: int32(version), deleting: p.DeletionTimestamp != nil, marked: marked}
		tv := &t.tasks[task]
		tv.all = append(tv.all, v)
		if index < len(tv.at) {
			tv.at[index] = v
		}
	}
	for i := range t.tasks {
		slices.SortFunc(t.tasks[i].all, func(a, b *podView) int { return a.index - b.index })
	}
}

// locate returns the task and index of a pod. They come from its name, which is immutable; the label is only a hint.
func (t *decision) locate(p *corev1.Pod, position map[string]int) (task, index int, ok bool) {
	rest, ok := strings.CutPrefix(p.Name, t.job.Name+"-")
	if !ok {
		return 0, 0, false
	}
	if labelled, ok := position[p.Labels[batch.TaskKey]]; ok {
		if index, ok := indexIn(rest, t.spec.Tasks[labelled].Name); ok {
			return labelled, index, true
		}
	}
	for i := range t.spec.Tasks {
		if index, ok := indexIn(rest, t.spec.Tasks[i].Name); ok {
			return i, index, true
		}
	}
	return 0, 0, false
}

// indexIn returns the index of the pod that is called "<task>-<index>" in its Job.
func indexIn(name, task string) (int, bool) {
	digits, ok := strings.CutPrefix(name, task)
	if !ok || !strings.HasPrefix(digits, "-") {
		return 0, false
	}
	index, err := strconv.Atoi(digits[1:])
	return index, err == nil && index >= 0
}

// eachPod calls f for every pod in the order of tasks and indexes.
func (t *decision) eachPod(f func(p *podView)) {
	for i := range t.tasks {
		for _, p := range t.tasks[i].all {
			f(p)
		}
	}
}

func (t *decision) because(format string, args ...any) {
	t.plan.Because = append(t.plan.Because, fmt.Sprintf(format, args...))
}

func (t *decision) event(eventType, reason, format string, args ...any) {
	t.plan.Events = append(t.plan.Events, Event{Type: eventType, Reason: reason, Message: fmt.Sprintf(format, args...)})
}

// wake requests another sync within d.
func (t *decision) wake(d time.Duration) {
	if d = max(d, time.Millisecond); t.plan.After == 0 || d < t.plan.After {
		t.plan.After = d
	}
}

func (t *decision) phase() batch.JobPhase { return t.status.State.Phase }

func (t *decision) maxRetry() int32 { return t.spec.MaxRetry }

// IsActive reports whether a Job in that phase creates pods.
func IsActive(phase batch.JobPhase) bool {
	return phase == batch.Pending || phase == batch.Running || phase == batch.Restarting
}

// IsFinal reports whether a phase is never left.
func IsFinal(phase batch.JobPhase) bool {
	return phase == batch.Completed || phase == batch.Terminated || phase == batch.Failed
}

// to sets the next phase and its reason. The status is stored before anything follows from it.
func (t *decision) to(phase batch.JobPhase, reason, format string, args ...any) {
	s := t.status
	if s.State.Phase != phase {
		t.enter(phase, t.o.Now)
	}
	s.State.Reason, s.State.Message = reason, fmt.Sprintf(format, args...)
	s.RunningDuration = nil
	if phase != batch.Pending && phase != batch.Running {
		s.RunningDuration = &metav1.Duration{Duration: max(0, t.o.Now.Truncate(time.Second).Sub(t.job.CreationTimestamp.Time))}
	}
	t.recount()
	t.plan.Now = true
	t.because("%s: %s", phase, s.State.Message)
}

// enter records the transition to phase.
func (t *decision) enter(phase batch.JobPhase, at time.Time) {
	t.moveDeadlineClock(phase, at)
	s, since := t.status, metav1.NewTime(at.Truncate(time.Second))
	s.State.Phase, s.State.LastTransitionTime = phase, since
	s.Conditions = slices.DeleteFunc(s.Conditions, func(c batch.JobCondition) bool { return c.Status == phase })
	s.Conditions = append(s.Conditions, batch.JobCondition{Status: phase, LastTransitionTime: &since})
	t.recordStart()
}

// previousPhase returns the phase before the current one, or "".
func (t *decision) previousPhase() batch.JobPhase {
	if n := len(t.status.Conditions); n >= 2 {
		return t.status.Conditions[n-2].Status
	}
	return ""
}

// isSurplus reports whether p is beyond the replicas of a task that was scaled down.
func (t *decision) isSurplus(p *podView) bool { return p.index >= len(t.tasks[p.task].at) }

// isVictim reports whether p must be deleted, according to the next status.
func (t *decision) isVictim(p *podView) bool {
	switch {
	case p.marked:
		return true
	case t.phase() == batch.Restarting:
		return p.version < t.status.Version && (!p.finished() || !t.retains(p))
	case IsActive(t.phase()), t.phase() == "":
		return t.isSurplus(p)
	}
	return !p.finished()
}

// retains reports whether a finished pod survives a restart of the Job: after a resume it is reused, and on the last retry it is kept
// for debugging.
func (t *decision) retains(p *podView) bool {
	switch from := t.previousPhase(); {
	case t.status.RetryCount >= t.maxRetry():
		return true
	case t.status.State.Reason == reasonResumed:
		return p.pod.Status.Phase == corev1.PodSucceeded
	default:
		return from == batch.Aborted || from == batch.Aborting
	}
}

// recount sets the pod counters. A pod counts as terminating as soon as its deletion is decided, so that a phase that deletes pods is
// never seen without them.
func (t *decision) recount() {
	s := t.status
	s.Pending, s.Running, s.Succeeded, s.Failed, s.Terminating, s.Unknown = 0, 0, 0, 0, 0, 0
	s.TaskStatusCount = nil
	t.eachPod(func(p *podView) {
		if p.deleting || t.isVictim(p) {
			s.Terminating++
			return
		}
		phase := p.pod.Status.Phase
		switch phase {
		case corev1.PodRunning:
			s.Running++
		case corev1.PodSucceeded:
			s.Succeeded++
		case corev1.PodFailed:
			s.Failed++
		case corev1.PodPending, "":
			phase = corev1.PodPending
			s.Pending++
		default:
			s.Unknown++
		}
		name := t.tasks[p.task].spec.Name
		count := s.TaskStatusCount[name]
		if count.Phase == nil {
			count.Phase = map[corev1.PodPhase]int32{}
			if s.TaskStatusCount == nil {
				s.TaskStatusCount = map[string]batch.TaskState{}
			}
			s.TaskStatusCount[name] = count
		}
		count.Phase[phase]++
	})
	if IsActive(t.phase()) {
		s.MinAvailable = t.spec.MinAvailable
	}
}

// succeeded returns how many pods of a task have succeeded.
func (t *decision) succeeded(task string) int32 {
	return t.status.TaskStatusCount[task].Phase[corev1.PodSucceeded]
}

// waitingReasons are the status reasons that describe a wait. They are cleared when it is over.
var waitingReasons = []string{
	"PodGroupPending", "QueueNotFound", "QueueClosed", "QueueFull", "Unschedulable", "DependsOn", "NameTaken", reasonPendingLimit,
	ReasonBackOff, gang.ReasonQuotaExceeded, gang.ReasonPreempted, ReasonFailedCreate, ReasonPluginError, ReasonPVCError, ReasonPodGroupError,
}

// waits records what the Job waits for.
func (t *decision) waits(reason, format string, args ...any) {
	t.status.State.Reason, t.status.State.Message = reason, fmt.Sprintf(format, args...)
	t.because("waiting: %s", t.status.State.Message)
}

// clearWait clears the wait that an earlier decision recorded.
func (t *decision) clearWait() {
	if slices.Contains(waitingReasons, t.status.State.Reason) {
		t.status.State.Reason, t.status.State.Message = "", ""
	}
}

// finish turns what was decided into a plan.
func (t *decision) finish() Plan {
	if t.plan.Now || !equality.Semantic.DeepEqual(t.stored, t.status) {
		t.plan.Status = t.status
		t.plan.AllStarted = t.allStarted(t.status) && !t.allStarted(t.stored)
	}
	slices.SortStableFunc(t.plan.Delayed, func(a, b Delayed) int { return a.Due.Compare(b.Due) })
	return t.plan
}

// resources returns status.controlledResources of an active Job.
func (t *decision) resources(plugins []plugin.Named) map[string]string {
	entries := map[string]string{}
	for _, p := range plugins {
		if p.Tracked {
			entries["plugin-"+p.Name] = p.Name
		}
	}
	for i := range t.spec.Volumes {
		claim := t.spec.Volumes[i].VolumeClaimName
		if claim == "" {
			claim = claimName(t.job, i)
		}
		entries["volume-pvc-"+claim] = claim
	}
	return entries
}

// track records the Job's resources in its status before they are created, so that they can be found for deletion.
func (t *decision) track(plugins []plugin.Named) {
	for key, value := range t.resources(plugins) {
		t.record(key, value)
	}
}

// record sets an entry of status.controlledResources, which is stored before the rest of the plan is executed.
func (t *decision) record(key, value string) {
	if t.status.ControlledResources[key] == value {
		return
	}
	if t.status.ControlledResources == nil {
		t.status.ControlledResources = map[string]string{}
	}
	t.status.ControlledResources[key] = value
	t.plan.Now = true
}

// hasObjects reports whether the status lists plugin objects.
func (t *decision) hasObjects() bool {
	for key := range t.status.ControlledResources {
		if strings.HasPrefix(key, "plugin-") {
			return true
		}
	}
	return false
}

// dropObjects deletes the plugin objects, and reports whether they are gone.
func (t *decision) dropObjects() (gone bool) {
	if !t.hasObjects() {
		return true
	}
	if !t.o.Dropped && t.wantsObjects() {
		t.plan.DropObjects = true
		return false
	}
	for key := range t.status.ControlledResources {
		if strings.HasPrefix(key, "plugin-") {
			delete(t.status.ControlledResources, key)
		}
	}
	return true
}

// wantsObjects reports whether any plugin has objects at all.
func (t *decision) wantsObjects() bool {
	plugins, err := plugin.Of(t.job)
	return err == nil && slices.ContainsFunc(plugins, func(p plugin.Named) bool { return len(p.Objects()) > 0 })
}

// allStarted reports whether s counts every pod of the Job as running or finished.
func (t *decision) allStarted(s *batch.JobStatus) bool { return startedPods(s) >= total(t.spec) }

func startedPods(s *batch.JobStatus) int32 { return s.Running + s.Succeeded + s.Failed }
