// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
)

const (
	loadNamespace  = "load"
	otherNamespace = "other" // for Jobs that are unrelated to the load
	nodeName       = "simulated"
)

// cluster is an API server with a simulated node and at most one controller.
type cluster struct {
	*options

	scenario, side string
	dir            string
	config         *rest.Config
	client         kubernetes.Interface
	seen           timeline
	stopWatches    context.CancelFunc

	serverProcess, controllerProcess *process
	pprofAddress                     string
	profiles                         errgroup.Group

	loadStart                time.Time
	controllerCPU, serverCPU float64 // milliseconds at loadStart
}

func (c *cluster) kubeconfig() string { return filepath.Join(c.dir, "data", "kubeconfig") }

func (c *cluster) start(ctx context.Context) (err error) {
	if c.dir, err = os.MkdirTemp("", "drover-bench."); err != nil {
		return err
	}
	c.serverProcess, err = startProcess([]string{"GOGC=100"}, c.server, "up", "--ephemeral", "--data-dir", filepath.Dir(c.kubeconfig()), "--controllers=-*", "--archive-retention=0")
	if err != nil {
		return err
	}
	if err := c.await(ctx, "the API server", func() bool { _, err := os.Stat(c.kubeconfig()); return err == nil }); err != nil {
		return err
	}
	if c.config, err = clientcmd.BuildConfigFromFlags("", c.kubeconfig()); err != nil {
		return err
	}
	c.config.QPS, c.config.ContentType, c.config.DisableCompression = -1, runtime.ContentTypeProtobuf, true
	if c.client, err = kubernetes.NewForConfig(c.config); err != nil {
		return err
	}
	// Without a Node object, the pod garbage collector would delete the pods.
	if _, err := c.client.CoreV1().Nodes().Create(ctx, &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: nodeName}}, metav1.CreateOptions{}); err != nil {
		return err
	}
	if err := errors.Join(c.createNamespace(ctx, loadNamespace), c.createNamespace(ctx, otherNamespace)); err != nil {
		return err
	}
	ctx, c.stopWatches = context.WithCancel(ctx)
	return c.watch(ctx)
}

func (c *cluster) createNamespace(ctx context.Context, name string) error {
	core := c.client.CoreV1()
	if _, err := core.Namespaces().Create(ctx, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name}}, metav1.CreateOptions{}); err != nil {
		return err
	}
	return c.await(ctx, "the default ServiceAccount", func() bool {
		_, err := core.ServiceAccounts(name).Get(ctx, "default", metav1.GetOptions{})
		return err == nil
	})
}

// stop accepts a nil or partly started cluster.
func (c *cluster) stop() {
	if c == nil {
		return
	}
	if c.stopWatches != nil {
		c.stopWatches()
	}
	c.serverProcess.stop(syscall.SIGTERM)
	if err := os.RemoveAll(c.dir); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
	}
}

func (c *cluster) runScenario(ctx context.Context, s scenario, side string) ([]metric, error) {
	c.side = side
	defer c.stopController()
	if err := c.startController(); err != nil {
		return nil, err
	}
	if _, err := c.runOneJob(ctx); err != nil { // shows that the controller is ready
		return nil, err
	}
	metrics, err := s.run(c, ctx)
	return metrics, errors.Join(err, c.profiles.Wait())
}

func (c *cluster) startController() (err error) {
	binary, args := c.upstream, []string{
		"--controllers=job-controller,cronjob-controller,ttl-after-finished-controller", "--secure-port=0",
		"--kube-api-qps=100000", "--kube-api-burst=100000",
		fmt.Sprint("--concurrent-job-syncs=", c.upstreamWorkers), fmt.Sprint("--concurrent-cron-job-syncs=", c.upstreamWorkers),
	}
	if c.side == drover {
		if c.pprofAddress, err = freeAddress(); err != nil {
			return err
		}
		binary, args = c.controller, []string{"--manage=all", "--controllers=job,cronjob", "--profiling", "--metrics-bind-address=" + c.pprofAddress}
		args = append(args, strings.Fields(c.controllerArgs)...)
	}
	env := []string{fmt.Sprint("GOGC=", c.gogc), "GOMEMLIMIT=off"}
	c.controllerProcess, err = startProcess(env, binary, append(args, "--kubeconfig="+c.kubeconfig(), "--leader-elect=false")...)
	return err
}

func (c *cluster) stopController() {
	c.controllerProcess.stop(syscall.SIGKILL)
	c.controllerProcess = nil
}

func freeAddress() (string, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	return l.Addr().String(), l.Close()
}

// await polls until done returns true. It fails early if a child process exits.
func (c *cluster) await(ctx context.Context, what string, done func() bool) error {
	err := wait.PollUntilContextTimeout(ctx, 20*time.Millisecond, c.timeout, true, func(context.Context) (bool, error) {
		return done(), errors.Join(c.serverProcess.exitError(), c.controllerProcess.exitError())
	})
	if err != nil {
		return fmt.Errorf("waiting for %s: %w", what, err)
	}
	return nil
}

// startProfiles starts the CPU profiles if -profile is set. A heap profile of the controller follows them.
func (c *cluster) startProfiles(ctx context.Context) {
	if c.profileDir == "" || c.side != drover {
		return
	}
	cpu := fmt.Sprint("/debug/pprof/profile?seconds=", c.profileSeconds)
	c.profiles.Go(func() error {
		base := "http://" + c.pprofAddress
		return errors.Join(c.saveProfile(ctx, "controller", http.DefaultClient, base+cpu), c.saveProfile(ctx, "controller-heap", http.DefaultClient, base+"/debug/pprof/heap"))
	})
	c.profiles.Go(func() error {
		client, err := rest.HTTPClientFor(c.config)
		if err != nil {
			return err
		}
		return c.saveProfile(ctx, "server", client, c.config.Host+cpu)
	})
}

func (c *cluster) saveProfile(ctx context.Context, name string, client *http.Client, url string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	var data []byte
	err = c.await(ctx, "the profile of the "+name, func() bool { // a restarted controller may not be listening yet
		response, err := client.Do(request)
		if err != nil {
			return false
		}
		data, err = io.ReadAll(response.Body)
		return errors.Join(err, response.Body.Close()) == nil && response.StatusCode == http.StatusOK
	})
	if err := errors.Join(err, os.MkdirAll(c.profileDir, 0o755)); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(c.profileDir, c.scenario+"-"+name+".pprof"), data, 0o644)
}

// process is a child process. stop and exitError accept a nil receiver.
type process struct {
	cmd    *exec.Cmd
	output bytes.Buffer
	exited chan struct{}
}

func startProcess(env []string, binary string, args ...string) (*process, error) {
	p := &process{cmd: exec.Command(binary, args...), exited: make(chan struct{})}
	p.cmd.Env = append(os.Environ(), env...)
	p.cmd.Stdout, p.cmd.Stderr, p.cmd.WaitDelay = &p.output, &p.output, time.Second
	if err := p.cmd.Start(); err != nil {
		return nil, fmt.Errorf("%w (make bench builds it)", err)
	}
	go func() {
		_ = p.cmd.Wait() // exitError reports the state
		close(p.exited)
	}()
	return p, nil
}

func (p *process) stop(signal os.Signal) {
	if p != nil {
		_ = p.cmd.Process.Signal(signal) // it may have exited
		<-p.exited
	}
}

func (p *process) exitError() error {
	if p == nil {
		return nil
	}
	select {
	case <-p.exited:
		return fmt.Errorf("%s: %v:\n%s", p.cmd.Path, p.cmd.ProcessState, p.output.Bytes()[max(0, p.output.Len()-2000):])
	default:
		return nil
	}
}
