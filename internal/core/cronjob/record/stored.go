// SPDX-License-Identifier: Apache-2.0

package record

import (
	"hash/fnv"
	"strconv"
	"strings"

	apivalidation "k8s.io/apimachinery/pkg/api/validation"

	"github.com/drover-dev/drover/internal/core/cronjob/spec"
)

// Stored returns the text of the current ledger, or "".
//
// The ledger moves with each handover: it is in LedgerAnnotation while Drover schedules the CronJob, and in the CronJobHistory
// otherwise. A CronJob with Runs always has a copy there. Both also exist after a release,
// because Drover may not remove the annotation then. Ledger.Until alone cannot order
// them, since it stays the same if no run falls between two handovers. So the CronJobHistory names the annotation that it replaces.
func Stored(c *spec.CronJob) string {
	annotation := c.Annotations[spec.LedgerAnnotation]
	switch h := c.History; {
	case h == nil || h.Ledger == "":
		return annotation
	case annotation == "" || h.Supersedes == Checksum(annotation):
		return h.Ledger
	}
	annotated, annotationErr := DecodeLedger(annotation, c.UID)
	recorded, historyErr := DecodeLedger(c.History.Ledger, c.UID)
	if historyErr == nil && (annotationErr != nil || recorded.Until.After(annotated.Until)) {
		return c.History.Ledger // a user has restored an old annotation
	}
	return annotation
}

// StoredRole returns the role that the CronJob and its CronJobHistory indicate, for clients that do not know the controller's
// flags.
func StoredRole(c *spec.CronJob) spec.Role {
	if c.Adopted {
		return spec.Shared
	}
	if l, err := DecodeLedger(Stored(c), c.UID); err == nil && (l.BuiltIn || l.Adopted != 0) {
		return spec.Observer // after a release, the annotation still holds the confirmed adoption
	}
	return spec.Sole
}

// AdoptionConfirmed reports whether a Drover controller has seen this generation of an adopted CronJob.
func AdoptionConfirmed(c *spec.CronJob) bool {
	l, err := DecodeLedger(c.Annotations[spec.LedgerAnnotation], c.UID)
	return err == nil && c.Adopted && l.Adopted != 0 && l.Adopted == c.Generation
}

// LastScheduledByDrover reports whether the CronJob's ledger was last written while Drover scheduled it.
func LastScheduledByDrover(c *spec.CronJob) bool {
	l, err := DecodeLedger(Stored(c), c.UID)
	return err == nil && !l.BuiltIn
}

// LedgerRoom returns how many bytes the other annotations of c leave for the ledger. It may be negative.
func LedgerRoom(c *spec.CronJob) int {
	room := apivalidation.TotalAnnotationSizeLimitB - len(spec.LedgerAnnotation)
	for key, value := range c.Annotations {
		if key != spec.LedgerAnnotation {
			room -= len(key) + len(value)
		}
	}
	return room
}

// FitLedger drops the oldest entries of an encoded ledger until it fits LedgerRoom, and returns "" if it cannot fit.
// The API server would otherwise reject the status that is written with it.
func FitLedger(text string, c *spec.CronJob) string {
	room := LedgerRoom(c)
	if len(text) <= room {
		return text
	}
	l, err := DecodeLedger(text, c.UID)
	for size := len(l.Ticks) - 1; err == nil && size >= 0; size-- {
		l.Trim(size)
		if text = l.Encode(c.UID); len(text) <= room {
			return text
		}
	}
	return ""
}

// Checksum returns 13 digits in base 36, or "" for "".
func Checksum(text string) string {
	if text == "" {
		return ""
	}
	h := fnv.New64a()
	_, _ = h.Write([]byte(text)) // never fails
	const digits = 13
	sum := strconv.FormatUint(h.Sum64(), 36)
	return strings.Repeat("0", digits-len(sum)) + sum
}
