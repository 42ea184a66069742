// SPDX-License-Identifier: Apache-2.0

package backfill

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/apis/drover/v1alpha1"
	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
)

// Older clients, and clients that cannot create a Backfill, request a backfill in the CronJob's BackfillAnnotation. The controller
// imports it as a Backfill whose name follows from the request, so that it is imported once. That object carries a copy of the
// annotation until its status is written. The annotation then mirrors the progress, because
// those clients wait on it. Without the CRD, the annotation is the only record.

// maxCoveredRanges is more than 256 KiB of valid ranges.
const maxCoveredRanges = 12_000

// FromAnnotation returns the backfill in c's annotation, or the zero value if it has none or an invalid one.
func FromAnnotation(c *spec.CronJob) (State, error) { return Decode(c.Annotations, c) }

// Decode is FromAnnotation for the annotations of any object, such as the copy on an imported Backfill.
func Decode(annotations map[string]string, c *spec.CronJob) (State, error) {
	text, set := annotations[spec.BackfillAnnotation]
	if !set {
		return State{}, nil
	}
	var b State
	err := json.Unmarshal([]byte(text), &b)
	if err == nil {
		err = b.validateAnnotation()
	}
	if err != nil {
		return State{}, fmt.Errorf("annotation %s is invalid (%.200s): remove it and use \"drover backfill\"", spec.BackfillAnnotation, err.Error())
	}
	if b.UID != c.UID {
		return State{}, nil
	}
	return b, nil
}

func (b *State) validateAnnotation() error {
	switch {
	case b.MaxParallel < 1 || b.MaxParallel > MaxParallel:
		return fmt.Errorf("maxParallel: must be from 1 to %d", MaxParallel)
	case len(b.Covered) == 0 || len(b.Covered) > maxCoveredRanges,
		slices.ContainsFunc(b.Covered, func(r [2]int64) bool { return min(r[0], r[1]) < 0 || max(r[0], r[1]) > record.MaxUnix }):
		return fmt.Errorf("covered: must be 1 to %d ranges of Unix times", maxCoveredRanges)
	}
	return b.Validate()
}

// Encode returns the value of BackfillAnnotation.
func (b *State) Encode() string {
	text, _ := json.Marshal(b) // none of the fields can fail
	return string(text)
}

// FitsAnnotation reports whether c's annotations have room for b until it finishes. Without room it would stall.
func (b *State) FitsAnnotation(c *spec.CronJob) bool {
	const bytesPerRun, bytesForCounters = 10, 256 // scattered failures take the most room
	room := record.LedgerRoom(c) + len(c.Annotations[spec.BackfillAnnotation]) - len(c.Annotations[spec.LedgerAnnotation])
	return len(b.Encode())+bytesPerRun*len(b.Pending)+bytesForCounters <= room
}

// Span returns the first and last Unix time of a backfill from the annotation.
func (b *State) Span() (first, last int64) {
	own := b.Covered[len(b.Covered)-1]
	return own[0], own[1]
}

// importName returns the name under which an annotation is imported. The ID alone is not unique: it starts at 1 again if the
// annotation is removed. prefix is the part that a cancellation, which shortens the range, leaves unchanged.
func (b *State) importName(c *spec.CronJob) (name, prefix string) {
	first, last := b.Span()
	prefix = fmt.Sprintf("%s-b%d-%s", c.Name, b.ID, record.Checksum(fmt.Sprint(c.UID, first))[8:])
	return prefix + record.Checksum(fmt.Sprint(last))[9:], prefix
}

// matcher returns a function that reports whether the Backfill of some name is the import of b.
func (b *State) matcher(c *spec.CronJob) func(string) bool {
	name, prefix := b.importName(c)
	return func(other string) bool { return other == name || b.Canceled > 0 && strings.HasPrefix(other, prefix) }
}

// importedAs returns the Backfill that was imported from the annotation b, or nil.
func importedAs(c *spec.CronJob, b *State) *v1alpha1.Backfill {
	matches := b.matcher(c)
	for _, object := range slices.Backward(c.Backfills) {
		if matches(object.Name) {
			return object
		}
	}
	return nil
}

// WasImported is also true if that Backfill has since been deleted.
func WasImported(c *spec.CronJob, b *State) bool {
	matches := b.matcher(c)
	return importedAs(c, b) != nil ||
		c.History != nil && slices.ContainsFunc(c.History.Backfills, func(r v1alpha1.BackfillRecord) bool { return matches(r.Name) })
}

func isImport(object *v1alpha1.Backfill) bool {
	return object.Annotations[spec.BackfillAnnotation] != ""
}

// Import returns what c's annotation asks for: a Backfill to create, one to cancel, or neither.
func Import(c *spec.CronJob) (create, cancel *v1alpha1.Backfill) {
	b, _ := FromAnnotation(c) // Decide reports an invalid one
	if b.ID == 0 {
		return nil, nil
	}
	if !WasImported(c, &b) {
		first, last := b.Span()
		name, _ := b.importName(c)
		create = newBackfillObject(c, name, Request{From: time.Unix(first, 0), To: time.Unix(max(first, last), 0), MaxParallel: b.MaxParallel})
		metav1.SetMetaDataAnnotation(&create.ObjectMeta, spec.BackfillAnnotation, b.Encode())
		return create, nil
	}
	object := importedAs(c, &b)
	if object == nil || object.Spec.Cancel {
		return nil, nil
	}
	// The mirror of a Backfill that has skipped times looks canceled too, but then the Backfill has nothing pending either.
	if b.Canceled > 0 && len(b.Pending) == 0 && (object.Status.ID == 0 || object.Status.Pending > 0) {
		return nil, object
	}
	return nil, nil
}

// CatchUpWithAnnotation returns b, or the progress in c's annotation if that is further. A controller that cannot use the CRD,
// or an older release, advances only the annotation.
func CatchUpWithAnnotation(c *spec.CronJob, b State) State {
	a, _ := FromAnnotation(c)
	if a.ID != b.ID || !a.matcher(c)(b.Name) || a.StartedRuns() <= b.StartedRuns() && a.finishedRuns() <= b.finishedRuns() {
		return b
	}
	b.Pending, b.Active, b.Failed, b.Succeeded = a.Pending, a.Active, a.Failed, a.Succeeded
	return b
}

// Mirror returns the value that c's annotation should have; "" removes it. It restores an annotation that
// "kubectl replace" has removed, and leaves a request alone until it has been imported.
func Mirror(c *spec.CronJob) string {
	current := c.Annotations[spec.BackfillAnnotation]
	annotated, err := FromAnnotation(c)
	object := lastImport(c)
	if annotated.ID > 0 {
		if object = importedAs(c, &annotated); object == nil && !annotated.Done() && WasImported(c, &annotated) {
			return "" // its Backfill was deleted, so it would stay in progress forever
		}
	}
	if err != nil || object == nil {
		return current
	}
	request, _ := Decode(object.Annotations, c)
	b, err := StateOf(object)
	if err != nil || request.ID == 0 || len(b.Pending) > 0 && annotated.Canceled > 0 && len(annotated.Pending) == 0 {
		return current
	}
	first, last := request.Span()
	if b.Canceled > 0 {
		if last = first - 1; object.Status.Started != nil {
			last = object.Status.Started.To.Unix()
		}
	}
	// The annotation has no count of skipped runs.
	b.ID, b.Canceled = request.ID, b.Canceled+b.Skipped
	for _, r := range Records(c) {
		if r.Started != nil && r.Name != object.Name {
			b.Covered = append(b.Covered, [2]int64{r.Started.From.Unix(), r.Started.To.Unix()})
		}
	}
	if b.Covered = append(b.Covered, [2]int64{first, last}); b.validateAnnotation() != nil || !b.FitsAnnotation(c) {
		return current
	}
	return b.Encode()
}

// lastImport returns the accepted import with the highest ID, or nil.
func lastImport(c *spec.CronJob) (last *v1alpha1.Backfill) {
	for _, object := range c.Backfills {
		if isImport(object) && c.HasAccepted(object) && (last == nil || object.Status.ID >= last.Status.ID) {
			last = object
		}
	}
	return last
}

// awaitsStatus reports whether an import that keeps this ID has been created but not accepted. Its Jobs may already exist.
func awaitsStatus(c *spec.CronJob, id int) bool {
	return slices.ContainsFunc(c.Backfills, func(object *v1alpha1.Backfill) bool {
		return object.Status.ID == 0 && isImport(object) && strings.HasPrefix(object.Name, fmt.Sprintf("%s-b%d-", c.Name, id))
	})
}

// IsMirrorOwed reports whether c's annotation holds an unfinished request that differs from its Mirror. Only then is a write to a
// CronJob that the built-in controller schedules worth its risk: the request blocks older clients, and would run again after a rollback.
func IsMirrorOwed(c *spec.CronJob) bool {
	b, _ := FromAnnotation(c)
	return !b.Done() && Mirror(c) != c.Annotations[spec.BackfillAnnotation]
}
