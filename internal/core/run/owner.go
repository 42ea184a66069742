// SPDX-License-Identifier: Apache-2.0

package run

import (
	"strings"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/flow"
)

// The kinds of workloads. They are the type names of the command line, and are stored in the archive and in annotations.
const (
	KindJob            = "job"
	KindVolcanoJob     = "vcjob"
	KindCronJob        = "cronjob"
	KindVolcanoCronJob = "cronvcjob"
	KindJobFlow        = "jobflow"
)

// Ref names a workload in the namespace of the object that refers to it.
type Ref struct {
	Kind string `json:"kind"`
	Name string `json:"name"`
}

// String returns "kind/name".
func (r Ref) String() string { return r.Kind + "/" + r.Name }

// IsJob reports whether r names a Job or a Volcano Job.
func (r Ref) IsJob() bool { return r.Kind == KindJob || r.Kind == KindVolcanoJob }

// IsCronJob reports whether r names a CronJob or a Volcano CronJob.
func (r Ref) IsCronJob() bool { return r.Kind == KindCronJob || r.Kind == KindVolcanoCronJob }

// Owner is the controller of an object. It is zero for an object without one. Kind is "" for a controller that is not a workload, such
// as a ReplicaSet or a JobSet.
type Owner struct {
	Ref

	UID types.UID
}

// OwnerOf returns the controller of o. A pruned Job still belongs to its CronJob.
func OwnerOf(o metav1.Object) Owner {
	ref := metav1.GetControllerOfNoCopy(o)
	if ref == nil {
		ref = prunedFrom(o)
	}
	if ref == nil {
		return Owner{}
	}
	return Owner{Ref: Ref{Kind: KindOfReference(ref), Name: ref.Name}, UID: ref.UID}
}

// IsPruned reports whether Drover has taken a Job from the built-in CronJob controller in order to delete it. Its CronJob is then
// still its owner, but no longer its controller. The annotation has the UID, so that it does not apply to a copy of the Job.
func IsPruned(job metav1.Object) bool {
	return metav1.GetControllerOfNoCopy(job) == nil && prunedFrom(job) != nil
}

func prunedFrom(job metav1.Object) *metav1.OwnerReference {
	if uid := job.GetAnnotations()[PrunedAnnotation]; uid == "" || uid != string(job.GetUID()) {
		return nil
	}
	refs := job.GetOwnerReferences()
	for i := range refs {
		if KindOfReference(&refs[i]) == KindCronJob {
			return &refs[i]
		}
	}
	return nil
}

// Exists reports whether the object has a controller of any kind.
func (o Owner) Exists() bool { return o != Owner{} }

// KindOfReference returns the kind of workload that ref refers to, or "". ref may be nil.
//
// The API group decides, because Kubernetes, Volcano and other projects all have a kind Job. The version does not: an owner reference
// keeps the version that it was written with, such as batch/v1beta1, and still refers to the same CronJob.
func KindOfReference(ref *metav1.OwnerReference) string {
	if ref == nil {
		return ""
	}
	switch group, _, _ := strings.Cut(ref.APIVersion, "/"); {
	case group == batchv1.GroupName && ref.Kind == "Job":
		return KindJob
	case group == batchv1.GroupName && ref.Kind == "CronJob":
		return KindCronJob
	case group == batch.GroupVersion.Group && ref.Kind == "Job":
		return KindVolcanoJob
	case group == batch.GroupVersion.Group && ref.Kind == "CronJob":
		return KindVolcanoCronJob
	case group == flow.GroupVersion.Group && ref.Kind == "JobFlow":
		return KindJobFlow
	}
	return ""
}

// KindOf returns the kind of a typed object, or "" if it is not a workload.
func KindOf(o any) string {
	switch o.(type) {
	case *batchv1.Job:
		return KindJob
	case *batchv1.CronJob:
		return KindCronJob
	case *batch.Job:
		return KindVolcanoJob
	case *batch.CronJob:
		return KindVolcanoCronJob
	case *flow.JobFlow:
		return KindJobFlow
	}
	return ""
}
