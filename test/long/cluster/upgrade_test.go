// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"strings"
	"syscall"
	"testing"

	"github.com/drover-dev/drover/internal/core/job"
)

const previousRelease = "528fb0f"

func TestUpgradeFromThePreviousReleaseAndUninstall(t *testing.T) {
	old := t.TempDir()
	run(t, "sh", "-c", `git archive "$0" deploy | tar -x -C "$1"`, previousRelease, old)
	run(t, "hack/build-release.sh", previousRelease)
	const overlay = "deploy/overlays/volcano"
	for name, tc := range map[string]struct{ install, upgrade, uninstall func(*cluster) }{
		"helm": {
			func(c *cluster) {
				c.helm("install", "drover", old+"/"+chart, "--create-namespace", "--set", allControllers)
			},
			func(c *cluster) { c.helm("upgrade", "drover", chart, "--reuse-values") },
			func(c *cluster) { c.helm("uninstall", "drover") },
		},
		"kustomize": {
			func(c *cluster) { c.kubectl("apply", "-k", old+"/"+overlay) },
			func(c *cluster) { c.kubectl("apply", "-f", "deploy/crds"); c.kubectl("apply", "-k", overlay) },
			func(c *cluster) { c.kubectl("delete", "-k", overlay) },
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := startCluster(t, newestVersion, "*")
			tc.install(c)
			drover := c.startDrover("bin/release-"+previousRelease, "--gang=none")
			c.runVolcanoJob("before")
			// The previous release consumes Commands as Volcano's controller does, so it can stand in for it.
			start(t, "bin/drover-controller", "--kubeconfig", c.kubeconfig, "--controllers=vcjob").wantFailure(t, "another Volcano Job controller")
			drover.stop(syscall.SIGTERM)

			drover = c.startDrover("bin", "--gang=none")
			c.runVolcanoJob("old-roles")
			if !strings.Contains(drover.output(), "Cannot check for another active controller") {
				t.Error("no warning about the missing permissions")
			}

			tc.upgrade(c)
			drover.stop(syscall.SIGTERM)
			drover = c.startDrover("bin", "--gang=none")
			c.runVolcanoJob("after")
			c.optIn()
			c.runJob("opted-in", job.MarkedManager)
			drover.wantNoDenials(t)

			drover.stop(syscall.SIGKILL) // the cleanup must not depend on a running controller
			tc.uninstall(c)
			c.wantCleanUninstall("vcjob/before", "vcjob/after", "job/opted-in")
		})
	}
}

func TestAddServerToChartOfSecondRelease(t *testing.T) {
	old := t.TempDir()
	run(t, "sh", "-c", `git archive 7fc41fb deploy | tar -x -C "$0"`, old)
	c := startCluster(t, newestVersion, "serviceaccount")
	c.helm("install", "drover", old+"/"+chart, "--create-namespace", "--set", "replicas=3")
	c.helm("upgrade", "drover", chart, "--reuse-values")
	for _, step := range []struct{ flag, values, want string }{
		{"--reuse-values", "server.enabled=true", "3 RollingUpdate,1 Recreate,"},
		{"--reset-then-reuse-values", "server.enabled=true", "3 RollingUpdate,1 Recreate,"},
		{"--reuse-values", "server.database.secretName=database,server.replicas=2", "3 RollingUpdate,2 RollingUpdate,"},
		{"--reuse-values", "server.database.secretName=,server.replicas=1", "3 RollingUpdate,1 Recreate,"},
	} {
		c.helm("upgrade", "drover", chart, step.flag, "--set", step.values)
		c.await(step.want, "", "get", "deployments", "-n", systemNamespace, "-o", "jsonpath={range .items[*]}{.spec.replicas} {.spec.strategy.type},{end}")
	}
}
