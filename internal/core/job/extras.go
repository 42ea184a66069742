// SPDX-License-Identifier: Apache-2.0

package job

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/core/backoff"
	"github.com/drover-dev/drover/internal/core/pipeline"
	"github.com/drover-dev/drover/internal/core/pipeline/start"
	"github.com/drover-dev/drover/internal/core/podstate"
	"github.com/drover-dev/drover/internal/core/run"
)

// Job annotations that enable features beyond Kubernetes.
const (
	// BackoffAnnotation sets the delay before failed pods are replaced, as in "base=2s,factor=2,max=1m". Each key is optional: base is
	// 100ms to 24h, factor 1 to 100, and max from base to 24h. Package backoff has the defaults.
	BackoffAnnotation = "drover.dev/backoff"
	// StartTimeoutAnnotation limits how long a pod may stay Pending, from 1s to 720h. A pod that exceeds it counts as failed.
	StartTimeoutAnnotation = "drover.dev/start-timeout"
	// StartTimeoutFromAnnotation is "created", the default, or "scheduled", which does not count the wait for a node.
	StartTimeoutFromAnnotation = "drover.dev/start-timeout-from"
	// OOMRetryAnnotation raises a container's memory after an OOM kill, as in "factor=2,max=16Gi". factor is optional.
	OOMRetryAnnotation = "drover.dev/oom-retry"
	// AvoidFailedNodesAnnotation set to "true" makes new pods prefer other nodes than the last three on which pods failed.
	AvoidFailedNodesAnnotation = "drover.dev/avoid-failed-nodes"
)

// known lists Drover's annotations for Jobs. Others with its prefix are reported as typos.
var known = append([]string{
	BackoffAnnotation, StartTimeoutAnnotation, run.RetainFailedLogsAnnotation, run.RetryOfAnnotation, run.RerunOfAnnotation,
	run.RespectConcurrencyAnnotation,
	ItemsAnnotation, StartTimeoutFromAnnotation, OOMRetryAnnotation, AvoidFailedNodesAnnotation,
	RetryStateAnnotation, start.StateKey, run.OfAnnotation, run.PrunedAnnotation,
	"drover.dev/notify", "drover.dev/notify-after", // validated by the notifier
	"drover.dev/overrides", // set by the trigger command
}, start.Annotations()...)

// Keys returns the annotations of Jobs.
func Keys() pipeline.Keys { return pipeline.Keys{Owner: "Jobs", Known: known} }

// Extras are the settings in a Job's annotations. The zero value changes nothing.
type Extras struct {
	Backoff      *backoff.Policy // nil: the default
	StartTimeout time.Duration   // 0: none

	StartTimeoutFromBinding bool
	OOMRetry                *OOMRetry // nil: none
	AvoidFailedNodes        bool
}

const (
	minBackoff, maxBackoff           = 100 * time.Millisecond, 24 * time.Hour
	minStartTimeout, maxStartTimeout = time.Second, 720 * time.Hour
	maxFactor                        = 100
)

// On returns o with x applied.
func (x Extras) On(o Options) Options {
	o.StartTimeout, o.StartTimeoutFromBinding = x.StartTimeout, x.StartTimeoutFromBinding
	o.OOMRetry, o.AvoidFailedNodes = x.OOMRetry, x.AvoidFailedNodes
	if x.Backoff != nil {
		o.Backoff = *x.Backoff
	}
	return o
}

// ExtrasOf parses j's annotations. Malformed ones are ignored and described in problems.
func ExtrasOf(j *batchv1.Job) (x Extras, problems []string) {
	read := func(annotation string, parse func(text string) error) {
		text, found := j.Annotations[annotation]
		if !found {
			return
		}
		if err := parse(text); err != nil {
			problems = append(problems, fmt.Sprintf("annotation %s is ignored: %v", annotation, err))
		}
	}
	read(BackoffAnnotation, func(text string) error {
		policy, err := parseBackoff(text)
		if err == nil {
			x.Backoff = &policy
		}
		return err
	})
	read(StartTimeoutAnnotation, func(text string) error {
		d, err := parseDuration("the value", text, minStartTimeout, maxStartTimeout)
		if err == nil {
			x.StartTimeout = d
		}
		return err
	})
	read(StartTimeoutFromAnnotation, func(text string) error {
		switch {
		case text != "created" && text != "scheduled":
			return fmt.Errorf("%q is neither created nor scheduled", text)
		case !metav1.HasAnnotation(j.ObjectMeta, StartTimeoutAnnotation):
			return fmt.Errorf("it needs %s", StartTimeoutAnnotation)
		}
		x.StartTimeoutFromBinding = text == "scheduled"
		return nil
	})
	read(OOMRetryAnnotation, func(text string) error {
		r, err := parseOOMRetry(text)
		if err == nil {
			err = checkOOMRetry(j, r)
		}
		if err == nil {
			x.OOMRetry = &r
		}
		return err
	})
	read(AvoidFailedNodesAnnotation, boolParser(&x.AvoidFailedNodes))
	read(run.RetainFailedLogsAnnotation, boolParser(new(bool))) // only validated; see run.RetainsLogs
	return x, append(problems, Keys().Ignored(j.Annotations)...)
}

func boolParser(on *bool) func(text string) error {
	return func(text string) (err error) {
		if *on, err = strconv.ParseBool(text); err != nil {
			return fmt.Errorf("%q is neither true nor false", text)
		}
		return nil
	}
}

// eachSetting calls set for each entry of a list such as example, until the first error.
func eachSetting(text, example string, set func(name, value string) error) error {
	seen := map[string]bool{}
	for part := range strings.SplitSeq(text, ",") {
		name, value, ok := strings.Cut(strings.TrimSpace(part), "=")
		if !ok {
			return fmt.Errorf("%q is not NAME=VALUE; for example: %s", part, example)
		}
		if name = strings.TrimSpace(name); seen[name] {
			return fmt.Errorf("%s is set twice", name)
		}
		seen[name] = true
		if err := set(name, strings.TrimSpace(value)); err != nil {
			return err
		}
	}
	return nil
}

func parseBackoff(text string) (backoff.Policy, error) {
	p := backoff.Default()
	p.Factor = 2
	hasMax := false
	err := eachSetting(text, "base=2s,factor=2,max=1m", func(name, value string) (err error) {
		switch name {
		case "base":
			p.Base, err = parseDuration(name, value, minBackoff, maxBackoff)
		case "max":
			hasMax = true
			p.Max, err = parseDuration(name, value, minBackoff, maxBackoff)
		case "factor":
			p.Factor, err = strconv.ParseFloat(value, 64)
			if err != nil || !(p.Factor >= 1 && p.Factor <= maxFactor) {
				err = fmt.Errorf("factor %q is not a number from 1 to %d", value, maxFactor)
			}
		default:
			err = fmt.Errorf("%q is not a valid key; use base, factor or max", name)
		}
		return err
	})
	if err != nil {
		return p, err
	}
	if p.Base > p.Max {
		if !hasMax {
			p.Max = p.Base
		} else {
			return p, fmt.Errorf("base %v is more than max %v", p.Base, p.Max)
		}
	}
	return p, nil
}

func parseDuration(name, text string, least, most time.Duration) (time.Duration, error) {
	d, err := time.ParseDuration(text)
	if err != nil {
		return 0, fmt.Errorf("%s %q is not a duration; for example: 90s or 5m", name, text)
	}
	if d < least || d > most {
		return 0, fmt.Errorf("%s %v is not between %v and %v", name, d, least, most)
	}
	return d, nil
}

// deleteLate deletes the pods that have not started in time, so that they count as failed.
func (p *Plan) deleteLate(o Observed) {
	limit := o.Options.StartTimeout
	if limit <= 0 {
		return
	}
	var late []*entry
	for _, e := range o.Pods.active {
		if e.pod.Status.Phase != corev1.PodPending {
			continue
		}
		since := e.pod.CreationTimestamp.Time
		if o.Options.StartTimeoutFromBinding {
			if e.pod.Spec.NodeName == "" {
				continue
			}
			since = bindingTime(e.pod)
		}
		left := podstate.Latest(since).Add(limit).Sub(o.Now)
		if left > 0 {
			p.requeueWithin(left)
			continue
		}
		late = append(late, e)
	}
	if len(late) == 0 {
		return
	}
	p.because("%s did not start within %v", english.Plural(len(late), "pod", ""), limit)
	p.deleteAll(late, deleteEverything)
	for i := range p.Delete {
		p.Delete[i].Late = true
	}
}

// bindingTime returns when a bound pod was scheduled. One whose template names the node is bound from its creation.
func bindingTime(p *corev1.Pod) time.Time {
	for _, c := range p.Status.Conditions {
		if c.Type == corev1.PodScheduled && c.Status == corev1.ConditionTrue && c.LastTransitionTime.After(p.CreationTimestamp.Time) {
			return c.LastTransitionTime.Time
		}
	}
	return p.CreationTimestamp.Time
}

// WhyNotStarted describes what prevents a pod from starting, according to its status.
func WhyNotStarted(p *corev1.Pod) string {
	for _, statuses := range [][]corev1.ContainerStatus{p.Status.InitContainerStatuses, p.Status.ContainerStatuses} {
		for _, s := range statuses {
			if w := s.State.Waiting; w != nil && w.Reason != "" && w.Reason != "PodInitializing" && w.Reason != "ContainerCreating" {
				return fmt.Sprintf("container %s is waiting: %s", s.Name, joined(w.Reason, w.Message))
			}
		}
	}
	for _, c := range p.Status.Conditions {
		if c.Type == corev1.PodScheduled && c.Status != corev1.ConditionTrue {
			return "not scheduled: " + joined(c.Reason, c.Message)
		}
	}
	switch {
	case len(p.Spec.SchedulingGates) > 0:
		return fmt.Sprintf("not scheduled: blocked by scheduling gate %s", p.Spec.SchedulingGates[0].Name)
	case p.Spec.NodeName == "":
		return "not scheduled, and the scheduler reported no reason"
	}
	return "node " + p.Spec.NodeName + " reported no reason"
}

func joined(reason, message string) string {
	if message == "" {
		return reason
	}
	return reason + ": " + message
}
