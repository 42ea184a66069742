// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
)

// Memory is what a controller keeps between decisions: unwritten changes, and what it has already checked or reported.
// Losing it repeats requests and events, but neither loses nor repeats a run. The zero value is empty. It is immutable.
type Memory struct {
	rules       *spec.Rules // of the previous decision; nil: there was none
	pending     Changes     // status changes that are not stored yet
	ledger      string      // encoded; "": not read yet
	urgent      bool        // ledger holds a change that is not stored yet and must not be lost
	isDerivable bool        // see isDerivable
	stored      string      // the stored text that was last merged into ledger
	runs        string      // encoded; "": it needs none
	storedRuns  string      // the stored text that was last merged into runs

	// storedUntil is the latest start that the API server has recorded, in the status or the ledger. It stays if a user resets the
	// status.
	storedUntil time.Time
	// adoptedAt is when this generation of an adopted CronJob was first seen.
	adoptedAt time.Time

	seen         []types.UID            // active Jobs that the cache has shown
	unseen       []sighting             // active Jobs that it has not shown yet
	deleted      map[types.UID]struct{} // deleted Jobs that the cache may still show
	pruneRetries map[types.UID]retry    // Jobs whose pruning failed, or is left to the built-in controller for now
	reported     map[types.UID]struct{} // unexpected Jobs that were reported

	cycle string // the dependency cycle that was reported

	failedDue      time.Time // the scheduled time whose start failed
	failures       int       // in a row
	retryAt        time.Time // zero: nothing is to be retried
	uncertainUntil time.Time // until then the cache may show that the failed start did create its Job
}

// remember trims and encodes the ledger of a decision.
func (m *Memory) remember(l *record.Ledger, o Observed) {
	l.Trim(max(o.Options.LedgerSize, minLedger))
	m.ledger = l.Encode(o.CronJob.UID)
	m.runs = l.EncodeRuns(o.CronJob.UID, m.ledger)
	m.isDerivable = isDerivable(l, o)
	if m.runs == m.storedRuns {
		m.runs = m.storedRuns // share the strings with the cache
	}
	if m.ledger == m.stored {
		m.ledger = m.stored
	} else if l.Results.Kept || o.Rules.HasStartConditions() {
		m.urgent = true // dependents decide on the stored ledger
	}
}

// sighting is when an API response last showed that a Job exists.
type sighting struct {
	uid types.UID
	at  time.Time
}

// retry is the backoff state of a failed request.
type retry struct {
	failures int // in a row
	at       time.Time
}

// Changes are unwritten changes to a status. They can be applied to any later version of it, any number of times.
type Changes struct {
	Add                       []corev1.ObjectReference
	Remove                    []types.UID
	LastSchedule, LastSuccess time.Time // not before what is stored
}

// Apply returns the status with the changes. It shares memory with both and must not be changed.
func (c *Changes) Apply(s spec.Status) spec.Status {
	if len(c.Remove) > 0 {
		s.Active = slices.DeleteFunc(slices.Clone(s.Active), func(ref corev1.ObjectReference) bool {
			return slices.Contains(c.Remove, ref.UID)
		})
	}
	s.Active = slices.Clip(s.Active)
	for _, ref := range c.Add {
		if !spec.Lists(s.Active, ref.UID) {
			s.Active = append(s.Active, ref)
		}
	}
	if c.LastSchedule.After(s.LastSchedule) {
		s.LastSchedule = c.LastSchedule
	}
	if c.LastSuccess.After(s.LastSuccess) {
		s.LastSuccess = c.LastSuccess
	}
	return s
}

// unstored returns the changes that s does not have yet.
func (c *Changes) unstored(s spec.Status) Changes {
	var rest Changes
	for _, ref := range c.Add {
		if !spec.Lists(s.Active, ref.UID) {
			rest.Add = append(rest.Add, ref)
		}
	}
	for _, uid := range c.Remove {
		if spec.Lists(s.Active, uid) {
			rest.Remove = append(rest.Remove, uid)
		}
	}
	if c.LastSchedule.After(s.LastSchedule) {
		rest.LastSchedule = c.LastSchedule
	}
	if c.LastSuccess.After(s.LastSuccess) {
		rest.LastSuccess = c.LastSuccess
	}
	return rest
}

// add lists a Job as active.
func (c *Changes) add(ref corev1.ObjectReference) {
	if !spec.Lists(c.Add, ref.UID) {
		c.Add = append(slices.Clip(c.Add), ref)
	}
}

// remove removes a Job from the active list.
func (c *Changes) remove(uid types.UID) {
	c.Add = slices.DeleteFunc(slices.Clone(c.Add), func(ref corev1.ObjectReference) bool { return ref.UID == uid })
	if !slices.Contains(c.Remove, uid) {
		c.Remove = append(slices.Clip(c.Remove), uid)
	}
}

// Urgency is how soon a Record must be written.
type Urgency int

// The urgencies, in ascending order.
const (
	Nothing    Urgency = iota // the stored CronJob is up to date
	Eventually                // only the ledger changed, or the built-in controller is about to write the same status
	AtOnce                    // the status changed, or the ledger holds an edit that must survive a restart
)

// Record is what must be stored in one write to the CronJob's status. An observer writes Memory.History instead.
type Record struct {
	Status  spec.Status
	Ledger  string // "" if no ledger is kept
	Urgency Urgency
}

// Record returns what must be stored so that a restart loses nothing of m. c is the newest known version. Call it right before the
// write, because the CronJob may have changed since the decision.
//
// Differs: upstream writes a status that it copied before deciding, and can lose the decision.
func (m *Memory) Record(c *spec.CronJob, o Options) Record {
	r := Record{Status: c.Status}
	if m.rules != nil && m.rules.Role == spec.Observer {
		return m.observerRecord(c)
	}
	if rest := m.pending.unstored(c.Status); !rest.empty() {
		r.Status, r.Urgency = m.pending.Apply(c.Status), AtOnce
		if m.rules.Role != spec.Sole && len(rest.Add) == 0 && rest.LastSchedule.IsZero() {
			r.Urgency = Eventually // the built-in controller records finished Jobs, even for a suspended CronJob
		}
	}
	if o.LedgerSize == 0 {
		return r
	}
	stored := c.Annotations[spec.LedgerAnnotation]
	r.Ledger = stored
	if m.ledger == "" || m.isDerivable && record.Stored(c) == "" {
		return r
	}
	if r.Ledger = record.FitLedger(m.ledger, c); r.Ledger != stored {
		r.Urgency = max(r.Urgency, Eventually)
		if m.urgent {
			r.Urgency = AtOnce
		}
	}
	return r
}

// observerRecord is Record for a CronJob that the built-in controller schedules. Any write to that CronJob could make the
// built-in controller's status update conflict, after which it may repeat a run.
func (m *Memory) observerRecord(c *spec.CronJob) Record {
	r := Record{Status: c.Status, Ledger: m.ledger}
	newRuns := m.runs != "" && (m.runs != record.RunsText(c) || !c.OwnsHistory(c.History))
	if c.Deleting || !newRuns && c.History != nil && c.History.Ledger == m.ledger && record.Stored(c) == m.ledger {
		return r
	}
	r.Urgency = Eventually
	if m.urgent || newRuns {
		r.Urgency = AtOnce
	}
	return r
}

// Written returns m after its Record has been stored. Dropping the written changes keeps them from being applied again
// over a later write by another controller.
func (m *Memory) Written() Memory {
	next := *m
	next.storedUntil = spec.Later(m.storedUntil, m.pending.LastSchedule)
	next.pending, next.urgent = Changes{}, false
	return next
}

func (c *Changes) empty() bool {
	return len(c.Add) == 0 && len(c.Remove) == 0 && c.LastSchedule.IsZero() && c.LastSuccess.IsZero()
}
