// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"slices"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/drover-dev/drover/internal/core/cronjob"
)

func TestPreviewPredictsTheController(t *testing.T) {
	starts, deletions := 0, 0
	for seed := range uint64(100) {
		s := newRandomRun(t, seed)
		w := s.w
		s.faults = 0
		for range 30 {
			s.endJob()
			w.pass(time.Duration(s.rng.IntN(300)) * time.Second)
			before := w.observed("c0")
			for range 3 {
				s.edit()
			}
			after := w.observed("c0")
			if after.CronJob.Generation == before.CronJob.Generation {
				continue
			}
			f, want := cronjob.Preview(&before, after), jobNames(before)
			for _, start := range f.Start {
				want.Insert(start.Name)
				starts++
			}
			for _, d := range slices.Concat(f.Replace, f.Prune) {
				want.Delete(d.Name)
				deletions++
			}
			w.settle()
			if got := jobNames(w.observed("c0")); !got.Equal(want) {
				t.Errorf("seed %d: not predicted %v, wrongly predicted %v\nfrom %+v\nto %+v %v", seed,
					sets.List(got.Difference(want)), sets.List(want.Difference(got)), before.CronJob.Spec, after.CronJob.Spec, after.CronJob.Annotations)
			}
		}
	}
	if starts < 20 || deletions < 20 {
		t.Errorf("the edits caused only %d starts and %d deletions", starts, deletions)
	}
}

func jobNames(o cronjob.Observed) sets.Set[string] {
	names := sets.New[string]()
	for _, job := range o.Children {
		names.Insert(job.Name)
	}
	return names
}
