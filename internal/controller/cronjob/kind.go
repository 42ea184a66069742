// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/drover-dev/drover/internal/core/cronjob"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/run"
)

// apiObject is a pointer to an API object.
type apiObject interface {
	comparable
	metav1.Object
	runtime.Object
}

// cronKind adapts the controller to CronJobs of type C and Jobs of type J.
type cronKind[C, J apiObject] struct {
	jobs    schema.GroupResource
	name    string // the CronJobs' kind in package run; also in metrics
	volcano bool
	options cronjob.Options
	facts   func(C) *spec.CronJob
	child   func(J) spec.Child
	jobFor  func(C, spec.Start) J
	// withStatus returns a shallow copy of the CronJob with this status and these annotations.
	withStatus func(C, spec.Status, map[string]string) C
	// observeSkew records how late a Job was created.
	observeSkew func(time.Duration)
}

func batchCronKind() cronKind[*batchv1.CronJob, *batchv1.Job] {
	return cronKind[*batchv1.CronJob, *batchv1.Job]{
		jobs: batchv1.Resource("jobs"),
		name: run.KindCronJob, options: cronjob.DefaultOptions(),
		facts: spec.FromBatch, child: spec.ChildFromBatch, jobFor: spec.JobFor,
		withStatus: func(c *batchv1.CronJob, s spec.Status, annotations map[string]string) *batchv1.CronJob {
			next := &batchv1.CronJob{ObjectMeta: c.ObjectMeta, Spec: c.Spec, Status: s.ToBatch()}
			next.Annotations = annotations
			return next
		},
		observeSkew: func(d time.Duration) { cronSkew.Observe(d.Seconds()) },
	}
}
