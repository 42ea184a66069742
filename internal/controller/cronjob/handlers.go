// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"fmt"
	"time"

	"k8s.io/client-go/tools/cache"

	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/cronjob"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/run"
)

// jobsOfCronJob indexes the cached Jobs by the UID of the CronJob that controls them, and their retries by its key.
const jobsOfCronJob = "cronJob"

func (k cronKind[C, J]) indexers() cache.Indexers {
	return cache.Indexers{jobsOfCronJob: func(o any) ([]string, error) {
		if ref := k.cronJobOf(o.(J)); ref != nil {
			return []string{string(ref.UID)}, nil
		}
		if key := k.repeatOf(o.(J)); key != "" {
			return []string{key}, nil
		}
		return nil, nil
	}, heldJobs: func(o any) ([]string, error) {
		if k.isHeld(o.(J)) {
			return []string{k.holderKey(o.(J))}, nil
		}
		return nil, nil
	}}
}

// cronJobOf returns the CronJob that controls j, or nil.
func (k *cronKind[C, J]) cronJobOf(j J) *run.Owner {
	if owner := run.OwnerOf(j); owner.Kind == k.name {
		return &owner
	}
	return nil
}

// repeatOf returns the key of the CronJob whose scheduled time j retries or reruns, or "".
func (k *cronKind[C, J]) repeatOf(j J) string {
	cronJob := run.CronJobOf(j)
	if cronJob.Kind != k.name || run.OwnerOf(j).Exists() || run.ScheduledTime(j).IsZero() {
		return ""
	}
	return j.GetNamespace() + "/" + cronJob.Name
}

// cachedJobs returns the Jobs of a CronJob, and their retries.
func (c *Controller[C, J]) cachedJobs(cron *spec.CronJob) []spec.Child {
	owned, _ := c.jobs.ByIndex(jobsOfCronJob, string(cron.UID)) // fails only for an unknown index
	repeats, _ := c.jobs.ByIndex(jobsOfCronJob, cron.Namespace+"/"+cron.Name)
	children := make([]spec.Child, 0, len(owned)+len(repeats))
	for _, j := range append(owned, repeats...) {
		if j := j.(J); j.GetNamespace() == cron.Namespace {
			children = append(children, c.kind.child(j))
		}
	}
	return children
}

func (c *Controller[C, J]) addHandlers(crons, jobs cache.SharedIndexInformer) error {
	if err := jobs.AddIndexers(c.kind.indexers()); err != nil {
		return fmt.Errorf("indexing the Jobs of CronJobs: %w", err)
	}
	c.crons, c.jobs = crons.GetIndexer(), jobs.GetIndexer()
	cronHandler, err := crons.AddEventHandler(withList(reconcile.HandlerOf(c.enqueue, c.cronUpdated, c.cronDeleted), c.cronListed))
	if err != nil {
		return fmt.Errorf("watching CronJobs: %w", err)
	}
	handler := withList(reconcile.HandlerOf(c.enqueueOwner, c.childUpdated, c.childDeleted), c.childListed)
	jobHandler, err := jobs.AddEventHandler(cache.ResourceEventHandlerDetailedFuncs{
		AddFunc: handler.OnAdd, UpdateFunc: handler.OnUpdate,
		DeleteFunc: func(o any) {
			if j, isFinalState := o.(J); isFinalState {
				c.childStopped(j)
			}
			handler.OnDelete(o)
		},
	})
	if err != nil {
		return fmt.Errorf("watching the Jobs of CronJobs: %w", err)
	}
	c.synced = []cache.InformerSynced{jobHandler.HasSynced, func() bool { return c.forbidden.Load() || cronHandler.HasSynced() }}
	return nil
}

// withList returns a handler that passes the objects of the initial list to listed instead.
func withList[T any](handler cache.ResourceEventHandler, listed func(T)) cache.ResourceEventHandler {
	return cache.ResourceEventHandlerDetailedFuncs{
		AddFunc: func(o any, initial bool) {
			if initial {
				listed(o.(T))
			} else {
				handler.OnAdd(o, false)
			}
		},
		UpdateFunc: handler.OnUpdate, DeleteFunc: handler.OnDelete,
	}
}

// cronListed plans the first sync of a CronJob. With 100,000 of them that pass takes many seconds, so each gets its alarm now: a run
// that is overdue, or becomes due meanwhile, then goes first.
func (c *Controller[C, J]) cronListed(cron C) {
	c.trackDependencies(cron, false)
	key, facts := reconcile.KeyOf(cron), c.kind.facts(cron)
	if role := c.role(facts); role != spec.Observer {
		rules := spec.ParseRules(role, facts, c.zones.load, c.cfg.Local)
		c.alarms.set(startAlarm(key, facts, cronjob.EarliestStart(facts, rules, c.clock.Now())))
	}
	c.queue.AddWithPriority(key, reconcile.Background, 0)
}

// childListed leaves the CronJob of j to the first pass, which follows the list of Jobs. A held Job may have none.
func (c *Controller[C, J]) childListed(j J) {
	if c.kind.isHeld(j) {
		c.queue.AddWithPriority(c.kind.holderKey(j), reconcile.Background, 0)
	}
}

func (c *Controller[C, J]) enqueue(cron C) {
	c.trackDependencies(cron, false)
	c.queue.Add(reconcile.KeyOf(cron))
}

func (c *Controller[C, J]) cronDeleted(cron C) {
	c.trackDependencies(cron, true)
	c.queue.Add(reconcile.KeyOf(cron))
}

func (c *Controller[C, J]) cronUpdated(before, after C) {
	key := reconcile.KeyOf(after)
	switch state := c.states.Get(key); {
	case reconcile.SameVersion(before, after):
	case state != nil && state.overlay.IsOwnWrite(after):
		state.overlay.Release(after) // the next sync may be hours away
		c.trackDependencies(after, false)
	default:
		c.enqueue(after)
	}
}

// childUpdated ignores the changes of a Job on which no decision depends.
//
// Differs: upstream syncs the CronJob whenever a Job's counters change.
func (c *Controller[C, J]) childUpdated(before, after J) {
	if c.kind.cronJobOf(before) == nil && c.kind.cronJobOf(after) == nil && c.kind.repeatOf(after) == "" && !c.kind.isHeld(after) {
		return
	}
	b, a := c.kind.child(before), c.kind.child(after)
	b.ResourceVersion, b.Started, b.Pruned = a.ResourceVersion, a.Started, a.Pruned
	if a.Controller != b.Controller {
		c.enqueueOwner(before)
	}
	if a.Orphaning {
		c.childStopped(after)
	}
	if a != b {
		c.enqueueOwner(after)
	}
}

// childStopped remembers a backfill Job that was deleted while it ran. j must show that: after a gap in the watch, a Job
// that the cache last showed as running may have succeeded.
func (c *Controller[C, J]) childStopped(j J) {
	child := c.kind.child(j)
	if state := c.states.Get(c.ownerKey(j)); state != nil && state.uid == child.Controller && !child.Finished() && child.Manual {
		state.addCut(child.Name, c.resultOfCut(&child))
	}
}

// resultOfCut returns the result of a Job that was deleted while it ran: Gone if that has stopped its pods, and otherwise Unknown.
// They can still succeed if they were orphaned, or if the finalizer kept them while Drover was down.
func (c *Controller[C, J]) resultOfCut(job *spec.Child) spec.Result {
	if job.Orphaning || job.Deleting && job.DeletedAt.Before(c.awake.Load().Truncate(time.Second)) {
		return spec.Unknown
	}
	return spec.Gone
}

func (c *Controller[C, J]) childDeleted(j J) {
	key := c.ownerKey(j)
	if key == "" {
		return
	}
	state := c.states.Get(key)
	if child := c.kind.child(j); child.Result != spec.Running && state != nil && (state.uid == child.Controller || child.Repeat) {
		state.addDeleted(child)
	}
	c.enqueueOwner(j)
}

func (c *Controller[C, J]) enqueueOwner(j J) {
	if c.kind.isHeld(j) { // even without a CronJob
		c.queue.Add(c.kind.holderKey(j))
	}
	key := c.ownerKey(j)
	if key == "" {
		return
	}
	child := c.kind.child(j)
	if cron, exists := c.cached(key); !exists || cron.GetUID() != child.Controller && !child.Repeat {
		return
	}
	priority := reconcile.Normal
	if child.Result != spec.Running && !child.Deleting {
		priority = reconcile.Urgent // it may release a run
	}
	c.cfg.Dependencies.changed(c.stepKey(key), priority)
	c.invalidate(key, reconcile.Normal)
}

// ownerKey returns the key of the CronJob that controls j or whose run j repeats, or "".
func (c *Controller[C, J]) ownerKey(j J) string {
	if ref := c.kind.cronJobOf(j); ref != nil {
		return j.GetNamespace() + "/" + ref.Name
	}
	return c.kind.repeatOf(j)
}

// invalidate requests a new decision for a CronJob that has not itself changed.
func (c *Controller[C, J]) invalidate(key string, p reconcile.Priority) {
	if state := c.states.Get(key); state != nil {
		state.stale.Store(true)
	}
	c.queue.AddWithPriority(key, p, 0)
}
