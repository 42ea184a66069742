// SPDX-License-Identifier: Apache-2.0

package query

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/core/diagnosis"
	"github.com/drover-dev/drover/internal/core/gang"
	"github.com/drover-dev/drover/internal/query/explain"
	"github.com/drover-dev/drover/internal/query/workload"
)

// maxNamedInFront limits the gangs that an explanation names.
const maxNamedInFront = 3

// AddQueuePosition adds to e where its workload waits in a Volcano queue, and behind which gangs. It names every gang that s.Client
// may list, in any namespace, so that client must be the user's own.
func (s *Source) AddQueuePosition(ctx context.Context, e *Explanation) {
	queued := []diagnosis.Category{diagnosis.Queue, diagnosis.Preempted, diagnosis.Quota}
	if e.Diagnosis == nil || !slices.Contains(queued, e.Diagnosis.Category) {
		return
	}
	groups := workload.ListPodGroups(ctx, s.Client, e.Namespace)
	i := slices.IndexFunc(groups, func(g scheduling.PodGroup) bool {
		owner := metav1.GetControllerOfNoCopy(&g)
		return owner != nil && string(owner.UID) == e.UID && gang.PositionOf(&g) > 0
	})
	if i < 0 {
		return
	}
	own := &groups[i]
	if gang.PositionOf(own) > 1 {
		if all := workload.ListPodGroups(ctx, s.Client, metav1.NamespaceAll); len(all) > 0 {
			groups = all
		}
	}
	var r explain.Report
	r.Line("position", "%s", describePosition(own, groups))
	e.Text += r.String()
}

func describePosition(own *scheduling.PodGroup, visible []scheduling.PodGroup) string {
	position := gang.PositionOf(own)
	var front []*scheduling.PodGroup
	for i := range visible {
		g := &visible[i]
		if p := gang.PositionOf(g); p > 0 && p < position && g.Spec.Queue == own.Spec.Queue && g.UID != own.UID {
			front = append(front, g)
		}
	}
	slices.SortStableFunc(front, func(a, b *scheduling.PodGroup) int { return cmp.Compare(gang.PositionOf(a), gang.PositionOf(b)) })
	var names []string
	for _, g := range front[:min(len(front), maxNamedInFront)] {
		names = append(names, gang.OwnerName(g))
	}
	text := fmt.Sprintf("%s in queue %q", position, own.Spec.Queue)
	switch {
	case len(names) == 0:
		return text
	case len(names) < int(position)-1:
		return text + ", behind " + strings.Join(names, ", ") + " and more"
	}
	return text + ", behind " + strings.Join(names, ", ")
}
