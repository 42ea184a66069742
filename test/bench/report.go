// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"math"
	"slices"
	"strings"
)

// metric is one figure of one run. A value of +Inf means that the awaited event did not happen in time.
type metric struct {
	name   string
	value  float64
	target *target // nil: for information
}

func (m metric) String() string { return m.name + " = " + formatValue(m.value) + ";" }

type target struct {
	limit          float64
	ratio, atLeast bool
}

func atMost(limit float64) *target       { return &target{limit: limit} }
func ratioAtMost(limit float64) *target  { return &target{limit: limit, ratio: true} }
func ratioAtLeast(limit float64) *target { return &target{limit: limit, ratio: true, atLeast: true} }

// describe returns the target and, if the sides that it needs were measured, whether it was met.
func (t *target) describe(value, ratio float64) string {
	if t == nil {
		return ""
	}
	prefix := ""
	if t.ratio {
		prefix, value = "ratio ", ratio
	}
	sign, met := "≤", value <= t.limit
	if t.atLeast {
		sign, met = "≥", value >= t.limit
	}
	text := fmt.Sprintf("%s%s %g", prefix, sign, t.limit)
	switch {
	case math.IsNaN(value):
		return text
	case met:
		return text + ": met"
	}
	return text + ": **missed**"
}

const tableHeader = "| Workload | Metric | Drover | Upstream | Ratio | Target |\n|--|--|--|--|--|--|\n"

// tableRows returns one row per metric, with the median of each side's runs.
func tableRows(workload string, results map[string][][]metric) string {
	var b strings.Builder
	for i, m := range slices.Concat(results[drover], results[upstream])[0] {
		median := func(side string) float64 {
			var values []float64
			for _, run := range results[side] {
				values = append(values, run[i].value)
			}
			return quantile(values, 0.5)
		}
		ours, theirs := median(drover), median(upstream)
		ratio, shown := ours/theirs, ""
		if math.IsInf(theirs, 0) {
			ratio = math.NaN() // a timeout gives no ratio
		}
		if ratio > 0 && !math.IsInf(ratio, 0) {
			shown = formatValue(ratio)
		}
		fmt.Fprintf(&b, "| %s | %s | %s | %s | %s | %s |\n", workload, m.name, formatValue(ours), formatValue(theirs), shown, m.target.describe(ours, ratio))
		workload = ""
	}
	return b.String()
}

// quantile returns the nearest-rank quantile for 0 < q <= 1, or NaN if there are no values.
func quantile(values []float64, q float64) float64 {
	if len(values) == 0 {
		return math.NaN()
	}
	return slices.Sorted(slices.Values(values))[int(math.Ceil(q*float64(len(values))))-1]
}

func formatValue(v float64) string {
	switch {
	case math.IsNaN(v):
		return ""
	case math.IsInf(v, 0):
		return "timed out"
	case v >= 100:
		return fmt.Sprintf("%.0f", v)
	}
	return fmt.Sprintf("%.3g", v)
}
