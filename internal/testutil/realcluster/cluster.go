// SPDX-License-Identifier: Apache-2.0

// Package realcluster gives a test the cluster of hack/cluster.sh: released Kubernetes components and containerd in private
// namespaces, with Drover's chart. It needs root, micromamba and the binaries of make build.
package realcluster

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/drover-dev/drover/internal/testutil/testcluster"
)

const (
	// Busybox is the image for test pods. The node cannot pull images.
	Busybox = "busybox:local"
	// Namespace holds the Helm release "drover".
	Namespace = "drover-system"
	// Current is the release whose binaries are in bin/.
	Current = "current"
	// None starts a cluster without Drover.
	None = "none"

	// waitLimit is generous, because machines that run tests are busy.
	waitLimit = 5 * time.Minute
)

// Options configure a cluster.
type Options struct {
	Release       string   // Current (the default), None or a released commit
	Helm          []string // flags of "helm install", such as "--set=server.enabled=true"
	KubeletConfig string   // KubeletConfiguration fields in YAML
	Audit         bool     // log all writes to log/audit.log
	Env           []string // other variables of hack/cluster.sh, such as "KUBELET_FLAGS=--v=4"
}

// Cluster is a running cluster. Its methods fail the test on an error, unless their names start with Try.
type Cluster struct {
	Dir        string       // holds log/, which is also the node's /var/log, and shared/, for hostPath volumes
	Kubeconfig string       // path
	Config     *rest.Config // of the administrator, without a rate limit
	Client     kubernetes.Interface

	tb   testing.TB
	root string // of the repository
}

// Start starts a cluster that runs until the test ends. If the test fails, the cluster's directory is kept.
func Start(tb testing.TB, o Options) *Cluster {
	tb.Helper()
	dir, err := os.MkdirTemp("", "drover-cluster.") //nolint:usetesting // it outlives a failed test
	if err != nil {
		tb.Fatal(err)
	}
	c := &Cluster{Dir: dir, Kubeconfig: filepath.Join(dir, "kubeconfig"), tb: tb, root: filepath.Dir(filepath.Dir(testcluster.Binary(tb)))}
	tb.Cleanup(c.stop)
	up := c.script(append([]string{"up"}, o.Helm...)...)
	up.Env = append(up.Env, "DROVER="+o.Release, "KUBELET_CONFIG="+o.KubeletConfig, fmt.Sprint("OWNER=", os.Getpid()))
	if o.Audit {
		up.Env = append(up.Env, "AUDIT=1")
	}
	up.Env = append(up.Env, o.Env...)
	c.must(output(up, ""))
	if c.Config, err = clientcmd.BuildConfigFromFlags("", c.Kubeconfig); err != nil {
		tb.Fatal(err)
	}
	c.Config.QPS = -1
	c.Config.WarningHandler = rest.NoWarnings{}
	c.Client = kubernetes.NewForConfigOrDie(c.Config)
	return c
}

func (c *Cluster) stop() {
	if _, err := c.Try("down"); err != nil {
		c.tb.Error(err)
	}
	if c.tb.Failed() {
		c.tb.Logf("the cluster's logs are in %s", filepath.Join(c.Dir, "log"))
	} else if err := os.RemoveAll(c.Dir); err != nil {
		c.tb.Error(err)
	}
}

// For returns the same cluster with failures reported to tb, for a subtest.
func (c *Cluster) For(tb testing.TB) *Cluster {
	tb.Helper()
	other := *c
	other.tb = tb
	return &other
}

// Try runs a command of hack/cluster.sh, such as "restart", "kubelet", and returns its standard output.
func (c *Cluster) Try(args ...string) (string, error) { return output(c.script(args...), "") }

// Run is Try for a command that must succeed.
func (c *Cluster) Run(args ...string) string {
	c.tb.Helper()
	return c.must(c.Try(args...))
}

// Kubectl runs kubectl.
func (c *Cluster) Kubectl(args ...string) string {
	c.tb.Helper()
	return c.Run(append([]string{"kubectl"}, args...)...)
}

// TryKubectl runs kubectl with the given input.
func (c *Cluster) TryKubectl(stdin string, args ...string) (string, error) {
	return output(c.script(append([]string{"kubectl"}, args...)...), stdin)
}

// Apply applies a manifest, with additional arguments of kubectl apply.
func (c *Cluster) Apply(manifest string, args ...string) {
	c.tb.Helper()
	c.must(c.TryKubectl(manifest, append([]string{"apply", "--filename=-"}, args...)...))
}

// Drover runs the current kubectl plugin.
func (c *Cluster) Drover(args ...string) string {
	c.tb.Helper()
	return c.must(c.TryDrover(Current, args...))
}

// TryDrover runs the client of a release.
func (c *Cluster) TryDrover(release string, args ...string) (string, error) {
	client := filepath.Join(c.root, "bin", "kubectl-drover")
	if release != Current {
		if _, err := output(exec.Command(filepath.Join(c.root, "hack", "build-release.sh"), release), ""); err != nil {
			return "", err
		}
		client = filepath.Join(c.root, "bin", "release-"+release, "drover")
	}
	ctx, cancel := context.WithTimeout(c.tb.Context(), waitLimit)
	defer cancel()
	cmd := exec.CommandContext(ctx, client, append([]string{"--kubeconfig", c.Kubeconfig}, args...)...)
	cmd.Env = append(os.Environ(), "HOME="+c.Dir) // for its caches
	return output(cmd, "")
}

// Eventually repeats check until it returns nil.
func (c *Cluster) Eventually(check func() error) {
	c.tb.Helper()
	var last error
	done := func(context.Context) (bool, error) {
		last = check()
		return last == nil, nil
	}
	if wait.PollUntilContextTimeout(c.tb.Context(), time.Second, waitLimit, true, done) != nil {
		c.tb.Fatalf("timed out: %v", last)
	}
}

// Await repeats a kubectl command until its output matches the pattern.
func (c *Cluster) Await(pattern string, args ...string) {
	c.tb.Helper()
	c.Eventually(func() error {
		out, err := c.TryKubectl("", args...)
		if err == nil && !regexp.MustCompile(pattern).MatchString(out) {
			err = fmt.Errorf("kubectl %s prints %q, want %q", strings.Join(args, " "), out, pattern)
		}
		return err
	})
}

func (c *Cluster) script(args ...string) *exec.Cmd {
	cmd := exec.Command(filepath.Join(c.root, "hack", "cluster.sh"), args...)
	cmd.Env = append(os.Environ(), "CLUSTER="+c.Dir)
	return cmd
}

func (c *Cluster) must(out string, err error) string {
	c.tb.Helper()
	if err != nil {
		c.tb.Fatal(err)
	}
	return out
}

// output runs a command and returns its standard output. The error includes all of its output.
func output(cmd *exec.Cmd, stdin string) (string, error) {
	var stderr bytes.Buffer
	cmd.Stdin, cmd.Stderr = strings.NewReader(stdin), &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s %s: %w\n%s%s", filepath.Base(cmd.Path), strings.Join(cmd.Args[1:], " "), err, out, &stderr)
	}
	return string(out), err
}
