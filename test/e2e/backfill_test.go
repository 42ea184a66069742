// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/drover-dev/drover/internal/apis/drover/v1alpha1"
	"github.com/drover-dev/drover/internal/core/cronjob/backfill"
	"github.com/drover-dev/drover/internal/kubeclient/droverclient"
	"github.com/drover-dev/drover/internal/testutil/testcluster"
)

// awaitBackfill waits until the only Backfill in a namespace has finished, and checks its phase.
func awaitBackfill(t *testing.T, p *testcluster.Cluster, namespace string, want v1alpha1.BackfillPhase) {
	t.Helper()
	var list []*v1alpha1.Backfill
	await(t, p, "the Backfill to finish", func(kube kubernetes.Interface) (_ bool, err error) {
		list, _, err = droverclient.Backfills(kube).List(t.Context(), namespace, metav1.ListOptions{})
		return len(list) == 1 && backfill.IsSettled(list[0]), err
	})
	if list[0].Status.Phase != want {
		t.Fatalf("the Backfill has the status %+v, want %s", list[0].Status, want)
	}
}

func TestAppliedBackfillSurvivesReplaceAndRunsOnce(t *testing.T) {
	t.Parallel()
	const namespace = "applied-backfill"
	p, dir := shared.Get(t), t.TempDir()
	if err := errors.Join(makeNamespace(t.Context(), p.Client(), namespace), os.WriteFile(dir+"/hold", nil, 0o644)); err != nil {
		t.Fatal(err)
	}
	cli := cronCLI{t, p, namespace}
	cron := `---
{apiVersion: batch/v1, kind: CronJob, metadata: {name: report}, spec: {
  schedule: "0 6 * * *", timeZone: UTC, suspend: true, successfulJobsHistoryLimit: 0, jobTemplate: {spec: {template: {spec: {
    restartPolicy: Never, volumes: [{name: out, hostPath: {path: "` + dir + `"}}],
    containers: [{name: main, image: busybox, volumeMounts: [{name: out, mountPath: /out}],
      command: [sh, -c, "echo $DROVER_SCHEDULED_TIME >> /out/runs; while test -e /out/hold; do sleep 0.2; done"]}]}}}}}}
`
	const backfill = `---
apiVersion: drover.dev/v1alpha1
kind: Backfill
metadata: {name: january}
spec: {cronJobRef: {name: report}, from: 2025-01-01, to: 2025-01-04}
`
	ran := func() string {
		data, _ := os.ReadFile(dir + "/runs") // missing before the first run
		return string(data)
	}
	cli.run(backfill+cron, "kubectl", "apply", "-f", "-")
	await(t, p, "the first run", func(kubernetes.Interface) (bool, error) { return ran() != "", nil })
	// Version 0 makes the update unconditional. Otherwise kubectl reads the version first, and a status write can conflict with it.
	cli.run(strings.Replace(cron, "{name: report}", `{name: report, resourceVersion: "0"}`, 1), "kubectl", "replace", "-f", "-")
	if _, err := droverclient.Backfills(p.Client()).Patch(t.Context(), namespace, "january", []byte(`{"spec":{"to":"2025-02-01"}}`)); !apierrors.IsInvalid(err) {
		t.Errorf("changing the range of a running Backfill: got %v, want a rejection", err)
	}
	if err := os.Remove(dir + "/hold"); err != nil {
		t.Fatal(err)
	}
	awaitBackfill(t, p, namespace, v1alpha1.BackfillSucceeded)
	cli.run(backfill, "kubectl", "replace", "--force", "-f", "-")
	awaitBackfill(t, p, namespace, v1alpha1.BackfillSkipped)
	if diff := cmp.Diff("2025-01-01T06:00:00Z\n2025-01-02T06:00:00Z\n2025-01-03T06:00:00Z\n", ran()); diff != "" {
		t.Errorf("scheduled times that ran (-want +got):\n%s", diff)
	}
}

func TestKillingTheClusterDuringABackfillRunsEachTimeOnce(t *testing.T) {
	inTurn(t)
	kills := *killsFlag
	runs := 12 * kills
	options, dir := testcluster.Options{Dir: filepath.Join(t.TempDir(), "data"), Durable: true}, t.TempDir()
	cli := cronCLI{t, testcluster.Start(t, options), "default"}
	cli.run(`---
{apiVersion: batch/v1, kind: CronJob, metadata: {name: report}, spec: {
  schedule: "0 * * * *", timeZone: UTC, suspend: true, successfulJobsHistoryLimit: 0, jobTemplate: {spec: {ttlSecondsAfterFinished: 0, template: {spec: {
    restartPolicy: Never, volumes: [{name: out, hostPath: {path: "`+dir+`"}}],
    containers: [{name: main, image: busybox, volumeMounts: [{name: out, mountPath: /out}],
      command: [sh, -c, "echo $DROVER_SCHEDULED_TIME >> /out/runs"]}]}}}}}}`, "apply", "-f", "-")
	var want []string
	for hour := range runs {
		want = append(want, time.Date(2020, 1, 1, hour, 0, 0, 0, time.UTC).Format(time.RFC3339))
	}
	ran := func() []string {
		data, _ := os.ReadFile(filepath.Join(dir, "runs"))
		return slices.Sorted(strings.FieldsSeq(string(data)))
	}
	request := []string{"backfill", "report", "--from", want[0], "--to", want[runs-1], "--max-parallel", "8"}
	cli.run("", request...)
	for i := range kills {
		await(t, cli.p, "more runs", func(kubernetes.Interface) (bool, error) { return len(ran()) > (i+1)*runs/(kills+2), nil })
		cli.p.Kill()
		cli.p = testcluster.Start(t, options)
	}
	awaitBackfill(t, cli.p, "default", v1alpha1.BackfillSucceeded)
	cli.run("", request...) // finds nothing left to run
	if out := cli.run("", "backfill", "report", "--wait"); !strings.Contains(out, fmt.Sprintf("backfill 1: %d succeeded", runs)) {
		t.Errorf("progress: %s", out)
	}
	if diff := cmp.Diff(want, ran()); diff != "" {
		t.Errorf("scheduled times that ran (-want +got):\n%s", diff)
	}
}
