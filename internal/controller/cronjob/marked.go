// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"context"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/kubernetes"

	"github.com/drover-dev/drover/internal/apis/drover"
	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/cronjob"
	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
)

// accessPollPeriod is how often namespace labels and missing permissions are checked. Labels are polled because a
// controller that is restricted to some namespaces may get those, but not watch them.
const accessPollPeriod = 10 * time.Second

// roleFor returns Drover's role for a CronJob, or false if Drover must leave it alone.
func (c *Controller[C, J]) roleFor(cron *spec.CronJob, state *cronState[C]) (spec.Role, bool) {
	if role := c.role(cron); role != spec.Observer || c.optedIn.Load().Has(cron.Namespace) {
		return role, true
	}
	if record.RunsText(cron) != "" { // a record that is not kept up would show old attempts as running
		return spec.Observer, true
	}
	key := cron.Namespace + "/" + cron.Name
	handingOver := len(c.heldBy(key)) > 0 || c.hasInterruptedStart(cron, state.holds)
	if handingOver || cronjob.HasBackfillWork(cron) || c.cfg.Dependencies.hasDependents(c.stepKey(key)) {
		return spec.Observer, true
	}
	// The CronJobHistory of a released CronJob is written once, to record Drover's last runs and the release itself.
	released := record.LastScheduledByDrover(cron) || state.memory.Record(cron, c.kind.options).Urgency == cronjob.AtOnce
	return spec.Observer, released && c.histories.in(cron.Namespace) != informers.Missing
}

// role returns Drover's role for a CronJob that it handles.
func (c *Controller[C, J]) role(cron *spec.CronJob) spec.Role {
	switch {
	case !c.cfg.Marked:
		return spec.Sole
	case cron.Adopted:
		return spec.Shared
	}
	return spec.Observer
}

// awaitPermission returns once CronJobs can be listed, or ctx is canceled. The roles that earlier releases installed for
// --manage=marked do not allow that, and must not keep the process from becoming ready.
func (c *Controller[C, J]) awaitPermission(ctx context.Context, client kubernetes.Interface) {
	namespaces := c.cfg.Namespaces
	if len(namespaces) == 0 {
		namespaces = []string{metav1.NamespaceAll}
	}
	for _, namespace := range namespaces {
		_ = wait.PollUntilContextCancel(ctx, accessPollPeriod, true, func(ctx context.Context) (bool, error) {
			_, err := client.BatchV1().CronJobs(namespace).List(ctx, metav1.ListOptions{Limit: 1})
			if apierrors.IsForbidden(err) && !c.forbidden.Swap(true) {
				c.log.Warn("Cannot list CronJobs, so adopted CronJobs do not run and no history is recorded; update the RBAC roles", "err", err)
			}
			return err == nil, nil
		})
	}
}

// followOptIn tracks the opted-in namespaces until ctx is canceled.
func (c *Controller[C, J]) followOptIn(ctx context.Context, client kubernetes.Interface) {
	warned := false
	wait.UntilWithContext(ctx, func(ctx context.Context) {
		names, err := listOptedIn(ctx, client, c.cfg.Namespaces)
		if err == nil {
			c.setOptedIn(names)
		} else if !warned && ctx.Err() == nil {
			c.log.Warn("Cannot read namespace labels, which select the CronJobs whose history is recorded", "err", err)
		}
		warned = err != nil
	}, accessPollPeriod)
}

func (c *Controller[C, J]) setOptedIn(names sets.Set[string]) {
	changed := c.optedIn.Swap(&names).SymmetricDifference(names)
	if len(changed) == 0 {
		return
	}
	for _, key := range c.crons.ListKeys() {
		if namespace, _, _ := strings.Cut(key, "/"); changed.Has(namespace) {
			c.queue.AddWithPriority(key, reconcile.Background, 0)
		}
	}
}

// listOptedIn returns the opted-in namespaces among selected, or among all if selected is empty.
func listOptedIn(ctx context.Context, client kubernetes.Interface, selected []string) (sets.Set[string], error) {
	var candidates []corev1.Namespace
	if len(selected) == 0 {
		list, err := client.CoreV1().Namespaces().List(ctx, metav1.ListOptions{LabelSelector: drover.ManagedLabel + "=true", ResourceVersion: "0"})
		if err != nil {
			return nil, err
		}
		candidates = list.Items
	}
	for _, name := range selected {
		namespace, err := client.CoreV1().Namespaces().Get(ctx, name, metav1.GetOptions{ResourceVersion: "0"})
		if err == nil {
			candidates = append(candidates, *namespace)
		} else if !apierrors.IsNotFound(err) {
			return nil, err
		}
	}
	names := sets.New[string]()
	for i := range candidates {
		if n := &candidates[i]; n.Labels[drover.ManagedLabel] == "true" && !drover.IsSystemNamespace(n.Name) {
			names.Insert(n.Name)
		}
	}
	return names, nil
}
