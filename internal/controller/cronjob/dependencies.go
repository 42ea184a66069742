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
	step(key string) *graph.Step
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

// in returns the CronJobs of a namespace.
func (d *Dependencies) in(namespace string) graph.Steps {
	return func(ref pipeline.Ref) *graph.Step {
		source := d.source(ref.Kind)
		if source == nil {
			return graph.UnseenStep(ref)
		}
		return source.step(namespace + "/" + ref.Name)
	}
}

// stepKey returns the key of one of this controller's CronJobs. The name of its kind is also its type in drover.dev/after.
func (c *Controller[C, J]) stepKey(key string) stepKey { return stepKey{kind: c.kind.name, key: key} }

// step implements stepSource. It reads only the caches, so a dependent need not wait for its upstream's sync.
func (c *Controller[C, J]) step(key string) *graph.Step {
	cron, exists := c.cached(key)
	if !exists {
		return nil
	}
	facts := c.kind.facts(cron)
	// A Job is pruned once its result is written, which the cache of histories may not show yet. Without that write, an older
	// success would release the dependents. So the Jobs are read first, and the write takes precedence over the cache.
	jobs, backfills := c.cachedJobs(facts), c.cachedBackfills(key)
	var written *v1alpha1.CronJobHistory
	if state := c.states.Get(key); state != nil {
		written = state.history.Newest(nil)
	}
	history := c.cachedHistory(facts)
	if written != nil && (history == nil || !reconcile.IsAsNew(history, written)) {
		history = written
	}
	facts.Attach(history, backfills)
	return graph.NewStep(facts, cronjob.ReadAs(c.role(facts), facts, c.zones.load, c.cfg.Local), jobs)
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
	c.cfg.Dependencies.set(c.stepKey(key), upstreams)
	c.cfg.Dependencies.changed(c.stepKey(key), reconcile.Normal)
}
