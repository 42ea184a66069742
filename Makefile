# SPDX-License-Identifier: Apache-2.0
# Every target works from a clean clone. The first build compiles Kubernetes, which takes 10 to 15 minutes on two cores.

.DEFAULT_GOAL := help
SHELL := /bin/bash

demo: build ## run the examples on a temporary standalone cluster
	@hack/demo.sh

test: ## unit, integration and end-to-end tests
	@hack/test.sh

test-long: ## slow suites: test-cluster, version matrix, real workloads, packages, more kills and seeds, Kubernetes' specs on the OCI runtime
	@hack/test-long.sh

test-cluster: ## tests on real clusters, and a soak test; needs root
	@hack/test.sh cluster

cluster: ## start a real Kubernetes cluster with the chart, and print its kubeconfig; needs root
	@hack/build.sh ./cmd/...
	@hack/cluster.sh up

cluster-down: ## stop that cluster
	@hack/cluster.sh down

build: ## build the binaries into bin/
	@hack/build.sh ./cmd/... ./standalone/cmd/...

unit unit-standalone integration e2e: ## one suite of make test; unit is the root module alone
	@hack/test.sh $@

upstream-e2e: build ## Kubernetes' own Job and CronJob specs against `drover up`
	@hack/upstream-e2e.sh

differential: build ## run the same scenarios on upstream's controllers and on Drover's, and compare
	@hack/differential.sh

bench: build ## benchmarks, compared with upstream's controllers
	@hack/bench.sh

fuzz: ## fuzz each target for a minute, and run the property tests with more seeds
	@hack/fuzz.sh

lint: ## the linters of .golangci.yml
	@hack/lint.sh

generate: build ## regenerate CRDs, deep-copy code and the command reference
	@go generate ./...
	@hack/cli-reference.sh

verify: ## fail if generated files, go.mod or formatting are stale
	@hack/verify.sh

clean: ## remove build output
	@rm -rf bin dist

help: ## list the targets
	@awk -F':.*## ' '/^[a-z0-9 -]+:.*## /{printf "  make %-22s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

-include hack/dist.mk

.PHONY: demo test test-long test-cluster cluster cluster-down build unit unit-standalone integration e2e upstream-e2e differential bench fuzz lint generate verify clean help
