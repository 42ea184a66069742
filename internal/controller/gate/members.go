// SPDX-License-Identifier: Apache-2.0

package gate

import (
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/drover-dev/drover/internal/core/pipeline"
	"github.com/drover-dev/drover/internal/core/pipeline/start"
	"github.com/drover-dev/drover/internal/core/run"
)

// The lines follow the caches one Job at a time: each event and each sync refreshes its Job. A line can therefore lag behind its
// cache, which is as safe as a cache that lags behind the API server, provided that a grant ends only in the refresh that shows its
// result.

// group is what the Gate remembers of a concurrency group.
type group struct {
	*start.Line

	// queued has the members that hold a slot and wait for quota.
	queued sets.Set[*start.Job]
	// loaded means that all members were refreshed after the caches had reached the barrier.
	loaded bool
}

// member is an unfinished Job of a group.
type member struct {
	object metav1.Object // from the cache
	job    *start.Job    // its summary, which is in the line
	// unadmitted means that the Job was seen without a slot, and got no grant since.
	unadmitted bool
}

// grant is an admission that is being written. The write has version as its precondition, so any later version of the Job shows either
// the admission or that it can no longer be stored. A grant therefore needs no timeout, and a lost response cannot leak it.
type grant struct {
	uid            types.UID
	group, version string
}

type syncingJob struct {
	uid   types.UID
	group string
	// deleted means that it holds its slot only because its sync may still create a pod.
	deleted bool
}

// group returns a group, which it creates if needed. The caller must leave it with a member or a holder, or call dropIfEmpty.
func (n *namespace) group(name string) *group {
	if n.groups[name] == nil {
		n.groups[name] = &group{queued: sets.New[*start.Job](), Line: start.NewLine(nil, func(j *start.Job, now time.Time) (start.Decision, bool) {
			return start.Await(j, view{n.g, n.name, n.results[j.UID]}, now)
		})}
	}
	return n.groups[name]
}

func (n *namespace) dropIfEmpty(name string) {
	if gr := n.groups[name]; gr != nil && gr.IsEmpty() {
		delete(n.groups, name)
	}
}

// load reads a whole group from the caches, once they are trusted. The handlers may not have delivered all holders yet.
func (n *namespace) load(name string) {
	if gr := n.groups[name]; gr != nil && gr.loaded || !n.isPastBarrier() {
		return
	}
	for kind, k := range n.g.kinds {
		for _, o := range k.indexed(byGroup, n.name+"/"+name) {
			n.refresh(pipeline.Ref{Kind: kind, Name: o.(metav1.Object).GetName()})
		}
	}
	if gr := n.groups[name]; gr != nil {
		gr.loaded = true
	}
}

// refresh applies the cached version of a Job. It returns the UID of that Job, or "" if it is gone or being deleted.
func (n *namespace) refresh(ref pipeline.Ref) (live types.UID) {
	cached := n.g.kinds[ref.Kind].cached(n.name + "/" + ref.Name)
	if cached != nil && cached.GetDeletionTimestamp() == nil {
		live = cached.GetUID()
	}
	if s := n.syncing[ref]; s != nil && !s.deleted && s.uid != live {
		s.deleted = true
		n.group(s.group).Hold(s.uid)
	}
	if m := n.members[ref]; m == nil || m.object != cached {
		n.replace(ref, cached)
	}
	if gt, ok := n.grants[ref]; ok && (cached == nil || cached.GetUID() != gt.uid || isNewer(cached.GetResourceVersion(), gt.version)) {
		n.dropGrant(ref)
	}
	if m := n.members[ref]; m != nil && !m.job.Holds && n.grants[ref].uid == "" && n.isPastBarrier() {
		m.unadmitted = true
	}
	return live
}

// replace puts a new version of a Job, or nil, in the place of the old one.
func (n *namespace) replace(ref pipeline.Ref, o metav1.Object) {
	old := n.members[ref]
	if old != nil {
		delete(n.members, ref)
		gr := n.group(old.job.Group)
		gr.Remove(old.job)
		gr.queued.Delete(old.job)
		defer n.dropIfEmpty(old.job.Group)
	}
	if !start.Applies(o) {
		return
	}
	j := n.g.kinds[ref.Kind].summary(o)
	if j.Group == "" || !j.IsLive() {
		return
	}
	n.members[ref] = &member{object: o, job: j, unadmitted: old != nil && old.unadmitted && old.job.UID == j.UID && old.job.Group == j.Group}
	gr := n.group(j.Group)
	if gr.Add(j); j.Holds && j.Queued {
		gr.queued.Insert(j)
	}
}

// member returns the member that is a version of j, or nil.
func (n *namespace) member(j *start.Job) *member {
	if m := n.members[j.Ref]; m != nil && m.job.UID == j.UID && m.job.Group == j.Group {
		return m
	}
	return nil
}

func (n *namespace) setGrant(o metav1.Object, name string) {
	ref := pipeline.Ref{Kind: run.KindOf(o), Name: o.GetName()}
	n.group(name).Hold(o.GetUID())
	n.dropGrant(ref)
	n.grants[ref] = grant{o.GetUID(), name, o.GetResourceVersion()}
}

func (n *namespace) dropGrant(ref pipeline.Ref) {
	if gt, ok := n.grants[ref]; ok {
		delete(n.grants, ref)
		n.group(gt.group).Release(gt.uid)
		n.dropIfEmpty(gt.group)
	}
}

// beginSync records that j is being synced with an admission.
func (n *namespace) beginSync(j *start.Job) {
	n.endSync(j.Ref) // the sync of a Volcano Job checks it several times
	n.syncing[j.Ref] = &syncingJob{uid: j.UID, group: j.Group}
}

// endSync undoes beginSync, and passes on the slot of a Job whose deletion found it still occupied.
func (n *namespace) endSync(ref pipeline.Ref) {
	s := n.syncing[ref]
	if delete(n.syncing, ref); s != nil && s.deleted {
		n.group(s.group).Release(s.uid)
		n.wake(s.group)
	}
}

// recheck reports whether j had been passed over in its group, and puts it back in line.
func (n *namespace) recheck(j *start.Job) bool {
	gr := n.groups[j.Group]
	return gr != nil && gr.Recheck(j.UID)
}

// wake enqueues the Jobs that are next in line.
func (n *namespace) wake(name string) {
	if gr := n.groups[name]; gr != nil {
		for _, j := range gr.Next(n.g.clock.Now()) {
			n.g.enqueue(n.name, j)
		}
		n.dropIfEmpty(name)
	}
}
