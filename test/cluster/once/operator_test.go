// SPDX-License-Identifier: Apache-2.0

package once

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/utils/ptr"

	"github.com/drover-dev/drover/internal/testutil/realcluster"
	"github.com/drover-dev/drover/internal/testutil/testcluster"
)

// TestTheFinalizerStrandsNothing follows the manual with Jobs that have the finalizer. Revisions 1 and 2 of the Helm release are
// earlier releases.
func TestTheFinalizerStrandsNothing(t *testing.T) {
	c := realcluster.Start(t, realcluster.Options{Release: annotationRelease, Audit: true})
	c.Run("install", *previous)
	for i, tc := range []struct {
		name string
		run  func(scenario)
	}{
		{"deleting a Job stops its pods", deleteAHeldJob},
		{"a namespace can be deleted", deleteANamespace},
		{"a rollback to " + *previous, func(s scenario) { rollBackAHeldJob(s, "2") }},
		{"a rollback to " + annotationRelease, func(s scenario) { rollBackAHeldJob(s, "1") }},
		{"an adoption while Drover is down", adoptWhileDown},
		{"hand-back", handBackJobs},
		{"prepare-uninstall", uninstallWhileDown},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := newScenario(t, c, fmt.Sprint("case", i))
			s.Run("install", *release)
			s.scale(2)
			tc.run(s)
		})
	}
}

func (s scenario) scale(replicas int) {
	s.t.Helper()
	s.Kubectl("scale", "deployment", "drover-controller", "-n", realcluster.Namespace, fmt.Sprint("--replicas=", replicas))
	awaitRollout(s.t, s.Cluster)
	s.Await(fmt.Sprintf(`^(\S+\n){%d}$`, replicas), "get", "pods", "-n", realcluster.Namespace, "-o", "name")
}

// controllerCommand runs a command of drover-controller outside the cluster.
func (s scenario) controllerCommand(args ...string) {
	s.t.Helper()
	binary := filepath.Join(filepath.Dir(testcluster.Binary(s.t)), "drover-controller")
	if out, err := exec.CommandContext(s.t.Context(), binary, append(args, "--kubeconfig", s.Kubeconfig)...).CombinedOutput(); err != nil {
		s.t.Fatalf("drover-controller %v: %v\n%s", args, err, out)
	}
}

func (s scenario) wantHeld(n int) {
	s.t.Helper()
	if got := s.Kubectl("get", "jobs", "-n", s.namespace, "-o", "jsonpath={..finalizers}"); strings.Count(got, "drover.dev/run-record") != n {
		s.t.Fatalf("the finalizers are %s, want %d held Jobs", got, n)
	}
}

// pruned returns an adopted CronJob whose Job is deleted when it succeeds.
func (s scenario) pruned(name string, seconds int) *batchv1.CronJob {
	cron := adopt(newCronJob(s.Cluster, name, hourly, seconds))
	cron.Spec.SuccessfulJobsHistoryLimit = ptr.To[int32](0)
	return cron
}

func deleteAHeldJob(s scenario) {
	ours := s.pruned("ours", 3600)
	ours.Spec.JobTemplate.Spec.ManagedBy = ptr.To(jobManager)
	s.create(ours)
	s.create(s.pruned("theirs", 3600))
	due, restore := s.startWithoutStatus("cronjobs/status", "ours", "theirs")
	s.awaitAttempts(2)
	s.Kubectl("delete", "jobs", "--all", "-n", s.namespace, "--wait=false")
	s.Await("^$", "get", "pods", "-n", s.namespace, "-o", "name")
	s.wantHeld(2)
	restore()
	s.awaitRecorded(due)
	s.wantOnce(2)
}

func deleteANamespace(s scenario) {
	s.create(s.rarely("invoices", 3600))
	s.drover(*release, "backfill", "invoices", "--from=2001-01-01", "--to=2002-12-31", "--max-parallel=2")
	s.create(s.pruned("hourly", 3600))
	s.awaitAttempts(2)
	s.startWithoutStatus("cronjobs/status", "hourly")
	s.wantHeld(3)
	s.Kubectl("delete", "namespace", s.namespace, "--timeout=5m")
}

// runbookCommand is the indented command that removes the finalizer.
var runbookCommand = regexp.MustCompile(`(?s)    kubectl get jobs -A -o jsonpath.*?done\n`)

func rollBackAHeldJob(s scenario, revision string) {
	s.create(s.pruned("report", 0))
	due, restore := s.startWithoutStatus("cronjobs/status", "report")
	s.awaitDeletion("report")
	s.Run("helm", "rollback", "drover", revision)
	awaitRollout(s.t, s.Cluster)
	restore()
	s.Await(due.UTC().Format(time.RFC3339), "get", "cronjob", "report", "-n", s.namespace, "-o", "jsonpath={.status.lastScheduleTime}")
	s.wantHeld(1)

	runbook, err := os.ReadFile("../../../docs/runbook.md")
	check(s.t, err)
	const kubectl = `kubectl() { ../../../hack/cluster.sh kubectl "$@"; }; `
	cmd := exec.CommandContext(s.t.Context(), "bash", "-ec", kubectl+string(runbookCommand.Find(runbook)))
	cmd.Env = append(os.Environ(), "CLUSTER="+s.Dir)
	if out, err := cmd.CombinedOutput(); err != nil {
		s.t.Fatalf("the runbook's command: %v\n%s", err, out)
	}
	s.awaitRecorded(due)
	s.wantOnce(1)
	s.Kubectl("delete", "cronjob", "report", "-n", s.namespace)
}

// The built-in controller is stopped, which stands in for one that is slow to write its status.
func adoptWhileDown(s scenario) {
	s.scale(0)
	cron := newCronJob(s.Cluster, "report", hourly, 0)
	cron.Spec.SuccessfulJobsHistoryLimit = ptr.To[int32](0)
	s.create(cron)
	s.Run("stop", "kube-controller-manager")
	due := time.Now().Truncate(time.Second)
	s.makeDue(due, "report")
	adopted := make(chan error, 1)
	go func() {
		_, err := s.TryDrover(*release, "adopt", "report", "-n", s.namespace, "--force", "--timeout=4m")
		adopted <- err
	}()
	s.Run("start", "kube-controller-manager")
	s.awaitRecorded(due)
	s.scale(2)
	check(s.t, <-adopted)
	s.wantOnce(1)
}

// The start of one Job is stored, and that of the other is not. Neither has a pod.
func handBackJobs(s scenario) {
	stored := adopt(newCronJob(s.Cluster, "stored", hourly, 0))
	stored.Spec.ConcurrencyPolicy = batchv1.ForbidConcurrent
	for _, cron := range []*batchv1.CronJob{stored, s.pruned("unstored", 0)} {
		cron.Spec.JobTemplate.Spec.ManagedBy = ptr.To(jobManager)
		s.create(cron)
	}
	s.Kubectl("create", "quota", "no-pods", "--hard=pods=0", "-n", s.namespace)
	s.makeDue(time.Now(), "stored")
	s.Await("^stored-", "get", "cronjob", "stored", "-n", s.namespace, "-o", "jsonpath={.status.active[*].name}")
	s.startWithoutStatus("cronjobs/status", "unstored")
	s.wantHeld(1)
	s.scale(0)
	s.Kubectl("delete", "quota", "no-pods", "-n", s.namespace)

	s.drover(*release, "release", "--all")
	s.Await("^unstored-", "get", "cronjob", "unstored", "-n", s.namespace, "-o", "jsonpath={.status.active[*].name}")
	jobs := s.Kubectl("get", "jobs", "-n", s.namespace, "-o", `jsonpath={range .items[*]}{.metadata.namespace}/{.metadata.name} {end}`)
	s.controllerCommand(slices.Insert(strings.Fields(jobs), 0, "hand-back")...)
	s.awaitAttempts(2)
	s.Await("^$", "get", "cronjobs", "-n", s.namespace, "-o", "jsonpath={..status.active}")
	s.Await(`^\S+/stored-\d+\n$`, "get", "jobs", "-n", s.namespace, "-o", "name")
	for _, w := range filter(readWrites(s.t, s.Cluster, s.namespace), write.createdJob) {
		if w.by() == builtInAccount {
			s.t.Errorf("a run was repeated: %v", w)
		}
	}
	if attempts := s.awaitAttempts(2); len(attempts) != 2 {
		s.t.Errorf("the attempts are %v, want one of each CronJob", attempts)
	}
}

func uninstallWhileDown(s scenario) {
	s.Kubectl("delete", "cronjobs", "--all", "--all-namespaces")
	s.create(s.pruned("report", 0))
	due, _ := s.startWithoutStatus("cronjobs/status", "report")
	s.awaitDeletion("report")
	s.scale(0)
	s.drover(*release, "release", "--all")
	s.wantHeld(1)
	s.controllerCommand("prepare-uninstall")
	s.Run("helm", "uninstall", "drover")
	s.awaitRecorded(due)
	s.wantOnce(1)
}
