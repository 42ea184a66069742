// SPDX-License-Identifier: Apache-2.0

package podlogs

import (
	"bytes"
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// TailBytes is how much of a finished container's log Trim keeps at first. The end usually explains a failure.
const TailBytes = 16 << 10

// File is one file of a container's log.
type File struct {
	Path     string
	Size     int64
	Modified time.Time
	Rotated  bool
}

// Files lists the non-empty log files in a pod's log directory. Files that vanish meanwhile are left out.
func Files(podDir string) (files []File) {
	_ = filepath.WalkDir(podDir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() && strings.Contains(d.Name(), ".log") {
			if info, err := d.Info(); err == nil && info.Size() > 0 {
				files = append(files, File{path, info.Size(), info.ModTime(), !strings.HasSuffix(path, ".log")})
			}
		}
		return nil
	})
	return files
}

// SortForTrimming orders files by how little they will be missed: rotated files, then large ones, then small ones, each oldest first.
func SortForTrimming(files []File) {
	rank := func(f File) int {
		switch {
		case f.Rotated:
			return 0
		case f.Size > TailBytes:
			return 1
		}
		return 2
	}
	slices.SortFunc(files, func(a, b File) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), a.Modified.Compare(b.Modified), cmp.Compare(b.Path, a.Path))
	})
}

// Trim deletes a rotated file, or truncates a current one, and returns the bytes freed. With keepTail, which is safe only when nothing
// writes to the file, a file larger than TailBytes keeps its last records. Trim needs no free disk space.
func (f File) Trim(keepTail bool) (int64, error) {
	defer MarkDropped(f.Path) // once there is space for it
	if f.Rotated {
		return f.Size, os.Remove(f.Path)
	}
	file, err := os.OpenFile(f.Path, os.O_RDWR, 0)
	if err != nil {
		return 0, err
	}
	var tail []byte
	if keepTail && f.Size > TailBytes {
		tail = make([]byte, TailBytes)
		n, _ := file.ReadAt(tail, f.Size-TailBytes) // an unreadable tail is dropped with the rest
		_, tail, _ = bytes.Cut(tail[:n], []byte("\n"))
	}
	if err = file.Truncate(0); err == nil {
		_, err = file.Write(tail)
	}
	return f.Size - int64(len(tail)), errors.Join(err, file.Close())
}

// ReasonDropped is the event reason for output that was not stored, or was deleted before its pod.
const ReasonDropped = "LogsDropped"
