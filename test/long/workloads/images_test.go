// SPDX-License-Identifier: Apache-2.0

package workloads

import (
	"runtime"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/drover-dev/drover/internal/testutil/registry"
)

// The extra files in these images are those that Debian's maintainer scripts would create.

func mpiImage(t *testing.T) v1.Image {
	t.Helper()
	return registry.With(t, registry.Debian(t, "openmpi-bin", "openssh-server", "python3-mpi4py"),
		registry.File{Name: "usr/bin/mpirun", Link: "mpirun.openmpi"},
		registry.File{Name: "etc/ssh/sshd_config", Link: "/usr/share/openssh/sshd_config"},
		registry.File{Name: "etc/pam.d/other"},
		registry.File{Name: "etc/pam.d/sshd", Body: "auth required pam_unix.so\naccount required pam_permit.so\nsession required pam_permit.so\n"},
	)
}

func torchImage(t *testing.T) v1.Image {
	t.Helper()
	lib := "usr/lib/" + map[string]string{"amd64": "x86_64", "arm64": "aarch64"}[runtime.GOARCH] + "-linux-gnu/"
	var links []registry.File
	for _, name := range []string{"libblas.so.3", "liblapack.so.3", "libopenblas.so.0"} {
		links = append(links, registry.File{Name: lib + name, Link: "openblas-pthread/" + name})
	}
	return registry.With(t, registry.Debian(t, "python3-torch", "libopenblas0-pthread"), links...)
}
