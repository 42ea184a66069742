// SPDX-License-Identifier: Apache-2.0

// Command image writes the image with drover-controller and drover-server as an OCI layout, without a container engine. hack/dist.sh runs
// it with a directory of binaries for each architecture:
//
//	image -layout DIR -version 1.2.3 -commit COMMIT -licenses FILE [-source URL] [-public-roots] ARCH=DIR...
package main

import (
	"archive/tar"
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

func main() {
	dir := flag.String("layout", "", "directory to write")
	version := flag.String("version", "", "version and tag of the image")
	commit := flag.String("commit", "", "git commit")
	source := flag.String("source", "", "URL of the repository")
	licenses := flag.String("licenses", "", "file with the licences of the linked modules")
	public := flag.Bool("public-roots", false, "include Mozilla's root certificates instead of this machine's")
	flag.Parse()
	labels := map[string]string{
		"org.opencontainers.image.version":  *version,
		"org.opencontainers.image.revision": *commit,
		"org.opencontainers.image.licenses": "Apache-2.0",
	}
	if *source != "" {
		labels["org.opencontainers.image.source"] = *source
	}
	roots, err := rootCertificates(*public)
	if err != nil {
		log.Fatal(err)
	}
	if err := writeLayout(*dir, *version, *licenses, roots, labels, flag.Args()); err != nil {
		log.Fatalf("building the image: %v", err)
	}
}

func writeLayout(dir, version, licenses string, roots []byte, labels map[string]string, binaries []string) error {
	if dir == "" || version == "" || licenses == "" || len(binaries) == 0 {
		return errors.New("-layout, -version, -licenses and at least one ARCH=DIR are required")
	}
	config := v1.Config{Entrypoint: []string{"/drover-controller"}, User: "65532:65532", Env: []string{"GODEBUG=netdns=go"}, Labels: labels}
	var index v1.ImageIndex = empty.Index
	for _, arg := range binaries {
		arch, bin, _ := strings.Cut(arg, "=")
		image, err := newImage(arch, bin, licenses, roots, config)
		if err != nil {
			return fmt.Errorf("%s: %w", arch, err)
		}
		platform := v1.Descriptor{Platform: &v1.Platform{OS: "linux", Architecture: arch}}
		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: plainImage{image}, Descriptor: platform})
	}
	path, err := layout.Write(dir, empty.Index)
	if err != nil {
		return err
	}
	return path.AppendIndex(index, layout.WithAnnotations(map[string]string{
		"org.opencontainers.image.ref.name": version, "io.containerd.image.name": "docker.io/library/drover-controller:" + version,
	}))
}

// plainImage has no artifact type in an index. skopeo 1.9 drops that field, and so refuses to copy the index with --preserve-digests.
type plainImage struct{ v1.Image }

func (plainImage) ArtifactType() (string, error) { return "", nil }

// newImage returns an image of one layer.
func newImage(arch, bin, licenses string, roots []byte, config v1.Config) (v1.Image, error) {
	var files bytes.Buffer
	w := tar.NewWriter(&files)
	if err := errors.Join(
		addContent(w, roots, rootsFile, 0o644),
		addFile(w, bin+"/drover-controller", "drover-controller", 0o755), addFile(w, bin+"/drover-server", "drover-server", 0o755),
		addFile(w, "LICENSE", "LICENSE", 0o644), addFile(w, "NOTICE", "NOTICE", 0o644),
		addFile(w, licenses, "THIRD_PARTY_LICENSES", 0o644), w.Close(),
	); err != nil {
		return nil, err
	}
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(files.Bytes())), nil }
	layer, err := tarball.LayerFromOpener(open, tarball.WithMediaType(types.OCILayer), tarball.WithCompressedCaching)
	if err != nil {
		return nil, err
	}
	base := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	if base, err = mutate.ConfigFile(base, &v1.ConfigFile{OS: "linux", Architecture: arch, Config: config, RootFS: v1.RootFS{Type: "layers"}}); err != nil {
		return nil, err
	}
	return mutate.AppendLayers(base, layer)
}

func addFile(w *tar.Writer, source, name string, mode int64) error {
	content, err := os.ReadFile(source)
	if err != nil {
		return err
	}
	return addContent(w, content, name, mode)
}

func addContent(w *tar.Writer, content []byte, name string, mode int64) error {
	if err := w.WriteHeader(&tar.Header{Name: name, Mode: mode, Size: int64(len(content))}); err != nil {
		return err
	}
	_, err := w.Write(content)
	return err
}
