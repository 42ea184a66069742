// SPDX-License-Identifier: Apache-2.0

package once

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// row is an entry of "drover history -o json".
type row struct {
	listedAttempt
	Due, Through time.Time
	Outcome      string
	Attempts     []listedAttempt
}

type listedAttempt struct{ Job, Result string }

func (r row) lists(job string) bool {
	return r.Job == job || slices.ContainsFunc(r.Attempts, func(a listedAttempt) bool { return a.Job == job })
}

// open reports whether the row can still change.
func (r row) open() bool {
	return strings.HasPrefix(r.Outcome, "waiting") || r.Outcome == "not started" || r.Outcome == "started" && r.Result == ""
}

func (r row) String() string {
	return fmt.Sprintf("%s..%s %q %s %s %v", minute(r.Due), r.Through.UTC().Format("15:04"), r.Outcome, r.Job, r.Result, r.Attempts)
}

type backfill struct {
	Metadata struct{ Name string }
	Spec     struct{ CronJobRef struct{ Name string } }
	Status   struct {
		Phase                              string
		Succeeded, Failed, Active, Pending int
	}
}

func (s *soak) history(c *cron) (rows []row, err error) {
	out, err := s.TryDrover(*release, "history", c.name, "-n", s.namespace, "-o", "json", "--last=1000")
	if err != nil {
		return nil, err
	}
	return rows, json.Unmarshal([]byte(out), &rows)
}

// verify applies the oracle to every CronJob. Jobs need time to finish and the history is written within a minute, so it repeats that
// for the CronJobs that have problems.
func (s *soak) verify() {
	limit := time.Now().Add(150 * time.Second)
	unfinished := s.unfinishedJobs()
	for ; len(unfinished) > 0 && time.Now().Before(limit); time.Sleep(2 * time.Second) {
		unfinished = s.unfinishedJobs()
	}
	limit = time.Now().Add(75 * time.Second)
	verdicts := s.judge(s.crons)
	for ; len(verdicts) > 0 && time.Now().Before(limit); time.Sleep(15 * time.Second) {
		var crons []*cron
		for _, v := range verdicts {
			crons = append(crons, v.cron)
		}
		verdicts = s.judge(crons)
	}
	if unfinished = s.unfinishedJobs(); len(unfinished) > 0 {
		s.t.Errorf("these Jobs do not finish, or keep a finalizer: %v", unfinished)
	}
	writes := readWrites(s.t, s.Cluster, s.namespace)
	for _, v := range verdicts {
		s.t.Errorf("%s (see %s):\n%s", v.name, s.writeReport(v, writes), strings.Join(v.problems, "\n"))
	}
	if s.t.Failed() {
		state := s.Kubectl("get", "cronjobs,jobs,backfills,cronjobhistories", "-n", s.namespace, "-o", "yaml")
		check(s.t, os.WriteFile(filepath.Join(s.Dir, "log", "objects.yaml"), []byte(state), 0o644))
	}
	s.summarize()
}

func (s *soak) unfinishedJobs() (names []string) {
	jobs, err := s.Client.BatchV1().Jobs(s.namespace).List(s.t.Context(), metav1.ListOptions{})
	check(s.t, err)
	for _, j := range jobs.Items {
		finished := slices.ContainsFunc(j.Status.Conditions, func(c batchv1.JobCondition) bool {
			return c.Type == batchv1.JobComplete || c.Type == batchv1.JobFailed
		})
		if !finished || j.DeletionTimestamp != nil || len(j.Finalizers) > 0 {
			names = append(names, j.Name)
		}
	}
	return names
}

// judge returns the verdicts that have problems.
func (s *soak) judge(crons []*cron) (verdicts []*verdict) {
	attempts := readAttempts(s.t, s.Cluster, s.namespace)
	creates := filter(readWrites(s.t, s.Cluster, s.namespace), func(w write) bool { return w.createdJob() || w.mayHaveCreatedJob() })
	var backfills struct{ Items []backfill }
	check(s.t, json.Unmarshal([]byte(s.Kubectl("get", "backfills", "-n", s.namespace, "-o", "json")), &backfills))
	for _, c := range crons {
		rows, err := s.history(c)
		check(s.t, err)
		v := &verdict{
			cron: c, soak: s, creates: creates, rows: rows,
			attempts:  filter(attempts, func(a attempt) bool { return a.cronJob == c.name }),
			upstreams: filter(attempts, func(a attempt) bool { return c.upstream != nil && a.cronJob == c.upstream.name }),
			backfills: filter(backfills.Items, func(b backfill) bool { return b.Spec.CronJobRef.Name == c.name }),
		}
		if v.judge(); len(v.problems) > 0 {
			verdicts = append(verdicts, v)
		}
	}
	return verdicts
}

// writeReport writes everything that happened to a CronJob, in order, and returns the file's path.
func (s *soak) writeReport(v *verdict, writes []write) string {
	var timeline []string
	add := func(at time.Time, source string, what any) {
		timeline = append(timeline, fmt.Sprintf("%s %-9s %v", at.UTC().Format("01-02 15:04:05.000"), source, what))
	}
	for _, e := range s.journal {
		if e.cronJob == "" {
			add(e.at, "FAULT", e.text)
		} else if e.cronJob == v.name || v.upstream != nil && e.cronJob == v.upstream.name {
			add(e.at, "USER", e.cronJob+": "+e.text)
		}
	}
	for _, a := range slices.Concat(v.attempts, v.upstreams) {
		add(a.start, "CONTAINER", a)
	}
	for _, w := range writes {
		if strings.HasPrefix(w.ObjectRef.Name, v.name) && w.ObjectRef.Resource != "events" && w.ObjectRef.Resource != "pods" {
			add(w.At, "API", w)
		}
	}
	slices.Sort(timeline)

	manifest, err := json.Marshal(v.desired())
	check(s.t, err)
	sections := []string{
		strings.Join(v.problems, "\n"), string(manifest), s.Drover("history", v.name, "-n", s.namespace), strings.Join(timeline, "\n"),
	}
	path := filepath.Join(s.Dir, "log", v.name+".txt")
	check(s.t, os.WriteFile(path, []byte(strings.Join(sections, "\n\n")+"\n"), 0o644))
	return path
}

// summarize logs what the test did. It fails a test in which little ran, which would pass the oracle with causes alone.
func (s *soak) summarize() {
	attempts := readAttempts(s.t, s.Cluster, s.namespace)
	due := 0
	for _, c := range s.crons {
		due += len((&verdict{cron: c, soak: s}).scheduledTimes())
	}
	scheduled := len(filter(attempts, attempt.scheduled))
	s.t.Logf("%d scheduled times, %d scheduled attempts, %d other attempts", due, scheduled, len(attempts)-scheduled)
	var counts []string
	for _, what := range slices.Sorted(maps.Keys(s.counts)) {
		counts = append(counts, fmt.Sprintf("%s %d", what, s.counts[what]))
	}
	s.t.Log(strings.Join(counts, ", "))
	if scheduled < due*2/3 {
		s.t.Error("less than two thirds of the scheduled times ran")
	}
}
