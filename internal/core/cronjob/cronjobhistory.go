// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"cmp"
	"slices"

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
	return len(c.Backfills) > 0 && NextHistory(c, spec.Observer, "") != nil || slices.ContainsFunc(c.Backfills, func(object *v1alpha1.Backfill) bool {
		return !backfill.IsSettled(object) || c.Owns(object) && metav1.GetControllerOfNoCopy(object) == nil
	})
}

// NextHistory returns the CronJobHistory that c should have, or nil if c.History is up to date. ledger is an observer's
// Record.Ledger, or "" to update only the backfill records. The result has no resource version.
func NextHistory(c *spec.CronJob, role spec.Role, ledger string) *v1alpha1.CronJobHistory {
	stored := cmp.Or(c.History, &v1alpha1.CronJobHistory{})
	next := *stored
	next.Backfills = backfill.Records(c)
	switch annotation := c.Annotations[spec.LedgerAnnotation]; {
	case ledger != "":
		next.Ledger, next.Supersedes, next.LastRun = ledger, record.Checksum(annotation), lastRun(ledger, c)
	case role != spec.Observer && annotation != "" && record.Stored(c) == annotation:
		next.Ledger, next.Supersedes, next.LastRun = "", "", nil // the annotation has taken over
	}
	if c.Deleting || next.Ledger == stored.Ledger && next.Supersedes == stored.Supersedes && equality.Semantic.DeepEqual(next.Backfills, stored.Backfills) {
		return nil
	}
	next.Namespace, next.Name, next.ResourceVersion = c.Namespace, c.HistoryName(), ""
	if c.History == nil {
		next.OwnerReferences = []metav1.OwnerReference{c.OwnerReference()}
	}
	return &next
}

func lastRun(ledger string, c *spec.CronJob) *v1alpha1.RunSummary {
	l, err := record.DecodeLedger(ledger, c.UID)
	if err != nil || len(l.Ticks) == 0 {
		return nil
	}
	t := l.Ticks[len(l.Ticks)-1]
	return &v1alpha1.RunSummary{ScheduledTime: metav1.NewTime(t.Through), Outcome: t.String(), Result: string(t.Result)}
}
