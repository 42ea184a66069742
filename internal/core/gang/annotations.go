// SPDX-License-Identifier: Apache-2.0

package gang

import (
	"encoding/json"
	"fmt"
	"math"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
)

// Annotations of PodGroups.
const (
	// WantedKey holds the usage of all pods of a Volcano Job that has more than its minimum.
	WantedKey = "drover.dev/wanted"
	// GrantedKey holds the share of an admitted PodGroup. It is a record for users and for the next leader: editing it grants nothing.
	GrantedKey = "drover.dev/granted"
	// WaitingTimeKey, on a Volcano Job or PodGroup, is the duration after which a gang that still waits comes first.
	WaitingTimeKey = "volcano.sh/sla-waiting-time"
)

// DeleteDecision deletes the annotations of a PodGroup that only record a Decision.
func DeleteDecision(annotations map[string]string) {
	for _, key := range [...]string{GrantedKey, PreemptedByKey, AttemptsKey, PositionKey} {
		delete(annotations, key)
	}
}

// MinWaitingTimeKey is the Queue annotation that raises every shorter WaitingTimeKey in the queue and its descendants.
const MinWaitingTimeKey = "drover.dev/min-waiting-time"

// Never is the waiting time of a gang that does not become overdue.
const Never time.Duration = math.MaxInt64

// MinWaitingTime returns the value of MinWaitingTimeKey, or 0 if it is not set. An invalid value is Never.
func MinWaitingTime(annotations map[string]string) (time.Duration, error) {
	text, set := annotations[MinWaitingTimeKey]
	switch d, err := time.ParseDuration(text); {
	case !set:
		return 0, nil
	case text == "never":
		return Never, nil
	case err == nil && d >= 0:
		return d, nil
	}
	return Never, fmt.Errorf(`annotation %s must be a duration such as "30m", or "never", not %q`, MinWaitingTimeKey, text)
}

// WaitingTime returns the value of WaitingTimeKey, or 0 if it is not set. Volcano documents the key without its prefix, so that
// spelling is accepted too.
func WaitingTime(annotations map[string]string) (time.Duration, error) {
	for _, key := range [...]string{WaitingTimeKey, "sla-waiting-time"} {
		if text, set := annotations[key]; set {
			d, err := time.ParseDuration(text)
			if err != nil || d <= 0 {
				return 0, fmt.Errorf(`annotation %s is ignored: %q must be a positive duration such as "90s" or "1h30m"`, key, text)
			}
			return d, nil
		}
	}
	return 0, nil
}

// Share is a number of pods and their total usage.
type Share struct {
	Pods    int32
	Amounts Amounts
}

// Wish is the value of WantedKey.
type Wish struct {
	All Share
	// More lists the pods beyond the minimum in creation order, with the usage of one pod.
	More []Share
}

// share is the JSON form of a Share or a Wish.
type share struct {
	Pods      int32               `json:"pods"`
	Resources corev1.ResourceList `json:"resources,omitempty"`
	More      []share             `json:"more,omitempty"`
}

func (s Share) stored() share { return share{Pods: s.Pods, Resources: s.Amounts.List()} }

func (s share) text() string {
	text, err := json.Marshal(s)
	if err != nil {
		return "" // quantities always have an encoding
	}
	return string(text)
}

func (s share) read() Share { return Share{s.Pods, AmountsOf(s.Resources)} }

// Text returns s as a value of GrantedKey.
func (s Share) Text() string { return s.stored().text() }

// Text returns w as a value of WantedKey.
func (w Wish) Text() string {
	s := w.All.stored()
	for _, more := range w.More {
		s.More = append(s.More, more.stored())
	}
	return s.text()
}

func readShare(text string) (s share, ok bool) {
	return s, text != "" && json.Unmarshal([]byte(text), &s) == nil
}

// WishOf returns the value of WantedKey, and false if it is missing or invalid.
func WishOf(g *scheduling.PodGroup) (Wish, bool) {
	s, ok := readShare(g.Annotations[WantedKey])
	w := Wish{All: s.read()}
	for _, more := range s.More {
		w.More = append(w.More, more.read())
	}
	return w, ok
}

// Granted returns the value of GrantedKey, and false if it is missing or invalid.
func Granted(g *scheduling.PodGroup) (Share, bool) {
	s, ok := readShare(g.Annotations[GrantedKey])
	return s.read(), ok
}
