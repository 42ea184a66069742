// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"
)

// compare measures throughput in alternating runs, each on a new cluster.
func (b *bench) compare(ctx context.Context) error {
	type side struct {
		name, binary string
		flags        []string
		rates        []float64
	}
	sides := []*side{{name: "default", binary: b.binary}, {name: "without the archive", binary: b.binary, flags: []string{"--archive-retention=0"}}}
	if b.baseline != "" {
		sides = append(sides, &side{name: "baseline", binary: b.baseline})
	}
	for round := range b.rounds {
		for i, s := range sides {
			b.binary = s.binary
			if _, err := b.up(ctx, fmt.Sprint(round, "-", i), s.flags...); err != nil {
				return err
			}
			if _, err := b.client.Discovery().ServerGroups(); err != nil { // waits until the Volcano CRDs are served
				return err
			}
			begin := time.Now()
			err := b.runJobs(ctx, "many", b.many, b.many, nil)
			s.rates = append(s.rates, float64(b.many)/time.Since(begin).Seconds())
			if err := errors.Join(err, b.down()); err != nil {
				return err
			}
		}
	}
	for _, s := range sides {
		slices.Sort(s.rates)
		b.row(fmt.Sprintf("%d concurrent Jobs, %s", b.many, s.name), "%.0f Jobs/s, of %.0f", s.rates[len(s.rates)/2], s.rates)
	}
	return b.print(os.Stdout)
}
