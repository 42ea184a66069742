// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"context"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/clock"

	"github.com/drover-dev/drover/internal/controller/reconciletest"
	"github.com/drover-dev/drover/internal/core/cronjob"
	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/testutil/simulate"
)

func TestStatusIsWrittenWhenAnnotationsLeaveNoRoomForTheLedger(t *testing.T) {
	for _, room := range []int{0, 30, 70} {
		t.Run(fmt.Sprint(room), func(t *testing.T) {
			w := newCronWorld(t, Config{})
			w.cluster.SubmitCronJob(aCronJob("c", "* * * * *", withAnnotation("a", strings.Repeat("x", 256<<10-1-room))))
			w.pass(20 * time.Minute)
			same(t, "active", 20, len(w.cron().Status.Active))
			same(t, "status writes", 20, w.cluster.Requests()["PUT cronjob status"])
			_, err := record.DecodeLedger(w.cron().Annotations[spec.LedgerAnnotation], w.cron().UID)
			same(t, "has a ledger", room == 70, err == nil)
			w.checkInvariants()
		})
	}
}

// denyingAPI rejects Job writes as a webhook does that sets a code but no status reason.
type denyingAPI struct {
	simulatedCronAPI
	code int32
}

func (a denyingAPI) denial() error {
	return &apierrors.StatusError{ErrStatus: metav1.Status{Code: a.code, Message: `admission webhook "policy" denied the request: no`}}
}

func (a denyingAPI) CreateJob(context.Context, *batchv1.Job) (*batchv1.Job, error) {
	return nil, a.denial()
}

func (a denyingAPI) DeleteJobWithPods(context.Context, string, string, types.UID) error {
	return a.denial()
}

func TestWebhookDenialsAreRejectionsWhateverTheirCode(t *testing.T) {
	for _, code := range []int32{400, 403, 404, 409, 500} {
		t.Run(fmt.Sprint(code), func(t *testing.T) {
			w := newCronWorld(t, Config{})
			allowing, denying := w.c.api, denyingAPI{simulatedCronAPI{w.cluster}, code}
			w.cluster.SubmitCronJob(aCronJob("c", "* * * * *", withPolicy(batchv1.ReplaceConcurrent)))
			w.c.api = denying
			w.pass(119 * time.Second)
			same(t, "attempts, with backoff", 7, len(w.eventsOf("FailedCreate")))
			w.c.api = allowing
			w.pass(time.Second)
			same(t, "Jobs at the next scheduled time", []string{jobAt("c", "12:02:00")}, w.jobs())
			w.c.api = denying
			w.pass(time.Minute)
			same(t, "active after a denied replacement", 1, len(w.cron().Status.Active))
		})
	}
}

// slowAPI delays Job creation in the namespace "slow", as a webhook would.
type slowAPI struct{ *liveCronAPI }

func (a slowAPI) CreateJob(ctx context.Context, j *batchv1.Job) (*batchv1.Job, error) {
	if j.Namespace == "slow" {
		<-time.After(9 * time.Second)
		return nil, context.DeadlineExceeded
	}
	return a.liveCronAPI.CreateJob(ctx, j)
}

func TestASlowNamespaceDoesNotDelayAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := slowAPI{&liveCronAPI{cluster: simulate.New(time.Now())}}
		c := newController(batchCronKind(), Config{}, api, noEvents{}, clock.RealClock{}, slog.New(slog.DiscardHandler))
		c.crons, c.jobs = cache.NewIndexer(cache.MetaNamespaceKeyFunc, nil), cache.NewIndexer(cache.MetaNamespaceKeyFunc, c.kind.indexers())
		crons := []*batchv1.CronJob{aCronJob("c", "@every 65s")}
		for i := range 200 {
			crons = append(crons, aCronJob(fmt.Sprint("c", i), "* * * * *", func(c *batchv1.CronJob) { c.Namespace = "slow" }))
		}
		for _, cron := range crons {
			reconciletest.Must(t, c.crons.Add(api.cluster.SubmitCronJob(cron)))
			c.enqueue(cron)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 150*time.Second)
		defer cancel()
		reconciletest.Must(t, c.Run(ctx))
		same(t, "lateness", []time.Duration{0, 0}, api.late)
	})
}

func TestForgedLedgerIsReplaced(t *testing.T) {
	for name, entry := range map[string]string{
		"more runs than seconds":       "1oWN38et6q1sUtqmga8",
		"runs before the creation":     "1oWNffffUt00000",
		"a queue that ends in 9999":    "tb8000WN9999U38000000",
		"more runs than the schedule":  strconv.FormatInt(reconciletest.Start.Unix()+60, 36) + "WNzzzUzzz",
		"one start that counts as two": "1oSN1U1o",
	} {
		t.Run(name, func(t *testing.T) {
			w := newCronWorld(t, Config{})
			w.cluster.SubmitCronJob(aCronJob("c", "* * * * *", withAnnotation(spec.AnnotationConcurrency, "Enqueue"), withAnnotation(spec.AnnotationCatchUpLimit, "10000")))
			w.pass(time.Minute)
			head, _, _ := strings.Cut(w.cron().Annotations[spec.LedgerAnnotation], ";")
			w.edit(withAnnotation(spec.LedgerAnnotation, head+"; "+entry))
			same(t, "history that a command shows", []string{"12:01:00 started"}, w.history("c"))
			w.start()
			w.pass(time.Minute)
			same(t, "history", []string{"12:01:00 started", "12:02:00 waiting"}, w.history("c"))
			w.checkInvariants()
		})
	}
}

func TestResultIsStoredBeforeItsJobIsPruned(t *testing.T) {
	w := newCronWorld(t, Config{})
	w.cluster.SubmitCronJob(aCronJob("c", "* * * * *", withLimits(0, 0)))
	w.pass(time.Minute)
	w.failNext("DELETE job", simulate.CrashAfter)
	w.completeJobs(1)
	same(t, "crashes", 1, w.crashes)
	same(t, "result", spec.Complete, cronjob.History(w.observed("c"))[0].Result)
}

func TestDerivableLedgerIsStoredOnceItsJobIsPruned(t *testing.T) {
	w := newCronWorld(t, Config{})
	w.cluster.SubmitCronJob(aCronJob("c", "@every 1h", withLimits(0, 0)))
	w.pass(time.Hour)
	w.stopped(0, func() { w.edit(replaced) })
	w.completeJobs(1)
	w.pass(historyWriteDelay)
	same(t, "history", []string{"13:00:00 started"}, w.history("c"))
}
