#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Builds the release artifacts on Linux.
#   VERSION     default: the git tag of HEAD, else the chart's version
#   PLATFORMS   platforms in addition to the host's; darwin gets only kubectl-drover
#   DIST        output directory, default dist/release
#   PUBLIC_ROOTS  if set, the image trusts Mozilla's root certificates instead of this machine's
#   REPOSITORY  and REGISTRY: see hack/destination.sh
set -euo pipefail
umask 022
export LC_ALL=C TZ=UTC # the order of files must not depend on the machine
cd "$(dirname "$0")/.."
root=$PWD
nfpm=github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.45.2

fail() { echo "make dist: $*" >&2; exit 2; }
source hack/destination.sh

VERSION=${VERSION:-$(git describe --tags --exact-match --match 'v[0-9]*' 2>/dev/null || sed -n 's/^version: //p' deploy/chart/drover/Chart.yaml)}
export VERSION=${VERSION#v}
[[ $VERSION =~ ^[0-9]+\.[0-9]+\.[0-9]+(-[0-9A-Za-z.-]+)?$ ]] || fail "VERSION=$VERSION is invalid; use a form such as 1.2.3 or 1.2.3-rc.1"
host=$(go env GOHOSTOS)/$(go env GOHOSTARCH)
platforms=$(tr -s ', ' '\n' <<<"$host ${PLATFORMS:-}" | sort -u)
for platform in $platforms; do
	[[ $platform =~ ^(linux|darwin)/(amd64|arm64)$ ]] || fail "PLATFORMS: $platform is not supported; use linux or darwin with amd64 or arm64, such as linux/arm64"
done
commit=$(git describe --always --dirty --abbrev=12 --exclude '*' 2>/dev/null || true)
export SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || date +%s)}
stamp=github.com/drover-dev/drover/internal/version
export LDFLAGS="-X $stamp.version=v$VERSION -X $stamp.commit=$commit"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
out=$work/out
mkdir "$out"
pack() { tar --sort=name --owner=0 --group=0 --numeric-owner --mode=u=rwX,go=rX --mtime="@$SOURCE_DATE_EPOCH" "$@"; }
build() { GOOS=$os GOARCH=$arch OUT=$stage/ hack/build.sh "$@"; }
GOBIN=$work go install "$nfpm"

select_platform() {
	os=${1%/*} arch=${1#*/}
	suffix=${VERSION}_${os}_$arch
	stage=$work/drover_$suffix
}

static_dirs=()
for platform in $platforms; do
	select_platform "$platform"
	echo "building $platform"
	mkdir "$stage"
	build ./cmd/kubectl-drover
	[[ $os == linux ]] || continue
	build ./standalone/cmd/drover ./cmd/drover-controller ./cmd/drover-server
	if [[ $(GOOS=$os GOARCH=$arch go env CGO_ENABLED) == 0 ]]; then
		static_dirs+=("$arch=$stage")
		continue
	fi
	# The image has no C library. Where cgo is on, linking statically avoids compiling everything again without it. glibc's
	# warnings about getaddrinfo do not apply, because the image selects Go's resolver.
	stage=$work/static-$arch LDFLAGS="$LDFLAGS -linkmode=external -extldflags=-static" build ./cmd/drover-controller ./cmd/drover-server
	static_dirs+=("$arch=$work/static-$arch")
done

licenses=$out/THIRD_PARTY_LICENSES
go run ./hack/sbom -version "$VERSION" -goroot "$(go env GOROOT)" -modcache "$(go env GOMODCACHE)" \
	-sbom "$out/drover_$VERSION.cdx.json" -licenses "$licenses" "$work"/drover_*/*

install -m 0755 hack/preremove.sh "$work"
for platform in $platforms; do
	select_platform "$platform"
	echo "packaging $platform"
	install -m 0644 LICENSE NOTICE README.md "$licenses" "$stage"
	pack -C "$stage" -czf "$out/kubectl-drover_$suffix.tar.gz" kubectl-drover LICENSE NOTICE THIRD_PARTY_LICENSES
	[[ $os == linux ]] || continue
	pack -C "$work" -czf "$out/drover_$suffix.tar.gz" "drover_$suffix"
	for format in deb rpm; do
		(cd "$stage" && ARCH=$arch "$work/nfpm" package --config "$root/hack/nfpm.yaml" --packager "$format" --target "$out" >/dev/null)
	done
done
# nfpm writes 1.2.3-rc.1 as 1.2.3~rc.1. GitHub would rename such a file, and SHA256SUMS would no longer cover it.
for package in "$out"/*~*; do
	[[ ! -e $package ]] || mv "$package" "${package%~*}-${package##*~}"
done

go run ./hack/image -layout "$work/image" -version "$VERSION" -commit "$commit" -source "$homepage" -licenses "$licenses" \
	${PUBLIC_ROOTS:+-public-roots} "${static_dirs[@]}"
pack -C "$work/image" -cf "$out/drover-controller_$VERSION.oci.tar" oci-layout index.json blobs

cp -RL deploy/chart/drover "$work/drover"
sed -i -e "s/^version: .*/version: $VERSION/" -e "s/^appVersion: .*/appVersion: \"$VERSION\"/" "$work/drover/Chart.yaml"
sed -i "s|^  repository: drover-controller$|  repository: $image|" "$work"/drover/{values,defaults}.yaml
pack -C "$work" -czf "$out/drover-$VERSION.tgz" drover

cp -RL deploy "$work/deploy"
write_manifest() { # name, kustomization, component
	select_platform "$host"
	mkdir "$work/$1"
	cat >"$work/$1/kustomization.yaml" <<END
resources: [../deploy/$2]
components: [${3:+../deploy/$3}]
images: [{name: drover-controller, newName: "$image", newTag: "$VERSION"}]
END
	"$stage/kubectl-drover" kubectl kustomize "$work/$1" >"$out/drover-$1.yaml"
}
write_manifest observe overlays/observe
write_manifest opt-in base components/server

# Krew needs the address of the archives, and a file that is named after the plugin.
write_krew_manifest() {
	cat <<END
apiVersion: krew.googlecontainertools.github.com/v1alpha2
kind: Plugin
metadata:
  name: drover
spec:
  version: v$VERSION
  homepage: $homepage
  shortDescription: Run, explain and repair Jobs and CronJobs
  description: |
    Shows why a Job or CronJob failed or is waiting, and retries, triggers and backfills runs.
    With drover-server in the cluster, it also shows the history and logs of deleted Jobs.
  platforms:
END
	for platform in $platforms; do
		select_platform "$platform"
		cat <<END
  - selector:
      matchLabels: {os: $os, arch: $arch}
    uri: $homepage/releases/download/v$VERSION/kubectl-drover_$suffix.tar.gz
    sha256: "$(sha256sum <"$out/kubectl-drover_$suffix.tar.gz" | cut -c-64)"
    bin: kubectl-drover
END
	done
}
[[ -z $homepage ]] || write_krew_manifest >"$out/drover.yaml"

(cd "$out" && sha256sum -- * >SHA256SUMS)
dist=${DIST:-dist/release}
mkdir -p "$dist"
mv "$out"/* "$dist"
echo "wrote $dist:"
cut -c67- "$dist/SHA256SUMS"
