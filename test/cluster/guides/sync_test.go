// SPDX-License-Identifier: Apache-2.0

package guides

import (
	"fmt"
	"strings"
	"testing"

	"github.com/drover-dev/drover/internal/testutil/realcluster"
)

// syncFlags make kubectl apply send the kind of request that a tool sends. The tools themselves do not run.
var syncFlags = map[string][]string{
	"argocd": {"--field-manager=argocd-controller"},
	"flux":   {"--field-manager=kustomize-controller", "--server-side", "--force-conflicts"},
}

// checkSyncs checks what gitops.md promises for Argo CD and Flux.
func checkSyncs(t *testing.T, c *realcluster.Cluster) {
	t.Helper()
	for tool, flags := range syncFlags {
		t.Run(tool, func(t *testing.T) { checkSync(t, c.For(t), tool, flags) })
	}
}

func checkSync(t *testing.T, c *realcluster.Cluster, namespace string, flags []string) {
	t.Helper()
	// The schedule has no time during the test, except on 29 February.
	const manifest = `---
{apiVersion: batch/v1, kind: CronJob, metadata: {name: report, namespace: %s%s}, spec: {%s schedule: "0 2 29 2 *",
  jobTemplate: {spec: {template: {spec: {restartPolicy: Never, containers: [{name: main, image: "busybox:1.37", command: [echo]}]}}}}}}`
	plain := fmt.Sprintf(manifest, namespace, "", "")
	adopted := fmt.Sprintf(manifest, namespace, ", annotations: {drover.dev/scheduled-by: drover}", "suspend: true,")
	kubectl := func(verb, manifest string) error {
		_, err := c.TryKubectl(manifest, append([]string{verb, "--filename=-"}, flags...)...)
		return err
	}
	drover := func(args ...string) string { return c.Drover(append(args, "--namespace", namespace)...) }
	wantFields := func(when, want string) {
		t.Helper()
		const fields = `jsonpath={.spec.suspend}/{.metadata.annotations.drover\.dev/scheduled-by}/{.metadata.annotations.drover\.dev/suspend}`
		if got := c.Kubectl("get", "cronjob", "report", "--namespace", namespace, "-o", fields); got != want {
			t.Fatalf("%s, spec.suspend, scheduled-by and the pause are %q, want %q", when, got, want)
		}
	}

	c.Kubectl("create", "namespace", namespace)
	check(t, kubectl("apply", plain))
	check(t, kubectl("apply", adopted))
	wantFields("after the adoption", "true/drover/")
	drover("backfill", "report", "--dates=2024-02-29", "--wait")
	c.Await("drover.dev/ledger", "get", "cronjob", "report", "--namespace", namespace, "-o", "jsonpath={.metadata.annotations}")
	c.Eventually(func() error { return kubectl("diff", adopted) }) // a write of Drover during the command looks like a difference

	drover("suspend", "cronjob/report")
	check(t, kubectl("apply", adopted))
	wantFields("after a pause and a sync", "true/drover/true")
	if err := kubectl("apply", plain); err == nil || !strings.Contains(err.Error(), "drover-pause") {
		t.Fatalf("a sync that would restart the paused CronJob gets the error %v", err)
	}

	drover("resume", "cronjob/report")
	check(t, kubectl("apply", plain))
	wantFields("after the hand-back", "false//")
}
