// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/drover-dev/drover/internal/apis/drover/v1alpha1"
	"github.com/drover-dev/drover/internal/core/cronjob/backfill"
	"github.com/drover-dev/drover/internal/core/cronjob/graph"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
)

// LatestBackfill returns the backfill that is in progress or else the last one, or the zero value. It includes what a controller
// is about to do with a new or canceled Backfill, so that commands show the same with and without a running controller.
func LatestBackfill(o Observed) (backfill.State, error) {
	c := o.CronJob
	latest, err := backfill.FromAnnotation(c)
	if latest.ID > 0 && backfill.WasImported(c, &latest) {
		latest = backfill.State{}
	}
	object := backfill.Running(c)
	if err != nil || object == nil && !latest.Done() {
		return latest, err
	}
	if object == nil {
		object = nextOrLastBackfill(o, latest.ID)
	}
	if object == nil {
		return latest, nil
	}
	b, err := backfill.StateOf(object)
	if err != nil {
		return b, fmt.Errorf("the Backfill %s is invalid: %w", object.Name, err)
	}
	if b = backfill.CatchUpWithAnnotation(c, b); object.Spec.Cancel || isCanceledByAnnotation(c, object) {
		b.Cancel(c.Name, o.Children)
	}
	return b, nil
}

// UnacceptedBackfill returns the CronJob's newest Backfill, with its status, if a controller would leave it Invalid or Pending.
// Otherwise it returns nil. LatestBackfill skips such an object, and would report an earlier backfill's success in its place.
func UnacceptedBackfill(o Observed) *v1alpha1.Backfill {
	all := o.CronJob.Backfills
	if len(all) == 0 || all[len(all)-1].Status.ID > 0 {
		return nil
	}
	newest := *all[len(all)-1]
	if newest.Status, _ = AdmitBackfill(o, &newest); newest.Status.ID > 0 || !o.CronJob.Owns(all[len(all)-1]) {
		return nil
	}
	return &newest
}

func isCanceledByAnnotation(c *spec.CronJob, object *v1alpha1.Backfill) bool {
	_, cancel := backfill.Import(c)
	return cancel != nil && cancel.Name == object.Name
}

// nextOrLastBackfill returns the Backfill that a controller would start next, with its first status. If there is none, it returns
// the one with the highest ID above after, or nil.
func nextOrLastBackfill(o Observed, after int) (last *v1alpha1.Backfill) {
	c := *o.CronJob
	o.CronJob, c.Backfills = &c, slices.Clone(c.Backfills)
	for i, object := range c.Backfills {
		if object.Status.ID == 0 && !backfill.IsSettled(object) {
			admitted := *object
			admitted.Status, _ = AdmitBackfill(o, object)
			if object, c.Backfills[i] = &admitted, &admitted; admitted.Status.Phase == v1alpha1.BackfillRunning {
				return object
			}
		}
		if c.HasAccepted(object) && int(object.Status.ID) > after {
			last, after = object, int(object.Status.ID)
		}
	}
	return last
}

// AdmitBackfill returns the next status of an unsettled Backfill that has not been accepted for o.CronJob, and when to call again
// if nothing else changes, or the zero time.
func AdmitBackfill(o Observed, object *v1alpha1.Backfill) (status v1alpha1.BackfillStatus, wake time.Time) {
	c := o.CronJob
	reject := func(phase v1alpha1.BackfillPhase, reason, message string) v1alpha1.BackfillStatus {
		return backfill.NotAccepted(object, phase, reason, message, o.Now)
	}
	if !c.Owns(object) {
		return backfill.WithoutCronJob(object, o.Now), wake
	}
	req, specErr := backfill.RequestOf(object)
	imported, importErr := backfill.Decode(object.Annotations, c)
	running := backfill.Running(c)
	switch err := cmp.Or(specErr, importErr); {
	case err != nil:
		return reject(v1alpha1.BackfillInvalid, backfill.ReasonInvalidSpec, err.Error()), wake
	case object.Spec.Cancel && len(imported.Active) == 0, imported.ID > 0 && imported.Done():
		// It starts nothing, so it need not wait.
	case req.To.After(o.Now):
		return reject(v1alpha1.BackfillPending, backfill.ReasonRangeInFuture, "spec.to: is in the future; the backfill starts at that time"), req.To
	case running != nil:
		return reject(v1alpha1.BackfillPending, backfill.ReasonQueued, "waiting for Backfill "+running.Name+" to finish"), wake
	}
	var b backfill.State
	var started *v1alpha1.TimeRange
	var err error
	if imported.ID > 0 {
		b, started = importedProgress(o, imported)
		err = b.Validate()
	} else {
		b, _, err = selectRuns(o, req, object.Name)
	}
	if err != nil {
		field := "spec.cronJobRef"
		if errors.Is(err, errTooManyRuns) {
			field = "spec.to"
		}
		return reject(v1alpha1.BackfillInvalid, backfill.ReasonInvalidSpec, field+": "+err.Error()), wake
	}
	if object.Spec.Cancel {
		b.Cancel(c.Name, o.Children)
	}
	// Not Invalid, because a deployment tool may apply the upstream's Backfill later. Listed times are checked when their turn comes.
	if imported.ID == 0 && !req.IgnoreAfter && req.Times == nil {
		if unmet, ok := errors.AsType[*graph.UnmetError](checkUpstreams(o, b.Pending)); ok {
			return reject(v1alpha1.BackfillPending, backfill.ReasonDependency, fmt.Sprintf(
				"%s; backfill the upstream, or set spec.ignoreAfter", strings.ReplaceAll(unmet.Error(), "\n ", ""))), wake
		}
	}
	status = backfill.StatusOf(object, &b, o.Now)
	status.Started = backfill.Hull(status.Started, started)
	return status, wake
}

// importedProgress returns the first progress of an imported Backfill, and the range that it has already started.
func importedProgress(o Observed, b backfill.State) (backfill.State, *v1alpha1.TimeRange) {
	c := o.CronJob
	first, last := b.Span()
	if len(b.Pending) > 0 {
		last = b.Pending[0].Unix() - 1
	}
	var started *v1alpha1.TimeRange
	if b.StartedRuns() > 0 {
		started = backfill.UnixRange(first, last)
	} else if b.ID <= backfill.LastID(c) {
		b.ID = nextBackfillID(o, "") // the client did not know about the other Backfills
	}
	// Nor could it skip their times. Those in its own list of ranges were requested with --rerun.
	known, records, pending := backfill.CoveredRecords(b.Covered[:len(b.Covered)-1]), backfill.MergedRecords(c, nil), len(b.Pending)
	b.Pending = slices.DeleteFunc(b.Pending, func(due time.Time) bool {
		return backfill.Covers(records, due) && !backfill.Covers(known, due)
	})
	b.Skipped = pending - len(b.Pending)
	return b, started
}
