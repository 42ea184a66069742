// SPDX-License-Identifier: Apache-2.0

package gang

import (
	"maps"
	"sync/atomic"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/gang"
)

// groupState is what the controller remembers about one PodGroup.
type groupState struct {
	overlay reconcile.Overlay[*scheduling.PodGroup]
	// decision is stored by the admission pass and never modified. It is nil until the first pass has seen the PodGroup.
	decision atomic.Pointer[decision]

	// Used only by the admission pass.
	job        gang.Job
	jobVersion jobVersion

	// Used only by the PodGroup's sync.
	staleSince       time.Time           // when the stored status first lacked a coalesced change
	ungated, deleted sets.Set[types.UID] // pod writes that the cache does not show yet
}

// jobVersion identifies the inputs of groupState.job.
type jobVersion struct {
	uid                  types.UID
	generation, defaults int64
}

// decision is the result of admission for one PodGroup, whether or not it has been written.
type decision struct {
	outcome
	released sets.Set[types.UID] // gated pods that may start
}

type outcome struct {
	admitted, evicting   bool
	granted, preemptedBy string // annotation values
	waits, reason        string
	shortage, incomplete string
}

func (d *decision) annotations() map[string]string {
	return map[string]string{gang.GrantedKey: d.granted, gang.PreemptedByKey: d.preemptedBy}
}

// isStored reports whether g reflects the admission, grant and preemptor of d.
func (d *decision) isStored(g *scheduling.PodGroup) bool {
	return gang.IsAdmitted(g) == d.admitted && g.Annotations[gang.GrantedKey] == d.granted && g.Annotations[gang.PreemptedByKey] == d.preemptedBy
}

// applyTo returns g as it will be once d is written. d may be nil.
func (d *decision) applyTo(g *scheduling.PodGroup) *scheduling.PodGroup {
	if d == nil || d.isStored(g) {
		return g
	}
	next := *g
	next.Annotations = map[string]string{}
	maps.Copy(next.Annotations, g.Annotations)
	maps.Copy(next.Annotations, d.annotations())
	switch {
	case !d.admitted:
		next.Status.Phase = scheduling.GroupPending
	case !gang.IsAdmitted(g):
		next.Status.Phase = scheduling.GroupInqueue
	}
	return &next
}
