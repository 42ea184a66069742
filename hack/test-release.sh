#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Builds a release of HEAD in two clones, with different paths, umasks and build caches, and compares the files. It then publishes one to
# a registry on a real cluster's node, installs it, and runs its arm64 controller under QEMU. The tag exists only in the clones. Needs root.
set -euo pipefail
cd "$(dirname "$0")/.."
hack/need.sh file skopeo
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# As in test/long/publish.
version=0.0.1-test registry=127.0.0.1:5000/example

build() ( # directory, umask
	umask "$2"
	git clone --quiet --no-tags . "$work/$1"
	git -C "$work/$1" tag "v$version"
	GOCACHE=$work/cache make -C "$work/$1" release REPOSITORY=example/drover REGISTRY=$registry
	rm -rf "$work/cache"
)
build first 022
build second 077
diff "$work"/{first,second}/dist/release/SHA256SUMS
echo "The two builds are identical."

dist=$work/first/dist/release
for arch in amd64 arm64; do
	tar -xf "$dist/drover_${version}_linux_$arch.tar.gz" -C "$work"
done
if file "$work"/drover_*/{drover,drover-controller,drover-server,kubectl-drover} | grep -v 'statically linked'; then
	echo "make test-release: these binaries are not static" >&2
	exit 1
fi

skopeo --override-arch arm64 copy --quiet "oci-archive:$dist/drover-controller_$version.oci.tar" "dir:$work/image"
layer=$(find "$work/image" -size +1M -type f)
tar -xf "$layer" -C "$work" drover-controller
make build # the cluster fixture needs bin/
go test -count=1 -timeout 60m ./test/long/publish -args -dist "$dist" -arm64 "$work/drover-controller"
