// SPDX-License-Identifier: Apache-2.0

package notify

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/flow"
	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/diagnosis"
	"github.com/drover-dev/drover/internal/core/job"
	"github.com/drover-dev/drover/internal/core/pipeline"
)

// Annotations of workloads. A CronJob's apply to its Jobs.
const (
	// TargetsKey lists target names, separated by commas.
	TargetsKey = spec.AnnotationNotify
	// AfterKey is the duration after which an unfinished run is reported.
	AfterKey = "drover.dev/notify-after"
)

// subject is what a notification is about. The runs of a CronJob share one, and so do Jobs that reuse a name.
type subject struct {
	Kind      string `json:"kind"` // as the CLI spells it
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
}

// clusterKind is the Kind of the subject of a ClusterProblem, whose Name identifies the problem.
const clusterKind = "cluster"

func (s subject) String() string {
	if s.Kind == clusterKind {
		return "cluster (" + s.Name + ")"
	}
	return s.Kind + " " + s.Namespace + "/" + s.Name
}

func (s subject) isCronJob() bool { return strings.HasPrefix(s.Kind, "cron") }

// workload is the cached summary of a run or a CronJob.
type workload struct {
	metav1.TypeMeta
	metav1.ObjectMeta
	subject        subject
	targets, after string   // annotation values
	unselected     bool     // it only stands for a workload whose annotations were removed
	command, args  []string // of the first container

	// Of a run.
	cliKind           string
	cronJob           types.UID // of its controller; a retry has the CronJob's subject, but no controller
	retryOf           string    // name of the run that it repeats
	started, finished time.Time // started is zero while it is suspended
	failed, succeeded bool
	running           bool // one of its pods is running
	privateLogs       bool
	podSelector       string
	object            runtime.Object // only if it may need a diagnosis

	// Of a CronJob that has targets.
	cron   *spec.CronJob // only what StoredLedger needs
	ledger string        // from which ticks were decoded
	ticks  []record.Tick
	needs  []pipeline.Dependency
}

func (w *workload) reference() *corev1.ObjectReference {
	return &corev1.ObjectReference{APIVersion: w.APIVersion, Kind: w.Kind, Namespace: w.Namespace, Name: w.Name, UID: w.UID}
}

// summarize is the informers' transform.
func summarize(o any) (any, error) {
	switch o := o.(type) {
	case *batchv1.Job:
		return summarizeJob(o).withCommand(&o.Spec.Template.Spec).keep(o), nil
	case *batch.Job:
		return summarizeVolcanoJob(o).withCommand(firstTask(&o.Spec)).keep(o), nil
	case *flow.JobFlow:
		return summarizeFlow(o).keep(o), nil
	case *batchv1.CronJob:
		return summarizeCronJob(o, "cronjob", "batch/v1", o.Spec.JobTemplate.Annotations).withCommand(&o.Spec.JobTemplate.Spec.Template.Spec), nil
	case *batch.CronJob:
		return summarizeCronJob(o, "cronvcjob", batch.GroupVersion.String(), o.Spec.JobTemplate.Annotations).withCommand(firstTask(&o.Spec.JobTemplate.Spec)), nil
	}
	return o, nil
}

type apiObject interface {
	runtime.Object
	metav1.Object
}

// keep retains the object if a diagnosis may need it. By then, a Job with a TTL of 0 is gone.
func (w *workload) keep(o apiObject) *workload {
	if !w.isUnrelated() && (w.failed || w.finished.IsZero() && diagnosis.Suspect(o)) {
		o.SetManagedFields(nil)
		w.object = o
	}
	return w
}

func (w *workload) withCommand(pod *corev1.PodSpec) *workload {
	if len(pod.Containers) > 0 && !w.isUnrelated() {
		w.command, w.args = pod.Containers[0].Command, pod.Containers[0].Args
	}
	return w
}

func firstTask(spec *batch.JobSpec) *corev1.PodSpec {
	if len(spec.Tasks) == 0 {
		return &corev1.PodSpec{}
	}
	return &spec.Tasks[0].Template.Spec
}

func newWorkload(o metav1.Object, cliKind, apiVersion, kind string) *workload {
	w := &workload{
		TypeMeta: metav1.TypeMeta{APIVersion: apiVersion, Kind: kind},
		ObjectMeta: metav1.ObjectMeta{
			Namespace: o.GetNamespace(), Name: o.GetName(), UID: o.GetUID(), ResourceVersion: o.GetResourceVersion(), CreationTimestamp: o.GetCreationTimestamp(),
		},
		subject: subject{cliKind, o.GetNamespace(), o.GetName()}, cliKind: cliKind,
		privateLogs: hasPrivateLogs(o),
		retryOf:     limited(cmp.Or(o.GetAnnotations()[job.RetryOfAnnotation], o.GetAnnotations()[job.RerunOfAnnotation])),
		targets:     limited(o.GetAnnotations()[TargetsKey]), after: limited(o.GetAnnotations()[AfterKey]),
	}
	if ref := metav1.GetControllerOfNoCopy(o); ref != nil && kind == "Job" && ref.Kind == "CronJob" && ref.APIVersion == apiVersion {
		w.cronJob, w.subject.Kind, w.subject.Name = ref.UID, "cron"+cliKind, ref.Name
	} else if of, _, ok := pipeline.RunOf(o); ok && kind == "Job" {
		w.subject.Kind, w.subject.Name = "cron"+cliKind, of.Name
	}
	return w
}

// limited bounds an annotation value, which is cached and parsed every second.
func limited(value string) string {
	const maxBytes = 2048
	return strings.Clone(value[:min(len(value), maxBytes)])
}

func summarizeJob(j *batchv1.Job) *workload {
	w := newWorkload(j, "job", "batch/v1", "Job")
	w.running = ptr.Deref(j.Status.Ready, 0) > 0
	if j.Status.StartTime != nil && !ptr.Deref(j.Spec.Suspend, false) {
		w.started = j.Status.StartTime.Time
	}
	if c := job.Finished(j); c != nil {
		w.finished, w.failed, w.succeeded = c.LastTransitionTime.Time, c.Type == batchv1.JobFailed, c.Type == batchv1.JobComplete
	}
	if !w.isUnrelated() {
		w.podSelector = metav1.FormatLabelSelector(j.Spec.Selector)
	}
	return w
}

func summarizeVolcanoJob(j *batch.Job) *workload {
	w, state := newWorkload(j, "vcjob", batch.GroupVersion.String(), "Job"), &j.Status.State
	w.podSelector, w.running = batch.JobNameKey+"="+j.Name, j.Status.Running > 0
	switch state.Phase {
	case batch.Completed:
		w.finished, w.succeeded = state.LastTransitionTime.Time, true
	case batch.Failed, batch.Terminated, batch.Aborted:
		// A policy that stops the Job is a failure. A user's Command is not.
		w.finished, w.failed = state.LastTransitionTime.Time, state.Phase == batch.Failed || state.Reason != string(batch.CommandIssuedEvent)
	default:
		w.started = j.CreationTimestamp.Time
	}
	return w
}

func summarizeFlow(f *flow.JobFlow) *workload {
	w := newWorkload(f, "jobflow", flow.GroupVersion.String(), "JobFlow")
	w.started, w.failed, w.succeeded = f.CreationTimestamp.Time, f.Status.State.Phase == flow.Failed, f.Status.State.Phase == flow.Succeed
	if !w.failed && !w.succeeded {
		return w
	}
	stopped := slices.Concat(f.Status.FailedJobs, f.Status.TerminatedJobs)
	// A JobFlow records no finish time. It fails with its first failed Job, and succeeds with its last Job.
	for _, s := range f.Status.JobStatusList {
		end := s.EndTimestamp.Time
		if w.succeeded && end.After(w.finished) || slices.Contains(stopped, s.Name) && (w.finished.IsZero() || end.Before(w.finished)) {
			w.finished = end
		}
	}
	if w.finished.IsZero() {
		w.finished = w.started
	}
	return w
}

func summarizeCronJob(c metav1.Object, cliKind, apiVersion string, template map[string]string) *workload {
	w := newWorkload(c, cliKind, apiVersion, "CronJob")
	if w.targets = strings.Trim(w.targets+","+limited(template[TargetsKey]), ","); w.targets != "" {
		w.needs, _ = pipeline.CronJobAfter(c.GetAnnotations()) // its controller reports an invalid value
		w.cron = &spec.CronJob{
			Name: w.Name, UID: w.UID, Volcano: apiVersion != "batch/v1",
			Annotations: map[string]string{spec.LedgerAnnotation: c.GetAnnotations()[spec.LedgerAnnotation]},
		}
	}
	return w
}

// hasPrivateLogs accepts every spelling of false that admission does, such as "False" and "0".
func hasPrivateLogs(o metav1.Object) bool {
	retain, err := strconv.ParseBool(o.GetAnnotations()[job.RetainFailedLogsAnnotation])
	return err == nil && !retain
}
