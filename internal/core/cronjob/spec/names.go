// SPDX-License-Identifier: Apache-2.0

package spec

import (
	"regexp"
	"strconv"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/validation"
)

// JobName returns the name of the Job for a scheduled time. The name is the idempotency key: the API server rejects a second Job
// for the same time, from any controller. Times within one minute share a name.
//
// Source: Kubernetes v1.37 CronJob controller.
func JobName(cronJob string, due time.Time) string {
	return cronJob + "-" + strconv.FormatInt(Minute(due), 10)
}

// BackfillJobName returns the name of a backfill's Job for a scheduled time. Like that of a regular run, it ends in the minutes since
// 1970, unless that is too long for a label.
func BackfillJobName(cronJob string, id int, due time.Time) string {
	prefix := cronJob + "-b" + strconv.FormatInt(int64(id), 36)
	if name := JobName(prefix, due); len(name) <= validation.DNS1123LabelMaxLength {
		return name
	}
	return prefix + "-" + strconv.FormatInt(Minute(due), 36)
}

// Minute returns the whole minutes since 1970.
func Minute(due time.Time) int64 { return due.Unix() / 60 }

// TriggerName returns the name of a Job that is started manually at now. A CronJob's name has at most 52 characters and a Job's
// 63, which leaves room for "-m" and the Unix milliseconds in base 36.
func TriggerName(cronJob string, now time.Time) string {
	return cronJob + "-m" + strconv.FormatInt(now.UnixMilli(), 36)
}

var jobSuffix = regexp.MustCompile(`^(-b[0-9a-z]+)?-([0-9]{8}|[0-9a-z]{5})$`)

// ParseJobName reverses JobName and BackfillJobName, to the minute. It returns the zero time for any other name.
func ParseJobName(cronJob, job string) (due time.Time, backfill bool) {
	match := jobSuffix.FindStringSubmatch(strings.TrimPrefix(job, cronJob))
	if match == nil {
		return time.Time{}, false
	}
	base, backfill := 10, match[1] != ""
	if len(match[2]) == 5 {
		if !backfill || len(job)+3 <= validation.DNS1123LabelMaxLength { // the decimal form would have fit
			return time.Time{}, false
		}
		base = 36
	}
	minutes, _ := strconv.ParseInt(match[2], base, 64) // the pattern admits only valid numbers
	return time.Unix(minutes*60, 0).UTC(), backfill
}

// BackfillIDOf returns the ID of the backfill that started a Job, or 0.
func BackfillIDOf(cronJob string, job *Child) int {
	rest, _ := strings.CutPrefix(job.Name, cronJob+"-b")
	digits, _, _ := strings.Cut(rest, "-")
	id, err := strconv.ParseInt(digits, 36, 32)
	if err != nil || job.Name != BackfillJobName(cronJob, int(id), job.Due) {
		return 0
	}
	return int(id)
}
