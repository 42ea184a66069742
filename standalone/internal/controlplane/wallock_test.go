// SPDX-License-Identifier: Apache-2.0

package controlplane

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"golang.org/x/sys/unix"
)

func TestRestartWaitsForTheLockOfAKilledCluster(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "member", "wal", "0.wal")
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	holder, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	setLock := func(kind int16) {
		if err := unix.FcntlFlock(holder.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: kind}); err != nil {
			t.Error(err)
		}
	}
	defer holder.Close()
	setLock(unix.F_WRLCK)
	synctest.Test(t, func(t *testing.T) {
		done := make(chan struct{})
		go func() {
			defer close(done)
			awaitWALUnlocked(t.Context(), dir)
		}()
		synctest.Wait()
		select {
		case <-done:
			t.Error("it did not wait for the lock")
		default:
		}
		setLock(unix.F_UNLCK)
		<-done
		if isLocked(path) {
			t.Error("the lock is still reported")
		}
	})
}
