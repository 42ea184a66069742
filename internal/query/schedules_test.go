// SPDX-License-Identifier: Apache-2.0

package query_test

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/drover-dev/drover/internal/cli/clitest"
	"github.com/drover-dev/drover/internal/core/cronjob"
	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/query"
	"github.com/drover-dev/drover/internal/testutil/fakecrd"
)

func TestTheDashboardShowsAFailedRerunWhoseJobIsGone(t *testing.T) {
	due := hour(2)
	c := clitest.CronJob("c", "0 2 * * *", clitest.InZone("UTC"), clitest.LastScheduled(2*time.Hour),
		clitest.Ledger(record.Tick{Due: due, Outcome: record.Started, Result: spec.Complete}))
	runs := record.Runs{Results: record.Results{Kept: true}, Attempts: []record.Attempt{
		{Due: due, Job: spec.JobName("c", due), Starter: record.BySchedule, Created: due, Result: spec.Complete},
		{Due: due, Job: "again", Starter: record.ByRerun, Created: hour(3), Result: spec.Failed},
	}}
	runs.Results.Set(due, record.RunFailed)
	ledger := c.Annotations[spec.LedgerAnnotation]
	history := cronjob.NextHistory(spec.FromBatch(clitest.CronJob("c", c.Spec.Schedule)), spec.Observer, ledger)
	metav1.SetMetaDataAnnotation(&history.ObjectMeta, spec.RunsAnnotation, runs.EncodeRuns(c.UID, ledger))
	client := fakecrd.Wrap(fake.NewClientset(c, finished(c, 2*time.Hour, clitest.Complete)))
	client.Histories.Put(history)
	ix := newIndex(t, client)

	list, err := ix.Schedules(t.Context(), query.Filter{}, time.UTC)
	must(t, err)
	if got := list.Schedules[0].State; got != query.Failed {
		t.Errorf("the list shows %q, want failed", got)
	}
	grid, err := ix.Pipeline(t.Context(), list.Schedules[0].Ref, query.Filter{Limit: 1})
	must(t, err)
	if cell := grid.Steps[0].Cells[0]; cell.State != query.Failed || cell.Run == nil || cell.Run.Name != "again" {
		t.Errorf("the grid shows %+v, want the failed rerun", cell)
	}
}
