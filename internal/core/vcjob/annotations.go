// SPDX-License-Identifier: Apache-2.0

package vcjob

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/core/gang"
	"github.com/drover-dev/drover/internal/core/pipeline"
	"github.com/drover-dev/drover/internal/core/pipeline/start"
	"github.com/drover-dev/drover/internal/core/run"
)

// Annotations with which a Job opts in to behaviour that Volcano does not have. Their values are "true" and "false".
const (
	// TTLWhenAbortedKey applies ttlSecondsAfterFinished to the phase Aborted too.
	TTLWhenAbortedKey = "drover.dev/ttl-when-aborted"
	// RespectMinimumKey replaces a lost pod, instead of restarting or stopping the Job, while enough other pods are healthy.
	RespectMinimumKey = "drover.dev/respect-minimum"
)

func optInKeys() []string { return []string{RespectMinimumKey, TTLWhenAbortedKey} }

// InheritedKeys returns the annotations that a Job takes from its JobTemplate.
func InheritedKeys() []string {
	return slices.Concat(optInKeys(), []string{run.RetainFailedLogsAnnotation, DeadlineKey}, start.Annotations())
}

// Keys returns the annotations of Volcano Jobs.
func Keys() pipeline.Keys {
	return pipeline.Keys{Owner: "Volcano Jobs", Known: append(InheritedKeys(), run.OfAnnotation,
		"drover.dev/retry-of", "drover.dev/rerun-of", "drover.dev/respect-concurrency", // set by commands
		"drover.dev/notify", "drover.dev/notify-after", // validated by the notifier
		"drover.dev/overrides", // set by the trigger command
	)}
}

func optedIn(j *batch.Job, key string) bool { return j.Annotations[key] == "true" }

// warnOfInvalidAnnotations emits an event for each unknown annotation and each invalid opt-in value.
func (t *decision) warnOfInvalidAnnotations() {
	for _, key := range optInKeys() {
		if value, set := t.job.Annotations[key]; set && value != "true" && value != "false" {
			t.event(corev1.EventTypeWarning, ReasonInvalidAnnotation, `annotation %s is ignored: %q must be "true" or "false"`, key, value)
		}
	}
	if _, err := gang.WaitingTime(t.job.Annotations); err != nil && t.o.Options.Own {
		t.event(corev1.EventTypeWarning, ReasonInvalidAnnotation, "%v", err)
	}
	if _, err := deadlineOf(t.job); err != nil {
		t.event(corev1.EventTypeWarning, ReasonInvalidAnnotation, "%v", err)
	}
	for _, problem := range Keys().Ignored(t.job.Annotations) {
		t.event(corev1.EventTypeWarning, ReasonInvalidAnnotation, "%s", problem)
	}
}
