// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/util/workqueue"

	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/cronjob"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
)

const (
	// historyWriteDelay is how long a change that affects only the run history waits to share a write with the status.
	historyWriteDelay = time.Minute
	// markedWriteDelay replaces it next to the built-in controller. It lets that controller record a finished Job first.
	markedWriteDelay = 5 * time.Second
	// flushTimeout limits the writes at shutdown.
	flushTimeout = 3 * time.Second
)

// writeIfDue writes a changed status and a changed record of runs at once, and plans the write of less urgent changes.
func (s *cronSync[C, J]) writeIfDue(ctx context.Context) error {
	if err := s.writeStatusIfDue(ctx); err != nil || s.role == spec.Observer {
		return err
	}
	before := s.history
	err := s.writeHistory(ctx, "")
	if s.history != before && s.state.afterWrite {
		s.c.invalidate(s.key, reconcile.Normal)
	}
	return err
}

func (s *cronSync[C, J]) writeStatusIfDue(ctx context.Context) error {
	r := s.state.memory.Record(s.facts, s.c.kind.options)
	planned, startPostponed := s.state.writeAt, s.state.startPostponed
	s.state.writeAt, s.state.startPostponed = time.Time{}, false
	switch now := s.c.clock.Now().Round(0); {
	case r.Urgency == cronjob.Nothing, s.role == spec.Observer && s.c.histories.in(s.facts.Namespace) != informers.Available:
		return nil
	case s.state.deniedUntil.After(now):
		s.state.writeAt = s.state.deniedUntil
		return nil
	case r.Urgency == cronjob.Eventually && (planned.IsZero() || planned.After(now)):
		delay := historyWriteDelay
		if s.c.cfg.Marked {
			delay = markedWriteDelay
		}
		if planned.IsZero() || planned.Sub(now) > delay { // the clock may have been set back
			planned = now.Add(delay)
		}
		s.state.writeAt = planned
		return nil
	}
	if s.mayPostpone(r) && (!s.started || !startPostponed) { // a start must not outrun the record of the previous one
		end, ok := reconcile.BeginStatus(ctx)
		if !ok {
			s.state.startPostponed = startPostponed || s.started
			return errPostponed
		}
		defer end()
	}
	if err := s.write(ctx, r); err != nil {
		if s.role == spec.Observer && apierrors.IsForbidden(err) {
			s.state.deniedUntil = s.c.clock.Now().Round(0).Add(historyWriteDelay)
		}
		return err
	}
	if s.state.afterWrite || s.role == spec.Observer { // an observer may be done with a released CronJob
		s.c.invalidate(s.key, reconcile.Normal)
	}
	return nil
}

// mayPostpone reports whether a write can wait for its turn. It cannot if a decision waits for it. A delayed write that is due
// would be delayed again by the next sync.
func (s *cronSync[C, J]) mayPostpone(r cronjob.Record) bool {
	return r.Urgency != cronjob.Eventually && s.role != spec.Observer && !s.state.afterWrite
}

// write stores the status and the run history. An observer writes only the CronJobHistory.
func (s *cronSync[C, J]) write(ctx context.Context, r cronjob.Record) (err error) {
	if s.role == spec.Observer {
		err = s.writeHistory(ctx, r.Ledger)
	} else {
		err = s.store(ctx, r.Status, spec.LedgerAnnotation, r.Ledger)
	}
	if err == nil {
		s.state.memory = s.state.memory.Written()
	}
	return err
}

// store writes a status and one annotation, which an empty value removes.
func (s *cronSync[C, J]) store(ctx context.Context, status spec.Status, key, value string) error {
	annotations := make(map[string]string, len(s.facts.Annotations)+1)
	maps.Copy(annotations, s.facts.Annotations)
	annotations[key] = value
	if value == "" {
		delete(annotations, key)
	}
	next := s.c.kind.withStatus(s.cron, status, annotations)
	version, err := s.c.api.StoreCronStatus(ctx, s.cron, next)
	if err != nil {
		if reconcile.IsGone(err) { // a conflict, or the CronJob was deleted
			err = cmp.Or(s.refresh(ctx), err)
		}
		return fmt.Errorf("writing the status: %w", err)
	}
	next.SetResourceVersion(version)
	s.state.overlay.RecordWrite(next)
	s.cron, s.facts, s.state.decided = next, s.c.kind.facts(next), version
	s.attach()
	s.c.log.Debug("Wrote status", "cronJob", s.key, "active", len(status.Active), "lastScheduleTime", status.LastSchedule)
	return nil
}

// flush writes unsaved changes at shutdown. It is safe after losing the lease, because each write is conditional on the
// resource version and starts nothing. A failure loses only the causes of recently skipped runs.
func (c *Controller[C, J]) flush(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), flushTimeout)
	defer cancel()
	keys := c.states.Keys()
	workqueue.ParallelizeUntil(ctx, c.cfg.Workers, len(keys), func(i int) {
		s := c.beginSync(keys[i])
		// After a handover, the memory is outdated until the next decision.
		if s == nil || s.state.rules == nil || s.state.rules.Role != s.role {
			return
		}
		if r := s.state.memory.Record(s.facts, c.kind.options); r.Urgency != cronjob.Nothing {
			if err := s.write(ctx, r); err != nil {
				c.log.Debug("Status not written at shutdown", "cronJob", s.key, "err", err)
			}
		}
	})
}
