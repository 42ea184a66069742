// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation"
)

const (
	// BackfillAnnotation holds a CronJob's Backfill as JSON. On a Job, the label with this key holds the backfill's ID.
	BackfillAnnotation = "drover.dev/backfill"
	// ScheduledTimeEnv gives the containers of a backfill Job its scheduled time, in RFC 3339 format.
	ScheduledTimeEnv = "DROVER_SCHEDULED_TIME"

	// MaxBackfillRuns limits the scheduled times of one backfill.
	MaxBackfillRuns = 10_000
	// MaxBackfillParallel limits the active Jobs of a backfill.
	MaxBackfillParallel = 100

	// MinBackfillTTL keeps a Job, the only proof of its start and result, until the progress is stored.
	MinBackfillTTL = time.Minute
)

// Backfill is a request to run past scheduled times, and its progress. The client and the controller both write it
// conditionally on the CronJob's resource version.
//
// Each time runs once: its Job has a fixed name, and is not pruned before the time has left Pending and Active.
type Backfill struct {
	UID         types.UID `json:"uid"` // of the CronJob, so that a copy does not continue the backfill
	ID          int       `json:"id"`  // 0 if the CronJob has never had one
	MaxParallel int       `json:"maxParallel"`

	Pending   Times `json:"pending,omitempty"`
	Active    Times `json:"active,omitempty"`
	Failed    Times `json:"failed,omitempty"` // including Jobs that were deleted before they finished
	Succeeded int   `json:"succeeded,omitempty"`
	Canceled  int   `json:"canceled,omitempty"`

	// Covered holds the first and last Unix time of this backfill, as its last element, and of the earlier ones.
	Covered [][2]int64 `json:"covered"`
}

// ReadBackfill returns the latest backfill of c, or the zero value if it has none or an invalid one.
func ReadBackfill(c *CronJob) (Backfill, error) {
	text, set := c.Annotations[BackfillAnnotation]
	if !set {
		return Backfill{}, nil
	}
	var b Backfill
	err := json.Unmarshal([]byte(text), &b)
	if err == nil && (b.ID < 1 || b.MaxParallel < 1 || b.MaxParallel > MaxBackfillParallel || len(b.Covered) == 0) {
		err = errors.New("id, maxParallel or covered is out of range")
	}
	if err != nil {
		return Backfill{}, fmt.Errorf("annotation %s is invalid (%w): remove it and use \"drover backfill\"", BackfillAnnotation, err)
	}
	if b.UID != c.UID {
		return Backfill{}, nil
	}
	return b, nil
}

// Encode returns the value of BackfillAnnotation.
func (b *Backfill) Encode() string {
	text, _ := json.Marshal(b) // none of the fields can fail
	return string(text)
}

// Done reports whether no run is pending or active.
func (b *Backfill) Done() bool { return len(b.Pending)+len(b.Active) == 0 }

// Progress returns the counts as text.
func (b *Backfill) Progress() string {
	text := fmt.Sprintf("%d succeeded, %d failed, %d active, %d pending", b.Succeeded, len(b.Failed), len(b.Active), len(b.Pending))
	if b.Canceled > 0 {
		text += fmt.Sprintf(", %d canceled", b.Canceled)
	}
	return text
}

// JobName returns the name of the Job for a scheduled time. Like that of a regular run, it ends in the minutes since
// 1970, unless that is too long for a label.
func (b *Backfill) JobName(cronJob string, due time.Time) string {
	prefix := cronJob + "-b" + strconv.FormatInt(int64(b.ID), 36)
	if name := JobName(prefix, due); len(name) <= validation.DNS1123LabelMaxLength {
		return name
	}
	return prefix + "-" + strconv.FormatInt(minute(due), 36)
}

// Starts returns the Jobs to create now, in order. Call Started after creating each.
func (b *Backfill) Starts(cronJob string, r *Rules, o Options) []Start {
	var starts []Start
	for _, due := range b.Pending[:max(0, min(len(b.Pending), b.MaxParallel-len(b.Active), o.MaxStarts))] {
		starts = append(starts, Start{Name: b.JobName(cronJob, due), Due: due.In(r.zone), Backfill: b.ID})
	}
	return starts
}

// Started records that the Job of the first pending time exists.
func (b *Backfill) Started() { b.Active, b.Pending = append(b.Active, b.Pending[0]), b.Pending[1:] }

// Finished records the result of an active run.
func (b *Backfill) Finished(due time.Time, result Result) {
	b.Active = slices.DeleteFunc(slices.Clone(b.Active), due.Equal)
	if result == Complete {
		b.Succeeded++
		return
	}
	i, _ := slices.BinarySearchFunc(b.Failed, due, time.Time.Compare)
	b.Failed = slices.Insert(b.Failed, i, due)
}

// Cancel drops the pending runs, which a later backfill may then run. jobs are the Jobs of the CronJob.
func (b *Backfill) Cancel(cronJob string, jobs []Child) {
	for len(b.Pending) > 0 && slices.ContainsFunc(jobs, func(j Child) bool { return j.Name == b.JobName(cronJob, b.Pending[0]) }) {
		b.Started() // the controller has not stored this yet
	}
	if len(b.Pending) > 0 {
		b.Covered[len(b.Covered)-1][1] = b.Pending[0].Unix() - 1
		b.Canceled, b.Pending = len(b.Pending), nil
	}
}

// needs reports whether the start or the result of a Job has yet to be recorded.
func (b *Backfill) needs(cronJob string, job *Child) bool {
	return job.Name == b.JobName(cronJob, job.Due) && (slices.ContainsFunc(b.Active, job.Due.Equal) || slices.ContainsFunc(b.Pending, job.Due.Equal))
}

func markBackfill(job *metav1.ObjectMeta, ttlSeconds *int32, s Start) {
	metav1.SetMetaDataLabel(job, BackfillAnnotation, strconv.Itoa(s.Backfill))
	metav1.SetMetaDataAnnotation(job, annotationInstantiate, "manual")
	if ttlSeconds != nil {
		*ttlSeconds = max(*ttlSeconds, int32(MinBackfillTTL/time.Second))
	}
}

// setScheduledTime puts the variable first, so that others can refer to it. It replaces a default in the template.
func setScheduledTime(pod *corev1.PodSpec, s Start) {
	for _, containers := range [][]corev1.Container{pod.InitContainers, pod.Containers} {
		for i := range containers {
			others := slices.DeleteFunc(containers[i].Env, func(v corev1.EnvVar) bool { return v.Name == ScheduledTimeEnv })
			containers[i].Env = slices.Insert(others, 0, corev1.EnvVar{Name: ScheduledTimeEnv, Value: s.Due.Format(time.RFC3339)})
		}
	}
}

// Times is an ascending list of times. Its text form lists the seconds from each time to the next, starting at 1970,
// with "*N" for repeats: "1767225600 3600*23" is every hour of one day.
type Times []time.Time

// MarshalText implements encoding.TextMarshaler.
func (t Times) MarshalText() ([]byte, error) {
	var words []string
	for last := int64(0); len(t) > 0; {
		step, n := t[0].Unix()-last, 0
		for ; n < len(t) && t[n].Unix()-last == step; n++ {
			last += step
		}
		words, t = append(words, strings.TrimSuffix(fmt.Sprintf("%d*%d", step, n), "*1")), t[n:]
	}
	return []byte(strings.Join(words, " ")), nil
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (t *Times) UnmarshalText(text []byte) error {
	*t = nil
	var last int64
	for word := range strings.FieldsSeq(string(text)) {
		seconds, repeats, _ := strings.Cut(word, "*")
		step, stepErr := strconv.ParseInt(seconds, 10, 64)
		n, err := strconv.Atoi(cmp.Or(repeats, "1"))
		if stepErr != nil || err != nil || step < 1 || n < 1 || n > MaxBackfillRuns-len(*t) || step > (maxUnix-last)/int64(n) {
			return fmt.Errorf("invalid times %q", word)
		}
		for range n {
			last += step
			*t = append(*t, time.Unix(last, 0).UTC())
		}
	}
	return nil
}
