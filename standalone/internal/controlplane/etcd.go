// SPDX-License-Identifier: Apache-2.0

package controlplane

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"path/filepath"
	"syscall"
	"time"

	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/storage/wal"

	"github.com/drover-dev/drover/internal/atomicfile"
	"github.com/drover-dev/drover/standalone/internal/cluster/zapslog"
)

const (
	// memberName is stored in the data directory and must never change.
	memberName = "drover"
	// walSegment is the size of a preallocated log segment. Two of etcd's default 64 MB fill a small disk, and slow the first start on
	// file systems that write the zeros.
	walSegment = 16 << 20
	// defragAbove is the reclaimable space, in megabytes, above which etcd defragments at startup.
	defragAbove = 256
	// listenPoll is the interval between attempts to connect to a starting etcd.
	listenPoll = 2 * time.Millisecond
)

// startEtcd starts a single-member etcd and waits until it is ready. fatal receives later fatal errors, such as a full disk, and must
// not block.
func startEtcd(ctx context.Context, c *Config, fatal func(error)) (*embed.Etcd, error) {
	socket, err := socketURL(c.EtcdSocket)
	if err != nil {
		return nil, err
	}
	wal.SegmentSizeBytes = walSegment

	cfg := embed.NewConfig()
	cfg.Name = memberName
	cfg.InitialCluster = cfg.InitialClusterFromName(cfg.Name)
	cfg.Dir = storeData(c.EtcdDir)
	cfg.ListenClientUrls = []url.URL{*socket}
	cfg.AdvertiseClientUrls = []url.URL{*socket}
	cfg.ListenPeerUrls = nil // single member; AdvertisePeerUrls only names it
	cfg.EnableGRPCGateway = false
	// A single member elects itself after one to five ticks. etcd's defaults would add up to a second to each start.
	cfg.TickMs, cfg.ElectionMs = 50, 250
	cfg.UnsafeNoFsync = c.NoSync
	cfg.QuotaBackendBytes = storeQuota(c.EtcdDir)
	if canDefragment(c.EtcdDir, fileSize(storeDatabase(c.EtcdDir))) {
		cfg.BootstrapDefragThresholdMegabytes = defragAbove
	}
	// kube-apiserver compacts the store, so etcd does not.
	cfg.AutoCompactionRetention = "0"
	// SnapshotCatchUpEntries keeps its default although there are no followers. At startup, up to a megabyte of entries is applied as
	// one batch. If an election times out meanwhile, as on a busy machine, raft reads those entries and panics if they were compacted.
	cfg.MaxWalFiles = 2
	cfg.MaxSnapFiles = 2
	log := zapslog.New(c.Log.With("component", "etcd"), fatal)
	cfg.ZapLoggerBuilder = embed.NewZapLoggerBuilder(log)

	awaitWALUnlocked(ctx, cfg.Dir)
	e, err := embed.StartEtcd(cfg)
	if err != nil {
		return nil, storeError(c.EtcdDir, err)
	}
	select {
	case <-e.Server.ReadyNotify():
		// The API server cannot start on a store that rejects writes.
		if err := errors.Join(atomicfile.Write(storeComplete(c.EtcdDir), nil, 0o600), clearNoSpaceAlarm(ctx, c, e.Server)); err != nil {
			e.Close()
			return nil, storeError(c.EtcdDir, err)
		}
		return e, nil
	case err := <-e.Err():
		e.Close()
		return nil, storeError(c.EtcdDir, err)
	}
}

// waitListening waits until etcd accepts connections, because a gRPC client that fails retries only after a second. It returns early
// with the result in up, which it leaves in the channel, or with a fatal error.
func waitListening(socket string, up chan error, fatal <-chan error) error {
	address, err := socketURL(socket)
	if err != nil {
		return err
	}
	for {
		if conn, err := net.Dial("unix", address.Path); err == nil {
			return conn.Close()
		}
		select {
		case err := <-up:
			up <- err
			return err
		case err := <-fatal:
			return err
		case <-time.After(listenPoll):
		}
	}
}

// storeError adds the directory and a likely cause to an etcd error.
func storeError(dir string, err error) error {
	if errors.Is(err, syscall.ENOSPC) {
		return fmt.Errorf("the disk under %s is full: %w", dir, err)
	}
	return fmt.Errorf("starting etcd in %s: %w", dir, err)
}

// maxSocketPath is the capacity of sockaddr_un on Linux, without the final zero byte.
const maxSocketPath = 107

// socketURL returns the URL of a Unix socket. A path longer than maxSocketPath goes through a descriptor of its directory, which stays
// open for the life of the process.
func socketURL(path string) (*url.URL, error) {
	if len(path) <= maxSocketPath {
		return &url.URL{Scheme: "unix", Path: path}, nil
	}
	dir, err := syscall.Open(filepath.Dir(path), syscall.O_RDONLY|syscall.O_DIRECTORY|syscall.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("opening the directory of etcd's socket: %w", err)
	}
	return &url.URL{Scheme: "unix", Path: fmt.Sprintf("/proc/self/fd/%d/%s", dir, filepath.Base(path))}, nil
}
