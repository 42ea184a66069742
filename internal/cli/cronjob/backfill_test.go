// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/drover-dev/drover/internal/apis/drover/v1alpha1"
	"github.com/drover-dev/drover/internal/cli/clitest"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/testutil/fakecrd"
)

func TestBackfillCommand(t *testing.T) {
	state := func(rest string) clitest.CronJobOption {
		return clitest.Annotated(spec.BackfillAnnotation, `{"uid":"uid-failed","id":1,"maxParallel":1,"covered":[[1,2]],`+rest+`}`)
	}
	long := strings.Repeat("x", 52)
	cluster := clitest.New(
		clitest.CronJob("c", "0 * * * *", clitest.LastScheduled(2*time.Hour)),
		clitest.CronJob(long, "0 * * * *"),
		clitest.CronJob("often", "@every 5s"),
		clitest.CronJob("full", "0 * * * *", clitest.Annotated("a", strings.Repeat("x", 256<<10-100))),
		clitest.CronJob("failed", "0 * * * *", state(`"failed":"946684800 3600*2"`)),
		clitest.CronJob("copy", "0 * * * *", state(`"pending":"946684800"`)),
		clitest.CronJob("huge", "0 * * * *", state(`"pending":"1*2000000000"`)),
	)
	var transcript strings.Builder
	for _, args := range []string{
		"c --from -4h --to now --dry-run",
		"c",
		"c --from -4h --to now --max-parallel 2",
		"c --from -4h --to now",
		"c --cancel",
		"c --from 2000-01-01T02:00 --to 2000-01-01T02:00 --wait",
		"c --from 1990-01-01 --to now",
		"c --from 2000-01-01T02:00 --to 2000-01-01T02:00 --rerun",
		"c --from -1h",
		"c --from -1h --to 1h",
		"c --from 1h --to now",
		"c --from -1h --to now --max-parallel 0",
		long + " --from 2000-01-01 --to 2000-01-01 --dry-run -o yaml",
		"often --from -1h --to now",
		"full --from -9h --to now",
		"failed --wait",
		"copy",
		"huge",
	} {
		bench := clitest.New()
		bench.Kubernetes, bench.Target.Kubeconfig = cluster.Kubernetes, "a cluster"
		bench.Clock = clocktesting.NewFakeClock(clitest.Epoch.Add(4 * time.Hour))
		cmd := NewCmdBackfill(bench.Factory)
		cmd.SetArgs(strings.Fields(args))
		cmd.SilenceErrors, cmd.SilenceUsage = true, true
		fmt.Fprintf(&transcript, "$ drover backfill %s\n%s", args, bench.Transcript(cmd.ExecuteContext(t.Context())))
	}
	clitest.Golden(t, "backfill/transcript", transcript.String())
}

func TestBackfillCommandWithTheCRD(t *testing.T) {
	cluster := fakecrd.Wrap(fake.NewClientset(clitest.CronJob("c", "0 * * * *", clitest.LastScheduled(2*time.Hour))))
	var transcript strings.Builder
	run := func(args string) {
		bench := clitest.New()
		bench.Kubernetes, bench.Target.Kubeconfig = func() (kubernetes.Interface, error) { return cluster, nil }, "a cluster"
		bench.Clock = clocktesting.NewFakeClock(clitest.Epoch.Add(4 * time.Hour))
		cmd := NewCmdBackfill(bench.Factory)
		cmd.SetArgs(strings.Fields(args))
		cmd.SilenceErrors, cmd.SilenceUsage = true, true
		fmt.Fprintf(&transcript, "$ drover backfill %s\n%s", args, bench.Transcript(cmd.ExecuteContext(t.Context())))
	}
	run("c --from -4h --to now --max-parallel 2")
	run("c")
	run("c --from -4h --to now")
	run("c --cancel --wait")
	run("c --from -4h --to -4h")
	cluster.Backfills.Intercept = func(string) (func() error, error) { // as the controller does, while the command polls
		b := cluster.Backfills.All()[1]
		b.Status = v1alpha1.BackfillStatus{Phase: v1alpha1.BackfillFailed, ID: 2, CronJobUID: "uid-c", FailedTimes: "946684800", StartedTimes: "946684800"}
		cluster.Backfills.Put(b)
		return nil, nil
	}
	run("c --wait")
	for _, b := range cluster.Backfills.All() {
		fmt.Fprintf(&transcript, "%s: %+v\n", b.Name, b.Spec)
	}
	if slices.ContainsFunc(cluster.Actions(), func(a clienttesting.Action) bool { return a.GetVerb() == "patch" }) {
		t.Error("the command wrote to the CronJob")
	}
	cluster.FailWith.Store(http.StatusForbidden)
	run("c")
	run("c --from -9h --to -8h")
	clitest.Golden(t, "backfill/resource", transcript.String())
}

func TestBackfillDoesNotReportAnEarlierSuccessForARequestThatHasNotStarted(t *testing.T) {
	for name, tc := range map[string]struct{ from, to, args, want string }{
		"invalid":           {"2000-02-30", "2000-01-01", "c --wait", `the Backfill second is Invalid: spec.from: "2000-02-30"`},
		"in the future":     {"2000-01-01", "2001-01-01", "c --wait", "the Backfill second is Pending: spec.to: is in the future"},
		"canceled early":    {"2000-01-01", "2000-01-02", "c --cancel", " canceled\n-- standard error --"},
		"entirely repeated": {"2000-01-01T02:00:00Z", "2000-01-01T02:00:00Z", "c --wait", "It skipped 1 scheduled time that ran earlier"},
	} {
		t.Run(name, func(t *testing.T) {
			cluster := fakecrd.Wrap(fake.NewClientset(clitest.CronJob("c", "0 * * * *", clitest.LastScheduled(2*time.Hour))))
			first := &v1alpha1.Backfill{
				ObjectMeta: metav1.ObjectMeta{Namespace: clitest.Namespace, Name: "first", CreationTimestamp: metav1.NewTime(clitest.Epoch)},
				Spec:       v1alpha1.BackfillSpec{CronJobRef: v1alpha1.CronJobReference{APIGroup: "batch", Name: "c"}, From: "1999-01-01", To: "1999-01-01"},
				Status:     v1alpha1.BackfillStatus{Phase: v1alpha1.BackfillSucceeded, ID: 1, CronJobUID: "uid-c", Succeeded: 1},
			}
			second := first.DeepCopy()
			second.Name, second.CreationTimestamp = "second", metav1.NewTime(clitest.Epoch.Add(time.Hour))
			second.Spec.From, second.Spec.To, second.Status = tc.from, tc.to, v1alpha1.BackfillStatus{}
			cluster.Backfills.Put(first)
			cluster.Backfills.Put(second)
			bench := clitest.New()
			bench.Kubernetes, bench.Target.Kubeconfig = func() (kubernetes.Interface, error) { return cluster, nil }, "a cluster"
			bench.Clock = clocktesting.NewFakeClock(clitest.Epoch.Add(4 * time.Hour))
			cmd := NewCmdBackfill(bench.Factory)
			cmd.SetArgs(strings.Fields(tc.args))
			cmd.SilenceErrors, cmd.SilenceUsage = true, true
			if got := bench.Transcript(cmd.ExecuteContext(t.Context())); !strings.Contains(got, tc.want) {
				t.Errorf("output lacks %q:\n%s", tc.want, got)
			}
		})
	}
}
