// SPDX-License-Identifier: Apache-2.0

package once

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	typedbatchv1 "k8s.io/client-go/kubernetes/typed/batch/v1"

	"github.com/drover-dev/drover/internal/testutil/realcluster"
)

// user performs the actions of a soak test. Drover may refuse any of them; only those that it accepts change what is expected.
type user struct {
	*realcluster.Cluster
	soak *soak
	t    *testing.T
	rng  *rand.Rand
	api  typedbatchv1.CronJobInterface
}

// action is something that a user does to one of the CronJobs to which it applies.
type action struct {
	name    string
	weight  int
	applies func(*cron) bool
	do      func(*cron) error
}

// errNoTarget means that a CronJob has no Job or no time for an action.
var errNoTarget = errors.New("nothing to act on")

// act performs about 15 actions a minute. Some come just before or after the scheduled time.
func (s *soak) act(t *testing.T, rng *rand.Rand) {
	t.Helper()
	u := user{Cluster: s.For(t), soak: s, t: t, rng: rng, api: s.Client.BatchV1().CronJobs(s.namespace)}
	always := func(*cron) bool { return true }
	adopted := func(c *cron) bool { return !c.builtIn.open() }
	step := func(c *cron) bool { return c.steps != nil }
	single := func(c *cron) bool { return c.steps == nil }
	harmless := []action{
		{"suspend", 2, func(c *cron) bool { return !c.paused.open() }, u.suspend},
		{"resume", 3, func(c *cron) bool { return c.paused.open() }, u.resume},
		{"edit the template", 1, always, u.editTemplate},
	}
	handovers := []action{
		{"adopt", 3, func(c *cron) bool { return !adopted(c) }, u.adopt},
		{"release", 3, func(c *cron) bool { return adopted(c) && len(c.manifest.Annotations) == 0 }, u.release},
	}
	all := append([]action{
		{"release while paused", 1, func(c *cron) bool { return handovers[1].applies(c) && c.paused.open() }, u.release},
		{"sync", 1, func(c *cron) bool { return c.pauseAnnotated && c.paused.open() }, u.sync},
		{"edit the schedule", 2, single, u.editSchedule},
		{"replace", 2, single, u.replace},
		{"backfill", 2, always, func(c *cron) error { return u.backfill(c, false) }},
		{"retry", 3, u.hasJob(true), func(c *cron) error { return u.repeat(c, true) }},
	}, append(harmless, handovers...)...)
	if *repairs {
		all = append(all, []action{
			{"edit a pipeline's schedule", 1, step, u.editSchedule},
			{"replace a step", 1, step, u.replace},
			{"recreate a step", 1, step, u.recreate},
			{"backfill --rerun", 2, adopted, func(c *cron) error { return u.backfill(c, true) }},
			{"trigger --for", 2, adopted, u.trigger},
			{"rerun", 2, u.hasJob(false), func(c *cron) error { return u.repeat(c, false) }},
		}...)
	}

	for time.Now().Before(s.end) {
		choices, next := all, time.Now().Add(time.Duration(rng.IntN(7000))*time.Millisecond)
		if due := nextSecond(0); next.After(due) {
			choices, next = pick(rng, handovers, all), due.Add(time.Duration(rng.IntN(400)-150)*time.Millisecond)
		}
		sleepUntil(t, next)
		func() {
			s.turn.Lock()
			defer s.turn.Unlock()
			if s.rolledBack {
				choices = harmless
			}
			u.perform(choices)
		}()
	}
}

func (u user) perform(choices []action) {
	var weighted []action
	for _, a := range choices {
		for range a.weight {
			weighted = append(weighted, a)
		}
	}
	a := pick(u.rng, weighted...)
	for _, i := range u.rng.Perm(len(u.soak.crons)) {
		if c := u.soak.crons[i]; a.applies(c) {
			u.soak.note(c.name, "%s", a.name)
			if err := a.do(c); err != nil {
				u.soak.note(c.name, "  refused: %s", strings.Join(strings.Fields(err.Error()), " "))
			} else {
				u.soak.count(a.name)
			}
			return
		}
	}
}

func (u user) drover(c *cron, args ...string) error {
	out, err := u.TryDrover(*release, append(args, "-n", u.soak.namespace)...)
	if err == nil {
		u.soak.note(c.name, "  drover %s: %s", strings.Join(args, " "), strings.Join(strings.Fields(out), " "))
	}
	return err
}

func (u user) suspend(c *cron) error {
	if err := u.drover(c, "suspend", "cronjob/"+c.name); err != nil {
		return err
	}
	c.paused.start(time.Now())
	c.pauseAnnotated = !c.builtIn.open()
	return nil
}

func (u user) resume(c *cron) error {
	begin := time.Now()
	if err := u.drover(c, "resume", "cronjob/"+c.name); err != nil {
		return err
	}
	c.paused.stop(begin)
	c.pauseAnnotated = false
	return nil
}

func (u user) adopt(c *cron) error {
	// Without a timeout, the command races with the built-in controller. That is safe only if the Job stays.
	timeout, spec := "--timeout=0", c.manifest.Spec
	if spec.JobTemplate.Spec.TTLSecondsAfterFinished != nil || *spec.SuccessfulJobsHistoryLimit == 0 || *spec.FailedJobsHistoryLimit == 0 {
		timeout = "--timeout=2m"
	}
	if err := u.drover(c, "adopt", c.name, "--force", timeout); err != nil {
		return err
	}
	c.builtIn.stop(time.Now())
	c.pauseAnnotated = c.paused.open()
	return nil
}

func (u user) release(c *cron) error {
	begin := time.Now()
	if err := u.drover(c, "release", c.name); err != nil {
		return err
	}
	c.builtIn.start(begin)
	return nil
}

// sync applies the adopted manifest as a deployment tool does, which does not know about the pause.
func (u user) sync(c *cron) error {
	manifest := adopt(c.desired())
	delete(manifest.Annotations, pauseKey)
	err := syncFromGit(u.Cluster, u.soak.namespace, manifest)
	if err == nil {
		c.builtIn.stop(time.Now())
	}
	return err
}

func (u user) patch(c *cron, patch string) error {
	_, err := u.api.Patch(u.t.Context(), c.name, types.MergePatchType, []byte(patch), metav1.PatchOptions{FieldManager: "kubectl-patch"})
	return err
}

func (u user) editTemplate(c *cron) error {
	return u.patch(c, fmt.Sprintf(`{"spec":{"jobTemplate":{"metadata":{"labels":{"version":"%d"}}}}}`, u.rng.IntN(1000)))
}

// editSchedule gives a CronJob, or all steps of its pipeline, another period.
func (u user) editSchedule(c *cron) error {
	minutes, crons := pick(u.rng, 1, 2, 3, 4, 5), []*cron{c}
	if c.steps != nil {
		minutes, crons = 5-int(c.period().Minutes()), c.steps
	}
	for _, c := range crons {
		check(u.t, u.patch(c, fmt.Sprintf(`{"spec":{"schedule":"*/%d * * * *"}}`, minutes)))
		c.schedules = append(c.schedules, schedule{minutes, time.Now()})
		u.soak.note(c.name, "  the schedule is now %s", c.expression())
	}
	return nil
}

// replace does what "kubectl replace" does. Only a pipeline step's history must survive that.
func (u user) replace(c *cron) error {
	if c.steps == nil {
		rows, err := u.soak.history(c)
		if err != nil {
			return err
		}
		c.erased = append(c.erased, rows...)
	}
	_, err := u.api.Update(u.t.Context(), c.desired(), metav1.UpdateOptions{FieldManager: "kubectl-replace"})
	if err == nil && c.steps == nil {
		c.erasedAt = time.Now()
	}
	return err
}

func (u user) recreate(c *cron) error {
	c.absent.start(time.Now())
	check(u.t, u.api.Delete(u.t.Context(), c.name, metav1.DeleteOptions{}))
	u.Eventually(func() error {
		if _, err := u.api.Get(u.t.Context(), c.name, metav1.GetOptions{}); !apierrors.IsNotFound(err) {
			return fmt.Errorf("CronJob %s has not been deleted: %w", c.name, err)
		}
		return nil
	})
	sleepUntil(u.t, time.Now().Add(pick(u.rng, 0, time.Second, 5*time.Second)))
	_, err := u.api.Create(u.t.Context(), c.desired(), metav1.CreateOptions{})
	check(u.t, err)
	c.absent.stop(time.Now())
	return nil
}

// recentTime returns one of the last scheduled times. Early in the test, it may precede the CronJob.
func (u user) recentTime(c *cron) time.Time {
	return time.Now().Truncate(c.period()).Add(-time.Duration(pick(u.rng, 0, 0, 1, 2, 3)) * c.period()).UTC()
}

func (u user) backfill(c *cron, rerun bool) error {
	to := u.recentTime(c)
	if !rerun {
		to = pick(u.rng, to, u.soak.begin.Truncate(c.period()).Add(-time.Duration(u.rng.IntN(4))*c.period()).UTC())
	}
	from := to.Add(-time.Duration(u.rng.IntN(3)) * c.period())
	args := []string{"backfill", c.name, "--from", from.Format(time.RFC3339), "--to", to.Format(time.RFC3339)}
	args = append(args, "--max-parallel", strconv.Itoa(1+u.rng.IntN(3)), fmt.Sprint("--rerun=", rerun))
	if c.upstream != nil && !rerun {
		args = append(args, "--with-upstream")
	}
	begin := time.Now()
	if err := u.drover(c, args...); err != nil {
		return err
	}
	// The controller may expand the range after an edit of the schedule, so it covers every minute.
	for due := from; !due.After(to); due = due.Add(time.Minute) {
		if rerun {
			c.requests[due] = append(c.requests[due], request{begin, "backfill --rerun"})
			continue
		}
		for step := c.upstream; step != nil; step = step.upstream {
			step.fillIns[due] = append(step.fillIns[due], request{begin, "backfill --with-upstream"})
		}
	}
	return nil
}

func (u user) trigger(c *cron) error {
	due := u.recentTime(c)
	return u.request(c, due, "trigger", c.name, "--for", due.Format(time.RFC3339))
}

func (u user) request(c *cron, due time.Time, args ...string) error {
	begin := time.Now()
	if err := u.drover(c, args...); err != nil {
		return err
	}
	c.requests[due] = append(c.requests[due], request{begin, args[0]})
	return nil
}

// repeat retries a failed Job, or reruns any Job.
func (u user) repeat(c *cron, retry bool) error {
	jobs := u.jobs(c, retry)
	if len(jobs) == 0 {
		return errNoTarget
	}
	job := pick(u.rng, jobs...)
	due, err := time.Parse(time.RFC3339, job.Annotations[batchv1.CronJobScheduledTimestampAnnotation])
	check(u.t, err)
	if retry {
		return u.request(c, due.UTC(), "retry", "job/"+job.Name, "--failed")
	}
	return u.request(c, due.UTC(), "rerun", "job/"+job.Name)
}

func (u user) hasJob(failed bool) func(*cron) bool {
	return func(c *cron) bool { return len(u.jobs(c, failed)) > 0 }
}

// jobs returns the Jobs of a CronJob, or only those that have failed.
func (u user) jobs(c *cron, failed bool) []batchv1.Job {
	options := metav1.ListOptions{LabelSelector: "cronjob=" + c.name, ResourceVersion: "0"}
	list, err := u.Client.BatchV1().Jobs(u.soak.namespace).List(u.t.Context(), options)
	check(u.t, err)
	return filter(list.Items, func(j batchv1.Job) bool { return !failed || j.Status.Failed > 0 })
}
