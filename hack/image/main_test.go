// SPDX-License-Identifier: Apache-2.0

package main

import (
	"os"
	"testing"

	"github.com/google/go-containerregistry/pkg/v1/layout"
)

func TestTheIndexHasEachPlatformAndNoArtifactType(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, name := range []string{"drover-controller", "drover-server", "LICENSE", "NOTICE"} {
		check(t, os.WriteFile(name, []byte(name), 0o600))
	}
	check(t, writeLayout("image", "1.2.3", "LICENSE", nil, nil, []string{"amd64=.", "arm64=."}))
	top, err := layout.ImageIndexFromPath("image")
	check(t, err)
	tags, err := top.IndexManifest()
	check(t, err)
	index, err := top.ImageIndex(tags.Manifests[0].Digest)
	check(t, err)
	images, err := index.IndexManifest()
	check(t, err)
	var platforms string
	for _, image := range images.Manifests {
		platforms += image.Platform.String() + " "
		if image.ArtifactType != "" {
			t.Errorf("%s has the artifact type %s", image.Platform, image.ArtifactType)
		}
	}
	if platforms != "linux/amd64 linux/arm64 " {
		t.Errorf("the index has the platforms %s", platforms)
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
