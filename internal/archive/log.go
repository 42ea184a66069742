// SPDX-License-Identifier: Apache-2.0

package archive

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/drover-dev/drover/internal/archive/spool"
	"github.com/drover-dev/drover/internal/core/run"
	"github.com/drover-dev/drover/internal/podlogs"
)

// KeepsLogs reports whether the logs of pod are archived when it is deleted.
func KeepsLogs(pod *corev1.Pod) bool { return spool.KeepsLogs(pod) }

// Log writes the output of a container's last attempt, or of the one before. pod comes from Pods. The error is ErrLogUnavailable if the
// log was not kept, and also ErrLogLost if it should have been. An incomplete log has notices.
func (r *Reader) Log(ctx context.Context, pod *corev1.Pod, container string, previous bool, o podlogs.Options, out io.Writer) error {
	if !KeepsLogs(pod) {
		return fmt.Errorf("%w: %s is false", ErrLogUnavailable, run.RetainFailedLogsAnnotation)
	}
	if r.isView {
		if _, err := r.Pod(ctx, pod.UID); errors.Is(err, ErrNotFound) {
			return ErrLogUnavailable
		} else if err != nil {
			return err
		}
	}
	status, found := podlogs.StatusOf(pod, container)
	if !found {
		return fmt.Errorf("pod %q did not run a container %q", pod.Name, container)
	}
	attempt := podlogs.AttemptOf(status, previous)
	// A log moves from the node to the spool to the database. Searching in that order cannot miss it. The database
	// is read in any case, because the copy in the spool may be half removed.
	records := r.unarchivedRecords(pod, container, attempt)
	stored, err := r.storedLog(ctx, pod.UID, container, attempt)
	switch {
	case err != nil:
		return err
	case stored.state == LogPartial && stored.note != "":
		records = appendEndNotice(stored.records, stored.note)
	case len(stored.records) > 0:
		records = stored.records
	case stored.pruned:
		return fmt.Errorf("%w: it was removed to free space (see --archive-max-size)", ErrLogUnavailable)
	case stored.state == LogExcluded:
		return fmt.Errorf("%w: %s", ErrLogUnavailable, stored.note)
	case stored.state == LogLost:
		return fmt.Errorf("%w: %s", ErrLogLost, stored.note)
	case stored.state == LogPending:
		return fmt.Errorf("%w: the recorder had not read it when the pod was deleted", ErrLogLost)
	case !stored.found && r.isView && hasRun(status): // the recorder of a server stores empty logs too
		return ErrLogUnavailable
	}
	return podlogs.Format(records, o, out)
}

// hasRun is false for a container that never started, which the kubelet reports as lost once its pod has ended.
func hasRun(s corev1.ContainerStatus) bool {
	exit := cmp.Or(s.State.Terminated, s.LastTerminationState.Terminated)
	return s.State.Running != nil || exit != nil && exit.Reason != podlogs.ReasonStatusUnknown
}

type storedLog struct {
	found   bool
	records []byte
	state   LogState
	note    string
	pruned  bool
}

func (r *Reader) storedLog(ctx context.Context, pod types.UID, container string, attempt int32) (log storedLog, err error) {
	_, version, err := r.open(ctx)
	if err != nil {
		return log, err
	}
	state := "coalesce(state, 0), coalesce(note, '')"
	if version < schemaVersion {
		state = "0, ''"
	}
	query := "SELECT logs_pruned, chunk IS NOT NULL, data, " + state + ` FROM pods
		LEFT JOIN logs ON pod_uid = uid AND container = $2 AND attempt = $3 WHERE uid = $1 ORDER BY chunk`
	var chunk []byte
	dest := []any{&log.pruned, &log.found, &chunk, &log.state, &log.note}
	err = r.eachRow(ctx, query, []any{pod, container, attempt}, dest, func() (err error) {
		log.records, err = decoder().DecodeAll(chunk, log.records)
		return err
	})
	return log, err
}

// appendEndNotice adds a line with the time of the last record.
func appendEndNotice(records []byte, reason string) []byte {
	last := parseRecord(records[bytes.LastIndexByte(bytes.TrimSuffix(records, []byte("\n")), '\n')+1:])
	return appendNotice(records, last.Time, podlogs.EndNoticePrefix+strings.Join(strings.Fields(reason), " ")+"]", last.Continues)
}

// LogRecord is a line, a part of a line or a notice in a LogBuffer.
type LogRecord struct {
	Time       time.Time
	Text       []byte // without the newline; of a notice, as passed to AppendNotice
	Continues  bool
	IsNotice   bool
	IsOmission bool // the notice stands for the middle of a log above the size limit
}

func parseRecord(raw []byte) LogRecord {
	at, rest, _ := podlogs.CutTimestamp(bytes.TrimSuffix(raw, []byte("\n")))
	stream, rest, _ := bytes.Cut(rest, []byte(" "))
	tag, text, _ := bytes.Cut(rest, []byte(" "))
	r := LogRecord{Time: at, Text: text, Continues: string(tag) == "P", IsNotice: string(stream) == "stderr"}
	if r.IsNotice {
		r.IsOmission = bytes.HasPrefix(text, []byte(omissionNotice))
		r.Text = bytes.TrimSuffix(bytes.TrimPrefix(text, []byte(podlogs.NoticePrefix)), []byte("]"))
	}
	return r
}

// LogRecords returns what PutCaptured has stored of a log, so that a recorder can continue it.
func (r *Reader) LogRecords(ctx context.Context, pod types.UID, container string, attempt int32) (records []LogRecord, err error) {
	stored, err := r.storedLog(ctx, pod, container, attempt)
	if err != nil {
		return nil, err
	}
	for raw := range bytes.Lines(stored.records) {
		records = append(records, parseRecord(raw))
	}
	return records, nil
}

// HasLog reports whether capturing a log again would be of no use: it was read to its end, or has been pruned.
func (r *Reader) HasLog(ctx context.Context, pod types.UID, container string, attempt int32) (has bool, err error) {
	const query = `SELECT 1 FROM pods WHERE uid = $1 AND (logs_pruned = 1
		OR EXISTS (SELECT 1 FROM logs WHERE pod_uid = $1 AND container = $2 AND attempt = $3
			AND (state = 0 OR state = 2 AND note = '')))`
	err = r.eachRow(ctx, query, []any{pod, container, attempt}, []any{&has}, nil)
	return has, err
}

func (r *Reader) unarchivedRecords(pod *corev1.Pod, container string, attempt int32) (records []byte) {
	if r.store.DataDir == "" || r.isView {
		return nil
	}
	node := NodeDir(r.store.DataDir)
	for _, root := range []string{filepath.Join(node, "logs"), string(spool.In(node))} {
		dir := podlogs.PodDir(root, pod)
		err := podlogs.EachAttempt(dir, func(c string, a int32, content io.Reader) (err error) {
			if c == container && a == attempt {
				records, err = io.ReadAll(content)
			}
			return err
		})
		if _, moved := os.Stat(dir); err == nil && moved == nil {
			return records
		}
	}
	return nil
}
