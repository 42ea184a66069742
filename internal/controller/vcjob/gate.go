// SPDX-License-Identifier: Apache-2.0

package vcjob

import (
	"context"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/drover-dev/drover/internal/controller/gate"
	"github.com/drover-dev/drover/internal/core/podstate"
	"github.com/drover-dev/drover/internal/core/run"
	"github.com/drover-dev/drover/internal/core/vcjob"
	"github.com/drover-dev/drover/internal/kubeclient/volcano/client"
)

func (c *Controller) attachGate(vc *client.Client, synced func() bool) {
	c.cfg.Gate.Attach(run.KindVolcanoJob, gate.Kind{
		Cache: c.jobs, Synced: synced, Queue: c.queue,
		Get: func(ctx context.Context, namespace, name string) (metav1.Object, error) {
			return c.api.Job(ctx, namespace, name)
		},
		List: func(ctx context.Context, namespace string, options metav1.ListOptions) (runtime.Object, error) {
			return vc.Jobs(namespace).List(ctx, options)
		},
	})
}

// checkStart adds the decision on the Job's start conditions to o. It reports whether the sync proceeds.
func (s *jobSync) checkStart(ctx context.Context, o *vcjob.Observed) (proceed bool, err error) {
	if vcjob.IsFinal(s.job.Status.State.Phase) {
		return true, nil
	}
	decision, stale, err := s.c.cfg.Gate.Check(ctx, s.job, slices.ContainsFunc(o.Pods, podstate.IsActive))
	o.Start = decision
	return !stale, err
}
