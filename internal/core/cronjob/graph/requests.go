// SPDX-License-Identifier: Apache-2.0

package graph

import (
	"fmt"
	"slices"
	"time"

	"github.com/drover-dev/drover/internal/core/cronjob/backfill"
	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
)

// request is a backfill that has not finished.
type request struct {
	name       string
	progress   backfill.State
	unaccepted *backfill.Request // set in place of progress until a controller has selected its times
}

func requestsOf(c *spec.CronJob) (requests []request) {
	for _, object := range c.Backfills {
		if backfill.IsSettled(object) || object.DeletionTimestamp != nil || !c.Owns(object) {
			continue
		}
		r := request{name: "the Backfill " + object.Name}
		var err error
		if c.HasAccepted(object) {
			r.progress, err = backfill.StateOf(object)
		} else if !object.Spec.Cancel {
			r.unaccepted = &backfill.Request{}
			*r.unaccepted, err = backfill.RequestOf(object)
		}
		if err == nil {
			requests = append(requests, r)
		}
	}
	if b, _ := backfill.FromAnnotation(c); !b.Done() && !backfill.WasImported(c, &b) {
		requests = append(requests, request{name: fmt.Sprint("backfill ", b.ID), progress: b})
	}
	return requests
}

// run returns the state of a run that the backfill has yet to start or finish. before is its state without the backfill.
func (r *request) run(cronJob string, due time.Time, before record.Run, attempts []record.Attempt) (record.Run, bool) {
	waiting := record.Run{State: record.RunWaiting, Backfill: r.name}
	if req := r.unaccepted; req != nil {
		// A Backfill can stay Pending for long, and must not hide the results of the times that it will leave out.
		leftOut := before.State == record.RunSucceeded || before.State == record.RunFailed && req.Times == nil
		return waiting, req.Covers(due) && !before.IsOpen() && (req.Rerun || !leftOut)
	}
	pending, active := r.progress.Pending.Contains(due), r.progress.Active.Contains(due)
	if !pending && !active {
		return record.Run{}, false
	}
	job := r.progress.JobName(cronJob, due)
	switch {
	case slices.ContainsFunc(attempts, func(a record.Attempt) bool { return a.Job == job }):
		return record.Run{}, false // the status lags behind its Job
	case active:
		return record.Run{State: record.RunRunning, Job: job}, true
	}
	return waiting, true
}
