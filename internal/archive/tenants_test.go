// SPDX-License-Identifier: Apache-2.0

package archive_test

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"

	. "github.com/drover-dev/drover/internal/archive"
	"github.com/drover-dev/drover/internal/podlogs"
)

func (f *fixture) shrink(limit int64) map[string]Removed {
	removed, err := f.w.Shrink(f.tb.Context(), limit)
	must(f.tb, err)
	return removed
}

func noise(n int) string {
	data := make([]byte, n/2)
	rand.Read(data)
	return hex.EncodeToString(data)
}

// putRuns adds runs with one pod each, which has a log unless logBytes is 0.
func (f *fixture) putRuns(namespace string, first, n, logBytes int) {
	f.update(func(tx *Tx) (err error) {
		for i := first; i < first+n; i++ {
			name := fmt.Sprint(namespace, i)
			job, pod := newJob(name, "", i, batchv1.JobFailed), newPod(name+"-pod", name, i, 1)
			job.Namespace, pod.Namespace, job.Labels = namespace, namespace, map[string]string{"team": namespace}
			if err = errors.Join(err, tx.Put(pod, time.Time{}), tx.Put(job, at(i+1).Time)); logBytes > 0 {
				err = errors.Join(err, tx.PutLog(pod.UID, "c", 0, strings.NewReader(stamp+"F "+noise(logBytes)+"\n")))
			}
		}
		return err
	})
}

func TestBurstCostsOnlyItsOwnNamespace(t *testing.T) {
	for name, burst := range map[string]struct{ runs, logBytes int }{"logs": {20, 200 << 10}, "runs": {250, 0}} {
		t.Run(name, func(t *testing.T) {
			inBothStores(t, func(t *testing.T, f *fixture) {
				f.putRuns("quiet", 0, 10, 100)
				before, err := f.w.Size(t.Context())
				must(t, err)
				f.putRuns("noisy", 100, burst.runs, burst.logBytes)
				after, err := f.w.Size(t.Context())
				must(t, err)
				removed := f.shrink((before + after) / 2)
				noisy := removed["noisy"]
				if len(removed) != 1 || (noisy.Runs > 0) != (burst.logBytes == 0) {
					t.Errorf("removed %+v", removed)
				}
				if log, err := f.log(newPod("quiet0-pod", "quiet0", 0, 1), podlogs.Options{}); err != nil || len(log) != 101 {
					t.Errorf("the oldest log: %q, %v", log, err)
				}
				usage, err := f.Usage(t.Context())
				if err != nil || len(usage) != 2 || usage[0].Runs != int64(burst.runs-noisy.Runs) || usage[1].Runs != 10 {
					t.Errorf("usage %+v, %v", usage, err)
				}
				must(t, f.w.Expire(t.Context(), at(1000).Time))
				if left := f.column("SELECT namespace FROM namespace_usage"); left != "" {
					t.Errorf("usage is left for %s", left)
				}
			})
		})
	}
}

func (f *fixture) putEach(objects ...runtime.Object) []SetAside {
	var changes []func(*Tx) error
	for _, obj := range objects {
		changes = append(changes, func(tx *Tx) error { return tx.Put(obj, at(50).Time) })
	}
	setAside, err := f.w.UpdateEach(f.tb.Context(), changes)
	must(f.tb, err)
	return setAside
}

// The texts are those that the API server does not limit.
func FuzzOddObjectsAreStored(f *testing.F) {
	f.Add(noise(8000), noise(8000), noise(20_000), "9999-12-31T23:59:59-23:00")
	f.Add("\x00\xff", "'", strings.Repeat("\x00", 5000), "0000-01-01T00:00:00Z")
	stores := []*fixture{newFixture(f, newSQLite(f)), newFixture(f, newPostgres(f))}
	f.Fuzz(func(t *testing.T, ownerName, ownerUID, text, scheduled string) {
		for _, shared := range stores {
			s, name := &fixture{shared.Reader, t, shared.store, shared.w}, strings.ToLower(rand.Text())
			job, pod := newJob(name, "x"+ownerName, 0, batchv1.JobFailed), newPod(name+"-pod", name, 0, 1)
			job.Status.Conditions[0].Reason, job.Status.Conditions[0].Message = text, text
			job.Annotations = map[string]string{batchv1.CronJobScheduledTimestampAnnotation: scheduled}
			job.Labels = map[string]string{text: text}
			pod.OwnerReferences[0].UID, pod.Status.Message = types.UID(ownerUID), text
			if setAside := s.putEach(job, pod); len(setAside) > 0 {
				t.Fatalf("%s: %v", s.store.Name, setAside)
			}
			if _, err := s.run(job.UID).Scheduled.UTC().MarshalJSON(); err != nil {
				t.Error(err)
			}
		}
	})
}

func TestUnwritableRecordIsSetAsideWithAGap(t *testing.T) {
	inBothStores(t, func(t *testing.T, f *fixture) {
		unreadable, rejected := newPod("unreadable", "after", 0, 1), newJob("rejected", "", 0, batchv1.JobFailed)
		unreadable.Namespace, unreadable.Status.StartTime = "odd", new(metav1.Unix(1<<40, 0))
		rejected.Namespace, rejected.Status.Conditions[0].Reason = "odd", "Taken"
		taken := newJob("before", "", 0, batchv1.JobFailed)
		taken.Status.Conditions[0].Reason = "Taken"
		f.exec("CREATE UNIQUE INDEX rejects ON runs (reason)")
		setAside := f.putEach(taken, unreadable, rejected, newJob("after", "", 1, batchv1.JobFailed))
		if len(setAside) != 2 || setAside[1].Name != "rejected" || f.names(Filter{}) != "after before" {
			t.Errorf("set aside %v, stored %s", setAside, f.names(Filter{}))
		}
		if gaps := f.column("SELECT namespace FROM gaps"); gaps != "odd" {
			t.Errorf("gaps in %q", gaps)
		}
	})
}

func (f *fixture) exec(statement string) {
	db, err := f.store.Open(f.tb.Context(), f.store.DataDir != "")
	must(f.tb, err)
	defer db.Close()
	_, err = db.Exec(statement)
	must(f.tb, err)
}

// A release that does not know the additions creates the schema, and writes again after a rollback.
func TestRowsOfTheReleasedSchemaAreCaughtUp(t *testing.T) {
	for name, store := range map[string]*Store{"sqlite": newSQLite(t), "postgres": newPostgres(t)} {
		t.Run(name, func(t *testing.T) {
			f := &fixture{tb: t, store: store}
			f.exec(store.Dialect.Migration(0) + ";" + store.Dialect.Migration(1))
			f.exec("INSERT INTO buckets (namespace, namespace_uid, kind, outcome) VALUES ('ns', '', 'job', 'succeeded')")
			putOld := func(name string) {
				job := newJob(name, "", 0, batchv1.JobComplete)
				job.Labels = map[string]string{"age": "old"}
				blob := func(obj any) string {
					if store.DataDir == "" {
						return fmt.Sprintf(`'\x%x'`, EncodeObject(obj))
					}
					return fmt.Sprintf("x'%x'", EncodeObject(obj))
				}
				f.exec(fmt.Sprintf(`INSERT INTO runs (uid, bucket, outcome, reason, message, progress, started, finished, deleted, kind, namespace,
						name, owner_kind, owner_name, series, created)
						VALUES ('%[1]s', 1, 'succeeded', '', '', '', 1, 2, 1, 'job', 'ns', '%[1]s', '', '', '', 1);
					INSERT INTO pods (uid, run_uid, finished, terminal, severity, attempts) VALUES ('%[1]s-pod', '%[1]s', 2, 1, 0, 1);
					INSERT INTO objects VALUES ('%[1]s', %[2]s); INSERT INTO objects VALUES ('%[1]s-pod', %[3]s);
					INSERT INTO logs VALUES ('%[1]s-pod', 'c', 0, 0, 2, 700, %[3]s, 0, '', '%[1]s')`, name, blob(job), blob(newPod("p", name, 0, 0))))
			}
			putOld("first")
			f = newFixture(t, store)
			putOld("second")
			if _, err := f.Runs(t.Context(), Filter{Labels: "age=old"}); !errors.Is(err, ErrUnsupported) {
				t.Errorf("before the labels are indexed: %v", err)
			}
			for more := true; more; {
				var err error
				more, err = f.w.CatchUp(t.Context())
				must(t, err)
			}
			usage, err := f.Usage(t.Context())
			if names := f.names(Filter{Labels: "age=old"}); names != "second first" || err != nil || len(usage) != 1 || usage[0].LogBytes != 2000 {
				t.Errorf("runs %q, usage %+v, %v", names, usage, err)
			}
		})
	}
}
