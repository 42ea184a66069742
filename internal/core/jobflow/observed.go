// SPDX-License-Identifier: Apache-2.0

package jobflow

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/flow"
)

// Observed is the input of one decision. Decide does not modify it.
type Observed struct {
	Flow *flow.JobFlow
	// Templates are the JobTemplates of the flow's namespace, by name. Unused ones may be missing.
	Templates map[string]*flow.JobTemplate
	// Jobs are the Jobs with the names of the flow's steps, whatever their owner.
	Jobs map[string]*batch.Job
	// Gone are deleted Jobs of the flow, by name, whose last state may not be in the stored status yet.
	Gone map[string]*batch.Job
	// Pods are the pods of the ProbedJobs, by Job name.
	Pods map[string][]*corev1.Pod
	// ProbeResults are the results of the probes that the previous plan requested.
	ProbeResults map[PodProbe]bool
	Now          time.Time
}

// Plan is the next step for a JobFlow. If it has probes, the controller runs them and decides again. Otherwise it creates Jobs, writes
// the status and deletes Jobs, in this order.
type Plan struct {
	Probes []PodProbe
	Create []*batch.Job
	Status *flow.JobFlowStatus // nil if the stored status is current
	Delete []JobKey
	Events []Event       // repeated in every plan while they apply
	After  time.Duration // longest time until the next sync; 0 means at the next event
	// Entries are the flow's steps in spec order, without duplicates.
	Entries []Entry
	Because []string // one line per choice
}

// Entry is one step of a flow.
type Entry struct {
	Name  string   // of the step and its JobTemplate
	Job   string   // name of its Job
	After []string // the steps that it depends on
	// Phase is the phase of its Job, or "" if that does not exist or has no status.
	Phase      batch.JobPhase
	HasJob     bool   // its Job exists, or finished and was deleted
	WaitReason string // why its Job has not been created
}

// JobKey identifies a Job.
type JobKey struct {
	Name string
	UID  types.UID
}

// PodProbe is an HTTP or TCP probe of one pod.
type PodProbe struct {
	Pod     string
	UID     types.UID
	Address string // of the pod
	Port    int
	// HTTP sends a GET for Path and accepts status 200 to 399. Otherwise a TCP connection is enough.
	HTTP                    bool
	Path                    string
	HeaderName, HeaderValue string // "": none
}

// Event is a Kubernetes event on the JobFlow.
type Event struct {
	Type    string // corev1.EventTypeNormal or corev1.EventTypeWarning
	Reason  string
	Message string
}

// Reasons of events. The first is Volcano's.
const (
	ReasonCreated          = "Created"
	ReasonFailedCreate     = "FailedCreate"
	ReasonInvalidFlow      = "InvalidFlow"
	ReasonInvalidPatch     = "InvalidPatch"
	ReasonTemplateNotFound = "TemplateNotFound"
	ReasonNameTaken        = "NameTaken"
	ReasonProbeNotPossible = "ProbeNotPossible"
)

// Created returns the event for a created Job.
func Created(job string) Event {
	return Event{corev1.EventTypeNormal, ReasonCreated, "create a job named " + job + "!"}
}

// FailedCreate returns the event for a rejected Job.
func FailedCreate(job string, err error) Event {
	return Event{corev1.EventTypeWarning, ReasonFailedCreate, "job " + job + " could not be created: " + err.Error()}
}

// JobName returns the name of the Job of an entry.
func JobName(flow, entry string) string { return flow + "-" + entry }

// ControllerRef returns the reference by which a flow controls its Jobs.
func ControllerRef(f *flow.JobFlow) metav1.OwnerReference {
	return *metav1.NewControllerRef(f, flow.GroupVersion.WithKind("JobFlow"))
}

// isFailed reports whether p is a final, unsuccessful phase.
func isFailed(p batch.JobPhase) bool { return p == batch.Failed || p == batch.Terminated }

// isFinal reports whether p is a final phase.
func isFinal(p batch.JobPhase) bool { return p == batch.Completed || isFailed(p) }
