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
	go tool -modfile=hack/tools/go.mod gotestsum --format standard-quiet --jsonfile "dist/test/$1.json" -- -count=1 -vet=off "${@:2}"
}

# internal/core starts no goroutines, and the race detector slows its property tests several times over.
unit() {
	local code=0
	run core -timeout 20m ./internal/core/... || code=$?
	run unit -race -timeout 20m $(go list ./... | grep -v -E "$heavy|/internal/core(/|$)") || code=$?
	return "$code"
}
integration() { run integration -timeout 30m $(go list ./... | grep -E "$heavy" | grep -v -E '/test/(e2e|differential|long)'); }
e2e() { run e2e -timeout 40m -parallel 8 ./test/e2e/...; }
long() { run long -timeout 120m -p 1 ./test/long/...; }

for suite; do
	if [[ ! $suite =~ ^(unit|integration|e2e|long)$ ]]; then
		echo "hack/test.sh: unknown suite $suite; use unit, integration, e2e or long" >&2
		exit 2
	fi
done
hack/build.sh ./cmd/...
mkdir -p dist/test

# The end-to-end tests mostly wait, so they run alongside the others. CI has the time to keep the suites apart.
if (($# == 0)) && [[ -z ${CI:-} ]]; then
	set -m # its own process group, so that Ctrl-C can stop all of it
	e2e </dev/null >dist/test/e2e.log 2>&1 &
	set +m
	background=$!
	trap 'kill -- -$background; exit 130' INT TERM
	e2e() {
		local code=0
		wait "$background" || code=$?
		cat dist/test/e2e.log
		return "$code"
	}
fi

(($#)) || set -- unit integration e2e
failed=()
for suite; do
	echo "== $suite tests"
	"$suite" || failed+=("$suite")
done
if ((${#failed[@]})); then
	echo "== failed: ${failed[*]}"
	exit 1
fi
echo "== passed: $*"
