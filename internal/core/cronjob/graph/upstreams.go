// SPDX-License-Identifier: Apache-2.0

package graph

import (
	"fmt"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"

	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/pipeline"
)

// UnmetError means that upstream runs have not succeeded and are not about to. It lists the scheduled times that need them.
type UnmetError struct {
	Times  []time.Time    // in the time zone of the schedule
	Causes []record.Cause // one for each time
}

func (e *UnmetError) Error() string {
	const maxListed = 20
	var text strings.Builder
	fmt.Fprintf(&text, "the dependencies of %s are not met:", english.Plural(len(e.Times), "scheduled time", ""))
	for i, due := range e.Times[:min(len(e.Times), maxListed)] {
		cause := e.Causes[i]
		if cause.Time.Equal(due) {
			cause.Time = time.Time{}
		}
		fmt.Fprintf(&text, "\n  %s  %s", due.Format(time.RFC3339), cause)
	}
	if len(e.Times) > maxListed {
		fmt.Fprintf(&text, "\n  and %d more, through %s", len(e.Times)-maxListed, e.Times[len(e.Times)-1].Format(time.RFC3339))
	}
	return text.String()
}

// UpstreamRuns is what one upstream must run for a backfill.
type UpstreamRuns struct {
	Step  pipeline.Ref
	Times record.Times
}

// PlanUpstreams returns the runs, direct or not, that these times of self need and that have neither succeeded nor are about to,
// upstreams first.
func PlanUpstreams(g *Graph, self *Step, times record.Times) ([]UpstreamRuns, error) {
	p := upstreamPlanner{graph: g, visited: map[runKey]bool{}, times: map[pipeline.Ref]record.Times{}}
	for _, due := range times {
		if err := p.visit(self, due); err != nil {
			return nil, err
		}
	}
	var runs []UpstreamRuns
	for _, ref := range p.order(self, map[pipeline.Ref]bool{}) {
		if times := p.times[ref]; len(times) > 0 {
			runs = append(runs, UpstreamRuns{Step: ref, Times: times.Sorted()})
		}
	}
	return runs, nil
}

type upstreamPlanner struct {
	graph *Graph

	visited map[runKey]bool
	times   map[pipeline.Ref]record.Times
}

func (p *upstreamPlanner) visit(s *Step, due time.Time) error {
	v := p.graph.Check(s, due)
	if v.Cause != nil && len(v.Needs) == 0 {
		return &UnmetError{Times: record.Times{due.In(s.Rules.LocalZone())}, Causes: []record.Cause{*v.Cause}}
	}
	for _, need := range v.Needs {
		key, up := runKey{need.Ref, need.Time.Unix()}, p.graph.Step(need.Ref)
		switch {
		case need.Met || need.State == record.RunRunning || p.visited[key]:
			continue
		case up == nil:
			return fmt.Errorf("the upstream %s does not exist", need.Ref)
		case need.Time.IsZero() && need.State == record.RunSkipped:
			cause := record.Cause{Step: need.Ref, Reason: record.CauseClock}
			return fmt.Errorf("the run of %s for %s has no input: %s", s.Ref, spec.FormatTime(due), cause)
		case need.Time.IsZero():
			return fmt.Errorf("the upstream %s has no scheduled time at or before %s", need.Ref, spec.FormatTime(due))
		case need.State != record.RunWaiting && need.State != record.RunPending:
			p.times[need.Ref] = append(p.times[need.Ref], need.Time)
		}
		p.visited[key] = true
		if err := p.visit(up, need.Time); err != nil {
			return err
		}
	}
	return nil
}

// order returns the upstreams of s that seen lacks, each after its own.
func (p *upstreamPlanner) order(s *Step, seen map[pipeline.Ref]bool) (refs []pipeline.Ref) {
	for _, d := range s.After {
		if up := p.graph.Step(d.Ref); up != nil && !seen[d.Ref] {
			seen[d.Ref] = true
			refs = append(append(refs, p.order(up, seen)...), d.Ref)
		}
	}
	return refs
}
