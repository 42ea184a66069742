// SPDX-License-Identifier: Apache-2.0

package notify

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/drover-dev/drover/internal/core/diagnosis"
)

// probePeriod is how often the pods of a run that may be stuck are listed.
const probePeriod = 10 * time.Second

// condition is a reported event that lasts for a while: LongRunning, Stuck, DiscardedWrites or ClusterProblem. Its end is reported too.
type condition struct {
	Subject subject `json:"subject"`
	Event   Event   `json:"event"`
	// Run is empty if no unfinished run has the condition. A later run of the subject then ends it.
	Run   types.UID `json:"run,omitempty"`
	Since int64     `json:"since"`
}

// probe is the search for the reason why a run does not start.
type probe struct {
	busy       bool
	next       time.Time
	stuckSince time.Time
}

// ReportProblem reports a problem of the cluster itself to every target that is not restricted to namespaces. The problem with the
// given id lasts until text is "". It never blocks, and may be called repeatedly, concurrently and before Run.
func (n *Notifier) ReportProblem(id, text string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if previous, known := n.problems[id]; !known || previous != text {
		n.problems[id] = text
		n.wakeUp()
	}
}

func (s *state) isOpen(of subject, event Event, run types.UID) bool {
	return slices.ContainsFunc(s.Open, func(c condition) bool { return c.Subject == of && c.Event == event && c.Run == run })
}

// isOngoing reports whether an unfinished run, or the cluster, has the condition.
func (s *state) isOngoing(of subject, event Event) bool {
	return slices.ContainsFunc(s.Open, func(c condition) bool {
		return c.Subject == of && c.Event == event && (c.Run != "" || event == ClusterProblem)
	})
}

// open records a condition and reports whether it is new.
func (s *state) open(of subject, event Event, run types.UID, since time.Time) bool {
	if s.isOpen(of, event, run) {
		return false
	}
	s.Open, s.dirty = append(s.Open, condition{of, event, run, since.Unix()}), true
	return true
}

// close removes a subject's conditions that have ended, resolves their alerts and returns their events.
func (s *state) close(of subject, now time.Time, hasEnded func(condition) bool) (events []Event) {
	s.Open = slices.DeleteFunc(s.Open, func(c condition) bool {
		if c.Subject != of || !hasEnded(c) {
			return false
		}
		events, s.dirty = append(events, c.Event), true
		return true
	})
	for _, event := range events {
		if !s.isOngoing(of, event) {
			s.resolve(of, now, event)
		}
	}
	return events
}

// reportEnd sends a recovery to the targets that heard of the ended conditions, unless something else is still wrong.
func (n *Notifier) reportEnd(w *workload, ended []Event, e entry, now time.Time) {
	if len(ended) == 0 || n.state.isFailing(w.subject) {
		return
	}
	targets := slices.DeleteFunc(n.targetsOf(w), func(name string) bool {
		wants := n.settings.Targets[name].wants
		return !slices.ContainsFunc(ended, wants) ||
			slices.ContainsFunc(n.state.Open, func(c condition) bool { return c.Subject == w.subject && wants(c.Event) })
	})
	n.report(targets, w.subject, e, now)
}

func (n *Notifier) detectConditions(ctx context.Context, now time.Time) {
	for _, c := range slices.Clone(n.state.Open) {
		if c.Run == "" || n.active[c.Run] != nil {
			continue
		}
		// The run is gone, which is no recovery. A CronJob's next run may well have the same condition, so its alert stays.
		n.state.Open = slices.DeleteFunc(n.state.Open, func(other condition) bool { return other == c })
		if n.state.open(c.Subject, c.Event, "", time.Unix(c.Since, 0)); n.cronJobs[c.Subject] == nil {
			n.state.resolve(c.Subject, now, c.Event)
		}
		n.state.dirty = true
	}
	maps.DeleteFunc(n.probes, func(uid types.UID, _ *probe) bool { return n.active[uid] == nil })
	for _, w := range n.active {
		if !w.isCronJob() {
			n.detectLongRun(w, now)
			n.detectStuck(ctx, w, now)
		}
	}
	n.detectClusterProblems(now)
}

func (n *Notifier) detectLongRun(w *workload, now time.Time) {
	after := cmp.Or(w.after, n.parent(w).after)
	if after == "" || w.started.IsZero() {
		return
	}
	limit, err := time.ParseDuration(after)
	// The mark is renewed for as long as the run lasts, so it is reported once.
	if err == nil && limit > 0 && now.Sub(w.started) > limit && len(n.targetsOf(w)) > 0 && n.state.markNew("long"+string(w.UID), now) {
		n.state.open(w.subject, LongRunning, w.UID, now)
		text := fmt.Sprintf("%s %s started at %s and has not finished after %s.", w.Kind, w.Name, timestamp(w.started), limit)
		n.report(n.targetsOf(w), w.subject, w.about(entry{Event: LongRunning, Text: text}), now)
	}
}

// detectStuck probes a run whose status shows that some of it has not started.
func (n *Notifier) detectStuck(ctx context.Context, w *workload, now time.Time) {
	if w.object == nil {
		if delete(n.probes, w.UID); !w.started.IsZero() && n.state.isOpen(w.subject, Stuck, w.UID) {
			n.reportUnstuck(w, now)
		}
		return
	}
	p := n.probes[w.UID]
	if p == nil {
		// Most runs start within the period, and need no request.
		p = &probe{next: w.CreationTimestamp.Add(min(probePeriod, n.settings.stuckAfter()))}
		n.probes[w.UID] = p
	}
	if p.busy || now.Before(p.next) {
		return
	}
	if p.next = now.Add(probePeriod); len(n.targetsOf(w, Stuck)) == 0 {
		return
	}
	p.busy = true
	n.running.Go(func() {
		found := n.inspectUnfinished(ctx, w)
		n.hand(func() {
			if p.busy = false; found.err == nil && n.probes[w.UID] == p && n.active[w.UID] != nil {
				n.finishProbe(w, p, found, n.clock.Now())
			}
		})
	})
}

func (n *Notifier) finishProbe(w *workload, p *probe, found findings, now time.Time) {
	d := found.diagnosis
	if d == nil || d.State != diagnosis.Stuck {
		// A pending pod may only be between two attempts to pull its image.
		if len(found.pods) > 0 {
			return
		}
		if p.stuckSince = (time.Time{}); (d == nil || w.running) && n.state.isOpen(w.subject, Stuck, w.UID) {
			n.reportUnstuck(w, now)
		}
		return
	}
	if p.stuckSince.IsZero() {
		if p.stuckSince = now; !d.Since.IsZero() && d.Since.Before(now) {
			p.stuckSince = d.Since
		}
	}
	if now.Sub(p.stuckSince) >= n.settings.stuckAfter() && n.state.open(w.subject, Stuck, w.UID, now) {
		headline := fmt.Sprintf("%s %s has been stuck since %s", w.Kind, w.Name, timestamp(p.stuckSince))
		n.report(n.targetsOf(w), w.subject, w.about(found.entry(Stuck, headline)), now)
	}
}

func (n *Notifier) reportUnstuck(w *workload, now time.Time) {
	ended := n.state.close(w.subject, now, func(c condition) bool { return c.Event == Stuck && (c.Run == w.UID || c.Run == "") })
	n.reportEnd(w, ended, w.about(entry{Event: Recovered, Text: fmt.Sprintf("%s %s is no longer stuck.", w.Kind, w.Name)}), now)
}

// detectDiscardedWrites reports a successful run whose files the standalone node has discarded.
func (n *Notifier) detectDiscardedWrites(ctx context.Context, w *workload, id string) {
	if !n.cfg.Standalone || w.finished.Unix() < n.state.Since || len(n.targetsOf(w, DiscardedWrites)) == 0 {
		return
	}
	n.running.Go(func() {
		found := n.inspectSuccess(ctx, w)
		n.hand(func() {
			now, headline := n.clock.Now(), fmt.Sprintf("%s %s succeeded at %s", w.Kind, w.Name, timestamp(w.finished))
			switch message := diagnosis.DiscardedWrites(found.pods); {
			case len(found.pods) == 0:
			case message == "":
				ended := n.state.close(w.subject, now, func(c condition) bool { return c.Event == DiscardedWrites && c.Since <= w.finished.Unix() })
				n.reportEnd(w, ended, w.about(entry{Event: Recovered, Text: headline + ", and none of its writes were discarded."}), now)
			case n.state.markNew("writes"+id, w.finished):
				n.state.Open = slices.DeleteFunc(n.state.Open, func(c condition) bool { return c.Subject == w.subject && c.Event == DiscardedWrites })
				n.state.open(w.subject, DiscardedWrites, "", w.finished)
				text := headline + ", but its writes were discarded.\nCause: " + clip(message)
				n.report(n.targetsOf(w), w.subject, w.about(entry{Event: DiscardedWrites, Text: text}), now)
			}
		})
	})
}

func (n *Notifier) detectClusterProblems(now time.Time) {
	n.mu.Lock()
	problems := maps.Clone(n.problems)
	n.mu.Unlock()
	for id, text := range problems {
		of := subject{Kind: clusterKind, Name: id}
		e := entry{Event: ClusterProblem, Text: text}
		if text == "" && len(n.state.close(of, now, func(condition) bool { return true })) > 0 {
			e = entry{Event: Recovered, Text: "The problem ended at " + timestamp(now) + "."}
		} else if text == "" || !n.state.open(of, ClusterProblem, "", now) {
			continue
		}
		n.report(slices.DeleteFunc(n.settings.Targets.Names(), func(name string) bool { return !n.settings.Targets[name].wants(ClusterProblem) }), of, e, now)
	}
}
