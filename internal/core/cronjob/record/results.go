// SPDX-License-Identifier: Apache-2.0

package record

import (
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/pipeline"
)

// Results holds the scheduled times for which a Job has finished, whether it was a regular run, a backfill, a trigger or a retry.
// It outlives the Jobs and the ledger's entries. A success outranks a failure for the same time.
type Results struct {
	// Kept is set once the CronJob is part of a pipeline or was triggered for a time. It is never cleared, so pruning waits for the
	// results even before a restarted controller has seen the dependents.
	Kept              bool
	Succeeded, Failed TimeSet
}

// maxResultStrides limits each set to about 2 KiB, which holds years of a regular schedule.
const maxResultStrides = 256

// Add records a result.
func (r *Results) Add(due time.Time, result spec.Result) {
	switch result {
	case spec.Complete:
		r.Succeeded = r.Succeeded.withAtMost(due, maxResultStrides)
	case spec.Failed:
		r.Failed = r.Failed.withAtMost(due, maxResultStrides)
	default: // no result
	}
}

// Lacks reports whether Add would store something new. That is not the opposite of Has: a full set takes no time older than its first,
// and a Job that waited for it would stay forever.
func (r *Results) Lacks(due time.Time, result spec.Result) bool {
	next := *r
	next.Add(due, result)
	return next.Has(due, result) && !r.Has(due, result)
}

// Has reports whether a time has that result, or has succeeded.
func (r *Results) Has(due time.Time, result spec.Result) bool {
	return r.Succeeded.Has(due) || result == spec.Failed && r.Failed.Has(due)
}

// merge adds the newest results of another version of the same ledger.
func (r *Results) merge(other Results) {
	const enough = 1000
	r.Kept = r.Kept || other.Kept
	for _, due := range other.Succeeded.Newest(enough) {
		r.Add(due, spec.Complete)
	}
	for _, due := range other.Failed.Newest(enough) {
		r.Add(due, spec.Failed)
	}
}

// ResultStored reports whether a finished Job or Volcano Job of cronJob can be deleted without losing a result that a pipeline needs.
func ResultStored(cronJob, job metav1.Object) bool {
	_, due, isRun := pipeline.RunOf(job)
	l, err := DecodeLedger(cronJob.GetAnnotations()[spec.LedgerAnnotation], cronJob.GetUID())
	if !isRun || err != nil || !l.Results.Kept {
		return true
	}
	switch j := job.(type) {
	case *batchv1.Job:
		return !l.Results.Lacks(due, spec.ChildFromBatch(j).Result)
	case *batch.Job:
		return !l.Results.Lacks(due, spec.ChildFromVolcano(j).Result)
	}
	return true
}
