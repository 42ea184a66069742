// SPDX-License-Identifier: Apache-2.0

package archive

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/drover-dev/drover/internal/core/diagnosis"
)

const (
	// maxWarnings limits the warning events of a run, which lists read along with its diagnosis.
	maxWarnings     = 10
	maxWarningBytes = 600
	maxNameBytes    = 253
)

// Warning is what the archive keeps of an event of type Warning.
type Warning struct {
	Kind    string    `json:"kind"` // of the run or pod that it is about
	Name    string    `json:"name"`
	UID     types.UID `json:"uid"`
	Reason  string    `json:"reason"`
	Message string    `json:"message"`
	Count   int32     `json:"count,omitempty"`
	First   time.Time `json:"first,omitzero"`
	Last    time.Time `json:"last"`
}

// WarningOf reduces an event to a Warning of bounded size.
func WarningOf(e *corev1.Event) Warning {
	clip := func(text string, limit int) string {
		return strings.Clone(strings.ToValidUTF8(text[:min(len(text), limit)], ""))
	}
	message, about := e.Message, e.InvolvedObject
	switch e.Reason { // these quote a command or its output, and probes and hooks are not archived
	case "Unhealthy", "ProbeWarning":
		message, _, _ = strings.Cut(message, ":")
	case "FailedPostStartHook", "FailedPreStopHook":
		message = "A lifecycle hook failed"
	}
	w := Warning{
		Kind: clip(about.Kind, maxNameBytes), Name: clip(about.Name, maxNameBytes), UID: about.UID, Reason: clip(e.Reason, maxNameBytes),
		Message: clip(message, maxWarningBytes), Count: e.Count, First: e.FirstTimestamp.UTC(), Last: diagnosis.LastSeen(e).UTC(),
	}
	if e.Series != nil {
		w.Count = e.Series.Count
	}
	return w
}

// Event returns the warning as an event of a namespace.
func (w Warning) Event(namespace string) corev1.Event {
	return corev1.Event{
		ObjectMeta:     metav1.ObjectMeta{Namespace: namespace},
		InvolvedObject: corev1.ObjectReference{Kind: w.Kind, Namespace: namespace, Name: w.Name, UID: w.UID},
		Type:           corev1.EventTypeWarning, Reason: w.Reason, Message: w.Message, Count: w.Count,
		FirstTimestamp: metav1.NewTime(w.First), LastTimestamp: metav1.NewTime(w.Last),
	}
}

// LimitWarnings returns up to 10 distinct warnings, newest first. It prefers one of each reason: otherwise, the same warning about many
// pods would displace the one that has the cause.
func LimitWarnings(all []Warning) []Warning {
	newestFirst := func(a, b Warning) int {
		return cmp.Or(b.Last.Compare(a.Last), cmp.Compare(b.Count, a.Count), cmp.Compare(a.UID, b.UID), cmp.Compare(a.Message, b.Message))
	}
	var firsts, others []Warning
	reasons, seen := map[string]bool{}, map[[3]string]bool{}
	for _, w := range slices.SortedFunc(slices.Values(all), newestFirst) {
		key := [3]string{string(w.UID), w.Reason, w.Message}
		if !reasons[w.Reason] {
			firsts = append(firsts, w)
		} else if !seen[key] {
			others = append(others, w)
		}
		reasons[w.Reason], seen[key] = true, true
	}
	kept := slices.Concat(firsts, others)
	return slices.SortedFunc(slices.Values(kept[:min(len(kept), maxWarnings)]), newestFirst)
}

// findings is the JSON in the column diagnosis. Lists decode it as a diagnosis, and only for failed runs.
type findings struct {
	*diagnosis.Diagnosis
	Warnings []Warning `json:"warnings,omitempty"`
}

func decodeFindings(text *string) (f findings) {
	if text != nil {
		_ = json.Unmarshal([]byte(*text), &f) // without it, the diagnosis is computed again
	}
	return f
}

// PutWarnings adds warning events to a run that is stored and has not succeeded, and updates its diagnosis. subject is the run or one of
// its stored pods; anything else is ignored. about returns the current warnings about an object in namespace.
func (t *Tx) PutWarnings(namespace string, subject types.UID, about func(types.UID) []Warning) error {
	var run types.UID
	var outcome Outcome
	var stored *string
	const query = `SELECT uid, outcome, diagnosis FROM runs
		WHERE uid = coalesce((SELECT run_uid FROM pods WHERE pods.uid = $1), $1) AND namespace = $2 AND outcome <> 'succeeded'`
	if found, err := t.row(query, []any{subject, namespace}, &run, &outcome, &stored); !found {
		return err
	}
	added := about(subject)
	if subject == run {
		var pod types.UID
		pods := "SELECT uid FROM pods WHERE run_uid = $1 ORDER BY severity DESC, finished DESC" + limitClause(diagnosedPods)
		err := t.rows(pods, []any{run}, []any{&pod}, func() error {
			added = slices.Concat(added, about(pod))
			return nil
		})
		if err != nil {
			return err
		}
	}
	f := decodeFindings(stored)
	merged := LimitWarnings(slices.Concat(f.Warnings, added))
	if slices.Equal(merged, f.Warnings) {
		return nil
	}
	if f.Warnings = merged; outcome == Failed {
		t.undiagnosed[run] = true
	}
	return t.putFindings(run, f)
}

func (t *Tx) putFindings(run types.UID, f findings) error {
	text := []byte("null")
	if f.Diagnosis != nil || len(f.Warnings) > 0 {
		text, _ = json.Marshal(f) // without it, readers compute the diagnosis
	}
	_, err := t.exec("UPDATE runs SET diagnosis = $2 WHERE uid = $1", run, string(text))
	return err
}

// Warnings returns the stored warning events about a run and its pods, newest first. Only runs that have not succeeded have any.
func (r *Reader) Warnings(ctx context.Context, run types.UID) (events []corev1.Event, err error) {
	if _, version, err := r.open(ctx); version < schemaVersion {
		return nil, err
	}
	if r.isView {
		if n, _, err := r.Total(ctx, Filter{UID: run}); n == 0 {
			return nil, err
		}
	}
	var namespace string
	var stored *string
	err = r.eachRow(ctx, "SELECT namespace, diagnosis FROM runs WHERE uid = $1", []any{run}, []any{&namespace, &stored}, nil)
	for _, w := range decodeFindings(stored).Warnings {
		events = append(events, w.Event(namespace))
	}
	return events, err
}
