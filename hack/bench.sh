#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Compares drover-controller with the Kubernetes controllers and prints a Markdown table. Run "make build" first.
# Arguments go to test/bench (see -help). Without arguments it runs every scenario and the standalone benchmark.
set -euo pipefail
cd "$(dirname "$0")/.."
hack/build.sh ./test/bench k8s.io/kubernetes/cmd/kube-controller-manager
bin/bench "$@"
if (($# == 0)); then
	echo
	go run ./test/bench/standalone
fi
