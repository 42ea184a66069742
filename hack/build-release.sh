#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Builds a released commit from git history into bin/release-COMMIT/, for the upgrade tests.
set -euo pipefail
cd "$(dirname "$0")/.."
commit=${1:?usage: hack/build-release.sh COMMIT}
out=bin/release-$commit
mkdir -p bin
exec 9>"bin/.release-$commit.lock" # parallel tests may need the same release
flock 9
[[ ! -d $out ]] || exit 0
source=$(mktemp -d bin/.source.XXXXXX)
trap 'rm -rf "$source"' EXIT
git archive "$commit" | tar -x -C "$source"
if [[ -d $source/standalone ]]; then # the first two releases had one module
	"$source/hack/build.sh" ./cmd/... ./standalone/cmd/...
	mv "$source/bin" "$out"
	exit
fi
# While the release stores data through the same versions of Kubernetes and etcd, today's module file saves compiling them again.
storage() { grep -oE '(k8s.io/kubernetes|go.etcd.io/etcd/server/v3|go.etcd.io/bbolt) v[^ ]+' "$1" | sort; }
if [[ $(storage standalone/go.mod) == "$(storage "$source/go.mod")" ]]; then
	# Libraries that only the release uses keep their versions.
	dropped=$(awk 'NR == FNR { have[$1]; have[$2]; next } /^\t/ && $2 ~ /^v/ && !($1 in have) { print "require", $1, $2 }' standalone/go.mod "$source/go.mod")
	sed -e '/^module /s|/standalone$||' -e '/^module /!{/drover-dev\/drover/d;}' standalone/go.mod >"$source/go.mod"
	echo "$dropped" >>"$source/go.mod"
	cat standalone/go.sum >>"$source/go.sum"
fi
GOGC=400 GOMEMLIMIT=3GiB "$source/hack/build.sh" -mod=mod ./cmd/drover ./cmd/drover-controller
mv "$source/bin" "$out"
