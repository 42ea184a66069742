// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"cmp"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/drover-dev/drover/internal/core/cronjob/backfill"
	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
)

// prune plans to delete the oldest finished Jobs beyond the history limits.
//
// Source: Kubernetes v1.37 CronJob controller.
// Differs: terminating Jobs are not counted. Upstream deletes them again, and warns when they are gone.
func (d *decision) prune() {
	shared := d.r.Role == spec.Shared
	var kept map[types.UID]retry // drops the Jobs that no longer need pruning
	for _, class := range [...]struct {
		result spec.Result
		limit  *int32
	}{{spec.Complete, d.o.CronJob.Spec.SuccessfulLimit}, {spec.Failed, d.o.CronJob.Spec.FailedLimit}} {
		if class.limit == nil {
			continue
		}
		var jobs []*spec.Child
		for _, c := range d.sorted {
			leaving := c.Deleting || c.Pruned && shared
			if c.Result == class.result && !leaving && (!c.Terminated || !d.o.CronJob.Spec.KeepTerminated) {
				jobs = append(jobs, c)
			}
		}
		surplus := len(jobs) - int(*class.limit)
		if surplus <= 0 {
			continue
		}
		slices.SortFunc(jobs, func(a, b *spec.Child) int {
			return cmp.Or(compareStarts(a.Started, b.Started), cmp.Compare(a.Name, b.Name))
		})
		isNeeded := backfill.Needs(d.o.CronJob, d.o.Now)
		for _, c := range jobs[:surplus] {
			if isNeeded(c) {
				continue
			}
			if d.isUnstored(c) || d.isResultUnstored(c) || shared && !d.isSettled(c) {
				d.plan.AfterStore = true
				continue
			}
			r, postponed := d.m.pruneRetries[c.UID]
			if shared {
				r.at, postponed = d.takeOverAt(r.at), true
			}
			if postponed {
				kept = put(kept, c.UID, r)
				if wait := r.at.Sub(d.o.Now); wait > 0 && wait <= d.o.Options.RetryMax { // longer: the clock was set back
					if r.failures > 0 {
						d.because("%s could not be deleted: retrying at %s", c.Name, spec.FormatTime(r.at))
					}
					d.wake(r.at)
					continue
				}
			}
			d.plan.Prune = append(d.plan.Prune, Deletion{Name: c.Name, UID: c.UID, due: c.Due, created: c.Created})
			d.because("%s exceeds the history limit for %s Jobs", c.Name, c.Result)
		}
	}
	d.m.pruneRetries = kept
}

// isUnstored reports whether c is the only record of its start. Deleting it before the status is written would let a
// restarted controller start the same time again.
func (d *decision) isUnstored(c *spec.Child) bool {
	return c != nil && c.ScheduledBy(d.o.CronJob.Name) && c.Due.After(d.m.storedUntil)
}

// compareStarts orders start times; Jobs that never started come last.
func compareStarts(a, b time.Time) int {
	if a.IsZero() != b.IsZero() {
		if a.IsZero() {
			return 1
		}
		return -1
	}
	return a.Compare(b)
}

func (d *decision) isPruned(uid types.UID) bool {
	return slices.ContainsFunc(d.plan.Prune, func(t Deletion) bool { return t.UID == uid })
}

// syncActive updates the status and the ledger from the Jobs.
func (d *decision) syncActive() {
	if len(d.m.reported) > 0 {
		d.m.reported = maps.Clone(d.m.reported)
		maps.DeleteFunc(d.m.reported, func(uid types.UID, _ struct{}) bool { return d.children[uid] == nil })
	}
	for _, c := range d.sorted {
		if d.isMissingFromLedger(c) {
			d.recordUntil(spec.Earlier(d.now, c.Due.Add(-1)))
			d.recordStart(c)
		}
		listed := spec.Lists(d.status.Active, c.UID)
		switch {
		case d.isUnrecordedStart(c):
			d.recoverStart(c)
		case !listed && d.isLateSighting(c):
			if !c.Finished() {
				d.list(reference(d.o, c))
			}
			d.ledger.Set(d.r.Schedule, d.startOf(c))
		case !listed && !c.Finished():
			d.handleUnlisted(c)
		case listed && c.Finished():
			d.unlist(c.UID)
			if !d.isPruned(c.UID) {
				d.emit(SawCompletedJob, c.Name, c.Result)
			}
		}
		if c.Result == spec.Complete && c.Ended.After(d.status.LastSuccess) {
			d.m.pending.LastSuccess = c.Ended
			d.status.LastSuccess = c.Ended
		}
		d.recordResult(c)
	}
	d.removeMissing()
	if d.r.Role == spec.Shared {
		d.inferResults()
	}
}

// isUnrecordedStart reports whether the status lacks the start of c, because of a crash or a lost response.
func (d *decision) isUnrecordedStart(c *spec.Child) bool {
	return c.ScheduledBy(d.o.CronJob.Name) && c.Due.After(d.status.LastSchedule) && !d.ledger.Started(c.Due)
}

// isMissingFromLedger reports whether the status has the start of c and the ledger does not. A Volcano CronJob stores them in two
// requests.
func (d *decision) isMissingFromLedger(c *spec.Child) bool {
	return c.ScheduledBy(d.o.CronJob.Name) && c.Due.After(d.ledger.Until) && !c.Due.After(d.status.LastSchedule) && !c.Due.After(d.now)
}

// isLateSighting reports whether c belongs to a run that was given up: its creation returned an error, and the next
// scheduled time came before the cache showed it.
func (d *decision) isLateSighting(c *spec.Child) bool {
	if !c.ScheduledBy(d.o.CronJob.Name) || c.Due.After(d.ledger.Until) {
		return false
	}
	t := d.ledger.Find(c.Due)
	return t != nil && t.Outcome != record.Started && t.Outcome != record.SkippedElsewhere
}

// recoverStart adds such a Job to the status.
//
// Differs: upstream reports an unexpected Job, and adds it when its second create fails with AlreadyExists.
func (d *decision) recoverStart(c *spec.Child) {
	d.because("%s was started for %s and is not in the status yet", c.Name, spec.FormatTime(c.Due))
	d.recordUntil(spec.Earlier(d.now, c.Due.Add(-1)))
	if !c.Finished() {
		d.list(reference(d.o, c))
	}
	d.m.pending.LastSchedule = c.Due
	d.status.LastSchedule = c.Due
	d.recordStart(c)
}

// handleUnlisted handles an active Job that the status does not list.
//
// Differs: upstream also warns about Jobs from "kubectl create job --from".
func (d *decision) handleUnlisted(c *spec.Child) {
	switch _, reported := d.m.reported[c.UID]; {
	case c.Triggered:
		d.list(reference(d.o, c))
	case !reported && !c.Deleting && !c.Manual:
		d.emit(UnexpectedJob, c.Name)
		d.m.reported = with(d.m.reported, c.UID)
	}
}

func (d *decision) list(ref corev1.ObjectReference) {
	d.m.pending.add(ref)
	d.status.Active = append(slices.Clip(d.status.Active), ref)
}

func (d *decision) unlist(uid types.UID) {
	d.m.pending.remove(uid)
	d.status.Active = slices.DeleteFunc(slices.Clone(d.status.Active), func(ref corev1.ObjectReference) bool { return ref.UID == uid })
}

// removeMissing finds active Jobs that no longer exist.
//
// Differs: upstream reads each Job that is missing from its cache. A Job that has left the cache is certainly deleted, and
// one just created appears soon. Only a CronJob that is being deleted can lose running Jobs, by orphaning them.
func (d *decision) removeMissing() {
	var seen []types.UID
	var unseen []sighting
	for _, ref := range d.status.Active {
		if d.children[ref.UID] != nil {
			seen = append(seen, ref.UID)
			continue
		}
		if slices.Contains(d.m.seen, ref.UID) && !d.o.CronJob.Deleting {
			d.unlist(ref.UID)
			d.emit(MissingJob, ref.Name)
			d.ledger.RecordGone(d.o.CronJob.Name, ref.Name)
			continue
		}
		if i := slices.IndexFunc(d.m.unseen, func(s sighting) bool { return s.uid == ref.UID }); i >= 0 {
			s := d.m.unseen[i]
			if again := s.at.Add(d.o.Options.CacheLag); d.o.Now.Before(again) {
				unseen = append(unseen, s)
				d.wake(again)
				continue
			}
		}
		d.plan.Check = append(d.plan.Check, ref)
	}
	d.m.seen, d.m.unseen = seen, unseen
}

// recordResult records a Job's result in the ledger.
func (d *decision) recordResult(c *spec.Child) {
	if !c.Finished() || !c.ScheduledBy(d.o.CronJob.Name) {
		return
	}
	t := d.ledger.Find(c.Due)
	if t == nil || t.Outcome != record.Started {
		return
	}
	if lacksResult(t) {
		t.Result, t.Took, t.Inferred = c.Result, c.RunTime(), false
	}
}

// lacksResult reports whether a finished Job has more to say about a started run. The Job outranks a guess: a lagging cache can make it
// look gone, and a manual run can set lastSuccessfulTime.
func lacksResult(t *record.Tick) bool {
	return t.Result == spec.Running || t.Result == spec.Gone || t.Inferred
}

// with returns a copy of set that contains uid.
func with(set map[types.UID]struct{}, uid types.UID) map[types.UID]struct{} {
	return put(set, uid, struct{}{})
}

// put returns a copy of m in which uid maps to v.
func put[V any](m map[types.UID]V, uid types.UID, v V) map[types.UID]V {
	next := make(map[types.UID]V, len(m)+1)
	maps.Copy(next, m)
	next[uid] = v
	return next
}

// reference returns the entry of status.active for a Job.
func reference(o Observed, c *spec.Child) corev1.ObjectReference {
	return corev1.ObjectReference{
		APIVersion: o.Options.Wording.JobAPIVersion, Kind: "Job", Namespace: o.CronJob.Namespace,
		Name: c.Name, UID: c.UID, ResourceVersion: c.ResourceVersion,
	}
}
