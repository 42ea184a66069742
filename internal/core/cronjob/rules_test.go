// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	batchv1 "k8s.io/api/batch/v1"

	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/schedule"
)

// parsedRules is the result of parsing a CronJob's annotations.
type parsedRules struct {
	DST         schedule.DST
	Offset      time.Duration
	Concurrency spec.Concurrency
	MaxActive   int
	CatchUp     spec.CatchUp
	Limit       int
	FutureOnly  bool
	Bad         []string
}

func TestAnnotationParsing(t *testing.T) {
	plain := func(change func(*parsedRules)) parsedRules {
		r := parsedRules{Concurrency: spec.Allow, MaxActive: 1, CatchUp: spec.CatchUpLatest, Limit: 100}
		change(&r)
		return r
	}
	for name, tc := range map[string]struct {
		cron *batchv1.CronJob
		want parsedRules
	}{
		"none: as upstream": {newCronJob(hourly), plain(func(*parsedRules) {})},
		"dst":               {newCronJob(hourly, annotated(spec.AnnotationDST, "both")), plain(func(r *parsedRules) { r.DST = schedule.Both })},
		"dst upstream":      {newCronJob(hourly, annotated(spec.AnnotationDST, "upstream")), plain(func(*parsedRules) {})},
		"dst unknown": {newCronJob(hourly, annotated(spec.AnnotationDST, "Once")), plain(func(r *parsedRules) {
			r.Bad = []string{`annotation drover.dev/dst is ignored: unknown value "Once": use upstream, once, skip or both`}
		})},
		"catch-up all with a limit": {newCronJob(hourly, annotated(spec.AnnotationCatchUp, "all", spec.AnnotationCatchUpLimit, "7")), plain(func(r *parsedRules) {
			r.CatchUp, r.Limit = spec.CatchUpAll, 7
		})},
		"catch-up none": {newCronJob(hourly, annotated(spec.AnnotationCatchUp, "none")), plain(func(r *parsedRules) { r.CatchUp = spec.CatchUpNone })},
		"catch-up unknown": {newCronJob(hourly, annotated(spec.AnnotationCatchUp, "some")), plain(func(r *parsedRules) {
			r.Bad = []string{`annotation drover.dev/catch-up is ignored: unknown value "some": use latest, none or all`}
		})},
		"a limit of nothing to catch up": {newCronJob(hourly, annotated(spec.AnnotationCatchUpLimit, "7")), plain(func(r *parsedRules) {
			r.Bad = []string{"annotation drover.dev/catch-up-limit is ignored: it needs the annotation drover.dev/catch-up with the value all, or drover.dev/concurrency with the value Enqueue"}
		})},
		"a limit beyond bounds": {newCronJob(hourly, annotated(spec.AnnotationCatchUp, "all", spec.AnnotationCatchUpLimit, "10001")), plain(func(r *parsedRules) {
			r.CatchUp = spec.CatchUpAll
			r.Bad = []string{`annotation drover.dev/catch-up-limit is ignored: "10001" is not an integer from 1 to 10000`}
		})},
		"spread": {newCronJob(hourly, annotated(spec.AnnotationSpread, "10m")), plain(func(r *parsedRules) { r.Offset = 118 * time.Second })},
		"spread that is no duration": {newCronJob(hourly, annotated(spec.AnnotationSpread, "10")), plain(func(r *parsedRules) {
			r.Bad = []string{`annotation drover.dev/spread is ignored: "10" is not a duration such as 90s, 10m or 1h30m`}
		})},
		"spread beyond bounds": {newCronJob(hourly, annotated(spec.AnnotationSpread, "25h")), plain(func(r *parsedRules) {
			r.Bad = []string{"annotation drover.dev/spread is ignored: 25h is out of range: use 1s to 24h"}
		})},
		"on-edit": {newCronJob(hourly, annotated(spec.AnnotationOnEdit, "future-only")), plain(func(r *parsedRules) { r.FutureOnly = true })},
		"on-edit unknown": {newCronJob(hourly, annotated(spec.AnnotationOnEdit, "")), plain(func(r *parsedRules) {
			r.Bad = []string{`annotation drover.dev/on-edit is ignored: unknown value "": use future-only or upstream`}
		})},
		"Enqueue": {newCronJob(hourly, annotated(spec.AnnotationConcurrency, "Enqueue", spec.AnnotationMaxActive, "3", spec.AnnotationCatchUpLimit, "5")), plain(func(r *parsedRules) {
			r.Concurrency, r.MaxActive, r.Limit = spec.Enqueue, 3, 5
		})},
		"Enqueue beside Forbid": {newCronJob(hourly, policy(batchv1.ForbidConcurrent), annotated(spec.AnnotationConcurrency, "Enqueue")), plain(func(r *parsedRules) {
			r.Concurrency = spec.Enqueue
		})},
		"Enqueue against Replace": {newCronJob(hourly, policy(batchv1.ReplaceConcurrent), annotated(spec.AnnotationConcurrency, "Enqueue", spec.AnnotationMaxActive, "2")), plain(func(r *parsedRules) {
			r.Concurrency = spec.Replace
			r.Bad = []string{
				"annotation drover.dev/concurrency is ignored: Enqueue conflicts with spec.concurrencyPolicy Replace: remove one of them",
				"annotation drover.dev/max-active is ignored: it needs the annotation drover.dev/concurrency with the value Enqueue",
			}
		})},
		"another policy as annotation": {newCronJob(hourly, annotated(spec.AnnotationConcurrency, "Forbid")), plain(func(r *parsedRules) {
			r.Bad = []string{`annotation drover.dev/concurrency is ignored: unknown value "Forbid": use Enqueue; other policies belong in spec.concurrencyPolicy`}
		})},
		"an annotation for its Jobs": {newCronJob(hourly, annotated("drover.dev/start-timeout", "5m")), plain(func(r *parsedRules) {
			r.Bad = []string{"annotation drover.dev/start-timeout is ignored: CronJobs have no such annotation; Job annotations belong in spec.jobTemplate.metadata.annotations"}
		})},
		"max-active of nothing": {newCronJob(hourly, annotated(spec.AnnotationConcurrency, "Enqueue", spec.AnnotationMaxActive, "0")), plain(func(r *parsedRules) {
			r.Concurrency = spec.Enqueue
			r.Bad = []string{`annotation drover.dev/max-active is ignored: "0" is not an integer from 1 to 2147483647`}
		})},
		"a queue for a schedule of seconds": {newCronJob("@every 10s", annotated(spec.AnnotationConcurrency, "Enqueue")), plain(func(r *parsedRules) {
			r.Bad = []string{`annotations drover.dev/catch-up and drover.dev/concurrency are ignored: the schedule "@every 10s" fires more than once a minute, and only one Job a minute can be started: use @every 1m or more`}
		})},
	} {
		t.Run(name, func(t *testing.T) {
			r := Read(spec.FromBatch(tc.cron), time.LoadLocation, time.UTC)
			got := parsedRules{Offset: r.Offset, Concurrency: r.Concurrency, MaxActive: r.MaxActive, CatchUp: r.CatchUp, Limit: r.CatchUpLimit, FutureOnly: r.FutureOnly}
			got.DST = r.DST
			for _, err := range r.AnnotationErrs {
				got.Bad = append(got.Bad, err.Error())
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("rules (-want +got):\n%s", diff)
			}
		})
	}
}

func TestScheduleTimeZone(t *testing.T) {
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	summer := at("2024-07-01 12:00:00")
	for name, tc := range map[string]struct {
		cron      *batchv1.CronJob
		next      string // in UTC
		timestamp string // of its Job
	}{
		"none: the local zone, reported in UTC":           {newCronJob("0 20 * * *"), "07-01 18:00:00", "2024-07-01T18:00:00Z"},
		"timeZone":                                        {newCronJob("0 20 * * *", inZone("Asia/Tokyo")), "07-02 11:00:00", "2024-07-02T20:00:00+09:00"},
		"timeZone, around blanks":                         {newCronJob("  @daily ", inZone("Asia/Tokyo")), "07-01 15:00:00", "2024-07-02T00:00:00+09:00"},
		"one in the schedule":                             {newCronJob("TZ=Asia/Tokyo 0 20 * * *"), "07-02 11:00:00", "2024-07-02T11:00:00Z"},
		"one in the schedule that is the process's":       {newCronJob("TZ=Local 0 20 * * *"), "07-01 18:00:00", "2024-07-01T18:00:00Z"},
		"both: the schedule's zone, reported in timeZone": {newCronJob("CRON_TZ=UTC 0 20 * * *", inZone("Asia/Tokyo")), "07-01 20:00:00", "2024-07-02T05:00:00+09:00"},
	} {
		t.Run(name, func(t *testing.T) {
			c := spec.FromBatch(tc.cron)
			r := Read(c, time.LoadLocation, berlin)
			due := r.Schedule.Next(summer)
			start := spec.Start{Name: spec.JobName(c.Name, due), Due: due.In(r.Zone)}
			stamp := spec.JobFor(tc.cron, start).Annotations[batchv1.CronJobScheduledTimestampAnnotation]
			if short(due) != tc.next || stamp != tc.timestamp {
				t.Errorf("got %s, %s", short(due), stamp)
			}
		})
	}
}

func TestAnObserverDoesNotClaimToHoldRuns(t *testing.T) {
	c := spec.FromBatch(newCronJob(hourly, annotated("drover.dev/afer", "cronjob/a")))
	for role, want := range map[spec.Role]bool{spec.Sole: true, spec.Observer: false} {
		problems := ReadAs(role, c, time.LoadLocation, time.UTC).Problems()
		if len(problems) != 1 || strings.Contains(problems[0].Error(), "no run starts") != want {
			t.Errorf("role %v: %v", role, problems)
		}
	}
}
