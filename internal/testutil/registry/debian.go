// SPDX-License-Identifier: Apache-2.0

package registry

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// Debian returns an image with a shell, the core utilities, and the named packages with their dependencies, from this
// machine's APT sources. Nothing is installed on the machine. Maintainer scripts do not run: use With to add the links
// that update-alternatives would create. The layer is cached in drover-test-images in the user's cache directory.
func Debian(tb TB, packages ...string) v1.Image {
	tb.Helper()
	cache, err := os.UserCacheDir()
	check(tb, err)
	file := filepath.Join(cache, "drover-test-images", "debian_"+strings.Join(packages, "_")+".tar")
	if _, err := os.Stat(file); err != nil {
		buildDebianLayer(tb, file, slices.Concat([]string{"base-files", "coreutils", "dash", "hostname", "libc-bin"}, packages))
	}
	layer := &fileLayer{path: file}
	content, err := layer.Compressed()
	check(tb, err)
	layer.digest, layer.size, err = v1.SHA256(content)
	check(tb, err)
	check(tb, content.Close())
	return Image(tb, v1.Config{Env: []string{DefaultPath}, Cmd: []string{"sh"}}, layer, Layer(tb, baseFiles()...))
}

func buildDebianLayer(tb TB, file string, packages []string) {
	tb.Helper()
	check(tb, os.MkdirAll(filepath.Dir(file), 0o755))
	work, err := os.MkdirTemp(filepath.Dir(file), "build-")
	check(tb, err)
	tb.Cleanup(func() { check(tb, os.RemoveAll(work)) })
	check(tb, os.Mkdir(filepath.Join(work, "partial"), 0o755))
	// With an empty status file, APT also downloads the dependencies that this machine has installed.
	output(tb, exec.Command("apt-get", append([]string{
		"install", "--download-only", "--yes", "--no-install-recommends", "-o", "Dir::State::status=/dev/null",
		"-o", "Dir::Cache=" + work, "-o", "Dir::Cache::archives=" + work, "-o", "Debug::NoLocking=true",
	}, packages...)...))
	debs, err := filepath.Glob(filepath.Join(work, "*.deb"))
	check(tb, err)
	root, archive := filepath.Join(work, "root"), filepath.Join(work, "layer.tar")
	for _, deb := range debs {
		output(tb, exec.Command("dpkg-deb", "--extract", deb, root))
	}
	output(tb, exec.Command("tar", "--create", "--file", archive, "--directory", root, "--owner=0", "--group=0",
		"--exclude=./usr/share/doc", "--exclude=./usr/share/man", "--exclude=./usr/share/locale", "--exclude=./usr/include",
		"--exclude=*.a", "."))
	check(tb, os.Rename(archive, file))
}

// fileLayer is an uncompressed layer that is too large to keep in memory.
type fileLayer struct {
	path   string
	digest v1.Hash
	size   int64
}

func (l *fileLayer) Digest() (v1.Hash, error)             { return l.digest, nil }
func (l *fileLayer) DiffID() (v1.Hash, error)             { return l.digest, nil }
func (l *fileLayer) Size() (int64, error)                 { return l.size, nil }
func (l *fileLayer) Compressed() (io.ReadCloser, error)   { return os.Open(l.path) }
func (l *fileLayer) Uncompressed() (io.ReadCloser, error) { return os.Open(l.path) }
func (l *fileLayer) MediaType() (types.MediaType, error)  { return types.OCIUncompressedLayer, nil }
