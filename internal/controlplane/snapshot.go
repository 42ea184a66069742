// SPDX-License-Identifier: Apache-2.0

package controlplane

import (
	"context"
	"fmt"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/etcdutl/v3/snapshot"
	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"

	"github.com/drover-dev/drover/internal/atomicfile"
)

// restoreRevisionBump keeps resource versions from going backwards for clients that outlive a restore, as etcd's documentation advises.
const restoreRevisionBump = 1_000_000_000

// SaveSnapshot writes a snapshot of the running etcd behind socket to file.
func SaveSnapshot(ctx context.Context, socket, file string) error {
	address, err := socketURL(socket)
	if err != nil {
		return err
	}
	if _, err := snapshot.NewV3(zap.NewNop()).Save(ctx, clientv3.Config{Endpoints: []string{address.String()}, Logger: zap.NewNop()}, file); err != nil {
		return fmt.Errorf("taking an etcd snapshot: %w", err)
	}
	return nil
}

// RestoreSnapshot creates a store for Config.EtcdDir from a file of SaveSnapshot.
func RestoreSnapshot(file, dir string) error {
	defaults := embed.NewConfig()
	if err := snapshot.NewV3(zap.NewNop()).Restore(snapshot.RestoreConfig{
		SnapshotPath: file, Name: memberName, OutputDataDir: storeData(dir), PeerURLs: []string{embed.DefaultInitialAdvertisePeerURLs},
		InitialCluster: defaults.InitialClusterFromName(memberName), InitialClusterToken: defaults.InitialClusterToken,
		RevisionBump: restoreRevisionBump, MarkCompacted: true,
	}); err != nil {
		return fmt.Errorf("restoring the etcd snapshot: %w", err)
	}
	return atomicfile.Write(storeComplete(dir), nil, 0o600)
}
