// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/kubernetes"
	batchclient "k8s.io/client-go/kubernetes/typed/batch/v1"
	coreclient "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/drover-dev/drover/internal/testutil/registry"
)

// drover runs a Job for each pod in a standalone cluster that syncs to disk, as it does by default.
type drover struct {
	jobs batchclient.JobInterface
	pods coreclient.PodInterface
}

func newDrover(tb registry.TB, binary, runtime, archive string) *drover {
	dir := filepath.Join(tb.TempDir(), "data")
	up := exec.Command(binary, "--data-dir", dir, "up", "--runtime=oci", "--port=0", "--resolv-conf", os.DevNull)
	var output strings.Builder
	up.Env, up.Stdout, up.Stderr = append(os.Environ(), "DROVER_OCI_RUNTIME="+runtime), &output, &output
	check(tb, up.Start())
	exited := make(chan error, 1)
	go func() { exited <- up.Wait() }()
	kubeconfig := filepath.Join(dir, "kubeconfig")
	check(tb, waitFor("the cluster", func() (bool, error) {
		if len(exited) > 0 {
			return false, fmt.Errorf("drover up: %w\n%s", <-exited, &output)
		}
		_, err := os.Stat(kubeconfig)
		return err == nil, nil
	}))
	tb.Cleanup(func() {
		check(tb, up.Process.Signal(syscall.SIGTERM))
		check(tb, <-exited)
	})
	check(tb, run(exec.Command(binary, "--data-dir", dir, "image", "load", archive)))
	// Installing the Volcano CRDs would otherwise count as the cost of pods.
	check(tb, waitFor("the Volcano CRDs", func() (bool, error) {
		return run(exec.Command(binary, "--data-dir", dir, "kubectl", "get", "--raw", "/apis/batch.volcano.sh/v1alpha1/jobs")) == nil, nil
	}))
	config, err := clientcmd.BuildConfigFromFlags("", kubeconfig)
	check(tb, err)
	config.QPS = -1
	client, err := kubernetes.NewForConfig(config)
	check(tb, err)
	return &drover{jobs: client.BatchV1().Jobs(metav1.NamespaceDefault), pods: client.CoreV1().Pods(metav1.NamespaceDefault)}
}

// podSpec asks for the seccomp filter that podman applies by default.
func podSpec(command []string) corev1.PodSpec {
	return corev1.PodSpec{
		RestartPolicy: corev1.RestartPolicyNever, TerminationGracePeriodSeconds: new(int64(1)),
		SecurityContext: &corev1.PodSecurityContext{SeccompProfile: &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault}},
		Containers:      []corev1.Container{{Name: "main", Image: imageName, ImagePullPolicy: corev1.PullNever, Command: command}},
	}
}

func (d *drover) create(names []string, command ...string) error {
	return inParallel(names, func(name string) error {
		_, err := d.jobs.Create(context.Background(), &batchv1.Job{
			ObjectMeta: metav1.ObjectMeta{Name: name},
			Spec:       batchv1.JobSpec{BackoffLimit: new(int32(0)), Template: corev1.PodTemplateSpec{Spec: podSpec(command)}},
		}, metav1.CreateOptions{})
		return err
	})
}

func (d *drover) start(names []string) error { return d.create(names, "sleep", "3600") }

func (d *drover) complete(names []string) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	if err := d.create(names, "true"); err != nil {
		return err
	}
	watch, err := d.jobs.Watch(ctx, metav1.ListOptions{ResourceVersion: "0"})
	if err != nil {
		return err
	}
	defer watch.Stop()
	for pending := sets.New(names...); len(pending) > 0; {
		switch job, ok := (<-watch.ResultChan()).Object.(*batchv1.Job); {
		case !ok:
			return fmt.Errorf("the watch closed with %d Jobs incomplete", len(pending))
		case job.Status.Failed > 0:
			return fmt.Errorf("the pod of Job %s failed", job.Name)
		case job.Status.CompletionTime != nil:
			pending.Delete(job.Name)
		}
	}
	return nil
}

func (d *drover) clear() error {
	ctx := context.Background()
	if err := d.jobs.DeleteCollection(ctx, metav1.DeleteOptions{PropagationPolicy: new(metav1.DeletePropagationBackground)}, metav1.ListOptions{}); err != nil {
		return err
	}
	return waitFor("the pods to be deleted", func() (bool, error) {
		pods, err := d.pods.List(ctx, metav1.ListOptions{Limit: 1})
		return err == nil && len(pods.Items) == 0, err
	})
}
