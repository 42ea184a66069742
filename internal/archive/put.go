// SPDX-License-Identifier: Apache-2.0

package archive

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"

	"github.com/drover-dev/drover/internal/core/diagnosis"
	"github.com/drover-dev/drover/internal/core/podstate"
)

const (
	findRun   = `SELECT namespace_uid FROM runs JOIN buckets ON buckets.id = bucket WHERE uid = $1`
	insertRun = `INSERT INTO runs (uid, bucket, outcome, reason, message, progress, started, finished, deleted, scheduled, labels, bytes,
		kind, namespace, name, owner_kind, owner_name, series, created)
		VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13, $14, $15, $16, $17, $18, $19)`
	updateRun = `UPDATE runs SET bucket = $2, outcome = $3, reason = $4, message = $5, progress = $6, started = $7, finished = $8,
		deleted = $9, scheduled = $10, labels = $11, bytes = $12 WHERE uid = $1`
	findBucket = `SELECT id FROM buckets WHERE namespace = $1 AND namespace_uid = $2 AND kind = $3 AND outcome = $4`

	insertPod = `INSERT INTO pods (uid, run_uid, finished, terminal, severity, attempts, exit_code, discarded_writes, namespace, bytes)
		VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10) ON CONFLICT (uid) DO `
	// A pod's first terminal state is final. Later copies differ only in being deleted, which would make a pod that
	// failed by itself look killed.
	putPod = insertPod + `UPDATE SET finished = excluded.finished, terminal = excluded.terminal, severity = excluded.severity,
		attempts = excluded.attempts, exit_code = excluded.exit_code, discarded_writes = excluded.discarded_writes, bytes = excluded.bytes
		WHERE pods.terminal = 0`
	putObject = `INSERT INTO objects VALUES ($1, $2) ON CONFLICT (uid) DO UPDATE SET data = excluded.data`
)

// Put stores a sanitized copy of a run or pod if it is Wanted. deletedAt is zero while the object exists. A run and its
// pods can be stored in any order.
func (t *Tx) Put(obj runtime.Object, deletedAt time.Time) error {
	if !Wanted(obj, deletedAt) {
		return nil
	}
	t.subject = obj.(metav1.Object)
	if pod, ok := obj.(*corev1.Pod); ok {
		if pod.DeletionTimestamp != nil && pod.Status.Phase != corev1.PodSucceeded {
			earlier := &corev1.Pod{}
			if err := t.Get(pod.UID, earlier); err == nil {
				pod = diagnosis.KeepWaitReasons(pod, earlier)
			} else if !errors.Is(err, ErrNotFound) {
				return err
			}
		}
		return t.putPod(putPod, pod, deletedAt)
	}
	data, err := encodeRecord(obj)
	if err != nil {
		return err
	}
	r := runRecord{Run: summarize(obj, deletedAt), labels: t.subject.GetLabels(), data: data}
	// If the run still exists, the recorder is about to store it and corrects this. Otherwise nothing would ever mark it.
	r.Deleted = r.Deleted || t.guest
	changed, err := t.putRun(r)
	if changed && r.Outcome == Failed {
		t.undiagnosed[r.UID] = true
	}
	return err
}

// runRecord is what is stored of a run.
type runRecord struct {
	Run
	namespaceUID types.UID // empty: that of the namespace that had the name when the run was created
	labels       map[string]string
	data         []byte
}

func (t *Tx) putRun(r runRecord) (changed bool, err error) {
	key := bucketKey{r.Namespace, r.namespaceUID, r.Kind, r.Outcome}
	stored, err := t.row(findRun, []any{r.UID}, &key.namespaceUID)
	if err == nil && !stored && key.namespaceUID == "" {
		_, err = t.row(namespaceAt, []any{r.Namespace, r.Created.Unix()}, &key.namespaceUID)
	}
	if err != nil || stored && t.guest {
		return false, err
	}
	bucket, err := t.bucketID(key)
	if err != nil {
		return false, err
	}
	r.OwnerName, r.Reason, r.Message = boundKey(r.OwnerName), clip(r.Reason, maxKey), clip(r.Message, maxMessage)
	labels := labelText(r.labels)
	args := []any{
		r.UID, bucket, r.Outcome, r.Reason, r.Message, r.Progress, r.Start.Unix(), r.End.Unix(), r.Deleted, max(0, r.Scheduled.Unix()),
		labels, runBytes(r.data, labels, r.Message),
	}
	if stored {
		_, err = t.exec(updateRun, args...)
	} else {
		_, err = t.exec(insertRun, append(args, r.Kind, r.Namespace, r.Name, r.OwnerKind, r.OwnerName,
			series(r.Namespace, cmp.Or(r.OwnerKind, r.Kind), cmp.Or(r.OwnerName, r.Name)), r.Created.Unix())...)
	}
	if err == nil {
		_, err = t.exec(putObject, r.UID, r.data)
	}
	return err == nil, err
}

func series(namespace, kind, name string) string { return namespace + "/" + kind + "/" + name }

// bucketID creates the bucket if necessary.
func (t *Tx) bucketID(key bucketKey) (id int64, err error) {
	if id = t.buckets[key]; id != 0 {
		return id, nil
	}
	args := []any{key.namespace, key.namespaceUID, key.kind, key.outcome}
	found, err := t.row(findBucket, args, &id)
	if err == nil && !found {
		_, err = t.row("INSERT INTO buckets (namespace, namespace_uid, kind, outcome) VALUES ($1, $2, $3, $4) RETURNING id", args, &id)
	}
	t.buckets[key] = id
	return id, err
}

func (t *Tx) putPod(statement string, pod *corev1.Pod, deletedAt time.Time) error {
	data, err := encodeRecord(pod)
	if err != nil {
		return err
	}
	s, run := summarizePod(pod, deletedAt), types.UID(boundKey(string(metav1.GetControllerOfNoCopy(pod).UID)))
	changed, err := t.exec(statement, pod.UID, run, s.finished.Unix(), podstate.IsFinished(pod), s.severity, s.attempts, s.exitCode,
		clip(podstate.DiscardedWrites(pod), maxMessage), pod.Namespace,
		podBytes(data, len(pod.Status.InitContainerStatuses)+len(pod.Status.ContainerStatuses)))
	if err != nil || changed == 0 {
		return err
	}
	if s.severity > 0 {
		t.undiagnosed[run] = true
	}
	_, err = t.exec(putObject, pod.UID, data)
	return err
}

// encodeRecord returns the stored form of a run or pod. It rejects one that could not be read back: protobuf, unlike JSON, can carry a
// time after the year 9999, and such a pod would fail every transaction that diagnoses its run.
func encodeRecord(obj runtime.Object) ([]byte, error) {
	data, err := encodeObject(Sanitize(obj))
	if err == nil {
		err = decodeObject(data, reflect.New(reflect.TypeOf(obj).Elem()).Interface())
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrRejected, err)
	}
	return data, nil
}

// Get reads the stored run or pod with the given UID into obj, or returns ErrNotFound.
func (t *Tx) Get(uid types.UID, obj runtime.Object) error {
	var data []byte
	if found, err := t.row("SELECT data FROM objects WHERE uid = $1", []any{uid}, &data); !found {
		return cmp.Or(err, ErrNotFound)
	}
	return decodeObject(data, obj)
}

// MarkDeleted catches up with missed deletions after a listing. It marks the runs of a kind in a namespace ("" for all of either) as
// deleted, except those that exist.
func (t *Tx) MarkDeleted(kind, namespace string, exist map[types.UID]bool) error {
	if t.guest {
		return nil
	}
	var c conditions
	c.equal("kind", kind)
	c.equal("namespace", namespace)
	var gone []int64
	var id int64
	var uid types.UID
	err := t.rows("SELECT id, uid FROM runs WHERE deleted = 0"+c.text, c.args, []any{&id, &uid}, func() error {
		if !exist[uid] {
			gone = append(gone, id)
		}
		return nil
	})
	for ids := range slices.Chunk(gone, 1000) {
		if err == nil {
			_, err = t.exec("UPDATE runs SET deleted = 1 WHERE id IN (" + idList(ids) + ")")
		}
	}
	return err
}
