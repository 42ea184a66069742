// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/drover-dev/drover/internal/testutil/registry"
)

// podman plays Pods, because version 4 does not accept Jobs.
type podman struct {
	dir, runtime string
}

func newPodman(tb registry.TB, runtime, archive string) *podman {
	p := &podman{dir: tb.TempDir(), runtime: runtime}
	check(tb, os.Mkdir(filepath.Join(p.dir, "networks"), 0o700))
	check(tb, run(p.command("load", "--input", archive)))
	return p
}

func (p *podman) command(args ...string) *exec.Cmd {
	return exec.Command("podman", append([]string{
		"--root", filepath.Join(p.dir, "storage"), "--network-config-dir", filepath.Join(p.dir, "networks"), "--runtime", p.runtime,
		"--storage-driver=overlay", "--cgroup-manager=cgroupfs", "--events-backend=file",
	}, args...)...)
}

// inShares splits names among the workers. One podman process starts its pods one after another, and a process for each
// pod would pay podman's startup time more often than necessary.
func inShares(names []string, do func([]string) error) error {
	return inParallel(slices.Collect(slices.Chunk(names, (len(names)+workers-1)/workers)), do)
}

func (p *podman) play(names []string, command ...string) error {
	var manifest bytes.Buffer
	for _, name := range names {
		doc, err := yaml.Marshal(corev1.Pod{
			TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Pod"}, ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: podSpec(command),
		})
		if err != nil {
			return err
		}
		fmt.Fprintf(&manifest, "---\n%s", doc)
	}
	cmd := p.command("kube", "play", "--log-driver=k8s-file", "-")
	cmd.Stdin = &manifest
	return run(cmd)
}

func (p *podman) start(names []string) error {
	return inShares(names, func(share []string) error { return p.play(share, "sleep", "3600") })
}

func (p *podman) complete(names []string) error {
	return inShares(names, func(share []string) error {
		if err := p.play(share, "true"); err != nil {
			return err
		}
		wait := p.command("wait", "--interval=5ms")
		for _, name := range share {
			wait.Args = append(wait.Args, name+"-main")
		}
		wait.Stderr = os.Stderr
		codes, err := wait.Output()
		if err == nil && string(codes) != strings.Repeat("0\n", len(share)) {
			return fmt.Errorf("podman's containers exited with %q", codes)
		}
		return err
	})
}

func (p *podman) clear() error { return run(p.command("pod", "rm", "--all", "--force", "--time=0")) }
