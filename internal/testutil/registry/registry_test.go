// SPDX-License-Identifier: Apache-2.0

package registry

import (
	"archive/tar"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
)

func TestPushedImageCanBePulled(t *testing.T) {
	ref, err := name.ParseReference(Start(t).Push(t, "library/busybox:latest", Busybox(t)))
	check(t, err)
	img, err := remote.Image(ref)
	check(t, err)
	root := mutate.Extract(img)
	defer root.Close()
	for files := tar.NewReader(root); ; {
		h, err := files.Next()
		if err != nil {
			t.Fatalf("looking for bin/sh: %v", err)
		}
		if h.Name == "bin/sh" && h.Linkname == "busybox" {
			return
		}
	}
}
