// SPDX-License-Identifier: Apache-2.0

package pipeline

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/drover-dev/drover/internal/core/run"
)

// The annotations of pipelines.
const (
	// AfterAnnotation lists the upstreams of a Job or a CronJob; see ParseAfter.
	AfterAnnotation = "drover.dev/after"
	// AfterTimeoutAnnotation limits how long a Job waits for an upstream that does not exist.
	AfterTimeoutAnnotation = "drover.dev/after-timeout"
	// GroupAnnotation names the concurrency group of a Job.
	GroupAnnotation = "drover.dev/group"
	// GroupLimitAnnotation is the number of Jobs of that group that may run at once.
	GroupLimitAnnotation = "drover.dev/group-limit"
	// SkipDatesAnnotation lists the dates on which a CronJob does not run.
	SkipDatesAnnotation = "drover.dev/skip-dates"
	// RunEnvAnnotation set to "true" gives every run of a CronJob its scheduled time as environment variables.
	RunEnvAnnotation = "drover.dev/run-env"
)

// MaxUpstreams limits the entries of AfterAnnotation.
const MaxUpstreams = 20

// Ref names a step of a pipeline, in the namespace of the object that refers to it.
type Ref = run.Ref

// Condition is what an upstream must reach.
type Condition string

// The conditions.
const (
	Succeeded Condition = "succeeded" // the default
	Finished  Condition = "finished"  // succeeded or failed
)

// Dependency is one entry of AfterAnnotation.
type Dependency struct {
	Ref
	Condition Condition `json:"condition"`
}

// String returns the entry as a user writes it.
func (d Dependency) String() string {
	if d.Condition == Finished {
		return d.Ref.String() + ":" + string(Finished)
	}
	return d.Ref.String()
}

// JobAfter returns the upstreams in the annotations of a Job or Volcano Job. See ParseAfter for errors.
func JobAfter(annotations map[string]string) ([]Dependency, error) {
	return after(annotations, run.KindJob, run.KindVolcanoJob)
}

// CronJobAfter returns the upstreams in the annotations of a CronJob or Volcano CronJob. See ParseAfter for errors.
func CronJobAfter(annotations map[string]string) ([]Dependency, error) {
	return after(annotations, run.KindCronJob, run.KindVolcanoCronJob)
}

func after(annotations map[string]string, kinds ...string) ([]Dependency, error) {
	text, set := annotations[AfterAnnotation]
	if !set {
		return nil, nil
	}
	upstreams, err := ParseAfter(text, kinds...)
	if err != nil {
		return nil, fmt.Errorf("annotation %s: %w", AfterAnnotation, err)
	}
	return upstreams, nil
}

// ParseAfter parses entries of the form KIND/NAME[:succeeded|:finished], separated by commas or line breaks. kinds lists the
// allowed kinds, at least one. An error names the fix, and the caller must then hold the run. An empty list is an error, because
// it is usually a template variable without a value.
func ParseAfter(text string, kinds ...string) ([]Dependency, error) {
	var upstreams []Dependency
	for _, entry := range splitList(text) {
		d, err := parseDependency(entry, kinds)
		switch {
		case err != nil:
			return nil, fmt.Errorf("%.100q %w", entry, err)
		case slices.ContainsFunc(upstreams, func(other Dependency) bool { return other.Ref == d.Ref }):
			return nil, fmt.Errorf("%s is listed twice: remove one entry", d.Ref)
		case len(upstreams) == MaxUpstreams:
			return nil, fmt.Errorf("it lists more than %d upstreams: combine some in an intermediate step", MaxUpstreams)
		}
		upstreams = append(upstreams, d)
	}
	if len(upstreams) == 0 {
		return nil, fmt.Errorf("it is empty: list upstreams such as %s/NAME, or remove it", kinds[0])
	}
	return upstreams, nil
}

// splitList returns the non-empty entries of a list, without surrounding space.
func splitList(text string) (entries []string) {
	for entry := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' || r == '\n' }) {
		if entry = strings.TrimSpace(entry); entry != "" {
			entries = append(entries, entry)
		}
	}
	return entries
}

// parseDependency returns errors that continue a sentence about the entry.
func parseDependency(entry string, kinds []string) (Dependency, error) {
	target, condition, hasCondition := strings.Cut(entry, ":")
	kind, name, hasKind := strings.Cut(strings.TrimSpace(target), "/")
	d := Dependency{Ref: Ref{Kind: strings.ToLower(kind), Name: name}, Condition: Succeeded}
	if hasCondition {
		d.Condition = Condition(strings.ToLower(strings.TrimSpace(condition)))
	}
	forms := strings.Join(kinds, "/NAME or ") + "/NAME"
	switch {
	case !hasKind:
		return d, fmt.Errorf("has no kind: use %s", forms)
	case strings.ContainsAny(name, " \t;"):
		return d, errors.New("is not one upstream: separate entries with commas")
	case strings.Contains(name, "/"):
		return d, fmt.Errorf("names a namespace, but upstreams must be in the same one: use %s", forms)
	case !slices.Contains(kinds, d.Kind):
		return d, fmt.Errorf("has a kind that cannot be an upstream here: use %s", forms)
	case len(name) > validation.DNS1123LabelMaxLength || len(validation.IsDNS1123Subdomain(name)) > 0:
		return d, errors.New("has an invalid name: use at most 63 lower-case letters, digits, '-' and '.'")
	case d.Condition != Succeeded && d.Condition != Finished:
		return d, fmt.Errorf("has an unknown condition: use %s or %s", Succeeded, Finished)
	}
	return d, nil
}

// Cycle returns a shortest path of upstreams from start back to it, with start at both ends, or nil if there is none. It calls
// upstreams once for each workload that start depends on.
func Cycle(start Ref, upstreams func(Ref) []Dependency) []Ref {
	reachedFrom := map[Ref]Ref{}
	for queue := []Ref{start}; len(queue) > 0; queue = queue[1:] {
		for _, d := range upstreams(queue[0]) {
			if d.Ref == start {
				path := []Ref{start}
				for at := queue[0]; at != start; at = reachedFrom[at] {
					path = append(path, at)
				}
				slices.Reverse(path[1:])
				return append(path, start)
			}
			if _, seen := reachedFrom[d.Ref]; !seen {
				reachedFrom[d.Ref], queue = queue[0], append(queue, d.Ref)
			}
		}
	}
	return nil
}

// FormatPath returns "cronjob/a -> cronjob/b -> cronjob/a".
func FormatPath(path []Ref) string {
	names := make([]string, len(path))
	for i, ref := range path {
		names[i] = ref.String()
	}
	return strings.Join(names, " -> ")
}
