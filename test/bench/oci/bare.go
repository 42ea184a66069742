// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/moby/profiles/seccomp"
	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/drover-dev/drover/internal/testutil/registry"
)

// bare calls crun or runc on a prepared bundle: the runtime's default configuration with the default seccomp filter.
type bare struct {
	program, dir string
	running      []string
}

// newBare chooses $DROVER_OCI_RUNTIME, or the first of crun and runc that can run a container on this machine.
func newBare(tb registry.TB) *bare {
	b := &bare{dir: tb.TempDir()}
	root := tb.TempDir()
	layer, err := registry.BusyboxLayer(tb).Uncompressed()
	check(tb, err)
	extract := exec.Command("tar", "--extract", "--directory", root)
	extract.Stdin = layer
	check(tb, run(extract))
	b.writeBundle(tb, root, "true")
	b.writeBundle(tb, root, "sleep", "3600")
	var errs []error
	for name := range strings.SplitSeq(cmp.Or(os.Getenv("DROVER_OCI_RUNTIME"), "crun,runc"), ",") {
		if b.program, err = exec.LookPath(name); err == nil {
			err = b.complete(podNames(filepath.Base(name), 1))
		}
		if err == nil {
			return b
		}
		errs = append(errs, err)
	}
	tb.Fatal(errors.Join(errs...))
	return nil
}

func (b *bare) writeBundle(tb registry.TB, root string, command ...string) {
	bundle := filepath.Join(b.dir, command[0])
	check(tb, os.Mkdir(bundle, 0o700))
	check(tb, run(exec.Command("runc", "spec", "--bundle", bundle)))
	file := filepath.Join(bundle, "config.json")
	data, err := os.ReadFile(file)
	check(tb, err)
	var spec specs.Spec
	check(tb, json.Unmarshal(data, &spec))
	spec.Root.Path, spec.Process.Args, spec.Process.Terminal = root, command, false
	spec.Linux.Seccomp, err = seccomp.GetDefaultProfile(&spec)
	check(tb, err)
	data, err = json.Marshal(spec)
	check(tb, err)
	check(tb, os.WriteFile(file, data, 0o600))
}

func (b *bare) complete(names []string) error {
	return inParallel(names, func(name string) error {
		return run(exec.Command(b.program, "run", "--bundle", filepath.Join(b.dir, "true"), name))
	})
}

func (b *bare) start(names []string) error {
	b.running = names
	return inParallel(names, func(name string) error {
		// No output is captured: the container would keep the pipe open.
		return exec.Command(b.program, "run", "--detach", "--bundle", filepath.Join(b.dir, "sleep"), name).Run()
	})
}

func (b *bare) clear() error {
	names := b.running
	b.running = nil
	return inParallel(names, func(name string) error { return run(exec.Command(b.program, "delete", "--force", name)) })
}
