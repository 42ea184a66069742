// SPDX-License-Identifier: Apache-2.0

package record

import (
	"time"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/drover-dev/drover/internal/core/cronjob/spec"
)

// Attempt is one Job for a scheduled time. One without a Job records that a backfill gave the time up because of an upstream.
type Attempt struct {
	Due     time.Time   `json:"due"`
	Job     string      `json:"job,omitempty"`
	Starter Starter     `json:"by"`
	Created time.Time   `json:"created"`
	Ended   time.Time   `json:"ended,omitzero"`
	Result  spec.Result `json:"result,omitempty"`
}

// Starter is what has started an attempt. Its values are stored.
type Starter string

// The starters.
const (
	BySchedule Starter = "schedule"
	ByBackfill Starter = "backfill"
	ByTrigger  Starter = "trigger"
	ByRetry    Starter = "retry"
	ByRerun    Starter = "rerun"
)

// State returns the state of a run whose newest attempt is a.
func (a Attempt) State() RunState {
	switch {
	case a.Job == "":
		return RunSkipped
	case a.Result == spec.Gone && a.Starter == ByBackfill:
		return RunFailed // as in the status of its Backfill
	}
	return StateOf(a.Result)
}

// attemptOf returns the attempt that a Job of a CronJob is.
func attemptOf(cronJob string, job *spec.Child) Attempt {
	a := Attempt{
		Due: time.Unix(job.Due.Unix(), 0).UTC(), Job: job.Name, Created: job.Created.UTC(), Ended: job.Ended.UTC(), Result: job.Result,
	}
	switch {
	case job.Repeat && job.Rerun:
		a.Starter = ByRerun
	case job.Repeat:
		a.Starter = ByRetry
	case spec.BackfillIDOf(cronJob, job) > 0:
		a.Starter = ByBackfill
	case job.ScheduledBy(cronJob) && !job.Manual:
		a.Starter = BySchedule
	default:
		a.Starter = ByTrigger
	}
	if job.Deleting && !job.Finished() {
		a.Result = spec.Unknown // a finalizer may keep it, but it will never show a result
	}
	return a
}

// attempt returns the attempt of an entry that has Started.
func (t *Tick) attempt(cronJob string) Attempt {
	a := Attempt{Due: t.Due, Job: t.Job(cronJob), Starter: BySchedule, Result: t.Result}
	a.Created = t.Due.Add(max(0, t.Late)).Truncate(time.Second)
	if t.Inferred && t.Result != spec.Running {
		a.Result = spec.Unknown // a manual run may have set lastSuccessfulTime
	}
	return a
}

// isSame reports whether two attempts of one run are the same Job. The controller uses each name once, but a retry can get the name of
// one that was deleted.
func (a Attempt) isSame(other Attempt) bool {
	hasFixedName := func(a Attempt) bool { return a.Starter == BySchedule || a.Starter == ByBackfill }
	return a.Job == other.Job && (a.Created.Equal(other.Created) || a.Job != "" && (hasFixedName(a) || hasFixedName(other)))
}

// certainty orders what can be known about an attempt. Less certain news, as from a stale cache, does not replace it. A Job that was
// thought lost runs again as soon as it is seen.
func (a Attempt) certainty() int {
	switch a.Result {
	case spec.Running, spec.Unknown:
		return 0
	case spec.Gone, spec.Replaced:
		return 1
	default:
		return 2
	}
}

// isValid reports whether a stored attempt could have been written by a controller. Its Job's name is printed on terminals.
func (a Attempt) isValid() bool {
	switch a.Starter {
	case BySchedule, ByBackfill, ByTrigger, ByRetry, ByRerun:
	default:
		return false
	}
	switch a.Result {
	case spec.Running, spec.Complete, spec.Failed, spec.Replaced, spec.Gone, spec.Unknown:
	default:
		return false
	}
	return isStorable(a.Due) && (a.Job == "" || len(validation.IsDNS1123Subdomain(a.Job)) == 0)
}

func isStorable(due time.Time) bool { return due.Unix() > 0 && due.Unix() <= MaxUnix }
