// SPDX-License-Identifier: Apache-2.0

package query

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"

	"github.com/drover-dev/drover/internal/podlogs"
	"github.com/drover-dev/drover/internal/query/workload"
)

const (
	maxMergedContainers = 50
	maxMergedBytes      = 256 << 10 // per container
	mergedLogStreams    = 4
)

// MergedLog holds the last lines of several containers in the order of their timestamps.
type MergedLog struct {
	Lines         []LogLine `json:"lines"`
	Truncated     bool      `json:"truncated"` // earlier lines were left out
	Containers    int       `json:"containers"`
	AllContainers int       `json:"allContainers"`
	Unavailable   []string  `json:"unavailable"` // the containers whose log could not be read, each with the reason
}

// LogLine is one line of a MergedLog.
type LogLine struct {
	Time   time.Time `json:"time,omitzero"`
	Source string    `json:"source"` // "pod/container"
	Text   string    `json:"text"`
}

// logSource is an attempt of a run, or of a step of a JobFlow.
type logSource struct {
	Attempt
	run     Ref
	earlier *corev1.Pod // selects an attempt before the last two in the archive; nil for those two
}

// MergedLogs returns the last tail lines of a run's containers or, for a JobFlow, of those of all its steps. It reads at most 50
// containers, preferring failed ones.
func (ix *Index) MergedLogs(ctx context.Context, ref Ref, tail int) (*MergedLog, error) {
	sources, err := ix.logSources(ctx, ref)
	if err != nil {
		return nil, err
	}
	merged := &MergedLog{AllContainers: len(sources), Unavailable: []string{}}
	if len(sources) > maxMergedContainers {
		slices.SortStableFunc(sources, func(a, b logSource) int { return compareSeverity(a.State, b.State) })
		sources = sources[:maxMergedContainers]
	}
	logs, errs := make([]TailBuffer, len(sources)), make([]error, len(sources))
	var streams errgroup.Group
	streams.SetLimit(mergedLogStreams)
	for i, s := range sources {
		streams.Go(func() error {
			logs[i].Limit = maxMergedBytes
			options := corev1.PodLogOptions{Container: s.Container, Previous: s.Previous, Timestamps: true, TailLines: new(int64(tail))}
			if s.earlier != nil {
				errs[i] = podlogs.Copies{Archive: ix.Archive}.Read(ctx, s.earlier, options, &logs[i])
			} else {
				errs[i] = ix.LogsWith(ctx, s.run, s.Pod, options, &logs[i])
			}
			return nil
		})
	}
	_ = streams.Wait() // the errors are in errs
	for i, s := range sources {
		name := s.Pod + "/" + s.Container
		if errs[i] != nil {
			merged.Unavailable = append(merged.Unavailable, fmt.Sprintf("%s: %v", name, errs[i]))
		}
		lines := parseLog(name, logs[i].String())
		merged.Lines, merged.Truncated = append(merged.Lines, lines...), merged.Truncated || logs[i].Truncated || len(lines) >= tail
	}
	slices.SortStableFunc(merged.Lines, func(a, b LogLine) int { return a.Time.Compare(b.Time) })
	merged.Containers, merged.Truncated = len(sources), merged.Truncated || len(merged.Lines) > tail
	merged.Lines = page(merged.Lines, len(merged.Lines)-tail, 0)
	return merged, ctx.Err()
}

// logSources returns the attempts that have started.
func (ix *Index) logSources(ctx context.Context, ref Ref) (sources []logSource, err error) {
	w, err := ix.Find(ctx, ref)
	if err != nil {
		return nil, err
	}
	ctx, _ = CollectWarnings(ctx) // the run's page reports a damaged archive
	runs := []*Workload{w}
	if w.Kind == workload.JobFlow {
		steps, err := ix.FlowSteps(ctx, w)
		if err != nil {
			return nil, err
		}
		runs = nil
		for _, step := range steps {
			if step.Workload != nil {
				runs = append(runs, step.Workload)
			}
		}
	}
	var earlier []logSource
	for _, run := range runs {
		live, deleted, err := ix.podsOf(ctx, run)
		if err != nil {
			return nil, err
		}
		attempts, _ := listAttempts(live, deleted)
		for _, a := range attempts {
			// The kubelet reports no times for the container of an evicted pod.
			if !a.Start.IsZero() || a.Reason == podlogs.ReasonStatusUnknown {
				sources = append(sources, logSource{Attempt: a, run: run.Ref})
			}
		}
		if ix.ArchivesAllAttempts() {
			earlier = append(earlier, earlierAttempts(slices.Concat(live, deleted))...)
		}
	}
	return append(sources, earlier...), nil
}

// earlierAttempts returns the attempts that the statuses of pods no longer show, the last of each container first.
func earlierAttempts(pods []*corev1.Pod) (sources []logSource) {
	for _, p := range pods {
		for _, s := range slices.Concat(p.Status.InitContainerStatuses, p.Status.ContainerStatuses) {
			shown := podlogs.AttemptOf(podlogs.ActualStatus(s), true)
			for n := shown - 1; n >= max(0, shown-maxMergedContainers); n-- {
				a := Attempt{Pod: p.Name, Container: s.Name, State: Failed}
				sources = append(sources, logSource{Attempt: a, earlier: podlogs.AtAttempt(p, s.Name, n)})
			}
		}
	}
	return sources
}

// parseLog splits a log with timestamps. A line without one gets that of its predecessor, so that it keeps its place.
func parseLog(source, text string) (lines []LogLine) {
	var at time.Time
	for line := range strings.Lines(text) {
		line = strings.TrimSuffix(line, "\n")
		stamp, rest, _ := strings.Cut(line, " ")
		if t, err := time.Parse(time.RFC3339Nano, stamp); err == nil {
			at, line = t, rest
		}
		lines = append(lines, LogLine{Time: at, Source: source, Text: line})
	}
	return lines
}

// TailBuffer keeps the last Limit bytes that are written to it.
type TailBuffer struct {
	Limit     int
	Truncated bool
	data      []byte
}

func (b *TailBuffer) Write(p []byte) (int, error) {
	if b.data = append(b.data, p...); len(b.data) > b.Limit {
		b.data, b.Truncated = b.data[len(b.data)-b.Limit:], true
	}
	return len(p), nil
}

// String returns the content without a first line that was cut, unless that is the only one.
func (b *TailBuffer) String() string {
	if _, rest, _ := bytes.Cut(b.data, []byte("\n")); b.Truncated && len(rest) > 0 {
		return string(rest)
	}
	return string(b.data)
}
