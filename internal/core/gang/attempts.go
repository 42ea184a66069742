// SPDX-License-Identifier: Apache-2.0

package gang

import (
	"encoding/json"
	"hash/fnv"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
)

// AttemptsKey is the PodGroup annotation that records what admission has tried for a gang, for the next leader. Editing it lifts no
// limit: at most the gang goes first once after a restart, as it does if its phase is edited.
const AttemptsKey = "drover.dev/attempts"

// maxMessageLength limits the scheduler's message in AttemptsKey.
const maxMessageLength = 1024

// attempts is the value of AttemptsKey. Decisions share its slices and maps, which are therefore replaced and never modified.
type attempts struct {
	// Withdrawal is the last withdrawal of the minimum, until that is bound. SurplusWithdrawal is that of surplus pods.
	Withdrawal        withdrawal `json:"withdrawal,omitzero"`
	SurplusWithdrawal withdrawal `json:"surplusWithdrawal,omitzero"`
	// Held is true from the time that nodes are held or freed for the gang until it is bound or withdrawn.
	Held bool `json:"held,omitempty"`
	// Preempting is true while the gang waits for the room that it preempts.
	Preempting bool `json:"preempting,omitempty"`
	// Victims is sorted, and lists the victimID of each gang that it has preempted and of one of the pods that it chose there.
	Victims []string `json:"victims,omitempty"`
	// Ungated lists withdrawn pods from which the scheduling gates of their template had been removed.
	Ungated Grant `json:"ungated,omitempty"`
}

// withdrawal records that pods were taken back because they were not scheduled.
type withdrawal struct {
	Count   int       `json:"count"` // in a row
	RetryAt time.Time `json:"retryAt"`
	// PendingSince is the creation time of the first pod that was withdrawn.
	PendingSince time.Time `json:"pendingSince,omitzero"`
	Message      string    `json:"message,omitempty"` // of the scheduler
}

func (a *attempts) isZero() bool {
	return a.Withdrawal.Count+a.SurplusWithdrawal.Count+len(a.Victims)+len(a.Ungated) == 0 && !a.Held && !a.Preempting
}

// text returns a as a value of AttemptsKey, or "" if there is nothing to record.
func (a *attempts) text() string {
	if a.isZero() {
		return ""
	}
	text, _ := json.Marshal(a) // fails only for years that readAttempts does not accept
	return string(text)
}

// readAttempts returns the value of AttemptsKey. An invalid value counts as none.
func readAttempts(g *scheduling.PodGroup) attempts {
	var a attempts
	if text := g.Annotations[AttemptsKey]; text == "" || json.Unmarshal([]byte(text), &a) != nil {
		return attempts{}
	}
	for _, w := range [...]*withdrawal{&a.Withdrawal, &a.SurplusWithdrawal} {
		if w.Count <= 0 {
			*w = withdrawal{}
		}
		w.Count, w.Message = min(w.Count, maxWithdrawals), shorten(w.Message)
	}
	slices.Sort(a.Victims)
	maps.DeleteFunc(a.Ungated, func(_ string, spans []Span) bool { return !areDisjoint(spans) })
	return a
}

// areDisjoint reports whether spans are ascending ranges of pod indexes.
func areDisjoint(spans []Span) bool {
	var end int32
	for _, s := range spans {
		if s.First < end || s.Count <= 0 || s.First+s.Count < 0 {
			return false
		}
		end = s.First + s.Count
	}
	return len(spans) > 0
}

func shorten(message string) string {
	return strings.ToValidUTF8(message[:min(len(message), maxMessageLength)], "")
}

// victimID stands for the key of a PodGroup or the UID of a pod, which the preemptor's tenant may not be allowed to know. A Job
// keeps its key when it restarts.
func victimID(key string) string {
	h := fnv.New64a()
	_, _ = h.Write([]byte(key)) // never fails
	return strconv.FormatUint(h.Sum64(), 36)
}

// HasEvicted reports whether the gang has preempted the PodGroup with that key.
func (a *attempts) HasEvicted(key string) bool {
	if len(a.Victims) == 0 {
		return false
	}
	_, found := slices.BinarySearch(a.Victims, victimID(key))
	return found
}

// HasEvicted reports whether the PodGroup of a preemptor records the PodGroup with that key as a victim.
func HasEvicted(preemptor *scheduling.PodGroup, key string) bool {
	a := readAttempts(preemptor)
	return a.HasEvicted(key)
}

// PendingSince returns since when p has been waiting to start, including the time of the withdrawn pods that it replaces. Otherwise
// each withdrawal would restart the timeout of a PodPending policy, which would never expire. g may be nil.
func PendingSince(g *scheduling.PodGroup, p *corev1.Pod) time.Time {
	if g != nil && p.Spec.NodeName == "" {
		if since := readAttempts(g).Withdrawal.PendingSince; !since.IsZero() && since.Before(p.CreationTimestamp.Time) {
			return since
		}
	}
	return p.CreationTimestamp.Time
}
