// SPDX-License-Identifier: Apache-2.0

package start

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/third_party/forked/golang/btree"
)

// treeDegree is that of the B-trees of a Line.
const treeDegree = 16

// Line is the state of one concurrency group. It is updated member by member, and no method visits a waiting member that it has passed
// over before, so a decision costs about the same in a group of any size. It is not safe for concurrent use.
type Line struct {
	await   AwaitFunc
	limits  map[int]int       // how many members have each limit
	holders map[types.UID]int // how many reasons each Job has to occupy a slot

	// A member that wants a slot is either in waiting, or in parked because it was not ready.
	waiting *btree.BTree[*Job] // by turn
	parked  map[types.UID]parkedJob
	timers  *btree.BTree[parkedJob] // those of parked that have a time, earliest first
}

// AwaitFunc is Await in the namespace of a group.
type AwaitFunc func(j *Job, now time.Time) (d Decision, ready bool)

type parkedJob struct {
	job   *Job
	until time.Time // zero: until Recheck
}

// NewLine returns the line of a group with these members.
func NewLine(members []*Job, await AwaitFunc) *Line {
	l := &Line{
		await: await, limits: map[int]int{}, holders: map[types.UID]int{}, parked: map[types.UID]parkedJob{},
		waiting: btree.New(treeDegree, func(a, b *Job) bool { return compareByTurn(a, b) < 0 }),
		timers: btree.New(treeDegree, func(a, b parkedJob) bool {
			return cmp.Or(a.until.Compare(b.until), compareByAge(a.job, b.job)) < 0
		}),
	}
	for _, j := range members {
		l.Add(j)
	}
	return l
}

// Add adds a member. An earlier version of it must be removed first.
func (l *Line) Add(j *Job) {
	if !j.IsLive() {
		return
	}
	if j.Limit > 0 {
		l.limits[j.Limit]++
	}
	if j.Holds {
		l.Hold(j.UID)
	} else if !j.Foreign && !j.Suspended && j.Problem == "" {
		l.waiting.ReplaceOrInsert(j)
	}
}

// Remove undoes Add.
func (l *Line) Remove(j *Job) {
	if !j.IsLive() {
		return
	}
	decrement(l.limits, j.Limit)
	if j.Holds {
		l.Release(j.UID)
	}
	l.Recheck(j.UID)
	l.waiting.Delete(j)
}

// Hold occupies a slot for a Job whose stored state does not show that. A Job occupies one slot, however often it is held.
func (l *Line) Hold(uid types.UID) { l.holders[uid]++ }

// Release undoes one Hold.
func (l *Line) Release(uid types.UID) { decrement(l.holders, uid) }

func decrement[K comparable](counts map[K]int, key K) {
	if counts[key]--; counts[key] <= 0 {
		delete(counts, key)
	}
}

// Recheck must be called when an upstream of a member has changed. It reports whether that member had been passed over.
func (l *Line) Recheck(uid types.UID) bool {
	p, ok := l.parked[uid]
	if ok {
		delete(l.parked, uid)
		l.timers.Delete(p)
		l.waiting.ReplaceOrInsert(p.job)
	}
	return ok
}

// Limit returns the smallest limit among the members, or 0 if none has one.
func (l *Line) Limit() int {
	if len(l.limits) == 0 {
		return 0
	}
	return slices.Min(slices.Collect(maps.Keys(l.limits)))
}

// Holders returns the UIDs of the Jobs that occupy a slot.
func (l *Line) Holders() sets.Set[types.UID] { return sets.KeySet(l.holders) }

// IsEmpty reports whether no Job occupies or wants a slot, or sets a limit.
func (l *Line) IsEmpty() bool { return len(l.holders)+len(l.limits)+l.waiting.Len()+len(l.parked) == 0 }

// Next returns the members that get the free slots: those that have quota in Kueue, and then the oldest. A member that is not ready is
// passed over, so that groups cannot deadlock with dependencies.
func (l *Line) Next(now time.Time) []*Job { return l.first(l.Limit()-len(l.holders), now) }

// NextWith returns Next and Limit for the case that j asks for a slot. added is the version of j in the line, or nil; j may be newer.
// A slot that j occupies counts as free, or a Job whose admission could not be stored would wait for itself.
func (l *Line) NextWith(j, added *Job, now time.Time) (next []*Job, limit int) {
	if added != nil {
		l.Remove(added)
		defer l.Add(added)
	}
	if held := l.holders[j.UID]; held > 0 {
		delete(l.holders, j.UID)
		defer func() { l.holders[j.UID] = held }()
	}
	l.Add(j)
	defer l.Remove(j)
	return l.Next(now), l.Limit()
}

// IsWantedWithQuota reports whether a ready member waits for a slot while it holds quota. A holder that is Queued must then give up its
// slot, or each would wait for the other. That happens if Kueue ignores admission gates, or if only some members have one.
func (l *Line) IsWantedWithQuota(now time.Time) bool {
	first := l.first(1, now)
	return len(first) > 0 && first[0].HasQuota
}

// first returns the first n ready members, and parks those that it passes over. They return by time, and not when their own sync finds
// them ready: Jobs with one not-before time would then start in the order of their syncs.
func (l *Line) first(n int, now time.Time) (first []*Job) {
	if n <= 0 {
		return nil
	}
	for p, ok := l.timers.Min(); ok && !p.until.After(now); p, ok = l.timers.Min() {
		l.Recheck(p.job.UID)
	}
	var passed []parkedJob
	l.waiting.Ascend(func(j *Job) bool {
		if l.holders[j.UID] > 0 {
			return true
		}
		switch d, ready := l.await(j, now); {
		case ready:
			first = append(first, j)
		case d.After > 0:
			passed = append(passed, parkedJob{j, now.Add(d.After)})
		default:
			passed = append(passed, parkedJob{job: j})
		}
		return len(first) < n
	})
	for _, p := range passed {
		l.waiting.Delete(p.job)
		if l.parked[p.job.UID] = p; !p.until.IsZero() {
			l.timers.ReplaceOrInsert(p)
		}
	}
	return first
}

func compareByTurn(a, b *Job) int {
	switch {
	case a.HasQuota == b.HasQuota:
		return compareByAge(a, b)
	case a.HasQuota:
		return -1
	}
	return 1
}

func compareByAge(a, b *Job) int {
	return cmp.Or(a.Created.Compare(b.Created), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Kind, b.Kind))
}
