// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"fmt"
	"strings"
	"testing"
	"time"
	"unicode"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/drover-dev/drover/internal/apis/drover/v1alpha1"
	"github.com/drover-dev/drover/internal/core/cronjob/backfill"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/cronjob/view"
)

// The tests in this file cover the stored state that a tenant can edit.

func queueingCronJob(annotations map[string]string) Observed {
	annotations[spec.AnnotationConcurrency], annotations[spec.AnnotationCatchUpLimit] = "Enqueue", "10000"
	now := at("2024-05-16 10:00:30")
	c := &spec.CronJob{Name: "cj", UID: uid, Created: now.Add(-time.Hour), Annotations: annotations, Spec: spec.Spec{Schedule: "* * * * *", Concurrency: spec.Allow}}
	return Observed{CronJob: c, Rules: ReadAs(spec.Sole, c, time.LoadLocation, time.UTC), Now: now, Awake: now, Options: DefaultOptions()}
}

// FuzzDecideOnAStoredLedger checks that no ledger makes a decision panic, or exceed its limits.
func FuzzDecideOnAStoredLedger(f *testing.F) {
	head := "1 3f2a9c1e Asdkp40 K" + queueingCronJob(map[string]string{}).Rules.Key + " ; "
	for _, entries := range []string{"1oWN38et6q1sUtqmga8", "sdkmdoWNzzUzz", "sdkmdoWNzzzUzzz", "sdkmdoFN5U8c:x 1oSL-1 1oW:%1B", "38000000W"} {
		f.Add(head+entries, false)
		f.Add(strings.Replace(head, " K", " I1 Kx", 1)+entries, true)
	}
	f.Fuzz(func(t *testing.T, text string, inHistory bool) {
		o := queueingCronJob(map[string]string{spec.LedgerAnnotation: text})
		if inHistory {
			o.CronJob.History, o.CronJob.Annotations[spec.LedgerAnnotation] = &v1alpha1.CronJobHistory{Ledger: text}, ""
		}
		for _, role := range []spec.Role{spec.Sole, spec.Observer} {
			o.Rules = ReadAs(role, o.CronJob, time.LoadLocation, time.UTC)
			for _, tick := range History(o) {
				if strings.ContainsFunc(view.Why(tick), unicode.IsControl) {
					t.Errorf("control character in %q", view.Why(tick))
				}
			}
			_ = CheckRelease(o)
			p := Decide(o)
			if len(p.Start) > o.Options.MaxStarts {
				t.Errorf("%d starts", len(p.Start))
			}
			if next := Account(o, p, Outcomes{}).Memory.ledger; len(next) > 128<<10 {
				t.Errorf("the next ledger has %d bytes", len(next))
			}
		}
	})
}

func FuzzBackfillAnnotation(f *testing.F) {
	f.Add(`"id":2,"maxParallel":3,"pending":"1715850000 60*5","active":"1715849940","failed":"60","succeeded":1,"covered":[[1,2],[60,1715850300]]`)
	f.Add(`"id":1,"maxParallel":1,"canceled":3,"covered":[[60,59]]`)
	f.Add(`"id":1,"maxParallel":1,"pending":"1*2000000000","covered":[[1,2]]`)
	f.Add(`"id":9223372036854775807,"maxParallel":1,"covered":[[-1,9223372036854775807]]`)
	f.Fuzz(func(t *testing.T, fields string) {
		o := queueingCronJob(map[string]string{spec.BackfillAnnotation: fmt.Sprintf(`{"uid":%q,%s}`, uid, fields)})
		c := o.CronJob
		object, _ := backfill.Import(c)
		if object == nil {
			return
		}
		c.Attach(nil, []*v1alpha1.Backfill{object})
		checkAdmission(t, o, object)
		if mirror := backfill.Mirror(c); mirror != "" {
			c.Annotations[spec.BackfillAnnotation] = mirror
		}
		if again, _ := backfill.Import(c); again != nil {
			t.Errorf("%s is imported again as %s", object.Name, again.Name)
		}
	})
}

func FuzzBackfillResource(f *testing.F) {
	f.Add("2024-05-01", "2024-05-02T00:00:00+02:00", int32(0), "", "", int32(0))
	f.Add("1970-01-01T00:00:01Z", "9999-12-31", int32(0), "", "", int32(0))
	f.Add("", "", int32(1), "60*10000", "1*101", int32(-1))
	f.Add("", "", int32(7), "180 60", "60 60", int32(5))
	f.Fuzz(func(t *testing.T, from, to string, id int32, pending, active string, succeeded int32) {
		o := queueingCronJob(map[string]string{})
		object := &v1alpha1.Backfill{
			Spec:   v1alpha1.BackfillSpec{CronJobRef: v1alpha1.CronJobReference{Name: "cj"}, From: from, To: to, MaxParallel: succeeded},
			Status: v1alpha1.BackfillStatus{ID: id, CronJobUID: uid, PendingTimes: pending, ActiveTimes: active, Succeeded: succeeded},
		}
		o.CronJob.Attach(nil, []*v1alpha1.Backfill{object})
		if id == 0 {
			checkAdmission(t, o, object)
		}
		if b, err := LatestBackfill(o); err == nil && len(AdvanceBackfill(o, &b, o.Now).Start)+len(b.Active) > backfill.MaxParallel {
			t.Errorf("too many Jobs: %s", b.Progress())
		}
	})
}

// checkAdmission admits a Backfill, and checks that its status is either readable or gives a reason.
func checkAdmission(t *testing.T, o Observed, object *v1alpha1.Backfill) {
	t.Helper()
	if object.Status, _ = AdmitBackfill(o, object); object.Status.ID == 0 {
		if !strings.HasPrefix(backfill.Rejection(&object.Status), "spec.") {
			t.Errorf("the rejection names no field: %+v", object.Status)
		}
	} else if _, err := backfill.StateOf(object); err != nil {
		t.Errorf("the first status is invalid: %v", err)
	}
}

func TestBackfillRecordsStayWithinTheirLimitAndSettle(t *testing.T) {
	const limit = 1000 // of the schema
	c := queueingCronJob(map[string]string{}).CronJob
	for i := range int64(limit + 5) {
		c.Backfills = append(c.Backfills, &v1alpha1.Backfill{
			ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint("b", i)},
			Status:     v1alpha1.BackfillStatus{ID: int32(i + 1), CronJobUID: uid, Started: backfill.UnixRange(100*i, 100*i+10)},
		})
	}
	c.History = NextHistory(c, spec.Sole, "")
	if diff := cmp.Diff(v1alpha1.BackfillRecord{ID: 6, Started: backfill.UnixRange(0, 510)}, c.History.Backfills[0]); diff != "" {
		t.Errorf("oldest record (-want +got):\n%s", diff)
	}
	if n, again := len(c.History.Backfills), NextHistory(c, spec.Sole, ""); n != limit || again != nil {
		t.Errorf("%d records; written again: %t", n, again != nil)
	}
}

func TestReportedJobsAreForgottenOnceDeleted(t *testing.T) {
	o := queueingCronJob(map[string]string{})
	for i := range 5 {
		o.Children = []spec.Child{{Name: fmt.Sprint("unexpected-", i), UID: types.UID(fmt.Sprint(i))}}
		o.Memory = Account(o, Decide(o), Outcomes{}).Memory
	}
	if n := len(o.Memory.reported); n != 1 {
		t.Errorf("%d Jobs are remembered, want 1", n)
	}
}
