// SPDX-License-Identifier: Apache-2.0

package spec

import (
	"slices"
	"strconv"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/core/run"
)

// MinBackfillTTL keeps a Job, the only proof of its start and result, until the progress is stored.
const MinBackfillTTL = time.Minute

// Start is a Job to create.
type Start struct {
	Name string
	// Due is the scheduled time, in the zone of the Job's annotation. It is zero for a manual start.
	Due time.Time
	// RespectConcurrency marks a Job started manually as one that concurrency policies count.
	RespectConcurrency bool
	// Backfill is the ID of the backfill that the Job belongs to, or 0.
	Backfill int
	// Date is given to the containers, unless it is nil. It makes a manual start a run of that scheduled time.
	Date *RunDate
	// Hold gives a batch/v1 Job RecordFinalizer.
	Hold bool
	// Override is set only for a manual start.
	Override *Override
}

// The environment variables of a run that knows its date. Times are in RFC 3339 format, in the time zone of the schedule.
const (
	ScheduledTimeEnv         = "DROVER_SCHEDULED_TIME"
	ScheduledDateEnv         = "DROVER_SCHEDULED_DATE"
	PreviousScheduledTimeEnv = "DROVER_PREVIOUS_SCHEDULED_TIME"
)

// RunDate holds the times that a Job's containers get, in the time zone of the schedule.
type RunDate struct {
	Scheduled time.Time
	Previous  time.Time // zero if the schedule has no earlier time
	// Early is set for a trigger ahead of its time. Its Job gets the variables, but does not count as the run of that time.
	Early bool
}

// Override is what a trigger changes in the Job template.
type Override struct {
	// Env is set in every container.
	Env []corev1.EnvVar
	// Command replaces the command and the arguments of Container, or of each pod's first container if that is "".
	Command   []string
	Container string
}

// changesPods reports whether the Job's pods differ from the template.
func (s *Start) changesPods() bool { return s.Backfill > 0 || s.Date != nil || s.Override != nil }

// applyTo changes a copy of a pod template. The date comes first, so that other variables can refer to it, and replaces defaults in
// the template.
func (s *Start) applyTo(pod *corev1.PodSpec) {
	date := s.dateEnv()
	for _, containers := range [][]corev1.Container{pod.InitContainers, pod.Containers} {
		for i := range containers {
			c := &containers[i]
			c.Env = slices.Concat(date, slices.DeleteFunc(c.Env, func(v corev1.EnvVar) bool { return slices.ContainsFunc(date, named(v.Name)) }))
			if s.Override != nil {
				c.Env = overrideEnv(c.Env, s.Override.Env)
			}
		}
	}
	if s.Override == nil || len(s.Override.Command) == 0 {
		return
	}
	for i := range pod.Containers {
		if c := &pod.Containers[i]; c.Name == s.Override.Container || i == 0 && s.Override.Container == "" {
			c.Command, c.Args = s.Override.Command, nil
		}
	}
}

func (s *Start) dateEnv() []corev1.EnvVar {
	if s.Date == nil {
		return nil
	}
	env := []corev1.EnvVar{
		{Name: ScheduledTimeEnv, Value: s.Date.Scheduled.Format(time.RFC3339)},
		{Name: ScheduledDateEnv, Value: s.Date.Scheduled.Format(time.DateOnly)},
	}
	if !s.Date.Previous.IsZero() {
		env = append(env, corev1.EnvVar{Name: PreviousScheduledTimeEnv, Value: s.Date.Previous.Format(time.RFC3339)})
	}
	return env
}

// overrideEnv keeps the position of a variable that exists, because later ones may refer to it.
func overrideEnv(env, overrides []corev1.EnvVar) []corev1.EnvVar {
	for _, v := range overrides {
		if !slices.ContainsFunc(env, named(v.Name)) {
			env = append(env, v)
		}
		for i := range env {
			if env[i].Name == v.Name {
				env[i] = v
			}
		}
	}
	return env
}

func named(name string) func(corev1.EnvVar) bool {
	return func(v corev1.EnvVar) bool { return v.Name == name }
}

func markBackfill(job *metav1.ObjectMeta, ttlSeconds *int32, s Start) {
	if s.Backfill == 0 {
		return
	}
	metav1.SetMetaDataLabel(job, BackfillAnnotation, strconv.Itoa(s.Backfill))
	metav1.SetMetaDataAnnotation(job, run.InstantiateAnnotation, "manual")
	if ttlSeconds != nil {
		*ttlSeconds = max(*ttlSeconds, int32(MinBackfillTTL/time.Second))
	}
}
