// SPDX-License-Identifier: Apache-2.0

package once

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/drover-dev/drover/internal/testutil/realcluster"
)

const (
	scheduledBy = "drover.dev/scheduled-by"
	pauseKey    = "drover.dev/suspend"
	jobManager  = "drover.dev/job-controller"
)

// script appends a line when it starts and when it ends. It fails if the pod's random UID starts with a character of $FAIL. Its clock is
// the uptime, because the date command of BusyBox has only whole seconds.
const script = `
note() { read -r now _ </proc/uptime; echo "$now $CRONJOB $JOB $JOB_UID $POD_UID ${DROVER_SCHEDULED_TIME:--} $1" >>"/shared/$NAMESPACE"; }
trap 'exit 143' TERM
note started
sleep "$DURATION" & wait
case $POD_UID in [x$FAIL]*) note failed; exit 1 ;; esac
note succeeded`

// newCronJob returns a CronJob whose containers run script for that many seconds. They use the node's network, which is cheaper.
func newCronJob(c *realcluster.Cluster, name, schedule string, seconds int) *batchv1.CronJob {
	field := func(name, path string) corev1.EnvVar {
		return corev1.EnvVar{Name: name, ValueFrom: &corev1.EnvVarSource{FieldRef: &corev1.ObjectFieldSelector{FieldPath: path}}}
	}
	pod := corev1.PodSpec{
		RestartPolicy:                corev1.RestartPolicyNever,
		HostNetwork:                  true,
		AutomountServiceAccountToken: ptr.To(false),
		Volumes: []corev1.Volume{{
			Name: "shared", VolumeSource: corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: filepath.Join(c.Dir, "shared")}},
		}},
		Containers: []corev1.Container{{
			Name: "main", Image: realcluster.Busybox, Command: []string{"sh", "-c", script},
			VolumeMounts: []corev1.VolumeMount{{Name: "shared", MountPath: "/shared"}},
			Env: []corev1.EnvVar{
				{Name: "CRONJOB", Value: name},
				{Name: "DURATION", Value: strconv.Itoa(seconds)},
				field("NAMESPACE", "metadata.namespace"),
				field("POD_UID", "metadata.uid"),
				field("JOB", "metadata.labels['job-name']"),
				field("JOB_UID", "metadata.labels['controller-uid']"),
			},
		}},
	}
	return &batchv1.CronJob{
		TypeMeta:   metav1.TypeMeta{APIVersion: "batch/v1", Kind: "CronJob"},
		ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: map[string]string{}},
		Spec: batchv1.CronJobSpec{
			Schedule: schedule, TimeZone: ptr.To("Etc/UTC"),
			JobTemplate: batchv1.JobTemplateSpec{Spec: batchv1.JobSpec{BackoffLimit: ptr.To[int32](0), Template: corev1.PodTemplateSpec{Spec: pod}}},
		},
	}
}

// adopt gives a manifest the two fields that make Drover schedule it.
func adopt(cron *batchv1.CronJob) *batchv1.CronJob {
	cron.Annotations[scheduledBy] = "drover"
	cron.Spec.Suspend = ptr.To(true)
	return cron
}

// attempt is one execution of script.
type attempt struct {
	cronJob, job, jobUID string
	due                  time.Time // the scheduled time, to the minute
	start, end           time.Time // end is zero if the container is running or was killed
	succeeded            bool
}

func (a attempt) failed() bool { return !a.end.IsZero() && !a.succeeded }

// scheduled reports whether a schedule started the attempt, and not a backfill or a command.
func (a attempt) scheduled() bool { return a.job == fmt.Sprint(a.cronJob, "-", a.due.Unix()/60) }

var backfillName = regexp.MustCompile(`-b\w+-\d{8}$`)

func (a attempt) backfilled() bool { return backfillName.MatchString(a.job) }

func (a attempt) String() string {
	result := "has not ended"
	if a.succeeded {
		result = "succeeded at " + clock(a.end)
	} else if a.failed() {
		result = "failed at " + clock(a.end)
	}
	return fmt.Sprintf("%s (UID %.8s) for %s started at %s and %s", a.job, a.jobUID, minute(a.due), clock(a.start), result)
}

func clock(t time.Time) string  { return t.UTC().Format("15:04:05.000") }
func minute(t time.Time) string { return t.UTC().Format("2006-01-02T15:04") }

var minutesInName = regexp.MustCompile(`-(\d{8})\b`)

// readAttempts returns the attempts of a namespace in the order in which they started.
func readAttempts(t *testing.T, c *realcluster.Cluster, namespace string) []attempt {
	t.Helper()
	content, err := os.ReadFile(filepath.Join(c.Dir, "shared", namespace))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	check(t, err)
	uptime, err := os.ReadFile("/proc/uptime")
	check(t, err)
	boot := time.Now().Add(-parseSeconds(t, strings.Fields(string(uptime))[0]))

	var attempts []attempt
	byPod := map[string]int{}
	for line := range strings.Lines(string(content)) {
		f := strings.Fields(line)
		if len(f) != 7 {
			t.Fatalf("a container wrote %q", line)
		}
		at, pod, variable, event := boot.Add(parseSeconds(t, f[0])), f[4], f[5], f[6]
		if event != "started" {
			a := &attempts[byPod[pod]]
			a.end, a.succeeded = at, event == "succeeded"
			continue
		}
		a := attempt{cronJob: f[1], job: f[2], jobUID: f[3], start: at}
		// A run without the variable has its time in the Job's name, and so has its retry.
		if a.due, err = time.Parse(time.RFC3339, variable); err != nil {
			match := minutesInName.FindStringSubmatch(a.job)
			if match == nil {
				t.Fatalf("a container does not know its scheduled time: %s", line)
			}
			a.due = time.Unix(0, 0).Add(60 * parseSeconds(t, match[1]))
		}
		a.due = a.due.Truncate(time.Minute).UTC()
		byPod[pod] = len(attempts)
		attempts = append(attempts, a)
	}
	return attempts
}

func parseSeconds(t *testing.T, text string) time.Duration {
	t.Helper()
	d, err := time.ParseDuration(text + "s")
	check(t, err)
	return d
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// filter returns the items that match.
func filter[T any](items []T, match func(T) bool) []T {
	var matches []T
	for _, item := range items {
		if match(item) {
			matches = append(matches, item)
		}
	}
	return matches
}
