// SPDX-License-Identifier: Apache-2.0

package cronjob_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"
	batchv1 "k8s.io/api/batch/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/drover-dev/drover/internal/cli/clitest"
	commands "github.com/drover-dev/drover/internal/cli/cronjob"
	"github.com/drover-dev/drover/internal/cli/workload"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
)

func TestHandoverCommands(t *testing.T) {
	type options = []clitest.CronJobOption
	suspended := func(c *batchv1.CronJob) { c.Spec.Suspend = new(true) }
	marked, paused := clitest.Annotated(spec.AnnotationScheduledBy, "drover"), clitest.Annotated(spec.AnnotationSuspend, "true")
	deployed := clitest.Annotated("meta.helm.sh/release-name", "app")
	dependent, frozen := clitest.Annotated("drover.dev/after", "cronjob/a"), clitest.Annotated("drover.dev/skip-dates", "12-24")
	behind := func(catchUp string) options {
		return options{suspended, marked, clitest.LastScheduled(time.Hour), clitest.Annotated(spec.AnnotationCatchUp, catchUp)}
	}
	for name, tc := range map[string]struct {
		cron   options
		args   string
		output string
		after  string // spec.suspend, drover.dev/scheduled-by and drover.dev/suspend
	}{
		"adopt":                           {nil, "adopt c --timeout 0", "c adopted", "true,drover,"},
		"adopt twice":                     {options{suspended, marked}, "adopt c", "already adopted", "true,drover,"},
		"adopt keeps a suspension":        {options{suspended}, "adopt --all --timeout 0", "c adopted", "true,drover,true"},
		"adopt without a controller":      {nil, "adopt c --timeout 1ms", "was reverted", "false,,"},
		"adopt prints the patch":          {nil, "adopt c --dry-run", "spec:\n  suspend: true\n", "false,,"},
		"adopt a Volcano CronJob":         {nil, "adopt cronvcjob/c", "only batch/v1", "false,,"},
		"adopt nothing":                   {nil, "adopt", "specify either", "false,,"},
		"release":                         {options{suspended, marked}, "release c", "c released", "false,,"},
		"release keeps the pause":         {options{suspended, marked, paused}, "release c", "c released", "true,,true"},
		"release resumes nothing":         {options{suspended}, "release --all", "not adopted", "true,,"},
		"release with one run owed":       {behind("latest"), "release c", "c released", "false,,"},
		"release would drop runs":         {behind("all"), "release c", "02:00:00Z is still waiting", "true,drover,"},
		"release would add a run":         {behind("none"), "release c", "would start the run", "true,drover,"},
		"release would void a dependency": {options{suspended, marked, dependent}, "release c", "start condition drover.dev/after", "true,drover,"},
		"release would void a freeze":     {options{suspended, marked, paused, frozen}, "release c", "start condition drover.dev/skip-dates", "true,drover,true"},
		"release a dependent by force":    {options{suspended, marked, dependent}, "release c --force", "no longer has any effect", "false,,"},
		"release by force":                {behind("all"), "release c --force", "c released", "false,,"},
		"suspend":                         {options{suspended, marked}, "suspend cj/c", "c suspended", "true,drover,true"},
		"suspend drops a leftover":        {options{marked}, "suspend cj/c", "c suspended", "true,,"},
		"resume drops a leftover":         {options{suspended, paused}, "resume cj/c", "c resumed", "false,,"},
		"release drops a leftover":        {options{marked}, "release c", "removed the leftover", "false,,"},
		"suspend warns about a sync":      {options{deployed}, "suspend cj/c", `the next sync by "helm" may resume it`, "true,,"},
		"release warns about a sync":      {options{suspended, marked, deployed}, "release c", "change the manifest too", "false,,"},
		"adopt a deployed CronJob":        {options{deployed}, "adopt c", "scheduled-by: drover\n", "false,,"},
		"adopt by force":                  {options{deployed}, "adopt c --force --timeout 0", "no longer pauses it", "true,drover,"},
		"adopt without the policy":        {nil, "adopt c --timeout 0", "no admission policy protects", "true,drover,"},
		"adopt with a negative timeout":   {nil, "adopt c --timeout -1s", "must not be negative", "false,,"},
		"resume":                          {options{suspended, marked, paused}, "resume cj/c", "c resumed", "true,drover,"},
		"resume releases nothing":         {options{suspended, marked}, "resume cj/c", "not suspended", "true,drover,"},
	} {
		t.Run(name, func(t *testing.T) {
			bench := clitest.New(clitest.CronJob("c", "0 * * * *", append(options{clitest.LastScheduled(4 * time.Hour)}, tc.cron...)...))
			bench.Target.Kubeconfig = "a cluster"
			bench.Clock = clocktesting.NewFakeClock(clitest.Epoch.Add(270 * time.Minute))
			bench.Client.PrependReactor("patch", "cronjobs", func(a clienttesting.Action) (bool, runtime.Object, error) {
				return len(a.(clienttesting.PatchActionImpl).PatchOptions.DryRun) > 0, nil, nil // the fake would apply it
			})
			f, root := bench.Factory, &cobra.Command{SilenceErrors: true, SilenceUsage: true}
			root.AddCommand(commands.NewCmdAdopt(f), commands.NewCmdRelease(f), workload.NewCmdSuspend(f), workload.NewCmdResume(f))
			root.SetArgs(strings.Fields(tc.args))
			if got := bench.Transcript(root.ExecuteContext(t.Context())); !strings.Contains(got, tc.output) {
				t.Errorf("output lacks %q:\n%s", tc.output, got)
			}
			client, _ := f.Kubernetes()
			c, err := client.BatchV1().CronJobs(clitest.Namespace).Get(t.Context(), "c", metav1.GetOptions{})
			if err != nil {
				t.Fatal(err)
			}
			if got := fmt.Sprintf("%t,%s,%s", *c.Spec.Suspend, c.Annotations[spec.AnnotationScheduledBy], c.Annotations[spec.AnnotationSuspend]); got != tc.after {
				t.Errorf("the CronJob has %q, want %q", got, tc.after)
			}
		})
	}
}

func TestAdoptWaitsUntilTheBuiltInControllerHasRecordedADueRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cron := clitest.CronJob("c", "0 * * * *", clitest.LastScheduled(3*time.Hour))
		cron.Spec.SuccessfulJobsHistoryLimit = new(int32(0))
		bench := clitest.New(cron)
		bench.Target.Kubeconfig = "a cluster"
		bench.Clock = clocktesting.NewFakeClock(clitest.Epoch.Add(4 * time.Hour))
		cmd := commands.NewCmdAdopt(bench.Factory)
		cmd.SetArgs([]string{"c"})
		cmd.SilenceErrors, cmd.SilenceUsage = true, true
		done := make(chan error, 1)
		go func() { done <- cmd.ExecuteContext(t.Context()) }()
		defer func() { <-done }()

		crons := bench.Client.BatchV1().CronJobs(clitest.Namespace)
		isAdoptedLater := func() bool {
			time.Sleep(5500 * time.Millisecond)
			c, err := crons.Get(t.Context(), "c", metav1.GetOptions{})
			return err == nil && spec.IsAdopted(c)
		}
		if isAdoptedLater() {
			t.Fatal("it was adopted while a run was due")
		}
		clitest.LastScheduled(4 * time.Hour)(cron)
		if _, err := crons.UpdateStatus(t.Context(), cron, metav1.UpdateOptions{}); err != nil {
			t.Fatal(err)
		}
		if !isAdoptedLater() {
			t.Error("it was not adopted after the run had been recorded")
		}
	})
}

func TestReleaseStoresAStartThatDroverHasNot(t *testing.T) {
	for name, tc := range map[string]struct {
		denial   error
		output   string
		adopted  bool
		recorded time.Duration
		active   int
	}{
		"stored":                 {nil, "c released", false, 4 * time.Hour, 1},
		"without the permission": {apierrors.NewForbidden(batchv1.Resource("cronjobs/status"), "c", nil), "can start again", false, 3 * time.Hour, 0},
		"the write fails":        {apierrors.NewServiceUnavailable("later"), "is not stored", true, 3 * time.Hour, 0},
	} {
		t.Run(name, func(t *testing.T) {
			cron := clitest.CronJob("c", "0 * * * *", clitest.LastScheduled(3*time.Hour), clitest.Annotated(spec.AnnotationScheduledBy, "drover"))
			cron.Spec.Suspend = new(true)
			due := clitest.Epoch.Add(4 * time.Hour)
			bench := clitest.New(cron, spec.JobFor(cron, spec.Start{Name: spec.JobName("c", due), Due: due}))
			bench.Target.Kubeconfig = "a cluster"
			bench.Clock = clocktesting.NewFakeClock(due.Add(time.Minute))
			bench.Client.PrependReactor("update", "cronjobs", func(clienttesting.Action) (bool, runtime.Object, error) {
				return tc.denial != nil, nil, tc.denial
			})
			if got := bench.Transcript(clitest.Execute(t.Context(), commands.NewCmdRelease(bench.Factory), "c")); !strings.Contains(got, tc.output) {
				t.Errorf("output lacks %q:\n%s", tc.output, got)
			}
			c, err := bench.Client.BatchV1().CronJobs(clitest.Namespace).Get(t.Context(), "c", metav1.GetOptions{})
			if err != nil {
				t.Fatal(err)
			}
			if spec.IsAdopted(c) != tc.adopted || c.Status.LastScheduleTime.Sub(clitest.Epoch) != tc.recorded || len(c.Status.Active) != tc.active {
				t.Errorf("adopted is %t and the status is %+v, want %+v", spec.IsAdopted(c), c.Status, tc)
			}
		})
	}
}
