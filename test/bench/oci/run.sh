#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Compares the OCI runtime with podman and with the bare runtime. Needs root and bin/drover; -help lists the flags.
set -euo pipefail
cd "$(dirname "$0")/../../.."
((EUID == 0)) || { echo "$0: run this as root" >&2; exit 1; }
hack/need.sh busybox-static crun runc iproute2 podman catatonit netavark aardvark-dns iptables
go build -o bin/bench-oci ./test/bench/oci
# Private namespaces keep podman's bridge, firewall rules and state off the host, and let the benchmark attribute every
# visible process to the engine that it is measuring.
exec unshare --net --pid --mount-proc --kill-child catatonit -- sh -ec '
	ip link set lo up
	for dir in /run /dev/shm; do mount -t tmpfs tmpfs "$dir"; done
	exec bin/bench-oci "$@"' sh "$@"
