#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Runs the slow suites, and the randomized tests of make test with more seeds, kills and Jobs. A failed step does not stop the others.
set -uo pipefail
cd "$(dirname "$0")/.."
code=0
long() { go test -C "$1" -count=1 -vet=off -timeout 60m "${@:2}" || code=1; } # module, arguments of go test

hack/test.sh long || code=1 # also builds the binaries
hack/test.sh cluster || code=1
long . ./internal/controller/{job,cronjob,vcjob,gang} -seeds 1000
long . ./internal/controller/cronjob -run AYearOfAPipeline -years 5
long . ./test/faults -long
long . ./test/gangs -run Random -seeds 60 -parallel 4
long standalone ./internal/node/runtime/host -long
long . ./test/e2e -run 'Kill|AtAnyMoment|TestJobsFinish|TestJobsContinue' -kills 50 -fault-jobs 60
RUNTIME=oci hack/upstream-e2e.sh || code=1
exit $code
