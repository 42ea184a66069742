// SPDX-License-Identifier: Apache-2.0

// Package deps keeps libraries in go.mod until the packages that use them exist.
package deps

import (
	_ "github.com/chromedp/chromedp"
	_ "github.com/containers/gvisor-tap-vsock/pkg/virtualnetwork"
	_ "github.com/coreos/go-systemd/v22/daemon"
	_ "github.com/google/go-containerregistry/pkg/registry"
	_ "github.com/google/go-containerregistry/pkg/v1/layout"
	_ "github.com/google/go-containerregistry/pkg/v1/mutate"
	_ "github.com/google/go-containerregistry/pkg/v1/remote"
	_ "github.com/google/go-containerregistry/pkg/v1/tarball"
	_ "github.com/google/nftables"
	_ "github.com/klauspost/compress/zstd"
	_ "github.com/miekg/dns"
	_ "github.com/moby/profiles/seccomp"
	_ "github.com/moby/sys/mountinfo"
	_ "github.com/moby/sys/user"
	_ "github.com/nicholas-fedor/shoutrrr"
	_ "github.com/opencontainers/cgroups/devices"
	_ "github.com/opencontainers/cgroups/manager"
	_ "github.com/opencontainers/runtime-spec/specs-go"
	_ "github.com/opencontainers/umoci/oci/layer"
	_ "github.com/vishvananda/netlink"
	_ "github.com/vishvananda/netns"
	_ "gopkg.in/natefinch/lumberjack.v2"
	_ "k8s.io/kubernetes/cmd/kube-controller-manager/app"
	_ "modernc.org/sqlite"
)
