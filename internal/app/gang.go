// SPDX-License-Identifier: Apache-2.0

package app

import (
	"context"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/utils/clock"

	"github.com/drover-dev/drover/internal/admission"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/config"
	"github.com/drover-dev/drover/internal/controller/gang"
	"github.com/drover-dev/drover/internal/controller/podgroup"
	"github.com/drover-dev/drover/internal/controller/queue"
	"github.com/drover-dev/drover/internal/kubeclient/volcano/client"
)

func (c *Controllers) addGang(cfg config.Controllers, d volcanoDeps) error {
	if (cfg.Gang == config.GangNone || d.native) && (cfg.Runs("vcjob") || cfg.Runs("podgroup")) { // who makes PodGroups, admits them
		p, err := gang.NewGangController(d.native, d.vc, c.kinds, d.caches, d.recorder, clock.RealClock{}, c.log.With("controller", "gang"))
		if err := d.add("gang", kindsServed, p, err); err != nil {
			return err
		}
	}
	if cfg.Runs("podgroup") {
		plain := podgroup.PlainPodConfig{Own: cfg.Gang == config.GangNone || d.native}
		p, err := podgroup.NewPlainPodController(plain, d.kube, d.vc, c.kinds, d.caches, clock.RealClock{}, c.log.With("controller", "podgroup"))
		if err := d.add("podgroup", kindsServed, p, err); err != nil {
			return err
		}
	}
	if cfg.Runs("queue") {
		kinds := c.kinds
		if cfg.Gang != config.GangNone && !d.native {
			kinds = nil // its scheduler says what queues have
		}
		p, err := queue.NewQueueController(d.vc, kinds, d.caches, d.recorder, clock.RealClock{}, c.log.With("controller", "queue"))
		if err := d.add("queue", kindsServed, p, err); err != nil {
			return err
		}
	}
	return nil
}

// hooks returns the admission webhooks for Volcano resources.
func (a *Admission) hooks(cfg config.Admission, kube kubernetes.Interface, vc *client.Client) []admission.Webhook {
	return slices.Concat(admission.VCJobs(a.queueByName, kube, cfg.SchedulerName), admission.VolcanoQueues(allQueues(vc)), admission.PodGroups(a.queueByName),
		admission.JobFlows(), admission.VCCronJobs())
}

// queueByName returns a queue, or nil, and how many others have it as their parent. One that the cache does not know may have been made a
// moment before its first Job, by the same manifest for instance: the API server is asked.
func (a *Admission) queueByName(ctx context.Context, name string) (q *scheduling.Queue, children int) {
	for _, o := range a.queues.GetStore().List() {
		switch other := o.(*scheduling.Queue); {
		case other.Name == name:
			q = other
		case other.Spec.Parent == name:
			children++
		}
	}
	if q == nil && name != "" {
		if live, err := a.vc.Queues().Get(ctx, name, metav1.GetOptions{}); err == nil {
			q = live
		}
	}
	return q, children
}

// allQueues returns how the queues are read as they are at the moment.
func allQueues(vc *client.Client) admission.AllQueues {
	return func(ctx context.Context) ([]scheduling.Queue, error) {
		list, err := vc.Queues().List(ctx, metav1.ListOptions{})
		if err != nil {
			return nil, err
		}
		return list.Items, nil
	}
}
