// SPDX-License-Identifier: Apache-2.0

package spec

import (
	"cmp"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/apis/drover/v1alpha1"
	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/core/run"
)

// BackfillAnnotation holds a backfill as JSON, for older clients. On a Job, the label with this key holds the backfill's ID.
const BackfillAnnotation = "drover.dev/backfill"

// LedgerAnnotation holds the Ledger of a CronJob that Drover schedules. For batch/v1, a status write can change it, so it needs no
// request of its own.
const LedgerAnnotation = "drover.dev/ledger"

// The annotations of a CronJobHistory. They are not fields, because an older CRD would drop those without an error.
const (
	// RunsAnnotation holds the record of runs of a pipeline step, or of a CronJob that was backfilled or repaired.
	RunsAnnotation = "drover.dev/runs"
	// DeletedAnnotation is when Drover found that the CronJob of such a record had been deleted.
	DeletedAnnotation = "drover.dev/cronjob-deleted"
)

// HistoryRetention is how long the record of runs outlives its CronJob.
const HistoryRetention = 7 * 24 * time.Hour

// volcanoHistorySuffix keeps the CronJobHistory of a Volcano CronJob apart from that of a batch/v1 CronJob of the same name.
const volcanoHistorySuffix = ".volcano"

// HistoryName returns the name of the CronJob's CronJobHistory.
func (c *CronJob) HistoryName() string {
	if c.Volcano {
		return c.Name + volcanoHistorySuffix
	}
	return c.Name
}

// HistoryTarget returns the name of the CronJob that h belongs to, and whether that is a Volcano CronJob. The CronJob need not exist.
func HistoryTarget(h *v1alpha1.CronJobHistory) (name string, volcano bool) {
	if owner := run.OwnerOf(h); owner.Exists() {
		return owner.Name, owner.Kind == run.KindVolcanoCronJob
	}
	return strings.CutSuffix(h.Name, volcanoHistorySuffix)
}

// DeletedAt returns the time in the DeletedAnnotation of h, or the zero time.
func DeletedAt(h *v1alpha1.CronJobHistory) time.Time {
	at, _ := time.Parse(time.RFC3339, h.Annotations[DeletedAnnotation]) // an invalid one is written again
	return at
}

// OwnsHistory reports whether c is the controller of h.
func (c *CronJob) OwnsHistory(h *v1alpha1.CronJobHistory) bool {
	owner := metav1.GetControllerOfNoCopy(h)
	return owner != nil && owner.UID == c.UID
}

// inherits reports whether h holds the record of runs of a recently deleted CronJob of the same name.
func (c *CronJob) inherits(h *v1alpha1.CronJobHistory) bool {
	name, volcano := HistoryTarget(h)
	if h.Annotations[RunsAnnotation] == "" || name != c.Name || volcano != c.Volcano {
		return false
	}
	deleted := DeletedAt(h)
	return deleted.IsZero() || c.Created.Sub(deleted) <= HistoryRetention
}

// BackfillTarget returns the name of the CronJob that b refers to, and whether that is a Volcano CronJob.
func BackfillTarget(b *v1alpha1.Backfill) (name string, volcano bool) {
	return b.Spec.CronJobRef.Name, b.Spec.CronJobRef.APIGroup == batch.GroupVersion.Group
}

// Attach sets c.History and c.Backfills from resources in c's namespace, and ignores those of other CronJobs. history may be nil.
func (c *CronJob) Attach(history *v1alpha1.CronJobHistory, backfills []*v1alpha1.Backfill) {
	c.History, c.Backfills = nil, nil
	if history != nil && (c.OwnsHistory(history) || c.inherits(history)) {
		c.History = history
	}
	for _, b := range backfills {
		if name, volcano := BackfillTarget(b); name == c.Name && volcano == c.Volcano {
			c.Backfills = append(c.Backfills, b)
		}
	}
	slices.SortFunc(c.Backfills, func(a, b *v1alpha1.Backfill) int {
		return cmp.Or(a.CreationTimestamp.Compare(b.CreationTimestamp.Time), cmp.Compare(a.Name, b.Name))
	})
}

// OwnerReference returns the reference by which c owns Drover's resources. It does not block c's deletion, which would need
// a permission on c.
func (c *CronJob) OwnerReference() metav1.OwnerReference {
	version := "batch/v1"
	if c.Volcano {
		version = batch.GroupVersion.String()
	}
	return metav1.OwnerReference{APIVersion: version, Kind: "CronJob", Name: c.Name, UID: c.UID, Controller: new(true)}
}

// RecordFinalizer keeps a batch/v1 Job from the built-in controllers' pruning and TTL until Drover has stored its start and, if a
// backfill or a dependent needs it, its result.
const RecordFinalizer = "drover.dev/run-record"

// HasAccepted reports whether a controller has selected the times of a Backfill for c.
func (c *CronJob) HasAccepted(object *v1alpha1.Backfill) bool {
	return object.Status.ID > 0 && object.Status.CronJobUID == c.UID
}

// Owns reports whether a Backfill that names c is meant for it, and not for a deleted CronJob of the same name.
func (c *CronJob) Owns(object *v1alpha1.Backfill) bool {
	if object.Status.ID > 0 {
		return object.Status.CronJobUID == c.UID
	}
	owner := run.OwnerOf(object)
	return !owner.IsCronJob() || owner.UID == c.UID
}
