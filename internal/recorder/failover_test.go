// SPDX-License-Identifier: Apache-2.0

package recorder

import (
	"context"
	"errors"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/archive"
	"github.com/drover-dev/drover/internal/archive/postgres"
	"github.com/drover-dev/drover/internal/testutil/testpostgres"
)

// test/long/recording fails over to a real standby.
func TestRecorderResumesFromADatabaseThatLostCommits(t *testing.T) {
	server := testpostgres.Start(t)
	store, err := postgres.New("postgres://drover@/postgres?host=" + server.Host())
	must(t, err)
	var source counter
	source.n.Store(10)
	start(t, store, &source)
	source.awaitRecorded(t, store)
	server.Exec(t, `UPDATE recording SET last_commit = 'earlier'; UPDATE checkpoint SET revision = 5;
		DELETE FROM runs WHERE name IN ('run-6', 'run-10')`)
	source.n.Store(15)
	source.awaitRecorded(t, store)
}

// sinks is a Source that passes its sinks to the test.
type sinks chan *Sink

func (s sinks) Feed(_ context.Context, sink *Sink) { s <- sink }

func TestDeposedRecorderHandsOverWhatItHolds(t *testing.T) {
	server := testpostgres.Start(t)
	store, err := postgres.New(server.NewSchema(t))
	must(t, err)
	source := make(sinks, 10)
	r, _ := start(t, store, source)
	sink := <-source

	// The write begins as the recorder's, and ends after another replica has been elected.
	writing, elected := make(chan struct{}, 10), make(chan struct{})
	must(t, sink.Send(t.Context(), 1, func(tx *archive.Tx) error {
		select {
		case <-elected:
		default:
			writing <- struct{}{}
			<-elected
		}
		tx.SetRevision(7)
		return tx.Put(&batchv1.Job{ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: "held", UID: "held"}}, time.Now())
	}))
	<-writing
	server.Exec(t, "SELECT pg_terminate_backend(pid, 60000) FROM pg_locks WHERE locktype = 'advisory'")
	var winner *archive.Writer
	await(t, "the election", func() bool {
		winner, err = store.OpenWriter(t.Context())
		return !errors.Is(err, archive.ErrLocked)
	})
	close(elected)
	must(t, err)
	defer winner.Close()
	await(t, "the standby", func() bool { return winner.Verify(t.Context()) == nil && r.Health().Standby })
	reader := store.NewReader()
	defer reader.Close()
	revision, _ := winner.Revision(t.Context())
	if n, _, err := reader.Total(t.Context(), archive.Filter{}); n != 1 || revision != 0 {
		t.Errorf("%d runs and the revision %d, %v", n, revision, err)
	}
}
