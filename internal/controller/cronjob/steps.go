// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"cmp"
	"slices"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/lru"

	"github.com/drover-dev/drover/internal/apis/drover/v1alpha1"
	"github.com/drover-dev/drover/internal/core/cronjob/graph"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
)

// maxCachedSteps bounds a stepCache, at about 10 KB for each step.
const maxCachedSteps = 1024

// stepCache keeps the upstreams that were read last. Every sync of a step reads all the steps above it, and would otherwise decode
// their records each time. It is safe for concurrent use.
type stepCache struct{ byKey *lru.Cache }

// stepInputs is all that a graph.Step is built from. The resources of drover.dev come from caches and overlays, which replace an object
// instead of changing it, so they are compared by address.
type stepInputs struct {
	uid       types.UID
	version   string
	history   *v1alpha1.CronJobHistory
	backfills []*v1alpha1.Backfill
	jobs      []spec.Child
}

type cachedStep struct {
	from stepInputs
	step *graph.Step
}

func newStepCache() stepCache { return stepCache{lru.New(maxCachedSteps)} }

// get returns the step of key, and calls build unless its inputs are unchanged. It sorts the slices of in.
func (s stepCache) get(key string, in stepInputs, build func() *graph.Step) *graph.Step {
	slices.SortFunc(in.jobs, func(a, b spec.Child) int { return cmp.Compare(a.UID, b.UID) })
	slices.SortFunc(in.backfills, func(a, b *v1alpha1.Backfill) int { return cmp.Compare(a.UID, b.UID) })
	if item, ok := s.byKey.Get(key); ok {
		if known := item.(*cachedStep); known.from.equal(&in) {
			return known.step
		}
	}
	step := build()
	s.byKey.Add(key, &cachedStep{from: in, step: step})
	return step
}

func (a *stepInputs) equal(b *stepInputs) bool {
	sameCronJob := a.uid == b.uid && a.version == b.version
	return sameCronJob && a.history == b.history && slices.Equal(a.backfills, b.backfills) && slices.Equal(a.jobs, b.jobs)
}
