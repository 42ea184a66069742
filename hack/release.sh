#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Builds the release of HEAD's tag: make dist for every platform, with static binaries, from committed files only. It uploads nothing.
#   REPOSITORY  and REGISTRY: see hack/destination.sh
#   DIST        output directory, default dist/release
set -euo pipefail
cd "$(dirname "$0")/.."

fail() { echo "make release: $*" >&2; exit 2; }
source hack/destination.sh

[[ -n $homepage ]] || fail "set REPOSITORY=OWNER/NAME, which the chart, the manifests and the Krew manifest need"
tag=$(git describe --tags --exact-match --match 'v[0-9]*' 2>/dev/null) || fail "HEAD has no tag such as v1.2.3; create one with git tag"
# An untracked file could be compiled, embedded or packaged with the chart.
[[ -z $(git status --porcelain) ]] || fail "the checkout has changes or untracked files; commit or remove them"
export DIST=${DIST:-dist/release}
[[ -z $(ls -A "$DIST" 2>/dev/null) ]] || fail "$DIST is not empty, and all of it would be published; remove it"

# Nothing of this machine may reach the files: its paths, its C library, its root certificates, or settings in its environment.
unset SOURCE_DATE_EPOCH GOEXPERIMENT GOFIPS140 TAR_OPTIONS GZIP
export CGO_ENABLED=0 GOFLAGS='-trimpath -buildvcs=false' GOAMD64=v1 GOARM64=v8.0 GOWORK=off PUBLIC_ROOTS=1
VERSION=$tag PLATFORMS='linux/amd64 linux/arm64 darwin/amd64 darwin/arm64' exec hack/dist.sh
