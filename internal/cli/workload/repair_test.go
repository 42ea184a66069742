// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"
	batchv1 "k8s.io/api/batch/v1"
	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/kubernetes/fake"
	batchclient "k8s.io/client-go/kubernetes/typed/batch/v1"
	k8stesting "k8s.io/client-go/testing"

	"github.com/drover-dev/drover/internal/apis/drover/v1alpha1"
	. "github.com/drover-dev/drover/internal/cli/clitest"
	cronjobcli "github.com/drover-dev/drover/internal/cli/cronjob"
	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/pipeline"
	"github.com/drover-dev/drover/internal/testutil/fakecrd"
)

// night is the time from Epoch to the run of a day in January 2000.
func night(day int) time.Duration { return time.Duration(24*(day-1)+2) * time.Hour }

// repairCluster holds the pipeline a, b. These tests run on 7 January 2000, at noon.
//
//	day  a                                        b
//	1    succeeded                                failed; its Job is deleted
//	2    succeeded, and a trigger has failed      succeeded before that trigger
//	3    failed, and so has a trigger             skipped
//	4    failed, and a trigger has succeeded      skipped
//	5    its result is unknown                    skipped
//	6    running                                  skipped
//	7    failed                                   waiting
type repairCluster struct {
	*fakecrd.Clientset
	creationTime time.Duration // how long the request to create a Job is on its way
}

func (c repairCluster) BatchV1() batchclient.BatchV1Interface {
	return slowBatch{c.Clientset.BatchV1(), c.creationTime}
}

type slowBatch struct {
	batchclient.BatchV1Interface
	delay time.Duration
}

func (b slowBatch) Jobs(namespace string) batchclient.JobInterface {
	return slowJobs{b.BatchV1Interface.Jobs(namespace), b.delay}
}

type slowJobs struct {
	batchclient.JobInterface
	delay time.Duration
}

// Create sets the creation time, the UID and the selector, as an API server does.
func (s slowJobs) Create(ctx context.Context, j *batchv1.Job, opts metav1.CreateOptions) (*batchv1.Job, error) {
	if len(opts.DryRun) > 0 {
		return j, nil
	}
	time.Sleep(s.delay)
	j.CreationTimestamp, j.UID, j.Spec.Selector = metav1.Now(), Job(j.Name).UID, Job(j.Name).Spec.Selector
	return s.JobInterface.Create(ctx, j, opts)
}

func newRepairCluster() repairCluster {
	ran := func(day int, result spec.Result) record.Tick {
		return record.Tick{Due: Epoch.Add(night(day)), Outcome: record.Started, Result: result}
	}
	a := CronJob("a", "0 2 * * *", InZone("UTC"), LastScheduled(night(7)), Ledger(
		ran(1, spec.Complete), ran(2, spec.Complete), ran(3, spec.Failed), ran(4, spec.Failed),
		record.Tick{Due: Epoch.Add(night(5)), Outcome: record.Started, Result: spec.Complete, Inferred: true},
		ran(6, spec.Running), ran(7, spec.Failed),
	))
	waiting := record.Tick{Due: Epoch.Add(night(7)), Outcome: record.Waiting, Detail: "cronjob/a " + string(record.CauseFailed)}
	b := CronJob("b", "0 2 * * *", InZone("UTC"), Annotated(pipeline.AfterAnnotation, "cronjob/a"), LastScheduled(night(2)), Ledger(
		ran(1, spec.Failed), ran(2, spec.Complete),
		record.Tick{Due: Epoch.Add(night(3)), Through: Epoch.Add(night(6)), Count: 4, Outcome: record.SkippedDependency}, waiting,
	))
	for _, c := range []*batchv1.CronJob{a, b} {
		c.Generation, c.Spec.JobTemplate.Spec.BackoffLimit = 1, Job("").Spec.BackoffLimit
	}
	regular := func(c *batchv1.CronJob, day int, result JobOption) *batchv1.Job {
		j := DueAt(c, night(day), result)
		j.CreationTimestamp.Time = Epoch.Add(night(day))
		j.Status.StartTime = &j.CreationTimestamp
		return j
	}
	triggered := func(day int, result JobOption) *batchv1.Job {
		j := regular(a, day, result)
		j.Name, j.UID, j.CreationTimestamp.Time = fmt.Sprint("a-again-", day), j.UID+"-again", j.CreationTimestamp.Add(time.Hour)
		j.Annotations["cronjob.kubernetes.io/instantiate"] = "manual"
		return j
	}
	failed, complete := Failed(night(7)), Complete(night(7))
	return repairCluster{Clientset: fakecrd.Wrap(fake.NewClientset(
		a, b, regular(b, 2, complete), triggered(2, failed), regular(a, 3, failed), triggered(3, failed),
		regular(a, 4, failed), triggered(4, complete), regular(a, 6, Running(1, 0, 0)), regular(a, 7, failed),
	))}
}

// onRepairDay runs test with a fake clock.
func onRepairDay(t *testing.T, test func(*testing.T)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(night(7) + 10*time.Hour)
		test(t)
	})
}

// run returns the transcript of a command line. A command that still waits after a minute is interrupted.
func (c repairCluster) run(ctx context.Context, line string) (string, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer time.AfterFunc(time.Minute, cancel).Stop()
	bench := New()
	f := bench.Factory
	bench.Target.Kubeconfig = "k"
	bench.Kubernetes = func() (kubernetes.Interface, error) { return c, nil }
	root := &cobra.Command{}
	root.AddCommand(
		NewCmdRetry(f), NewCmdRerun(f), NewCmdWait(f), NewCmdTree(f), NewCmdExplain(f), NewCmdLs(f),
		cronjobcli.NewCmdTrigger(f), cronjobcli.NewCmdBackfill(f), cronjobcli.NewCmdHistory(f),
	)
	err := Execute(ctx, root, strings.Fields(line)...)
	return fmt.Sprintf("$ drover %s\n%s", line, bench.Transcript(err)), err
}

var advisedLine = regexp.MustCompile(`(?m)^Try: drover --kubeconfig k ([^#\n]*[^#\s])`)

// Each command that the last line of a case advises is pasted into the same state. It must succeed, or be waiting.
func TestAdvisedCommandsWork(t *testing.T) {
	const pollOnce = 700 * time.Millisecond
	const backfillA = "backfill a --dates 1999-12-01;"
	var transcript strings.Builder
	for _, lines := range []string{
		"trigger a --for 2000-01-06",
		"trigger b --for 2000-01-03",
		"trigger b --for 2000-01-06",
		"trigger b --for 2000-01-07",
		"backfill b --failed --dates 2000-01-03..2000-01-04",
		"trigger b --for 2000-01-02",
		backfillA + "trigger a --for 1999-12-01",
		backfillA + "trigger b --for 2000-01-03",
		"retry a-15781080 --failed", // day 3
		"retry a-15782520 --failed", // day 4
		"retry a-again-4 --failed",
		"retry b-15778200 --failed", // day 1
		"retry a-again-3 --failed --current-template;retry a-again-3 --failed",
		"rerun a-15785400", // day 6
		"rerun b-15779640", // day 2
		"backfill a --dates 2000-01-02 --rerun;rerun b-15779640",
		"backfill b --dates 2000-01-03 --max-parallel 2",
		backfillA + "backfill a --dates 1999-12-02",
		backfillA + "backfill b --dates 2000-01-03 --with-upstream",
		"backfill a --dates 2000-01-03..2000-01-05 --wait",
		"backfill a --failed --dates 2000-01-04..2000-01-05 --wait",
		"backfill b --dates 2000-01-07 --rerun --wait",
	} {
		replay := func(t *testing.T) (c repairCluster, last string) {
			t.Helper()
			c = newRepairCluster()
			for line := range strings.SplitSeq(lines, ";") {
				last, _ = c.run(t.Context(), line)
			}
			return c, last
		}
		var output string
		onRepairDay(t, func(t *testing.T) { _, output = replay(t) })
		fmt.Fprintf(&transcript, "==== %s\n%s", lines, output)
		for _, advised := range advisedLine.FindAllStringSubmatch(output, -1) {
			onRepairDay(t, func(t *testing.T) {
				c, _ := replay(t)
				ctx, interrupt := context.WithCancel(t.Context())
				defer interrupt()
				time.AfterFunc(pollOnce, interrupt)
				pasted, err := c.run(ctx, advised[1])
				if err != nil && !errors.Is(err, context.Canceled) {
					t.Errorf("%q advises a command that fails:\n%s", lines, pasted)
				}
				transcript.WriteString(pasted)
			})
		}
	}
	Golden(t, "repair/advice", transcript.String())
}

func TestEveryViewShowsTheNewestAttempt(t *testing.T) {
	onRepairDay(t, func(t *testing.T) {
		c := newRepairCluster()
		var transcript strings.Builder
		for _, line := range []string{
			"history a", "history b", "backfill a --failed --dry-run", "tree cronjob/b --for 2000-01-02", "tree cronjob/b --for 2000-01-04",
			"tree cronjob/b --for 2000-01-05", "ls cronjobs",
			"retry a-15786840 --failed", "rerun a-again-4", "history a --last 4", "explain cronjob/a", "tree cronjob/b", "ls cronjobs",
			"backfill b --dates 2000-01-02 --rerun --ignore-after", "history b", "tree cronjob/b --for 2000-01-02", "ls cronjobs",
			"trigger b --for 2000-01-07T03:00 --ignore-after", "explain cronjob/b",
		} {
			output, _ := c.run(t.Context(), line)
			transcript.WriteString(output)
		}
		Golden(t, "repair/views", transcript.String())
	})
}

func TestBackfillWaitsForTheRunThatItJoins(t *testing.T) {
	for want, result := range map[string]JobOption{"succeeded": Complete(night(8)), "failed": Failed(night(8))} {
		onRepairDay(t, func(t *testing.T) {
			c := newRepairCluster()
			time.AfterFunc(10*time.Second, func() {
				j, _ := c.BatchV1().Jobs(Namespace).Get(t.Context(), "a-15785400", metav1.GetOptions{})
				result(j)
				_, _ = c.BatchV1().Jobs(Namespace).Update(t.Context(), j, metav1.UpdateOptions{})
			})
			output, err := c.run(t.Context(), "backfill a --dates 2000-01-06 --rerun --wait")
			if !strings.Contains(output, "run of 2000-01-06T02:00:00Z: "+want) || (err == nil) != (want == "succeeded") {
				t.Errorf("want the result %q:\n%s", want, output)
			}
			if n := len(c.Backfills.All()); n > 0 {
				t.Errorf("%d Backfills were created for a time that was running", n)
			}
		})
	}
}

func TestBackfillDoesNotReportSuccessForATimeThatTheControllerLeftOut(t *testing.T) {
	onRepairDay(t, func(t *testing.T) {
		c := newRepairCluster()
		time.AfterFunc(time.Second, func() {
			b := c.Backfills.All()[0]
			b.Status = v1alpha1.BackfillStatus{Phase: v1alpha1.BackfillSkipped, ID: 1, CronJobUID: "uid-a", Skipped: 1}
			c.Backfills.Put(b)
		})
		output, err := c.run(t.Context(), "backfill a --failed --dates 2000-01-03 --wait")
		if err == nil || !strings.Contains(output, "run of 2000-01-03T02:00:00Z: failed") {
			t.Errorf("want the failure of the run:\n%s", output)
		}
	})
}

func TestATriggerTakesTheNameOfTheRunThatTheScheduleCanStillStart(t *testing.T) {
	onRepairDay(t, func(t *testing.T) {
		c := newRepairCluster()
		if output, _ := c.run(t.Context(), "trigger b --for 2000-01-07 --ignore-after"); !strings.Contains(output, "job.batch/b-15786840\n") {
			t.Errorf("want the name of the regular Job:\n%s", output)
		}
	})
}

func TestOneOfSeveralCommandsStartsARun(t *testing.T) {
	lines := []string{
		"trigger a --for 2000-01-03", "retry a-again-3 --failed", "retry a-again-3 --failed --name mine", "rerun a-15781080",
	}
	for name, leases := range map[string]bool{"with a Lease": true, "without the permission for one": false} {
		onRepairDay(t, func(t *testing.T) {
			c := newRepairCluster()
			if !leases {
				c.PrependReactor("*", "leases", func(k8stesting.Action) (bool, runtime.Object, error) {
					return true, nil, apierrors.NewForbidden(coordinationv1.Resource("leases"), "", errors.New("no"))
				})
			}
			var commands sync.WaitGroup
			outputs := make([]string, len(lines))
			for i, line := range lines {
				slow := repairCluster{c.Clientset, time.Duration(i+1) * time.Second}
				commands.Go(func() { outputs[i], _ = slow.run(t.Context(), line) })
			}
			commands.Wait()
			jobs, _ := c.BatchV1().Jobs(Namespace).List(t.Context(), metav1.ListOptions{})
			started, all := len(jobs.Items)-8, strings.Join(outputs, "")
			if started != 1 || strings.Count(all, "exit code 0") != 1 {
				t.Errorf("%s: %d Jobs were started, want 1:\n%s", name, started, all)
			}
		})
	}
}

func TestACommandTakesOverTheLeaseOfOneThatWasKilled(t *testing.T) {
	onRepairDay(t, func(t *testing.T) {
		c := newRepairCluster()
		leases := c.CoordinationV1().Leases(Namespace)
		left := &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Name: "drover-cronjob-a"}}
		if _, err := leases.Create(t.Context(), left, metav1.CreateOptions{}); err != nil {
			t.Fatal(err)
		}
		if output, err := c.run(t.Context(), "trigger a --for 2000-01-03"); err != nil || !strings.Contains(output, "Waiting up to 30s") {
			t.Errorf("want a trigger after a wait:\n%s", output)
		}
		if _, err := leases.Get(t.Context(), left.Name, metav1.GetOptions{}); !apierrors.IsNotFound(err) {
			t.Errorf("the Lease remains: %v", err)
		}
	})
}

func TestASlowCommandKeepsItsLease(t *testing.T) {
	onRepairDay(t, func(t *testing.T) {
		c := newRepairCluster()
		var slow sync.WaitGroup
		slow.Go(func() {
			if output, err := (repairCluster{c.Clientset, 45 * time.Second}).run(t.Context(), "trigger a --for 2000-01-03"); err != nil {
				t.Errorf("the first command failed:\n%s", output)
			}
		})
		synctest.Wait()
		if output, _ := c.run(t.Context(), "rerun a-again-3"); !strings.Contains(output, "is still running as a-m") {
			t.Errorf("want the second command to name the Job of the first:\n%s", output)
		}
		slow.Wait()
	})
}
