// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/apis/drover/v1alpha1"
	"github.com/drover-dev/drover/internal/core/cronjob/backfill"
	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
)

// HasBackfillWork reports whether a controller has anything to do or to record for c's backfills.
func HasBackfillWork(c *spec.CronJob) bool {
	if b, _ := backfill.FromAnnotation(c); !b.Done() && !backfill.WasImported(c, &b) || backfill.IsMirrorOwed(c) {
		return true
	}
	if len(c.Backfills) > 0 && NextHistory(c, spec.Observer, "") != nil {
		return true
	}
	return slices.ContainsFunc(c.Backfills, func(object *v1alpha1.Backfill) bool {
		return !backfill.IsSettled(object) || c.Owns(object) && metav1.GetControllerOfNoCopy(object) == nil
	})
}

// NextHistory returns the CronJobHistory that c should have, or nil if c.History is up to date. ledger is an observer's
// Record.Ledger, or "" to update only the backfill records. The result has no resource version.
func NextHistory(c *spec.CronJob, role spec.Role, ledger string) *v1alpha1.CronJobHistory {
	return nextHistory(c, role, ledger, "")
}

// History is NextHistory with the record of runs, if c has one. That comes with a copy of the ledger, which "kubectl replace" or a
// deletion would otherwise take with the CronJob's annotation.
func (m *Memory) History(c *spec.CronJob, role spec.Role, ledger string) *v1alpha1.CronJobHistory {
	if m.runs != "" {
		ledger = m.ledger
	}
	return nextHistory(c, role, ledger, m.runs)
}

func nextHistory(c *spec.CronJob, role spec.Role, ledger, runs string) *v1alpha1.CronJobHistory {
	stored := cmp.Or(c.History, &v1alpha1.CronJobHistory{})
	next := *stored
	next.Backfills = backfill.Records(c)
	switch annotation := c.Annotations[spec.LedgerAnnotation]; {
	case ledger != "":
		next.Ledger, next.Supersedes = ledger, record.Checksum(annotation)
	case role != spec.Observer && annotation != "" && record.Stored(c) == annotation && record.RunsText(c) == "":
		next.Ledger, next.Supersedes = "", "" // the annotation has taken over
	}
	same := next.Ledger == stored.Ledger && next.Supersedes == stored.Supersedes &&
		equality.Semantic.DeepEqual(next.Backfills, stored.Backfills)
	if runs != "" {
		same = same && runs == record.RunsText(c) && c.OwnsHistory(stored) && spec.DeletedAt(stored).IsZero()
	}
	if c.Deleting || same {
		return nil
	}
	next.Namespace, next.Name, next.ResourceVersion = c.Namespace, c.HistoryName(), ""
	next.LastRun = lastRun(next.Ledger, c)
	if runs != "" {
		next.Annotations = maps.Clone(stored.Annotations)
		metav1.SetMetaDataAnnotation(&next.ObjectMeta, spec.RunsAnnotation, runs)
		delete(next.Annotations, spec.DeletedAnnotation)
	}
	if !c.OwnsHistory(stored) {
		isController := func(ref metav1.OwnerReference) bool { return ref.Controller != nil && *ref.Controller }
		others := slices.DeleteFunc(slices.Clone(stored.OwnerReferences), isController)
		next.OwnerReferences = append([]metav1.OwnerReference{c.OwnerReference()}, others...)
	}
	return &next
}

// ReviewOrphan decides on a CronJobHistory whose CronJob does not exist. It returns a version to write or nil, and when the object is
// to be deleted. That is the zero time if the garbage collector does it.
func ReviewOrphan(h *v1alpha1.CronJobHistory, now time.Time) (next *v1alpha1.CronJobHistory, expiry time.Time) {
	if h.Annotations[spec.RunsAnnotation] == "" || h.DeletionTimestamp != nil {
		return nil, time.Time{}
	}
	deleted := spec.DeletedAt(h)
	if deleted.IsZero() {
		next, deleted = h.DeepCopy(), now.Truncate(time.Second)
		next.Annotations[spec.DeletedAnnotation] = spec.FormatTime(deleted)
	}
	return next, deleted.Add(spec.HistoryRetention)
}

func lastRun(ledger string, c *spec.CronJob) *v1alpha1.RunSummary {
	l, err := record.DecodeLedger(ledger, c.UID)
	if err != nil || len(l.Ticks) == 0 {
		return nil
	}
	t := l.Ticks[len(l.Ticks)-1]
	return &v1alpha1.RunSummary{ScheduledTime: metav1.NewTime(t.Through), Outcome: t.String(), Result: string(t.Result)}
}
