#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Runs each fuzz target for FUZZTIME (default 1m), then the property tests over more seeds.
set -euo pipefail
cd "$(dirname "$0")/.."
time=${FUZZTIME:-1m}
for pkg in $(go list ./internal/... | grep -v /controlplane); do
	for target in $(go test -list '^Fuzz' "$pkg" | grep '^Fuzz' || true); do
		echo "== $pkg $target"
		go test -run '^$' -fuzz "^$target\$" -fuzztime "$time" "$pkg"
	done
done
echo "== Job property tests"
go test -count=1 -timeout 60m ./internal/controller/{job,cronjob,vcjob} -run JobInvariants -seeds "${SEEDS:-5000}" -v
