// SPDX-License-Identifier: Apache-2.0

package once

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/utils/ptr"

	"github.com/drover-dev/drover/internal/testutil/realcluster"
)

var release = flag.String("release", realcluster.Current, "the release under test: current, or a commit")

const (
	// annotationRelease requests a backfill through an annotation of the CronJob.
	annotationRelease = "7fc41fb"
	// hourly is a schedule that is next due an hour after status.lastScheduleTime, which makeDue sets.
	hourly = "@every 1h"
)

// scenario is a test with its own namespace.
type scenario struct {
	*realcluster.Cluster
	t         *testing.T
	namespace string
}

func newScenario(t *testing.T, c *realcluster.Cluster, namespace string) scenario {
	t.Helper()
	s := scenario{Cluster: c.For(t), t: t, namespace: namespace}
	s.Kubectl("create", "namespace", namespace)
	s.Await("", "get", "serviceaccount", "default", "-n", namespace)
	return s
}

func (s scenario) create(cron *batchv1.CronJob) {
	s.t.Helper()
	_, err := s.Client.BatchV1().CronJobs(s.namespace).Create(s.t.Context(), cron, metav1.CreateOptions{})
	check(s.t, err)
}

func (s scenario) drover(release string, args ...string) {
	s.t.Helper()
	_, err := s.TryDrover(release, append(args, "-n", s.namespace)...)
	check(s.t, err)
}

// makeDue makes hourly CronJobs due at the same instant.
func (s scenario) makeDue(due time.Time, names ...string) {
	s.t.Helper()
	crons := s.Client.BatchV1().CronJobs(s.namespace)
	patch := fmt.Appendf(nil, `{"status":{"lastScheduleTime":%q}}`, due.Add(-time.Hour).UTC().Format(time.RFC3339))
	for _, name := range names {
		_, err := crons.Patch(s.t.Context(), name, types.MergePatchType, patch, metav1.PatchOptions{}, "status")
		check(s.t, err)
	}
}

// createBurst creates 50 adopted CronJobs that keep no finished Job, of which Drover runs every other one's Jobs. It returns once n of
// their Jobs have been created, with the time at which all were due.
func (s scenario) createBurst(n int) time.Time {
	s.t.Helper()
	var names []string
	for i := range 50 {
		cron := adopt(newCronJob(s.Cluster, fmt.Sprint("task", i), hourly, 0))
		cron.Spec.SuccessfulJobsHistoryLimit = ptr.To[int32](0)
		if i%2 == 0 {
			cron.Spec.JobTemplate.Spec.ManagedBy = ptr.To(jobManager)
		}
		s.create(cron)
		names = append(names, cron.Name)
	}
	ctx, cancel := context.WithTimeout(s.t.Context(), 5*time.Minute)
	defer cancel()
	awaitJobs, err := watchJobs(ctx, s.Cluster, s.namespace)
	check(s.t, err)
	due := time.Now().Add(10 * time.Second).Truncate(time.Second)
	s.makeDue(due, names...)
	check(s.t, awaitJobs(n))
	return due
}

// awaitAttempts waits until n attempts have started, and returns all.
func (s scenario) awaitAttempts(n int) (attempts []attempt) {
	s.t.Helper()
	s.Eventually(func() error {
		if attempts = readAttempts(s.t, s.Cluster, s.namespace); len(attempts) < n {
			return fmt.Errorf("%d of %d containers have started", len(attempts), n)
		}
		return nil
	})
	return attempts
}

// awaitRecorded waits until each CronJob has stored the start of that time, and all Jobs have been pruned. Nothing starts after that.
func (s scenario) awaitRecorded(due time.Time) {
	s.t.Helper()
	stored := fmt.Sprintf(`^(%s\n)+$`, due.UTC().Format(time.RFC3339))
	s.Await(stored, "get", "cronjobs", "-n", s.namespace, "-o", `jsonpath={range .items[*]}{.status.lastScheduleTime}{"\n"}{end}`)
	s.Await("^$", "get", "jobs", "-n", s.namespace, "-o", "name")
}

// wantOnce checks that exactly n scheduled times ran, each with one Job and one container.
func (s scenario) wantOnce(n int) {
	s.t.Helper()
	runs := map[string][]attempt{}
	for _, a := range s.awaitAttempts(n) {
		run := a.cronJob + " " + minute(a.due)
		runs[run] = append(runs[run], a)
	}
	for run, attempts := range runs {
		if len(attempts) > 1 {
			s.t.Errorf("%s ran %d times: %v", run, len(attempts), attempts)
		}
	}
	jobs, names := 0, map[string]bool{}
	writes := readWrites(s.t, s.Cluster, s.namespace)
	for _, w := range filter(writes, write.createdJob) {
		jobs++
		names[w.ObjectRef.Name] = true
	}
	// The create of a killed client is logged as a timeout. If no other create of that name succeeded, it is the one that was stored.
	for _, w := range filter(writes, write.mayHaveCreatedJob) {
		if !names[w.ObjectRef.Name] {
			jobs++
			names[w.ObjectRef.Name] = true
		}
	}
	if len(runs) != n || jobs != n {
		s.t.Errorf("%d scheduled times ran in %d Jobs, want %d", len(runs), jobs, n)
	}
}

// startWithoutStatus makes hourly CronJobs due while Drover's writes to the resources fail, which must include cronjobs/status. It
// returns once their Jobs exist.
func (s scenario) startWithoutStatus(resources string, names ...string) (due time.Time, restore func()) {
	s.t.Helper()
	restore = sync.OnceFunc(failWrites(s.Cluster, resources))
	s.t.Cleanup(restore)
	asDrover := rest.CopyConfig(s.Config)
	asDrover.Impersonate.UserName = "system:serviceaccount:" + realcluster.Namespace + ":" + droverAccount
	crons := kubernetes.NewForConfigOrDie(asDrover).BatchV1().CronJobs(s.namespace)
	s.Eventually(func() error {
		_, err := crons.UpdateStatus(s.t.Context(), newCronJob(s.Cluster, names[0], hourly, 0), metav1.UpdateOptions{DryRun: []string{metav1.DryRunAll}})
		if !apierrors.IsInternalError(err) {
			return fmt.Errorf("the webhook is not in effect: %w", err)
		}
		return nil
	})
	due = time.Now().Truncate(time.Second)
	s.makeDue(due, names...)
	s.awaitWrites("create", names)
	return due, restore
}

// awaitDeletion waits until a Job of each CronJob has been deleted. It may still exist.
func (s scenario) awaitDeletion(names ...string) { s.awaitWrites("delete", names) }

func (s scenario) awaitWrites(verb string, cronJobs []string) {
	s.t.Helper()
	s.Eventually(func() error {
		writes := filter(readWrites(s.t, s.Cluster, s.namespace), func(w write) bool { return w.Verb == verb && w.ObjectRef.Resource == "jobs" })
		for _, name := range cronJobs {
			if !slices.ContainsFunc(writes, func(w write) bool { return strings.HasPrefix(w.ObjectRef.Name, name) }) {
				return fmt.Errorf("there was no request to %s a Job of %s", verb, name)
			}
		}
		return nil
	})
}

// rarely returns a CronJob that only a backfill starts during the test. It is due once a year.
func (s scenario) rarely(name string, seconds int) *batchv1.CronJob {
	inHalfAYear := (time.Now().Month()+5)%12 + 1
	return newCronJob(s.Cluster, name, fmt.Sprintf("0 6 1 %d *", inHalfAYear), seconds)
}

func TestNextToTheBuiltInControllers(t *testing.T) {
	c := realcluster.Start(t, realcluster.Options{Release: *release, Audit: true, KubeletConfig: quickRestarts})
	for i, tc := range []struct {
		name string
		run  func(scenario)
	}{
		{"a kill in a burst repeats no pruned run", killInABurst},
		{"a kill after failed status writes repeats no pruned run", killAfterFailedStatusWrites},
		{"a failover in a backfill reports every success", failoverInABackfill},
		{"a release just after the start repeats no run", releaseJustAfterTheStart},
		{"a release records a start that has no finalizer", releaseAnUnheldStart},
		{"a release and a sync keep a pause", releaseAndSync},
		{"a deposed leader exits although its Lease was deleted", deleteTheLease},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := newScenario(t, c, fmt.Sprint("case", i))
			s.Await("^2$", "get", "deployment", "drover-controller", "-n", realcluster.Namespace, "-o", "jsonpath={.status.readyReplicas}")
			tc.run(s)
		})
	}
}

func killInABurst(s scenario) {
	_, leader := s.Leader()
	due := s.createBurst(30)
	check(s.t, leader.Kill())
	s.awaitRecorded(due)
	s.wantOnce(50)
}

func killAfterFailedStatusWrites(s scenario) {
	pruned := adopt(newCronJob(s.Cluster, "pruned", hourly, 0))
	pruned.Spec.SuccessfulJobsHistoryLimit = ptr.To[int32](0)
	pruned.Spec.JobTemplate.Spec.ManagedBy = ptr.To(jobManager)
	expired := adopt(newCronJob(s.Cluster, "expired", hourly, 0))
	expired.Spec.JobTemplate.Spec.TTLSecondsAfterFinished = ptr.To[int32](0)
	s.create(pruned)
	s.create(expired)

	_, leader := s.Leader()
	due, restore := s.startWithoutStatus("cronjobs/status", "pruned", "expired")
	s.awaitDeletion("pruned", "expired")
	check(s.t, leader.Kill())
	restore()
	s.awaitRecorded(due)
	s.wantOnce(2)
}

// The first eight runs finish while there is no leader, and the default history limit keeps only three.
func failoverInABackfill(s scenario) {
	s.create(s.rarely("invoices", 5))
	_, leader := s.Leader()
	s.drover(*release, "backfill", "invoices", "--from=2001-01-01", "--to=2016-12-31", "--max-parallel=8")
	s.awaitAttempts(8)
	check(s.t, leader.Kill())
	s.drover(*release, "backfill", "invoices", "--wait")
	const counts = "jsonpath={..status.phase} {..status.succeeded} {..status.failed}"
	if got := s.Kubectl("get", "backfills", "-n", s.namespace, "-o", counts); got != "Succeeded 16 0" {
		s.t.Errorf("the Backfill's phase, successes and failures are %q", got)
	}
	s.wantOnce(16)
}

// Failing status writes stand in for a busy API server, so that the release precedes them however fast the machine is.
func releaseJustAfterTheStart(s scenario) {
	s.Kubectl("label", "namespace", s.namespace, "drover.dev/managed=true")
	restore := failWrites(s.Cluster, "cronjobs/status")
	due := s.createBurst(25)
	s.drover(*release, "release", "--all")
	restore()
	s.awaitRecorded(due)
	s.wantOnce(50)
}

// Otherwise Forbid would overlook the Job, and deleting it would start it again.
func releaseAnUnheldStart(s scenario) {
	s.create(adopt(newCronJob(s.Cluster, "kept", hourly, 3600)))
	due, restore := s.startWithoutStatus("cronjobs/status", "kept")
	s.awaitAttempts(1)
	s.drover(*release, "release", "kept")
	restore()
	s.Await("^kept-", "get", "cronjob", "kept", "-n", s.namespace, "-o", "jsonpath={.status.active[*].name}")
	s.Kubectl("delete", "jobs", "--all", "-n", s.namespace)
	s.awaitRecorded(due)
	s.wantOnce(1)
}

// syncFromGit applies a manifest as a deployment tool does.
func syncFromGit(c *realcluster.Cluster, namespace string, cron *batchv1.CronJob) error {
	manifest, err := json.Marshal(cron)
	if err != nil {
		return err
	}
	_, err = c.TryKubectl(string(manifest), "apply", "-n", namespace, "-f", "-", "--server-side", "--force-conflicts", "--field-manager=git")
	return err
}

func releaseAndSync(s scenario) {
	apply := func(name string) error {
		return syncFromGit(s.Cluster, s.namespace, adopt(newCronJob(s.Cluster, name, hourly, 0)))
	}
	check(s.t, apply("billing"))
	s.drover(*release, "suspend", "cronjob/billing")
	s.drover(*release, "release", "--all")
	if err := apply("billing"); err != nil {
		s.t.Logf("the sync was rejected, which also keeps the pause: %v", err)
	}
	// A CronJob that becomes due later shows that the controllers have had their turn.
	check(s.t, apply("witness"))
	s.makeDue(time.Now(), "billing", "witness")
	s.Await("^1$", "get", "jobs", "-n", s.namespace, "-o", "jsonpath={.items[-1:].status.succeeded}")
	if attempts := s.awaitAttempts(1); attempts[0].cronJob != "witness" {
		s.t.Errorf("the paused CronJob ran: %v", attempts)
	}
	s.wantOnce(1)
}

func deleteTheLease(s scenario) {
	first, deposed := s.Leader()
	check(s.t, deposed.Signal(syscall.SIGSTOP))
	defer deposed.Signal(syscall.SIGCONT)
	s.Eventually(func() error {
		if pod, _ := s.Leader(); pod == first {
			return fmt.Errorf("%s still holds the Lease", first)
		}
		return nil
	})
	_, successor := s.Leader()
	check(s.t, successor.Signal(syscall.SIGSTOP))
	defer successor.Signal(syscall.SIGCONT)
	s.Kubectl("delete", "lease", "drover-controller", "-n", realcluster.Namespace)
	check(s.t, deposed.Signal(syscall.SIGCONT))
	s.Eventually(func() error {
		if deposed.Signal(syscall.Signal(0)) == nil {
			return fmt.Errorf("%s is still running", first)
		}
		return nil
	})
	s.Await("lost the lease", "logs", first, "-n", realcluster.Namespace, "--previous")
}

func TestOnlyTheCronJobControllerIsReplaced(t *testing.T) {
	c := realcluster.Start(t, realcluster.Options{
		Release: *release, Audit: true, KubeletConfig: quickRestarts, Helm: []string{"--set=manage=all", "--set=controllers={cronjob}"},
		Env: []string{"KUBE_CONTROLLER_MANAGER_FLAGS=--controllers=-cronjob-controller,*"},
	})
	s := newScenario(t, c, "ttl")
	cron := newCronJob(c, "expired", hourly, 0)
	cron.Spec.JobTemplate.Spec.TTLSecondsAfterFinished = ptr.To[int32](0)
	s.create(cron)
	_, leader := s.Leader()
	due, restore := s.startWithoutStatus("cronjobs/status", "expired")
	s.awaitDeletion("expired")
	check(t, leader.Kill())
	restore()
	s.awaitRecorded(due)
	s.wantOnce(1)
}

func TestBackfillOfAnOlderClient(t *testing.T) {
	c := realcluster.Start(t, realcluster.Options{Release: annotationRelease, Audit: true})
	c.Run("install", *release)

	t.Run("its wait returns and the next backfill is accepted", func(t *testing.T) {
		s := newScenario(t, c, "wait")
		s.create(s.rarely("report", 0))
		s.drover(annotationRelease, "backfill", "report", "--from=2001-01-01", "--to=2002-12-31", "--wait")
		s.drover(annotationRelease, "backfill", "report", "--from=2011-01-01", "--to=2012-12-31", "--wait")
		s.wantOnce(4)
	})

	t.Run("a rollback does not repeat it", func(t *testing.T) {
		s := newScenario(t, c, "rollback")
		s.create(s.rarely("report", 0))
		s.drover(annotationRelease, "backfill", "report", "--from=2001-01-01", "--to=2010-12-31", "--max-parallel=3")
		s.Await("^Succeeded$", "get", "backfills", "-n", s.namespace, "-o", "jsonpath={..status.phase}")
		s.Run("helm", "rollback", "drover", "1")
		oldImages := fmt.Sprintf(`^(\S+:%s\S+ ?){2}$`, annotationRelease)
		s.Await(oldImages, "get", "pods", "-n", realcluster.Namespace, "-o", "jsonpath={..spec..image}")
		// Once the old controller has run another backfill, it has seen the first.
		s.create(s.rarely("witness", 0))
		s.drover(annotationRelease, "backfill", "witness", "--from=2001-01-01", "--to=2001-12-31", "--wait")
		s.wantOnce(11)
	})
}
