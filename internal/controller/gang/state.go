// SPDX-License-Identifier: Apache-2.0

package gang

import (
	"maps"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/gang"
)

// groupState is what the sync of one PodGroup remembers. It is dropped with the PodGroup.
type groupState struct {
	overlay                  reconcile.Overlay[*scheduling.PodGroup]
	staleSince               time.Time                  // when the stored status first lacked a coalesced change
	delayed                  *scheduling.PodGroupStatus // with the phase Running, while its write waits for the pods to start
	ungated, deleted, marked sets.Set[types.UID]        // pod writes that the cache does not show yet
}

// annotationsOf returns the annotations that record d. An empty value removes its key.
func annotationsOf(d *gang.Decision) map[string]string {
	annotations := map[string]string{
		gang.GrantedKey: "", gang.PreemptedByKey: d.PreemptedBy, gang.AttemptsKey: d.Attempts, gang.PositionKey: d.Position.Text(),
	}
	if d.Admitted {
		annotations[gang.GrantedKey] = d.Share.Text()
	}
	return annotations
}

// isStored reports whether g tells the next leader enough about d. A share that has only shrunk can wait for the next write, unless
// pods are evicted: the next leader would give their room back to the victim.
func isStored(g *scheduling.PodGroup, d *gang.Decision) bool {
	if gang.IsAdmitted(g) != d.Admitted || g.Annotations[gang.PreemptedByKey] != d.PreemptedBy ||
		g.Annotations[gang.AttemptsKey] != d.Attempts {
		return false
	}
	stored, ok := gang.Granted(g)
	return !d.Admitted || ok && (stored.Pods == d.Share.Pods || stored.Pods > d.Share.Pods && len(d.Evict) == 0)
}

// withDecision returns a shallow copy of g with the annotations and the admission of d.
func withDecision(g *scheduling.PodGroup, d *gang.Decision) *scheduling.PodGroup {
	next := *g
	next.Annotations = map[string]string{}
	maps.Copy(next.Annotations, g.Annotations)
	for key, value := range annotationsOf(d) {
		if next.Annotations[key] = value; value == "" {
			delete(next.Annotations, key)
		}
	}
	switch {
	case !d.Admitted:
		next.Status.Phase = scheduling.GroupPending
	case !gang.IsAdmitted(g):
		next.Status.Phase = scheduling.GroupInqueue
	}
	return &next
}
