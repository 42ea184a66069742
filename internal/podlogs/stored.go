// SPDX-License-Identifier: Apache-2.0

package podlogs

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// EachAttempt calls visit with the raw records of every attempt in the log directory of a pod that no longer runs.
func EachAttempt(podDir string, visit func(container string, attempt int32, records io.Reader) error) error {
	seen := map[string]bool{}
	return filepath.WalkDir(podDir, func(file string, d os.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		container := filepath.Base(filepath.Dir(file))
		number, _, isLog := strings.Cut(d.Name(), ".log")
		attempt, err := strconv.ParseInt(number, 10, 32)
		if path := Path(podDir, container, int32(attempt)); err == nil && isLog && !seen[path] {
			seen[path] = true
			return withRecords(path, func(records io.Reader) error { return visit(container, int32(attempt), records) })
		}
		return nil
	})
}

func withRecords(path string, use func(io.Reader) error) error {
	names, err := generations(path)
	if err != nil {
		return err
	}
	var files []io.Reader
	for _, name := range names {
		file, err := os.Open(name)
		if err != nil {
			return err
		}
		defer func() { _ = file.Close() }() // it was only read
		files = append(files, file)
	}
	if marker, err := os.Stat(droppedPath(path)); err == nil {
		records := bufio.NewReader(io.MultiReader(files...))
		first, _ := records.Peek(headerBytes) // use gets the same error
		at, _, _ := CutTimestamp(first)
		notice := cmp.Or(at, marker.ModTime()).UTC().Format(time.RFC3339Nano) + droppedRecord
		return use(io.MultiReader(strings.NewReader(notice), records))
	}
	return use(io.MultiReader(files...))
}

// droppedRecord is the first record, after its time, of a log for which MarkDropped was called.
const droppedRecord = " stderr F " + NoticePrefix +
	"parts of this log may be missing: it exceeded a limit of the node, or the disk was full]\n"

// LacksOutput reports whether the records that EachAttempt passes on begin with the notice of MarkDropped.
func LacksOutput(records []byte) bool {
	_, rest, _ := bytes.Cut(records, []byte(" "))
	return bytes.HasPrefix(rest, []byte(droppedRecord[1:]))
}

// Format is like Read for records in memory. It writes both streams to out and does not follow.
func Format(records []byte, o Options, out io.Writer) error {
	var skip int64 // lines before the tail
	if o.Tail != nil {
		complete := true
		for record := range bytes.Lines(records) {
			if complete {
				skip++
			}
			complete = !isPartial(record)
		}
		skip -= *o.Tail
	}
	w := newWriter(o, out, out)
	for record := range bytes.Lines(records) {
		if skip > 0 {
			if !isPartial(record) {
				skip--
			}
		} else if err := w.record(bytes.TrimSuffix(record, []byte("\n"))); errors.Is(err, errLimit) {
			break
		} else if err != nil {
			return err
		}
	}
	return nil
}
