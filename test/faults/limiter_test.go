// SPDX-License-Identifier: Apache-2.0

package faults

import (
	"fmt"
	"strings"

	"github.com/drover-dev/drover/internal/manager/config"
)

// limited lowers the request limit to 2, so that requests wait for each other.
func limited(cfg config.Controllers) config.Controllers {
	cfg.MaxRequestLimit = 2
	return cfg
}

// inTwoNamespaces returns copies of the manifest of an object "a": a, b and c in the default namespace, and d in another one.
func inTwoNamespaces(manifest string) (copies []string) {
	for _, metadata := range []string{"name: a", "name: b", "name: c", "name: d, namespace: other"} {
		copies = append(copies, strings.Replace(manifest, "name: a", metadata, 1))
	}
	return copies
}

// forEachCopy formats each line for each name of inTwoNamespaces.
func forEachCopy(formats ...string) (lines []string) {
	for _, name := range []string{"a", "b", "c", "d"} {
		for _, format := range formats {
			lines = append(lines, fmt.Sprintf(format, name))
		}
	}
	return lines
}

var limiterScenarios = []*scenario{
	{
		name: "limit-2-cronjobs", config: limited(marked("cronjob")),
		script: applying(inTwoNamespaces(adoptedCronJob("1", "", ""))...),
		want:   forEachCopy("CronJob/%s: lastSchedule=12:01 succeeded", "ran %s-29539441: [0]"),
	},
	{
		name: "limit-2-jobs", config: limited(controllers("job")),
		script: applying(inTwoNamespaces(batchJob("ttlSecondsAfterFinished: 0,"))...),
		want:   forEachCopy("ran %s: [0]", "no Job/%s"),
	},
	{
		name: "limit-2-cronjobs-and-their-jobs", config: limited(controllers("job", "cronjob")), long: true,
		script: applying(inTwoNamespaces(cronJob("1", "", "successfulJobsHistoryLimit: 0,", ""))...),
		want:   forEachCopy("CronJob/%s: lastSchedule=12:01 succeeded", "ran %s-29539441: [0]", "no Job/%s"),
	},
}
