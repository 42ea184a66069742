// SPDX-License-Identifier: Apache-2.0

package notify

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	"sigs.k8s.io/yaml"
)

// FileName is the name of the targets file in a standalone cluster's data directory.
const FileName = "notify.yaml"

// Event is a reason to notify.
type Event string

// The events.
const (
	Failed      Event = "failed"
	Missed      Event = "missed"
	LongRunning Event = "long-running"
	Recovered   Event = "recovered"
)

var allEvents = []Event{Failed, Missed, LongRunning, Recovered}

const (
	defaultRepeatInterval = 15 * time.Minute
	maxRepeatInterval     = 24 * time.Hour
	maxLogLines           = 100
)

// Target is a destination for notifications.
type Target struct {
	// URL is an http or https webhook, or a shoutrrr service URL. It may hold credentials and is never logged.
	URL string `json:"url"`
	// Events and Namespaces restrict what the target receives. Empty means all.
	Events     []Event  `json:"events"`
	Namespaces []string `json:"namespaces"`
	// LogLines is how many lines of a failed container's log are included.
	LogLines int `json:"logLines"`
	// RepeatInterval is the shortest time between two messages about the same event of one workload. The default is 15 minutes.
	RepeatInterval *metav1.Duration `json:"repeatInterval"`
}

// Targets are the targets by name.
type Targets map[string]Target

// Names returns the sorted names.
func (t Targets) Names() []string { return slices.Sorted(maps.Keys(t)) }

// LoadTargets reads and validates a targets file. A missing file is reported as fs.ErrNotExist.
func LoadTargets(path string) (Targets, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("reading notification targets: %w", err)
	}
	return parseTargets(path, text)
}

func parseTargets(path string, text []byte) (Targets, error) {
	var file struct {
		Targets Targets `json:"targets"`
	}
	if err := yaml.UnmarshalStrict(text, &file); err != nil {
		return nil, fmt.Errorf("%s: %s; the format is targets: {NAME: {url: URL}}", path, describeYAMLError(err))
	}
	var errs []error
	for _, name := range file.Targets.Names() {
		if len(validation.IsDNS1123Subdomain(name)) > 0 {
			errs = append(errs, fmt.Errorf("%s: targets: name %q must consist of lowercase letters, digits, '-' and '.'", path, name))
		}
		for _, problem := range file.Targets[name].problems() {
			errs = append(errs, fmt.Errorf("%s: targets.%s.%s", path, name, problem))
		}
	}
	return file.Targets, errors.Join(errs...)
}

// describeYAMLError hides URLs, and the fact that the file is decoded through JSON into Go types.
func describeYAMLError(err error) string {
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		expected := map[reflect.Kind]string{reflect.Int: "a whole number without quotes", reflect.Slice: "a list such as [a, b]", reflect.String: "a string"}
		want := cmp.Or(expected[wrong.Type.Kind()], "a mapping")
		if strings.HasSuffix(wrong.Field, "repeatInterval") {
			want = "a duration such as 0s or 15m"
		}
		return cmp.Or(wrong.Field, "the file") + " must be " + want
	}
	for errors.Unwrap(err) != nil {
		err = errors.Unwrap(err)
	}
	text := strings.TrimPrefix(anyURL.ReplaceAllString(err.Error(), "<url>"), "json: ")
	if strings.Contains(text, "cannot start any token") {
		text += " (indent with spaces, not tabs, and quote values that start with a symbol)"
	}
	return text
}

func (t Target) problems() (problems []string) {
	if err := t.checkURL(); err != nil {
		problems = append(problems, "url: "+err.Error())
	}
	for _, event := range t.Events {
		if !slices.Contains(allEvents, event) {
			problems = append(problems, fmt.Sprintf("events: %q is not one of %q", event, allEvents))
		}
	}
	if t.LogLines < 0 || t.LogLines > maxLogLines {
		problems = append(problems, fmt.Sprintf("logLines: must be between 0 and %d", maxLogLines))
	}
	if d := t.repeatInterval(); d < 0 || d > maxRepeatInterval {
		problems = append(problems, "repeatInterval: must be between 0s and 24h")
	}
	return problems
}

func (t Target) repeatInterval() time.Duration {
	if t.RepeatInterval == nil {
		return defaultRepeatInterval
	}
	return t.RepeatInterval.Duration
}

// allows reports whether the target exists and workloads in namespace may use it.
func (t Target) allows(namespace string) bool {
	return t.URL != "" && (len(t.Namespaces) == 0 || slices.Contains(t.Namespaces, namespace))
}

func (t Target) wants(event Event) bool {
	return len(t.Events) == 0 || slices.Contains(t.Events, event)
}
