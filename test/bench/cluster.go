// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/drover-dev/drover/internal/kubeclient/volcano/client"
)

const (
	loadNamespace  = "load"
	otherNamespace = "other" // for Jobs that are unrelated to the load
	nodeName       = "simulated-0"
	simulatedLabel = "example.com/simulated"
)

// cluster is a "drover up" and the controller that is measured.
type cluster struct {
	*options

	scenario, side     string
	dir                string
	config             *rest.Config
	client             kubernetes.Interface
	volcano            *client.Client
	engine             engine // of the pod scenarios
	seen               timeline
	jobStore, podStore cache.Store
	failedJob          atomic.Pointer[string]
	stopWatches        context.CancelFunc

	// Settings of the controller that depend on the scenario.
	roundTrip             time.Duration
	controllerKubeconfig  string // "" means the cluster's own
	realControllerManager string // the binary of a running real cluster
	leaderElect           bool

	server, controller *process
	builtIn            *process // kube-controller-manager next to the controller
	startSeconds       float64  // until the server was ready
	pprofAddress       string
	profiles           errgroup.Group

	loadStart                time.Time
	controllerCPU, serverCPU float64 // milliseconds at loadStart
}

func (c *cluster) dataDir() string    { return filepath.Join(c.dir, "data") }
func (c *cluster) kubeconfig() string { return filepath.Join(c.dataDir(), "kubeconfig") }

// binary returns the path of a program of the current side.
func (c *cluster) binary(name string) string {
	if isDirectory(c.side) {
		return filepath.Join(c.side, name)
	}
	return filepath.Join(c.bin, name)
}

// startServer runs "drover up" on the data directory, and starts the watches.
func (c *cluster) startServer(ctx context.Context, binary string, env []string, flags ...string) (err error) {
	if err := os.RemoveAll(c.kubeconfig()); err != nil { // of the previous run
		return err
	}
	begin := time.Now()
	if c.server, err = startProcess(env, binary, append([]string{"up", "--data-dir", c.dataDir()}, flags...)...); err != nil {
		return err
	}
	if err := c.await(ctx, "the API server", func() bool { _, err := os.Stat(c.kubeconfig()); return err == nil }); err != nil {
		return err
	}
	c.startSeconds = time.Since(begin).Seconds()
	return c.connect(ctx)
}

// connect creates the clients and the namespaces, and starts the watches.
func (c *cluster) connect(ctx context.Context) (err error) {
	if c.config, err = clientcmd.BuildConfigFromFlags("", c.kubeconfig()); err != nil {
		return err
	}
	c.config.QPS, c.config.ContentType, c.config.DisableCompression = -1, runtime.ContentTypeProtobuf, true
	if c.client, err = kubernetes.NewForConfig(c.config); err != nil {
		return err
	}
	if c.volcano, err = client.New(c.config); err != nil {
		return err
	}
	if err := errors.Join(c.createNamespace(ctx, loadNamespace), c.createNamespace(ctx, otherNamespace)); err != nil {
		return err
	}
	ctx, c.stopWatches = context.WithCancel(ctx)
	if c.roundTrip > 0 {
		if err := c.delayController(ctx); err != nil {
			return err
		}
	}
	return c.watch(ctx)
}

// startSimulated starts the same control plane for every side: no controllers, no fsync, and nodes that run no process.
func (c *cluster) startSimulated(ctx context.Context, nodes int) error {
	flags := []string{"--ephemeral", "--controllers=-*", "--archive-retention=0", "--resolv-conf", os.DevNull}
	if err := c.startServer(ctx, filepath.Join(c.bin, "drover"), []string{"GOGC=100"}, flags...); err != nil {
		return err
	}
	capacity := corev1.ResourceList{"cpu": resource.MustParse("40"), "memory": resource.MustParse("160Gi"), "pods": resource.MustParse("110")}
	return forEach(numbered("simulated", nodes), func(name string) error {
		_, err := c.client.CoreV1().Nodes().Create(ctx, &corev1.Node{
			ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{simulatedLabel: "true", corev1.LabelHostname: name}},
			Status: corev1.NodeStatus{
				Capacity: capacity, Allocatable: capacity, Conditions: []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}},
			},
		}, metav1.CreateOptions{})
		return err
	})
}

func (c *cluster) createNamespace(ctx context.Context, name string) error {
	core := c.client.CoreV1()
	_, err := core.Namespaces().Create(ctx, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name}}, metav1.CreateOptions{})
	if err != nil && !apierrors.IsAlreadyExists(err) {
		return err
	}
	return c.await(ctx, "the default ServiceAccount", func() bool {
		_, err := core.ServiceAccounts(name).Get(ctx, "default", metav1.GetOptions{})
		return err == nil
	})
}

func (c *cluster) stopServer() {
	if c.stopWatches != nil {
		c.stopWatches()
	}
	c.builtIn.stop(syscall.SIGKILL)
	c.server.stop(syscall.SIGTERM)
	c.server, c.builtIn = nil, nil
}

// remove accepts a nil or partly started cluster.
func (c *cluster) remove() {
	if c == nil {
		return
	}
	c.stopServer()
	c.stopReal()
	if err := os.RemoveAll(c.dir); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
	}
}

// startController runs drover-controller of the current side with flags, or kube-controller-manager.
func (c *cluster) startController(flags ...string) (err error) {
	binary, args := c.builtInBinary(), builtInArgs()
	switch c.side {
	case shipped:
	case upstream:
		workers := cmp.Or(c.upstreamWorkers, bestUpstreamWorkers[c.scenario], defaultUpstreamWorkers)
		args = append(args, "--kube-api-qps=100000", "--kube-api-burst=100000",
			fmt.Sprint("--concurrent-job-syncs=", workers), fmt.Sprint("--concurrent-cron-job-syncs=", workers))
	default:
		binary, args = c.binary("drover-controller"), append(flags, strings.Fields(c.controllerArgs)...)
	}
	if c.side == drover || c.side == manageAll {
		if c.pprofAddress, err = freeAddress(); err != nil {
			return err
		}
		// The sides of some scenarios share an API server, where the other side's writes would look like a conflict. A takeover
		// includes the check.
		args = append(args, "--profiling", "--metrics-bind-address="+c.pprofAddress, fmt.Sprint("--conflict-check=", c.leaderElect))
	}
	args = append(args, "--kubeconfig="+cmp.Or(c.controllerKubeconfig, c.kubeconfig()), fmt.Sprint("--leader-elect=", c.leaderElect))
	if c.leaderElect {
		args = append(args, "--leader-elect-namespace="+otherNamespace)
	}
	c.controller, err = startProcess(c.controllerEnv(), binary, args...)
	return err
}

func (c *cluster) controllerEnv() []string {
	return []string{fmt.Sprint("GOGC=", c.gogc), "GOMEMLIMIT=off"}
}

func (c *cluster) builtInBinary() string {
	return cmp.Or(c.realControllerManager, filepath.Join(c.bin, "kube-controller-manager"))
}

func builtInArgs() []string {
	return []string{"--controllers=job-controller,cronjob-controller,ttl-after-finished-controller", "--secure-port=0"}
}

func (c *cluster) stopController() {
	c.controller.stop(syscall.SIGKILL)
	c.controller = nil
}

func freeAddress() (string, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	return l.Addr().String(), l.Close()
}

// await polls until done returns true. It fails early if a child process exits or a pod fails.
func (c *cluster) await(ctx context.Context, what string, done func() bool) error {
	err := wait.PollUntilContextTimeout(ctx, 20*time.Millisecond, c.timeout, true, func(context.Context) (bool, error) {
		if job := c.failedJob.Load(); job != nil {
			return false, fmt.Errorf("a pod of Job %s has failed", *job)
		}
		return done(), errors.Join(c.server.exitError(), c.controller.exitError(), c.builtIn.exitError())
	})
	if err != nil {
		return fmt.Errorf("waiting for %s: %w", what, err)
	}
	return nil
}
