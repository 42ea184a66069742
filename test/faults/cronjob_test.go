// SPDX-License-Identifier: Apache-2.0

package faults

import (
	"fmt"
	"slices"
	"time"

	"github.com/drover-dev/drover/internal/core/cronjob/backfill"
	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
)

// The Jobs of the CronJob "a" for 12:01 and 12:02.
const (
	firstRun  = "a-29539441"
	secondRun = "a-29539442"
)

// cronJob returns the CronJob "a" for some minutes after 12:00. Each field in spec and jobSpec is followed by a comma.
func cronJob(minutes, annotations, spec, jobSpec string, ends ...string) string {
	return fmt.Sprintf(`{apiVersion: batch/v1, kind: CronJob, metadata: {name: a, annotations: {%s}},
		spec: {schedule: "%s 12 * * *", timeZone: Etc/UTC, %s jobTemplate: {spec: {%s template: %s}}}}`,
		annotations, minutes, spec, jobSpec, podTemplate(ends...))
}

const (
	// twoDays requests the runs of two days, one at a time.
	twoDays = `{apiVersion: drover.dev/v1alpha1, kind: Backfill, metadata: {name: b},
		spec: {cronJobRef: {name: a}, from: "2026-02-27T00:00:00Z", to: "2026-02-28T23:59:00Z", maxParallel: 1}}`
)

var cronJobScenarios = slices.Concat(singleCronJobScenarios, cronPipelineScenarios)

var singleCronJobScenarios = []*scenario{
	{
		name: "cronjob-runs", config: controllers("job", "cronjob"),
		script: applying(cronJob("1", "", "", "")),
		want:   []string{"CronJob/a: lastSchedule=12:01 succeeded history=[12:01/S/", "ran " + firstRun + ": [0]"},
	},
	{
		name: "cronjob-ttl-0", config: controllers("job", "cronjob"),
		script: applying(cronJob("1", "", "", "ttlSecondsAfterFinished: 0,")),
		want:   []string{"CronJob/a: lastSchedule=12:01 succeeded", "ran " + firstRun + ": [0]", "no Job/" + firstRun},
	},
	{
		name: "cronjob-history-limit-0", config: controllers("job", "cronjob"),
		script: applying(cronJob("1", "", "successfulJobsHistoryLimit: 0,", "")),
		want:   []string{"CronJob/a: lastSchedule=12:01 succeeded", "ran " + firstRun + ": [0]", "no Job/" + firstRun},
	},
	{
		name: "cronjob-forbid", config: controllers("job", "cronjob"),
		script: func(r *run) {
			r.apply(cronJob("1,2", "", "concurrencyPolicy: Forbid,", "", hang))
			r.sleepUntil("12:02:10")
			r.finish(firstRun, 0)
			r.await("ran " + secondRun + ": [running]")
			r.finish(secondRun, 0)
		},
		want: []string{"CronJob/a: lastSchedule=12:02 succeeded", "ran " + firstRun + ": [0]", "ran " + secondRun + ": [0]"},
	},
	{
		name: "cronjob-replace-policy", config: controllers("job", "cronjob"),
		script: func(r *run) {
			r.apply(cronJob("1,2", "", "concurrencyPolicy: Replace,", "", hang))
			r.await("ran " + secondRun + ": [running]")
			r.finish(secondRun, 0)
		},
		want: []string{"CronJob/a: lastSchedule=12:02 succeeded", "ran " + firstRun + ": [143]", "ran " + secondRun + ": [0]"},
	},
	{
		name: "cronjob-kubectl-replace", config: controllers("job", "cronjob"),
		script: func(r *run) {
			manifest := cronJob("1", "", "", "ttlSecondsAfterFinished: 0,", hang, "0")
			r.apply(manifest)
			r.await("CronJob/a: lastSchedule=12:01 active=1", "ran "+firstRun+": [running]")
			r.replace(manifest)
			r.finish(firstRun, 0)
		},
		want: []string{"CronJob/a: lastSchedule=12:01 succeeded", "ran " + firstRun + ": [0]"},
	},
	{
		name: "backfill-history-limit-0", config: controllers("job", "cronjob"),
		script: applying(cronJob("0", "", "suspend: true, successfulJobsHistoryLimit: 0,", ""), twoDays),
		want:   []string{"Backfill/b: Succeeded succeeded=2"},
	},
	{
		name: "backfill-annotation", config: controllers("job", "cronjob"), // as the previous release's CLI requests it
		script: func(r *run) {
			r.apply(cronJob("0", "", "suspend: true, successfulJobsHistoryLimit: 0,", ""))
			due := start.Truncate(time.Hour).AddDate(0, 0, -1)
			b := backfill.State{UID: r.object("CronJob/a").GetUID(), ID: 1, MaxParallel: 1, Pending: record.Times{due}}
			b.Covered = [][2]int64{{due.Unix(), due.Unix()}}
			r.patch("CronJob/a", fmt.Sprintf("metadata: {annotations: {%s: %q}}", spec.BackfillAnnotation, b.Encode()))
		},
		want: []string{"Backfill/a-b1-", "ran a-b1-29538000: [0]"},
	},
	{
		name: "backfill-kubectl-replace", config: controllers("job", "cronjob"),
		script: func(r *run) {
			manifest := cronJob("0", "", "suspend: true,", "ttlSecondsAfterFinished: 0,")
			r.apply(manifest, twoDays)
			r.await("ran a-b1-29536560:")
			r.replace(manifest)
		},
		want: []string{"Backfill/b: Succeeded succeeded=2"},
	},
}
