// SPDX-License-Identifier: Apache-2.0

// Package schedule parses cron expressions and computes scheduled times: the next, the latest, and the number in a
// window. It reads no clock and loads no zone files; callers pass in times and zones.
//
// Parsing and results match the built-in CronJob controller, which uses robfig/cron v3.0.1, including edge cases and
// DST transitions. That algorithm steps through local time, so near a transition its results depend on where it starts.
// Scheduled times therefore form a chain, start → Next → Next …, which Between summarizes without visiting every
// element. In the modes Once, Skip and Both (see DST), they are plain sets of times instead.
//
// Start reading at Schedule.
package schedule
