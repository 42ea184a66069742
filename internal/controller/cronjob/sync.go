// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/drover-dev/drover/internal/apis/drover/v1alpha1"
	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/cronjob"
	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/kubeclient/limiter"
)

const (
	// unseenJobDelay is when a created Job is looked up if no watch event has shown it. That happens when it is deleted
	// while the watch is down.
	unseenJobDelay = 30 * time.Second
	// maxSlack ranks CronJobs without startingDeadlineSeconds.
	maxSlack = time.Hour
)

// These errors end a sync that has worked on a stale cache.
var (
	errOutdated = errors.New("the object has changed") // the overlay now holds the current version
	errDeleted  = errors.New("the object was deleted") // a watch event follows
)

// errPostponed ends a sync whose status must wait for its turn; see reconcile.BeginStatus.
var errPostponed = errors.New("the status is postponed")

// cronSync is one sync of one CronJob.
type cronSync[C, J apiObject] struct {
	c     *Controller[C, J]
	key   string
	state *cronState[C]
	cron  C             // the newest known version
	facts *spec.CronJob // of cron
	role  spec.Role

	history        *v1alpha1.CronJobHistory // the one with the CronJob's name, whatever its owner
	backfillWrites int
	started        bool // it has tried to create a Job
}

// sync decides what a CronJob needs, does it, writes the status and sets the next alarm.
func (c *Controller[C, J]) sync(ctx context.Context, key string) error {
	// A failure must not hold up the schedule of a CronJob that was created again.
	orphanErr := c.releaseOrphans(ctx, key)
	return cmp.Or(c.syncCronJob(ctx, key), orphanErr)
}

func (c *Controller[C, J]) syncCronJob(ctx context.Context, key string) error {
	s := c.beginSync(key)
	if s == nil {
		c.states.Delete(key)
		c.alarms.set(alarm{key: key})
		if _, exists := c.cached(key); !exists {
			return cmp.Or(c.reportMissingCronJob(ctx, key), c.expireHistory(ctx, key))
		}
		return nil
	}
	s.state.backfillAt = time.Time{}
	if s.state.wakeAt.After(c.clock.Now()) {
		s.setAlarm() // a request may wait beyond the next scheduled time, which then promotes it
	}
	err := s.decide(ctx)
	if err == nil {
		if s.started {
			s.setAlarm()
		}
		if s.started || s.state.startPostponed {
			ctx = limiter.Ahead(ctx)
		}
		if err = s.writeIfDue(ctx); err == nil {
			err = s.syncBackfills(ctx)
		} else if errors.Is(err, errPostponed) {
			err = nil
		}
		// Also after a failed write, so that the pods of a deleted Job stop.
		err = cmp.Or(err, s.syncHolds(ctx))
		s.setAlarm(s.state.writeAt, s.state.backfillAt)
	}
	switch {
	case errors.Is(err, errOutdated):
		c.queue.AddWithPriority(key, reconcile.Urgent, 0)
	case !errors.Is(err, errDeleted):
		return err
	}
	return nil
}

// beginSync returns nil if the CronJob does not exist or is not Drover's to handle.
func (c *Controller[C, J]) beginSync(key string) *cronSync[C, J] {
	// The overlay is read before the cache. In the other order, cronUpdated could release the overlay in between, and both would miss
	// the last write.
	var none, recorded C
	old := c.states.Get(key)
	if old != nil {
		recorded = old.overlay.Newest(none)
	}
	cached, exists := c.cached(key)
	switch {
	case !exists:
		return nil
	case old != nil && old.uid != cached.GetUID():
		c.states.Delete(key)
	case recorded != none && !reconcile.IsAsNew(cached, recorded):
		cached = recorded
	case old != nil:
		old.overlay.Release(cached)
	}
	state, created := c.states.Ensure(key, func() *cronState[C] { return &cronState[C]{uid: cached.GetUID()} })
	if created && c.cfg.Marked {
		state.since = c.clock.Now()
	}
	s := &cronSync[C, J]{c: c, key: key, state: state, cron: cached}
	s.facts = c.kind.facts(s.cron)
	s.attach()
	var handled bool
	if s.role, handled = c.roleFor(s.facts, state); !handled {
		return nil
	}
	return s
}

// decide makes and carries out a plan, unless nothing has changed since the last one. Skipping it is more than an
// optimization: after a schedule edit, the next decision may start a time that lies before the edit, as upstream does.
// An observer starts nothing, so it always decides, and thereby reads a changed CronJobHistory before it replaces it.
func (s *cronSync[C, J]) decide(ctx context.Context) error {
	state, now := s.state, s.c.clock.Now()
	due := !state.wakeAt.IsZero() && !state.wakeAt.After(now)
	unchanged := state.decided == s.cron.GetResourceVersion() && state.decidedRuns == record.RunsText(s.facts)
	if !state.stale.Swap(false) && !due && unchanged && s.role != spec.Observer {
		return nil
	}
	state.decided = "" // so that a retry decides again
	o := s.observe(now)
	deleted := state.deletedJobs()
	o.Due, o.Children = due, append(o.Children, deleted...)
	plan := cronjob.Decide(o)
	if len(plan.Because) > 0 {
		s.c.log.Debug("Decided", "cronJob", s.key, "because", plan.Because)
	}
	if s.role == spec.Shared && len(plan.Start) > 0 {
		// The cache may hide a release, after which the built-in controller can already have run and pruned this Job.
		if err := s.refresh(ctx); err != nil {
			return err
		}
	}
	out := s.act(ctx, plan)
	s.started = len(out.Start) > 0
	s.prune(ctx, &plan, &out)
	out.At = s.c.clock.Now()
	a := cronjob.Account(o, plan, out)
	if check := out.At.Add(unseenJobDelay); len(out.Start) > 0 && check.Before(a.Wake) {
		a.Wake = check
	}
	state.commit(&a, s.facts.Adopted, len(deleted))
	if len(deleted) > 0 && record.Stored(s.facts) == "" && s.role == spec.Sole {
		s.c.invalidate(s.key, reconcile.Low) // without these Jobs the ledger can no longer be derived, and must be written
	}
	state.decided, state.decidedRuns, state.afterWrite = s.cron.GetResourceVersion(), record.RunsText(s.facts), plan.AfterStore
	for _, e := range slices.Concat(plan.Events, a.Events) {
		if ctx.Err() == nil || e.Reason != "FailedCreate" { // a shutdown cancels the requests that wait
			s.c.events.Event(s.cron, e.Type, e.Reason, e.Message)
		}
	}
	for _, skew := range a.Skew {
		s.c.kind.observeSkew(skew)
	}
	return nil
}

func (s *cronSync[C, J]) observe(now time.Time) cronjob.Observed {
	c, state := s.c, s.state
	if from := rulesSourceOf(s.facts); state.rules == nil || from != state.rulesFrom {
		state.rules, state.rulesFrom = cronjob.ReadAs(s.role, s.facts, c.zones.load, c.cfg.Local), from
	}
	o := cronjob.Observed{
		CronJob: s.facts, Rules: state.rules, Memory: state.memory, Now: now, Awake: *c.awake.Load(), Options: c.kind.options,
		Children: c.cachedJobs(s.facts), Steps: c.cfg.Dependencies.in(s.facts.Namespace, c.foreignBackfills),
		HasDependents: c.cfg.Dependencies.hasDependents(c.stepKey(s.key)),
	}
	o.NoHistory = c.histories.in(s.facts.Namespace) == informers.Missing
	if state.since.After(o.Awake) {
		o.Awake = state.since
	}
	return o
}

// refresh reads the CronJob from the API server, and returns errOutdated if that has a newer version.
func (s *cronSync[C, J]) refresh(ctx context.Context) error {
	live, err := s.c.api.CronJob(ctx, s.facts.Namespace, s.facts.Name)
	switch {
	case apierrors.IsNotFound(err), err == nil && live.GetUID() != s.state.uid:
		return errDeleted
	case err != nil:
		return fmt.Errorf("reading the CronJob: %w", err)
	case reconcile.IsAsNew(s.cron, live):
		return nil
	}
	live.SetManagedFields(nil)
	s.state.overlay.RecordRead(live)
	return errOutdated
}

// startAlarm returns the alarm for a decision. Of the CronJobs that are due at once, those with the shortest deadline start first.
func startAlarm(key string, cron *spec.CronJob, at time.Time) alarm {
	a := alarm{key: key, time: at, priority: reconcile.Urgent, slack: maxSlack}
	if deadline := cron.Spec.StartingDeadline; deadline != nil {
		a.slack = min(*deadline, maxSlack)
	}
	return a
}

// setAlarm plans the next sync, for the next decision or one of the earlier times.
func (s *cronSync[C, J]) setAlarm(earlier ...time.Time) {
	next := startAlarm(s.key, s.facts, s.state.wakeAt)
	if s.role == spec.Observer {
		next.priority = reconcile.Low
	}
	for _, at := range earlier {
		if !at.IsZero() && (next.time.IsZero() || at.Before(next.time)) {
			next.time = at // at the same priority: the next alarm is not set until this sync has run
		}
	}
	s.c.alarms.set(next)
}
