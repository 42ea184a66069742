#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Runs test suites: unit, integration and e2e by default, or those that are named. Every package of the module belongs to exactly one
# suite, or to `make differential`. A failed suite does not stop the others. Each suite ends with a list of its skipped tests, and leaves
# its results in dist/test/.
set -euo pipefail
cd "$(dirname "$0")/.."

hack/need.sh gcc libc6-dev perl python3 runc busybox-static uidmap iproute2 systemd chromium

# These link the control plane or run the binary. The race detector would compile Kubernetes a second time.
heavy='/internal/controlplane|/cmd/drover$|/test/'

run() { # suite, arguments of go test
	mkdir -p dist/test
	go tool -modfile=hack/tools/go.mod gotestsum --format standard-quiet --jsonfile "dist/test/$1.json" -- -count=1 -vet=off "${@:2}"
}
build() { hack/build.sh ./cmd/...; }

unit() { build && run unit -race -timeout 20m $(go list ./... | grep -v -E "$heavy"); }
integration() { build && run integration -timeout 30m $(go list ./... | grep -E "$heavy" | grep -v -E '/test/(e2e|differential|long)'); }
e2e() { build && run e2e -timeout 40m -parallel 8 ./test/e2e/...; } # most of these tests only wait
long() { build && run long -timeout 120m -p 1 ./test/long/...; }

(($#)) || set -- unit integration e2e
failed=()
for suite; do
	if [[ ! $suite =~ ^(unit|integration|e2e|long)$ ]]; then
		echo "hack/test.sh: unknown suite $suite; use unit, integration, e2e or long" >&2
		exit 2
	fi
	echo "== $suite tests"
	"$suite" || failed+=("$suite")
done
if ((${#failed[@]})); then
	echo "== failed: ${failed[*]}"
	exit 1
fi
echo "== passed: $*"
