// SPDX-License-Identifier: Apache-2.0

package controlplane

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"
	"k8s.io/apimachinery/pkg/util/wait"
)

const (
	walLockPoll    = 10 * time.Millisecond
	walLockTimeout = 30 * time.Second
)

// awaitWALUnlocked waits until no process has a lock on etcd's log in dataDir. A killed cluster's locks can outlive it: they belong to
// its open files, which a child that it has just forked shares until that child executes its program. etcd tries only once.
func awaitWALUnlocked(ctx context.Context, dataDir string) {
	// After the timeout, etcd reports the lock.
	_ = wait.PollUntilContextTimeout(ctx, walLockPoll, walLockTimeout, true, func(context.Context) (bool, error) {
		dir := filepath.Join(dataDir, "member", "wal")
		files, _ := os.ReadDir(dir) // a new store has none
		return !slices.ContainsFunc(files, func(f os.DirEntry) bool { return isLocked(filepath.Join(dir, f.Name())) }), nil
	})
}

func isLocked(path string) bool {
	file, err := os.Open(path)
	if err != nil {
		return false
	}
	defer func() { _ = file.Close() }() // it is not written
	lock := unix.Flock_t{Type: unix.F_WRLCK}
	return unix.FcntlFlock(file.Fd(), unix.F_OFD_GETLK, &lock) == nil && lock.Type != unix.F_UNLCK
}
