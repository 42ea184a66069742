// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/utils/ptr"
)

// settleTime lets a new cluster finish its background startup work before it is measured.
const settleTime = 2 * time.Second

// eventsPerJob counts SuccessfulCreate, Scheduled and Completed.
const eventsPerJob = 3

// side is one configuration of a comparison, with one sample per round.
type side struct {
	name, binary string
	flags        []string

	rates, ratesWithEvents, cpuMillis []float64
	writes                            string // of the last round
}

// compare measures throughput in alternating runs, each on a new cluster.
func (b *bench) compare(ctx context.Context) error {
	sides := []*side{{name: "default", binary: b.binary}, {name: "without the archive", binary: b.binary, flags: []string{"--archive-retention=0"}}}
	for binary := range strings.FieldsSeq(b.baseline) {
		sides = append(sides, &side{name: binary, binary: binary})
	}
	for round := range b.rounds {
		for i := range sides {
			s := sides[(round+i)%len(sides)] // no side always runs first
			if err := errors.Join(b.measure(ctx, s, fmt.Sprint(round, "-", i)), b.down()); err != nil {
				return err
			}
		}
	}
	for _, s := range sides {
		b.row(fmt.Sprintf("%d concurrent Jobs, %s", b.many, s.name), "until Complete: %.0f Jobs/s, of %.0f, %s; until the last event: %.0f Jobs/s, %.1f ms of server CPU per Job",
			median(s.rates), s.rates, s.writes, median(s.ratesWithEvents), median(s.cpuMillis))
	}
	return b.print(os.Stdout)
}

func (b *bench) measure(ctx context.Context, s *side, dir string) error {
	b.binary = s.binary
	if _, err := b.up(ctx, dir, s.flags...); err != nil {
		return err
	}
	if _, err := b.client.Discovery().ServerGroups(); err != nil { // waits until the Volcano CRDs are served
		return err
	}
	if err := errors.Join(b.runJobs(ctx, "warm", 1, 1, nil), pause(ctx, settleTime)); err != nil {
		return err
	}
	before, err := b.countWrites(ctx)
	if err != nil {
		return err
	}
	begin, cpu, n := time.Now(), b.cpu(), float64(b.many)
	if err := b.runJobs(ctx, "many", b.many, b.many, nil); err != nil {
		return err
	}
	s.rates = append(s.rates, n/time.Since(begin).Seconds())
	after, err := b.countWrites(ctx)
	err = errors.Join(err, wait.PollUntilContextTimeout(ctx, 100*time.Millisecond, time.Minute, true, func(ctx context.Context) (bool, error) {
		events, err := b.countEvents(ctx)
		return events >= eventsPerJob*b.many, err
	}))
	s.ratesWithEvents = append(s.ratesWithEvents, n/time.Since(begin).Seconds())
	s.cpuMillis = append(s.cpuMillis, float64((b.cpu()-cpu).Milliseconds())/n)
	var writes []string
	for _, resource := range slices.Sorted(maps.Keys(after)) {
		if perJob := (after[resource] - before[resource]) / n; perJob >= 0.05 {
			writes = append(writes, fmt.Sprintf("%.1f %s", perJob, resource))
		}
	}
	s.writes = "writes per Job: " + strings.Join(writes, ", ")
	return err
}

var writeCounter = regexp.MustCompile(`(?m)^apiserver_request_total\{.*,resource="(\w+)".*,subresource="(\w*)",verb="(?:POST|PUT|PATCH|APPLY|DELETE)".* (\S+)$`)

// countWrites returns the API server's write requests so far, by resource.
func (b *bench) countWrites(ctx context.Context) (map[string]float64, error) {
	metrics, err := b.client.Discovery().RESTClient().Get().AbsPath("/metrics").DoRaw(ctx)
	counts := map[string]float64{}
	for _, m := range writeCounter.FindAllStringSubmatch(string(metrics), -1) {
		n, parseErr := strconv.ParseFloat(m[3], 64)
		counts[path.Join(m[1], m[2])] += n
		err = errors.Join(err, parseErr)
	}
	return counts, err
}

func (b *bench) countEvents(ctx context.Context) (int, error) {
	page, err := b.client.CoreV1().Events(namespace).List(ctx, metav1.ListOptions{Limit: 1})
	if err != nil {
		return 0, err
	}
	return len(page.Items) + int(ptr.Deref(page.RemainingItemCount, 0)), nil
}

func median(samples []float64) float64 { return slices.Sorted(slices.Values(samples))[len(samples)/2] }
