// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"slices"
	"sync"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/drover-dev/drover/internal/apis/drover/v1alpha1"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/cronjob"
	"github.com/drover-dev/drover/internal/core/cronjob/graph"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/pipeline"
)

// Dependencies indexes drover.dev/after by upstream, and lets the batch/v1 and Volcano controllers read each other's caches. A
// change costs one map lookup, and wakes only the direct dependents. The zero value is empty. It is safe for concurrent use.
type Dependencies struct {
	mu         sync.RWMutex
	sources    map[string]stepSource // by kind; only controllers whose caches have synced
	upstreams  map[stepKey][]stepKey
	dependents map[stepKey]sets.Set[stepKey]
}

// stepSource is a running controller.
type stepSource interface {
	// step returns a cached CronJob, or nil.
	step(key string, requested []*v1alpha1.Backfill) *graph.Step
	invalidate(key string, p reconcile.Priority)
}

// stepKey identifies a CronJob of either API.
type stepKey struct {
	kind string
	key  string // "namespace/name"
}

// join makes the CronJobs of a kind readable, and wakes those that wait for one of them.
func (d *Dependencies) join(kind string, source stepSource) {
	d.mu.Lock()
	if d.sources == nil {
		d.sources = map[string]stepSource{}
	}
	d.sources[kind] = source
	var waiting []stepKey
	for upstream, dependents := range d.dependents {
		if upstream.kind == kind {
			waiting = append(waiting, dependents.UnsortedList()...)
		}
	}
	d.mu.Unlock()
	d.wake(waiting, reconcile.Normal)
}

// leave reverses join, and forgets the dependencies of that kind's CronJobs.
func (d *Dependencies) leave(kind string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.sources, kind)
	for key := range d.upstreams {
		if key.kind == kind {
			d.setLocked(key, nil)
		}
	}
}

// set records the upstreams of a CronJob. If they have changed, it wakes the upstreams, which must now keep their results, and
// everything downstream, which may have entered or left a cycle.
func (d *Dependencies) set(key stepKey, upstreams []stepKey) {
	d.mu.Lock()
	if slices.Equal(d.upstreams[key], upstreams) {
		d.mu.Unlock()
		return
	}
	d.setLocked(key, upstreams)
	affected, seen := []stepKey{key}, sets.New(key)
	for i := 0; i < len(affected); i++ {
		for dependent := range d.dependents[affected[i]] {
			if !seen.Has(dependent) {
				affected, seen = append(affected, dependent), seen.Insert(dependent)
			}
		}
	}
	d.mu.Unlock()
	d.wake(slices.Concat(upstreams, affected), reconcile.Normal)
}

func (d *Dependencies) setLocked(key stepKey, upstreams []stepKey) {
	if d.upstreams == nil {
		d.upstreams, d.dependents = map[stepKey][]stepKey{}, map[stepKey]sets.Set[stepKey]{}
	}
	for _, old := range d.upstreams[key] {
		if d.dependents[old].Delete(key).Len() == 0 {
			delete(d.dependents, old)
		}
	}
	delete(d.upstreams, key)
	for _, upstream := range upstreams {
		if d.dependents[upstream] == nil {
			d.dependents[upstream] = sets.New[stepKey]()
		}
		d.dependents[upstream].Insert(key)
		d.upstreams[key] = upstreams
	}
}

func (d *Dependencies) hasDependents(key stepKey) bool {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return len(d.dependents[key]) > 0
}

// changed wakes the dependents of a CronJob.
func (d *Dependencies) changed(key stepKey, p reconcile.Priority) {
	d.mu.RLock()
	dependents := d.dependents[key].UnsortedList()
	d.mu.RUnlock()
	d.wake(dependents, p)
}

func (d *Dependencies) wake(keys []stepKey, p reconcile.Priority) {
	for _, key := range keys {
		if source := d.source(key.kind); source != nil { // a controller that starts later syncs all its CronJobs
			source.invalidate(key.key, p)
		}
	}
}

func (d *Dependencies) source(kind string) stepSource {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.sources[kind]
}

// in returns the CronJobs of a namespace. requested returns the Backfills of a CronJob that only the caller's cache may have yet.
func (d *Dependencies) in(namespace string, requested func(stepKey) []*v1alpha1.Backfill) graph.Steps {
	return func(ref pipeline.Ref) *graph.Step {
		source := d.source(ref.Kind)
		if source == nil {
			return graph.UnseenStep(ref)
		}
		key := stepKey{kind: ref.Kind, key: namespace + "/" + ref.Name}
		return source.step(key.key, requested(key))
	}
}

// stepKey returns the key of one of this controller's CronJobs. The name of its kind is also its type in drover.dev/after.
func (c *Controller[C, J]) stepKey(key string) stepKey { return stepKey{kind: c.kind.name, key: key} }

// step implements stepSource. It reads only the caches, so a dependent need not wait for its upstream's sync.
func (c *Controller[C, J]) step(key string, requested []*v1alpha1.Backfill) *graph.Step {
	cron, exists := c.cached(key)
	if !exists {
		return nil
	}
	facts := c.kind.facts(cron)
	// A Job is pruned once its result is written, which the cache of histories may not show yet. Without that write, an older
	// success would release the dependents. So the Jobs are read first, and the write takes precedence over the cache.
	jobs, backfills := c.cachedJobs(facts), c.cachedBackfills(key)
	for _, b := range requested {
		if !slices.ContainsFunc(backfills, func(other *v1alpha1.Backfill) bool { return other.UID == b.UID }) {
			backfills = append(backfills, b)
		}
	}
	var written *v1alpha1.CronJobHistory
	if state := c.states.Get(key); state != nil {
		written = state.history.Newest(nil)
	}
	history := c.cachedHistory(facts)
	if written != nil && (history == nil || !reconcile.IsAsNew(history, written)) {
		history = written
	}
	inputs := stepInputs{uid: cron.GetUID(), version: cron.GetResourceVersion(), history: history, backfills: backfills, jobs: jobs}
	return c.steps.get(key, inputs, func() *graph.Step {
		facts.Attach(history, backfills)
		return graph.NewStep(facts, cronjob.ReadAs(c.role(facts), facts, c.zones.load, c.cfg.Local), jobs)
	})
}

// foreignBackfills returns the Backfills of a CronJob of the other API, as this controller's cache has them.
//
// A reprocessing creates the upstream's Backfill before the dependent's. The other controller's watch can be behind, though, and would
// then show the upstream's old success to a dependent that already has its request.
func (c *Controller[C, J]) foreignBackfills(step stepKey) []*v1alpha1.Backfill {
	if step.kind == c.kind.name {
		return nil
	}
	return c.cachedBackfills(step.indexValue())
}

// indexValue cannot be the key of a CronJob, which has one slash.
func (k stepKey) indexValue() string { return k.kind + "/" + k.key }

// stepOf returns the CronJob that b names.
func stepOf(b *v1alpha1.Backfill) stepKey {
	name, volcano := spec.BackfillTarget(b)
	return stepKey{kind: (&spec.CronJob{Volcano: volcano}).Ref().Kind, key: b.Namespace + "/" + name}
}

// trackDependencies updates the index for a CronJob that was added, changed or deleted, and wakes its dependents.
func (c *Controller[C, J]) trackDependencies(cron C, deleted bool) {
	var upstreams []stepKey
	after, _ := pipeline.CronJobAfter(cron.GetAnnotations()) // Decide reports an invalid list
	if len(after) > 0 && !deleted && c.role(c.kind.facts(cron)) != spec.Observer {
		for _, d := range after {
			upstreams = append(upstreams, stepKey{kind: d.Kind, key: cron.GetNamespace() + "/" + d.Name})
		}
	}
	key := reconcile.KeyOf(cron)
	if pipeline.CronJobPrevious(cron.GetAnnotations()) != "" && !deleted && c.role(c.kind.facts(cron)) != spec.Observer {
		upstreams = append(upstreams, c.stepKey(key)) // a run decides on the stored state of the one before, so each write wakes it
	}
	c.cfg.Dependencies.set(c.stepKey(key), upstreams)
	c.cfg.Dependencies.changed(c.stepKey(key), reconcile.Normal)
}
