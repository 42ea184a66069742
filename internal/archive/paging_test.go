// SPDX-License-Identifier: Apache-2.0

package archive_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"

	. "github.com/drover-dev/drover/internal/archive"
)

func matches(f Filter, r Run) bool {
	is := func(want, got string) bool { return want == "" || want == got }
	return is(f.Namespace, r.Namespace) && is(string(f.Outcome), string(r.Outcome)) && is(f.OwnerName, r.OwnerName) &&
		strings.Contains(r.Name, f.Search) && !r.End.Before(f.Since) && (r.Deleted || !f.DeletedOnly) &&
		(f.Namespaces == nil || slices.ContainsFunc(f.Namespaces, func(n Namespace) bool { return n.Name == r.Namespace }))
}

// Every query plan must give the result of filtering and sorting all runs.
func TestPagesAndCountsMatchAPlainFilter(t *testing.T) {
	inBothStores(t, func(t *testing.T, f *fixture) {
		random := rand.New(rand.NewPCG(1, 2))
		pick := func(values ...string) string { return values[random.IntN(len(values))] }
		var objects []runtime.Object
		labelsOf := map[string]labels.Set{}
		for i := range 240 {
			owner := pick("report", "sync.v2", "sync.v2")
			if i < 60 {
				owner = "retired"
			}
			job := newJob(fmt.Sprint(owner, "-", i), owner, i/3+random.IntN(5), batchv1.JobConditionType(pick("Complete", "Complete", "Failed")))
			job.Namespace = pick("a", "a", "a", "b", "c", "d", "e", "f")
			job.Status.Conditions[0].LastTransitionTime.Time = job.CreationTimestamp.Add(time.Duration(random.IntN(30)) * time.Second)
			job.Labels = map[string]string{"app": owner, pick("tier", "example.com/tier"): pick("a", "A", "", "a_b")}
			objects, labelsOf[job.Name] = append(objects, job), job.Labels
		}
		f.put(time.Time{}, objects...)
		f.put(at(200).Time, objects[:220]...)
		must(t, f.w.Expire(t.Context(), at(8).Time))
		all, err := f.Runs(t.Context(), Filter{})
		must(t, err)

		for range 100 {
			f.SetScanLimit([]int{20, 20, 60, 1000}[random.IntN(4)])
			filter := Filter{
				Search: pick("", "", "", "sync", "retired", "-17", "v2-2", "9", "77", "e", "Z", "zq"), Outcome: Outcome(pick("", "", "failed", "succeeded")),
				DeletedOnly: random.IntN(2) == 0, Order: ParseOrder(pick("newest", "oldest", "longest", "shortest")),
				Labels: pick("", "", "", "app=retired", "tier=A", "tier!=a", "!tier,app in (report,none)", "example.com/tier=", "!app"),
			}
			switch random.IntN(5) {
			case 0:
				filter.Namespace, filter.OwnerKind, filter.OwnerName = "a", "cronjob", "report"
			case 1:
				filter.Namespace = "a"
			case 2, 3:
				filter.Namespaces = Named([]string{"a", "b", "c", "d"}[random.IntN(3):])
			}
			if random.IntN(2) == 0 {
				filter.Since = at(random.IntN(90)).Time
			}
			selector, err := labels.Parse(filter.Labels)
			must(t, err)
			slices.SortFunc(all, func(a, b Run) int {
				if !filter.Order.Ascending() {
					a, b = b, a
				}
				return cmp.Or(cmp.Compare(filter.Order.Key(a.Start, a.End), filter.Order.Key(b.Start, b.End)), cmp.Compare(a.Cursor.ID, b.Cursor.ID))
			})
			var want, got []string
			counts, series := map[Outcome]int{}, map[string]bool{}
			for _, run := range all {
				if matches(filter, run) && selector.Matches(labelsOf[run.Name]) {
					want, series[run.Namespace+run.OwnerName] = append(want, run.Name), true
					counts[run.Outcome]++
				}
			}
			for page := filter; len(got) <= len(all); {
				page.Limit = min(3+len(got)*2, 100)
				runs, err := f.Runs(t.Context(), page)
				must(t, err)
				for _, run := range runs {
					got = append(got, run.Name)
					page.After, err = ParseCursor(run.Cursor.String())
					must(t, err)
				}
				if len(runs) < page.Limit {
					break
				}
			}
			total, exact, err := f.Total(t.Context(), filter)
			must(t, err)
			gotCounts, err := f.Count(t.Context(), filter)
			must(t, err)
			groups, _, err := f.Groups(t.Context(), filter)
			must(t, err)
			if !slices.Equal(got, want) || total != len(want) || !exact || fmt.Sprint(gotCounts) != fmt.Sprint(counts) || len(groups) != len(series) {
				t.Fatalf("%+v:\ngot  %v, total %d, %v, %d groups\nwant %v, %v, %d groups", filter, got, total, gotCounts, len(groups), want, counts, len(series))
			}
		}
	})
}
