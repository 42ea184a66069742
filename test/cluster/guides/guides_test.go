// SPDX-License-Identifier: Apache-2.0

package guides

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/drover-dev/drover/internal/testutil/realcluster"
)

const (
	root       = "../../.."
	serverOnly = "--set=server.enabled=true,controller.enabled=false"
)

// scenario is what a guide needs besides an empty cluster.
type scenario struct {
	options realcluster.Options                        // by default, Drover is not installed
	before  func(t *testing.T, c *realcluster.Cluster) // provides what the page says that the reader has
	after   func(t *testing.T, c *realcluster.Cluster) // checks what the page promises but does not show
}

var scenarios = map[string]scenario{
	"find-a-failure.md":  {options: realcluster.Options{Release: realcluster.Current, Helm: []string{serverOnly}}},
	"gitops.md":          {after: checkSyncs},
	"gpu-gangs.md":       {before: addGPUs},
	"kueue.md":           {before: func(_ *testing.T, c *realcluster.Cluster) { c.StartKueue() }},
	"least-privilege.md": {after: checkConfinement},
	"upgrade.md":         {options: realcluster.Options{Release: "4c8c9ba", Helm: []string{"--set=server.enabled=true"}}},
}

func TestGuides(t *testing.T) {
	pages, err := filepath.Glob(root + "/docs/guides/*.md")
	if err != nil || len(pages) == 0 {
		t.Fatalf("found %d guides: %v", len(pages), err)
	}
	for _, page := range pages {
		t.Run(filepath.Base(page), func(t *testing.T) {
			t.Parallel()
			steps := parseSteps(readFile(t, page))
			if len(steps) == 0 {
				t.Fatal("the page has no console block")
			}
			s := scenarios[filepath.Base(page)]
			c := startCluster(t, s.options)
			if s.before != nil {
				s.before(t, c)
			}
			follow(t, c, steps)
			checkNothingWasForbidden(t, c)
			if s.after != nil {
				s.after(t, c)
			}
		})
	}
}

// startCluster returns a cluster whose node has the images that the guides name.
func startCluster(t *testing.T, o realcluster.Options) *realcluster.Cluster {
	t.Helper()
	if o.Release == "" {
		o.Release = realcluster.None
	}
	o.Env = append(o.Env, "AUDIT="+absolute(t, "testdata/audit.yaml"))
	c := realcluster.Start(t, o)
	built := "drover-controller:" + strings.TrimSpace(c.Run("load", realcluster.Current))
	for from, to := range map[string]string{built: "drover-controller:" + chartVersion(t), realcluster.Busybox: "busybox:1.37"} {
		c.Run("exec", "ctr", "--namespace=k8s.io", "images", "tag", "docker.io/library/"+from, "docker.io/library/"+to)
	}
	return c
}

func chartVersion(t *testing.T) string {
	t.Helper()
	return regexp.MustCompile(`appVersion: "(.*)"`).FindStringSubmatch(readFile(t, root+"/deploy/chart/drover/Chart.yaml"))[1]
}

func addGPUs(t *testing.T, c *realcluster.Cluster) {
	t.Helper()
	c.Kubectl("patch", "node", "node", "--subresource=status", "--patch", `{"status": {"capacity": {"nvidia.com/gpu": "4"}}}`)
	c.Await(`"nvidia.com/gpu":"4"`, "get", "node", "node", "-o", "jsonpath={.status.allocatable}")
}

// follow runs the steps in a directory that looks like a checkout.
func follow(t *testing.T, c *realcluster.Cluster, steps []step) {
	t.Helper()
	dir := t.TempDir()
	for _, name := range []string{"deploy", "examples"} {
		check(t, os.Symlink(absolute(t, root+"/"+name), filepath.Join(dir, name)))
	}
	path := absolute(t, root+"/bin") + ":" + strings.TrimSpace(c.Run("exec", "printenv", "PATH")) // has kubectl and Helm
	env := []string{"PATH=" + path, "HOME=" + dir, "KUBECONFIG=" + c.Kubeconfig, "IMAGE=drover-controller", "VERSION=" + chartVersion(t)}
	for _, s := range steps {
		var output []byte
		run := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
			defer cancel()
			cmd := exec.CommandContext(ctx, "bash", "-o", "pipefail", "-c", s.command)
			cmd.Dir, cmd.Env, cmd.WaitDelay = dir, env, time.Second
			output, _ = cmd.CombinedOutput() // the exit code is -1 if it did not start
			return s.check(string(output), cmd.ProcessState.ExitCode())
		}
		if readOnly.MatchString(s.command) {
			c.Eventually(run)
		} else {
			check(t, run())
		}
		t.Logf("$ %s\n%s", s.command, output)
	}
}

func absolute(t *testing.T, path string) string {
	t.Helper()
	path, err := filepath.Abs(path)
	check(t, err)
	return path
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	content, err := os.ReadFile(path)
	check(t, err)
	return string(content)
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
