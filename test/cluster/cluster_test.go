// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/drover-dev/drover/internal/testutil/realcluster"
)

func TestChartRunsAJobAndTheClusterLeavesNothingBehind(t *testing.T) {
	sysctls := func() (values string) {
		for _, name := range []string{"vm/overcommit_memory", "kernel/panic", "kernel/panic_on_oops", "net/ipv4/ip_forward"} {
			values += readFile(t, "/proc/sys/"+name)
		}
		return values
	}
	before := sysctls()
	c := realcluster.Start(t, realcluster.Options{Helm: []string{"--set=server.enabled=true"}})
	c.Await("^2 1$", "get", "deployments", "-n", realcluster.Namespace, "-o", "jsonpath={..readyReplicas}")
	c.Kubectl("label", "namespace", "default", "drover.dev/managed=true")
	create := []string{"create", "job", "hello", "--image", realcluster.Busybox}
	c.Await("drover.dev/job-controller", append(create, "--dry-run=server", "-o", "jsonpath={.spec.managedBy}")...)
	c.Kubectl(append(create, "--", "echo", "hello")...)
	c.Await("^1$", "get", "job", "hello", "-o", "jsonpath={.status.succeeded}")
	if got := c.Drover("logs", "job/hello"); got != "hello\n" {
		t.Errorf("the Job printed %q", got)
	}

	_, leader := c.Leader()
	cgroups := strings.Fields(readFile(t, filepath.Join(c.Dir, "cgroups")))
	c.Run("down")
	if err := leader.Kill(); err == nil {
		t.Error("drover-controller has outlived the cluster")
	}
	for _, cgroup := range cgroups {
		if _, err := os.Stat(cgroup); err == nil {
			t.Errorf("the cgroup %s remains", cgroup)
		}
	}
	if strings.Contains(readFile(t, "/proc/mounts"), c.Dir) {
		t.Errorf("a mount of %s remains", c.Dir)
	}
	if after := sysctls(); after != before {
		t.Errorf("the host's sysctls changed from %q to %q", before, after)
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	content, err := os.ReadFile(path)
	check(t, err)
	return string(content)
}
