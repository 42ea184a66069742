// SPDX-License-Identifier: Apache-2.0

package faults

import (
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/manager/config"
)

// The annotation that adopts a suspended CronJob, and fields of its spec and its Job's.
const (
	adopted     = "drover.dev/scheduled-by: drover"
	noHistory   = "successfulJobsHistoryLimit: 0, failedJobsHistoryLimit: 0,"
	zeroTTL     = "ttlSecondsAfterFinished: 0,"
	runByDrover = "managedBy: drover.dev/job-controller,"
)

var optedIn = []string{`{apiVersion: v1, kind: Namespace, metadata: {name: default, labels: {drover.dev/managed: "true"}}}`}

// marked returns the configuration that runs the named controllers next to the built-in ones.
func marked(names ...string) config.Controllers {
	return config.Controllers{Enabled: names, Manage: config.ManageMarked}
}

// adoptedCronJob is cronJob for a CronJob that Drover schedules next to the built-in controller.
func adoptedCronJob(minutes, spec, jobSpec string, ends ...string) string {
	return cronJob(minutes, adopted, "suspend: true, "+spec, jobSpec, ends...)
}

var ranOnceAndIsGone = []string{"CronJob/a: lastSchedule=12:01", "ran " + firstRun + ": [0]", "no Job/"}

// builtInScenarios have the built-in controllers, which delete finished Jobs without regard to Drover.
var builtInScenarios = []*scenario{
	{
		name: "adopted-cronjob", config: marked("cronjob"), releasable: true,
		script: applying(adoptedCronJob("1", "", "")),
		want:   []string{"CronJob/a: lastSchedule=12:01 succeeded history=[12:01/S/Complete]", "ran " + firstRun + ": [0]"},
	},
	{
		name: "adopted-built-in-job-history-limit-0", config: marked("cronjob"), releasable: true,
		script: applying(adoptedCronJob("1", noHistory, "")), want: ranOnceAndIsGone,
	},
	{
		name: "adopted-built-in-job-ttl-0", config: marked("cronjob"), releasable: true,
		script: applying(adoptedCronJob("1", "", zeroTTL)), want: ranOnceAndIsGone,
	},
	{
		name: "adopted-built-in-job-ttl-5-slow", config: marked("cronjob"), releasable: true, builtInLatency: slowBuiltIn,
		script: applying(adoptedCronJob("1", "", "ttlSecondsAfterFinished: 5,")), want: ranOnceAndIsGone,
	},
	{
		name: "adopted-built-in-job-history-limit-0-slow", config: marked("cronjob"), releasable: true, builtInLatency: slowBuiltIn, long: true,
		script: applying(adoptedCronJob("1", noHistory, "")), want: ranOnceAndIsGone,
	},
	{
		name: "adopted-built-in-far-behind", config: marked("job", "cronjob"), releasable: true, builtInLatency: stalledBuiltIn, long: true,
		script: applying(adoptedCronJob("1", noHistory, runByDrover)), want: ranOnceAndIsGone,
	},
	{
		name: "adopted-ttl-0", config: marked("job", "cronjob"), releasable: true,
		script: applying(adoptedCronJob("1", "", runByDrover+zeroTTL)), want: ranOnceAndIsGone,
	},
	{
		name: "adopted-history-limit-0", config: marked("job", "cronjob"), releasable: true, long: true,
		script: applying(adoptedCronJob("1", noHistory, runByDrover)), want: ranOnceAndIsGone,
	},
	{
		name: "adopted-fails", config: marked("cronjob"), releasable: true, long: true,
		script: applying(adoptedCronJob("1", noHistory, "backoffLimit: 0,", "1")),
		want:   []string{"CronJob/a: lastSchedule=12:01", "ran " + firstRun + ": [1]", "no Job/"},
	},
	{
		name: "adopted-forbid", config: marked("cronjob"), releasable: true, long: true,
		script: applying(adoptedCronJob("1,2", noHistory+" concurrencyPolicy: Forbid,", "")),
		want:   []string{"CronJob/a: lastSchedule=12:02", "ran " + firstRun + ": [0]", "ran " + secondRun + ": [0]", "no Job/"},
	},
	{
		name: "adopted-forbid-without-finalizer", config: marked("cronjob"), releasable: true,
		script: func(r *run) {
			r.apply(adoptedCronJob("1,2", "concurrencyPolicy: Forbid, startingDeadlineSeconds: 50,", "", hang))
			r.sleepUntil("12:03:00")
			r.finish(firstRun, 0)
		},
		want: []string{"CronJob/a: lastSchedule=12:01", "ran " + firstRun + ": [0]", "no ran " + secondRun},
	},
	{
		name: "adopted-history-limit-0-v1.37", config: marked("cronjob"), releasable: true, builtInAdoptsJobs: true, long: true,
		script: applying(adoptedCronJob("1", noHistory, "")), want: ranOnceAndIsGone,
	},
	{
		name: "sole-next-to-built-in-ttl-0", config: controllers("cronjob"),
		script: applying(cronJob("1", "", "", zeroTTL)), want: ranOnceAndIsGone,
	},
	{
		name: "adopted-replace", config: marked("cronjob"), releasable: true, long: true,
		script: func(r *run) {
			r.apply(adoptedCronJob("1,2", noHistory+" concurrencyPolicy: Replace,", "", hang))
			r.await("ran " + secondRun + ": [running]")
			r.finish(secondRun, 0)
		},
		want: []string{"CronJob/a: lastSchedule=12:02", "ran " + firstRun + ": [143]", "ran " + secondRun + ": [0]", "no Job/"},
	},
	{
		name: "adopted-job-deleted", config: marked("cronjob"), releasable: true, long: true,
		script: func(r *run) {
			r.apply(adoptedCronJob("1", noHistory, "", hang))
			r.await("ran " + firstRun + ": [running]")
			r.delete("Job/"+firstRun, metav1.DeletePropagationBackground)
		},
		want: []string{"CronJob/a: lastSchedule=12:01", "ran " + firstRun + ": [143]", "no Job/"},
	},
	{
		name: "adopted-cronjob-deleted", config: marked("cronjob"),
		script: func(r *run) {
			r.apply(adoptedCronJob("1", noHistory, "", hang))
			r.await("ran " + firstRun + ": [running]")
			r.delete("CronJob/a", metav1.DeletePropagationBackground)
		},
		want: []string{"ran " + firstRun + ": [143]", "no Job/", "no CronJob/"},
	},
	{
		name: "adopted-upstream", config: marked("cronjob"), long: true,
		script: inOrder(adoptedCronJob("1", noHistory, ""),
			strings.Replace(dependent("1", "cronjob/a", "suspend: true,"), "annotations: {", "annotations: {"+adopted+", ", 1)),
		want: []string{"ran " + firstRun + ": [0]", "ran " + dependentRun + ": [0]", "no Job/" + firstRun},
	},
	{
		name: "adopted-backfill", config: marked("cronjob"), releasable: true, long: true, setup: optedIn,
		script: applying(adoptedCronJob("0", "", zeroTTL), twoDays),
		want:   []string{"Backfill/b: Succeeded succeeded=2", "no Job/"},
	},
	{
		name: "built-in-backfill", config: marked("cronjob"), setup: optedIn,
		script: applying(cronJob("0", "", noHistory, ""), twoDays),
		want:   []string{"Backfill/b: Succeeded succeeded=2", "no Job/"},
	},
	{
		name: "slow-built-in-ttl-5", config: marked("cronjob"), builtInLatency: slowBuiltIn, setup: optedIn,
		script: applying(cronJob("1", "", "", "ttlSecondsAfterFinished: 5,")),
		want:   []string{"CronJob/a: lastSchedule=12:01", "CronJobHistory/a: [12:01/S/Complete]", "ran " + firstRun + ": [0]"},
	},
	{
		name: "slow-built-in-history-limit-0", config: marked("cronjob"), builtInLatency: slowBuiltIn, setup: optedIn,
		script: applying(cronJob("1", "", "successfulJobsHistoryLimit: 0,", "")),
		want:   []string{"CronJob/a: lastSchedule=12:01 succeeded", "CronJobHistory/a: [12:01/S/Complete]", "ran " + firstRun + ": [0]"},
	},
}
