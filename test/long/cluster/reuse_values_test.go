// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// releasedChart returns the directory of the chart of a commit.
func releasedChart(t *testing.T, commit string) string {
	t.Helper()
	dir := t.TempDir()
	run(t, "sh", "-c", `git archive "$0" deploy | tar -x -C "$1"`, commit, dir)
	return dir + "/" + chart
}

// With --reuse-values, Helm replaces the chart's default values with those of the previous release.
func TestAbsentValuesRenderAsTheirDefaults(t *testing.T) {
	for _, commit := range []string{"7fc41fb", "4c8c9ba"} {
		dir := t.TempDir()
		run(t, "cp", "-RL", chart, dir)
		values, err := os.ReadFile(releasedChart(t, commit) + "/values.yaml")
		check(t, err)
		check(t, os.WriteFile(dir+"/drover/values.yaml", values, 0o600))
		const server = "server.enabled=true,server.sessionKeySecretName=key,server.tls.secretName=tls" // nothing random
		for _, set := range []string{
			"replicas=2", "manage=all", allControllers + ",certManager.enabled=true,uninstallCheck.enabled=true",
			"networkPolicy.enabled=true,notifications.secretName=targets,serviceMonitor.enabled=true,prometheusRule.enabled=true",
			server, server + ",controller.enabled=false,server.recordLogs=false,server.persistence.enabled=false,server.fsGroup=0",
			server + ",networkPolicy.enabled=true,notifications.secretName=targets,grafanaDashboard.enabled=true",
			server + ",serviceMonitor.enabled=true,server.ingress.enabled=true,server.externalURL=https://drover.example.com",
		} {
			for _, helm := range []string{helm(t), helm3(t)} {
				want := run(t, helm, "template", "drover", chart, "--set", set)
				if diff := cmp.Diff(want, run(t, helm, "template", "drover", dir+"/drover", "--set", set)); diff != "" {
					t.Errorf("%s with the values of %s and %s (-current defaults +released):\n%s", helm, commit, set, diff)
				}
			}
		}
	}
}

func TestNamespaceOnlyReleaseUpgradesWithReusedValues(t *testing.T) {
	c := startCluster(t, newestVersion, "serviceaccount")
	second, third := releasedChart(t, "7fc41fb"), releasedChart(t, "4c8c9ba")
	clusterObjects := func() string {
		const kinds = "customresourcedefinitions,validatingadmissionpolicies,flowschemas,clusterroles"
		return c.kubectl("get", kinds, "-l", "app.kubernetes.io/managed-by=Helm", "-o", "name")
	}
	for namespace, helm := range map[string]string{"team-3": helm3(t), "team-4": helm(t)} {
		c.kubectl("create", "namespace", namespace)
		c.kubectl("-n", namespace, "create", "serviceaccount", "owner")
		c.kubectl("-n", namespace, "create", "rolebinding", "owner", "--clusterrole=cluster-admin", "--serviceaccount="+namespace+":owner")
		kubeconfig := c.writeKubeconfig(strings.TrimSpace(c.kubectl("-n", namespace, "create", "token", "owner")))
		asOwner := func(args ...string) {
			run(t, append([]string{helm, "--kubeconfig", kubeconfig, "-n", namespace}, args...)...)
		}
		asOwner("install", "drover", second, "--set", "namespaces={"+namespace+"}")
		asOwner("upgrade", "drover", chart, "--reuse-values")
		asOwner("upgrade", "drover", chart, "--reuse-values", "--set", "replicas=1")
		asOwner("upgrade", "drover", chart, "--reuse-values")
	}
	if got := clusterObjects(); got != "" {
		t.Errorf("the upgrades created:\n%s", got)
	}

	// The third release gave such a release its policies. Removing them would let a deployment tool undo a pause.
	c.helm("install", "drover", second, "--create-namespace", "--set", "namespaces={default}")
	c.helm("upgrade", "drover", third, "--reuse-values")
	want := strings.Fields(clusterObjects())
	for range 2 {
		c.helm("upgrade", "drover", chart, "--reuse-values")
	}
	got := clusterObjects()
	for _, object := range append(want, "drover-pause") {
		if !strings.Contains(got, object) {
			t.Errorf("%s is gone after the upgrade", object)
		}
	}
}
