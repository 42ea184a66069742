// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	clienttesting "k8s.io/client-go/testing"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	. "github.com/drover-dev/drover/internal/cli/clitest"
	"github.com/drover-dev/drover/internal/cli/cmdutil"
	"github.com/drover-dev/drover/internal/core/run"
	"github.com/drover-dev/drover/internal/query/workload"
)

func TestWaitFlags(t *testing.T) {
	cases := map[string]struct {
		args []string
		want waitOptions
		err  string
	}{
		"a name":              {args: []string{"pi"}, want: waitOptions{Select: cmdutil.Select{Refs: refs("pi")}}},
		"names and a timeout": {args: []string{"job/a", "b", "--timeout", "90s"}, want: waitOptions{Select: cmdutil.Select{Refs: refs("a", "b")}, Timeout: 90 * time.Second}},
		"labels":              {args: []string{"-l", "x=y"}, want: waitOptions{Select: cmdutil.Select{Kinds: []*workload.Kind{workload.Lookup("job"), workload.Lookup("vcjob"), workload.Lookup("jobflow")}, Selector: "x=y", DefaultKinds: true}}},
		"a CronJob":           {args: []string{"cronjob/backup"}, err: "cronjob.batch/backup never finishes: wait for one of its Jobs, which drover history cronjob/backup lists"},
		"CronJobs":            {args: []string{"cronjobs", "--all"}, err: "cronjobs never finish: wait for Jobs"},
		"nothing":             {err: "specify NAME or TYPE/NAME, --selector or --all"},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			got := &waitOptions{Factory: New().Factory}
			err := Parse(got.command(), tc.args...)
			if tc.err != "" {
				if err == nil || err.Error() != tc.err {
					t.Errorf("error %v, want %s", err, tc.err)
				}
				return
			}
			if err != nil {
				t.Fatalf("executing: %v", err)
			}
			if diff := cmp.Diff(&tc.want, got, cmpopts.IgnoreFields(waitOptions{}, "Factory"), sameKinds); diff != "" {
				t.Errorf("options (-want +got):\n%s", diff)
			}
		})
	}
}

func refs(names ...string) []workload.Ref {
	out, err := workload.ParseRefs(names)
	if err != nil {
		panic(err)
	}
	return out
}

func TestWait(t *testing.T) {
	const limit = "7 pods failed, and no retries are left"
	stuck := Pod(Job("pi"), "pi-1", unschedulable("0/1 nodes are available"))
	cases := map[string]struct {
		objects []runtime.Object
		targets []string
		all     bool
		timeout time.Duration
		steps   []step
		out     string
		err     string
		code    cmdutil.ExitCode
	}{
		"a Job that has completed long ago": {
			objects: []runtime.Object{Job("pi", Complete(time.Minute))}, targets: []string{"pi"},
			out: "job.batch/pi Complete\n", code: cmdutil.ExitOK,
		},
		"a Job that completes": {
			objects: []runtime.Object{Job("pi")}, targets: []string{"pi"},
			steps: []step{setJob(Job("pi", Running(1, 0, 0))), setJob(Job("pi", Complete(time.Second)))},
			out:   "job.batch/pi Complete\n", code: cmdutil.ExitOK,
		},
		"a failed Job, with the reason and advice": {
			objects: []runtime.Object{Job("pi")}, targets: []string{"job/pi"},
			steps: []step{setJob(Job("pi", Failed(time.Second)))},
			out:   "job.batch/pi Failed: BackoffLimitExceeded\n",
			err:   "job.batch/pi: " + limit + "\nTry: drover logs pi --failed\n", code: cmdutil.ExitFailed,
		},
		"a failed Job, with the exit code of its last pod": {
			objects: []runtime.Object{Job("pi"), Pod(Job("pi"), "pi-1", Ended(3)), Pod(Job("pj"), "pj-1", Ended(4))}, targets: []string{"pi"},
			steps: []step{setJob(Job("pi", Failed(time.Second)))},
			out:   "job.batch/pi Failed: BackoffLimitExceeded\n",
			err:   "job.batch/pi: pod pi-1: container main exited with code 3\nTry: drover logs pi --failed\n", code: cmdutil.ExitFailed,
		},
		"an OOM kill, with the next step": {
			objects: []runtime.Object{Job("pi", Failed(time.Second)), Pod(Job("pi"), "pi-1", OOMKilled("64Mi"))}, targets: []string{"pi"},
			out: "job.batch/pi Failed: BackoffLimitExceeded\n",
			err: "job.batch/pi: pod pi-1: container main ran out of memory (OOMKilled, limit 64Mi)\n" +
				"Raise the memory limit of container main above 64Mi, or make it use less.\nTry: drover logs pi --failed\n",
			code: cmdutil.ExitFailed,
		},
		"a Job that an upstream has failed has no logs": {
			objects: []runtime.Object{Job("pi", Condition(batchv1.JobFailed, "DependencyFailed", "upstream job/e has failed", 0))}, targets: []string{"pi"},
			out: "job.batch/pi Failed: DependencyFailed\n", code: cmdutil.ExitFailed,
			err: "job.batch/pi: upstream job/e has failed\nFix and retry the upstream, then retry this Job.\nTry: drover explain pi\n" +
				"Try: drover retry pi --failed   # once the upstream is fixed\n",
		},
		"a failed Job with TTL 0 gets no advice": {
			objects: []runtime.Object{Job("pi")}, targets: []string{"pi"},
			steps: []step{setJob(Job("pi", Failed(time.Second), func(j *batchv1.Job) { j.Spec.TTLSecondsAfterFinished = new(int32) }))},
			out:   "job.batch/pi Failed: BackoffLimitExceeded\n",
			err:   "job.batch/pi: " + limit + "\n", code: cmdutil.ExitFailed,
		},
		"a stopped sidecar is not the cause of a failure": {
			objects: []runtime.Object{Job("pi", Failed(time.Second)), Pod(Job("pi"), "pi-1", Ended(1), StoppedSidecar())}, targets: []string{"pi"},
			out: "job.batch/pi Failed: BackoffLimitExceeded\n",
			err: "job.batch/pi: pod pi-1: container main exited with code 1\nTry: drover logs pi --failed\n", code: cmdutil.ExitFailed,
		},
		"a Job that is suspended": {
			objects: []runtime.Object{Job("pi", Suspended())}, targets: []string{"pi"},
			out: "job.batch/pi Suspended\n", code: cmdutil.ExitStopped,
		},
		"a Job that gets suspended": {
			objects: []runtime.Object{Job("pi")}, targets: []string{"pi"},
			steps: []step{setJob(Job("pi", Suspended()))},
			out:   "job.batch/pi Suspended\n", code: cmdutil.ExitStopped,
		},
		"a Job that is deleted": {
			objects: []runtime.Object{Job("pi")}, targets: []string{"pi"},
			steps: []step{deleteJob("pi")},
			out:   "job.batch/pi Deleted\n", code: cmdutil.ExitDeleted,
		},
		"a Job that is deleted and created again is another one": {
			objects: []runtime.Object{Job("pi")}, targets: []string{"pi"},
			steps: []step{deleteJob("pi"), setJob(Job("pi", Complete(time.Second)))},
			out:   "job.batch/pi Deleted\n", code: cmdutil.ExitDeleted,
		},
		"a Job that does not exist": {
			objects: []runtime.Object{Job("pi")}, targets: []string{"pj"},
			err:  "Error: waiting for job.batch/pj in namespace \"default\": not found\nDid you mean pi?\n",
			code: cmdutil.ExitDeleted,
		},
		"a Job that takes too long": {
			objects: []runtime.Object{Job("pi", Wanting(5, 1), Running(1, 3, 0))}, targets: []string{"pi"}, timeout: time.Second,
			steps: []step{advance(time.Second)},
			err:   "Error: waiting for job.batch/pi (Running, 3/5 done): not finished after 1s\n", code: cmdutil.ExitTimeout,
		},
		"results are printed as Jobs finish, and the worst sets the exit code": {
			objects: []runtime.Object{Job("a"), Job("b"), Job("c"), Job("d", Suspended())}, targets: []string{"a", "b", "c", "d"},
			steps: []step{
				setJob(Job("c", Complete(time.Second))), advance(time.Second),
				deleteJob("b"), advance(time.Second), setJob(Job("a", Failed(time.Second))),
			},
			out:  "job.batch/d Suspended\njob.batch/c Complete\njob.batch/b Deleted\njob.batch/a Failed: BackoffLimitExceeded\n",
			err:  "waiting for job.batch/a (Pending, 0/1 done), 2s so far\njob.batch/a: " + limit + "\nTry: drover logs a --failed\n",
			code: cmdutil.ExitFailed,
		},
		"a missing Job does not stop the wait for the others": {
			objects: []runtime.Object{Job("a")}, targets: []string{"a", "z"},
			steps: []step{setJob(Job("a", Complete(time.Second)))},
			out:   "job.batch/a Complete\n",
			err:   "Error: waiting for job.batch/z in namespace \"default\": not found\nTry: drover ls jobs\n", code: cmdutil.ExitDeleted,
		},
		"--all": {
			objects: []runtime.Object{Job("a", Complete(time.Second)), Job("b")}, all: true,
			steps: []step{setJob(Job("b", Complete(time.Second)))},
			out:   "job.batch/a Complete\njob.batch/b Complete\n", code: cmdutil.ExitOK,
		},
		"--all without Jobs": {
			all: true,
			err: "Error: waiting in namespace \"default\": nothing matches\n", code: cmdutil.ExitDeleted,
		},
		"progress is reported after 2 s, on changes, and every 30 s": {
			objects: []runtime.Object{Job("pi", Wanting(2, 1), Running(1, 0, 0))}, targets: []string{"pi"},
			steps: []step{
				advance(3 * time.Second), setJob(Job("pi", Wanting(2, 1), Running(1, 1, 0))), advance(37 * time.Second),
				setJob(Job("pi", Wanting(2, 1), Complete(time.Minute))),
			},
			out: "job.batch/pi Complete\n",
			err: "waiting for job.batch/pi (Running, 0/2 done), 2s so far\n" +
				"waiting for job.batch/pi (Running, 1/2 done), 4s so far\n" +
				"waiting for job.batch/pi (Running, 1/2 done), 34s so far\n", code: cmdutil.ExitOK,
		},
		"progress explains why a pod does not start": {
			objects: []runtime.Object{Job("pi", Running(1, 0, 0)), stuck}, targets: []string{"pi"},
			steps: []step{advance(3 * time.Second), setJob(Job("pi", Complete(time.Minute)))},
			out:   "job.batch/pi Complete\n",
			err:   "waiting for job.batch/pi (Stuck: Unschedulable, 0/1 done), 2s so far; pod pi-1: the pod cannot be scheduled: 0/1 nodes are available\n",
			code:  cmdutil.ExitOK,
		},
		"each target has the status that ls shows": {
			objects: troubledWorld(), targets: []string{"flaky", "typo", "greedy"}, timeout: time.Second,
			steps: []step{advance(time.Second)}, code: cmdutil.ExitTimeout,
			err: "Error: waiting for job.batch/flaky (Retrying, 0/1 done), job.batch/typo (Stuck: Image, 0/1 done), " +
				"job.batch/greedy (Stuck: Quota, 0/1 done): not finished after 1s\n",
		},
		"a Job gets stuck without a change to it, and continues": {
			objects: []runtime.Object{Job("greedy", Running(0, 0, 0))}, targets: []string{"greedy"},
			steps: []step{
				advance(3 * time.Second), set(corev1.SchemeGroupVersion.WithResource("events"), quotaDenial()), advance(4 * time.Second),
				setJob(Job("greedy", Running(1, 0, 0))), advance(2 * time.Second), setJob(Job("greedy", Complete(time.Minute))),
			},
			out: "job.batch/greedy Complete\n", code: cmdutil.ExitOK,
			err: "waiting for job.batch/greedy (Waiting, 0/1 done), 2s so far\n" +
				"waiting for job.batch/greedy (Stuck: Quota, 0/1 done), 4s so far; pods cannot be created: exceeded quota: team\n" +
				"waiting for job.batch/greedy (Running, 0/1 done), 8s so far\n",
		},
		"progress names only the first targets": {
			objects: []runtime.Object{Job("a"), Job("b"), Job("c"), Job("d"), Job("e"), Job("f")}, all: true, timeout: 3 * time.Second,
			steps: []step{advance(3 * time.Second)},
			err: "waiting for job.batch/a (Pending, 0/1 done), job.batch/b (Pending, 0/1 done), job.batch/c (Pending, 0/1 done), job.batch/d (Pending, 0/1 done) and 2 more, 2s so far\n" +
				"Error: waiting for job.batch/a (Pending, 0/1 done), job.batch/b (Pending, 0/1 done), job.batch/c (Pending, 0/1 done), job.batch/d (Pending, 0/1 done) and 2 more: not finished after 3s\n",
			code: cmdutil.ExitTimeout,
		},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				bench := New(tc.objects...)
				args := append(tc.targets, fmt.Sprint("--timeout=", tc.timeout), fmt.Sprint("--all=", tc.all))
				done := Start(t.Context(), NewCmdWait(bench.Factory), args...)
				play(t, bench, tc.steps...)
				bench.Check(t, <-done, tc.out, tc.err, tc.code)
			})
		})
	}
}

func TestFailureAdviceIncludesTheTargetFlags(t *testing.T) {
	for arg, want := range map[string]string{
		"pi":              "Try: drover --data-dir '/tmp/my data' -n batch logs pi --failed\n",
		"vcjob/train":     "Try: drover --data-dir '/tmp/my data' -n batch logs vcjob/train --failed\n",
		"jobflow/nightly": "Try: drover --data-dir '/tmp/my data' -n batch tree jobflow/nightly\n",
	} {
		bench := New()
		bench.Target = &cmdutil.Target{DataDir: "/tmp/my data", Namespace: "batch"}
		suggestNextStep(bench.Factory, waitResult{Ref: refs(arg)[0], Summary: workload.Summary{Summary: run.Summary{State: run.Failed}}})
		if got := bench.Err.String(); got != want {
			t.Errorf("%s: %q, want %q", arg, got, want)
		}
	}
}

func TestCancelledAndFailedJobsHaveDifferentExitCodes(t *testing.T) {
	for reason, want := range map[string]cmdutil.ExitCode{"CommandIssued": cmdutil.ExitStopped, "PodFailed": cmdutil.ExitFailed} {
		job := &batch.Job{Status: batch.JobStatus{State: batch.JobState{Phase: batch.Terminated, Reason: reason}}}
		v := waitResult{Ref: refs("vcjob/train")[0], Summary: workload.SummarizeVCJob(job)}
		if got := v.Code(); got != want {
			t.Errorf("Terminated for %s: exit code %d, want %d", reason, got, want)
		}
	}
}

func TestSlowFailureReportIsNotATimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bench := New(Job("pi", Failed(time.Minute)))
		bench.Client.PrependReactor("list", "pods", func(clienttesting.Action) (bool, runtime.Object, error) {
			time.Sleep(time.Minute) // explaining the failure takes longer than the timeout
			return false, nil, nil
		})
		err := Execute(t.Context(), NewCmdWait(bench.Factory), "pi", "--timeout=1s")
		if got := cmdutil.CodeOf(err); got != cmdutil.ExitFailed {
			t.Errorf("exit code %d, want %d: %v", got, cmdutil.ExitFailed, err)
		}
	})
}

func TestWaitIsInterrupted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bench := New(Job("pi"))
		ctx, interrupt := context.WithCancel(t.Context())
		done := Start(ctx, NewCmdWait(bench.Factory), "pi")
		synctest.Wait()
		interrupt()
		if err := <-done; cmdutil.CodeOf(err) != cmdutil.ExitInterrupted {
			t.Errorf("error %v, exit code %d, want %d", err, cmdutil.CodeOf(err), cmdutil.ExitInterrupted)
		}
	})
}

// This checks the output; the tests of Feed cover the requests.
func TestWaitSurvivesABrokenConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bench := New(Job("pi"))
		watches := 0
		var current *watch.FakeWatcher
		bench.Client.PrependWatchReactor("jobs", func(clienttesting.Action) (bool, watch.Interface, error) {
			watches++
			if watches == 2 || watches == 3 {
				return true, nil, errors.New("connection refused")
			}
			current = watch.NewFake()
			return true, current, nil
		})
		done := Start(t.Context(), NewCmdWait(bench.Factory), "pi")
		synctest.Wait()
		current.Stop()
		time.Sleep(time.Second)
		synctest.Wait()
		current.Modify(Job("pi", Complete(time.Second)))
		bench.Check(t, <-done, "job.batch/pi Complete\n",
			"Lost the connection to the API server, retrying: connection refused\n", cmdutil.ExitOK)
	})
}

func TestWaitNoticesADeletionDuringAGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bench := New(Job("pi"))
		var current *watch.FakeWatcher
		bench.Client.PrependWatchReactor("jobs", func(clienttesting.Action) (bool, watch.Interface, error) {
			current = watch.NewFake()
			return true, current, nil
		})
		done := Start(t.Context(), NewCmdWait(bench.Factory), "pi")
		synctest.Wait()
		deleteJob("pi")(t, bench) // the fake watch does not report it
		expired := apierrors.NewResourceExpired("too old").Status()
		current.Error(&expired)
		if err := <-done; cmdutil.CodeOf(err) != cmdutil.ExitDeleted {
			t.Errorf("error %v, exit code %d, want %d", err, cmdutil.CodeOf(err), cmdutil.ExitDeleted)
		}
	})
}

func TestWaitDoesNotReportAJobRecreatedDuringAGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bench, current := New(Job("pi")), watch.NewFake()
		bench.Client.PrependWatchReactor("jobs", clienttesting.DefaultWatchReactor(current, nil))
		done := Start(t.Context(), NewCmdWait(bench.Factory), "pi")
		play(t, bench, setJob(Job("pi", Complete(time.Second), func(j *batchv1.Job) { j.UID = "another" })))
		current.Error(&apierrors.NewResourceExpired("too old").ErrStatus)
		bench.Check(t, <-done, "job.batch/pi Deleted\n", "", cmdutil.ExitDeleted)
	})
}

func TestWorse(t *testing.T) {
	order := []cmdutil.ExitCode{cmdutil.ExitOK, cmdutil.ExitStopped, cmdutil.ExitDeleted, cmdutil.ExitFailed, cmdutil.ExitTimeout}
	for i, a := range order {
		for j, b := range order {
			want := order[max(i, j)]
			if got := worse(a, b); got != want {
				t.Errorf("Worse(%d, %d) = %d, want %d", a, b, got, want)
			}
		}
	}
}
