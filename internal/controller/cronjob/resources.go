// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"context"
	"errors"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"

	"github.com/drover-dev/drover/internal/apis/drover/v1alpha1"
	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/kubeclient/droverclient"
)

// backfillsOfCronJob indexes the cached Backfills by the key of their CronJob; see foreignBackfills for those of the other API.
const backfillsOfCronJob = "cronJob"

// resourceAPI holds the requests for a resource of drover.dev.
type resourceAPI[T any] interface {
	Get(ctx context.Context, namespace, name string) (T, error)
	Create(ctx context.Context, object T) (T, error)
	Update(ctx context.Context, object T) (T, error)
	UpdateStatus(ctx context.Context, object T) (T, error)
	Patch(ctx context.Context, namespace, name string, patch []byte) (T, error)
	DeleteIfUnchanged(ctx context.Context, object T) error
}

// resource is the client and the cache of a resource of drover.dev.
type resource[T any] struct {
	api   resourceAPI[T]
	cache cache.Indexer
	in    func(namespace string) informers.Availability
}

func missingResource[T any](indexers cache.Indexers) resource[T] {
	return resource[T]{cache: cache.NewIndexer(cache.MetaNamespaceKeyFunc, indexers), in: func(string) informers.Availability { return informers.Missing }}
}

func (k *cronKind[C, J]) backfillIndexers() cache.Indexers {
	return cache.Indexers{backfillsOfCronJob: func(o any) ([]string, error) {
		if key := k.targetOf(o.(*v1alpha1.Backfill)); key != "" {
			return []string{key}, nil
		}
		return []string{stepOf(o.(*v1alpha1.Backfill)).indexValue()}, nil
	}}
}

// targetOf returns the key of b's CronJob, or "" if that is of another API.
func (k *cronKind[C, J]) targetOf(b *v1alpha1.Backfill) string {
	if name, volcano := spec.BackfillTarget(b); name != "" && volcano == k.volcano {
		return b.Namespace + "/" + name
	}
	return ""
}

// watchResources sets up the caches of CronJobHistories and Backfills. Call it after addHandlers.
func (c *Controller[C, J]) watchResources(kube kubernetes.Interface) error {
	histories, historyErr := watchResource(c, droverclient.Histories(kube), &c.histories, c.historyChanged,
		"backfills do not run, and CronJobs that the built-in controller schedules get no history")
	backfills, backfillErr := watchResource(c, droverclient.Backfills(kube), &c.backfills, c.backfillChanged, "Backfill resources do not run")
	if err := errors.Join(historyErr, backfillErr, backfills.AddIndexers(c.kind.backfillIndexers())); err != nil {
		return fmt.Errorf("watching the resources of drover.dev: %w", err)
	}
	c.namespaceUID = func(ctx context.Context, name string) (types.UID, error) {
		namespace, err := kube.CoreV1().Namespaces().Get(ctx, name, metav1.GetOptions{})
		if err != nil {
			return "", err
		}
		return namespace.UID, nil
	}
	c.synced = append(c.synced, histories.Settled, backfills.Settled)
	c.runResources = append(c.runResources, histories.Start, backfills.Start)
	return nil
}

func watchResource[C, J apiObject, T droverclient.Object](c *Controller[C, J], client droverclient.Client[T], r *resource[T], changed func(T), effect string) (*informers.Optional[T], error) {
	informer := informers.NewDroverCache(client, c.cfg.Namespaces, func(cause error) {
		if cause != nil && (!c.cfg.CRDsPending || !apierrors.IsNotFound(cause)) {
			c.log.Warn("A CRD or the permission to watch it is missing", "resource", client.Resource+"."+v1alpha1.GroupVersion.Group,
				"effect", effect, "fix", droverclient.InstallHint, "err", cause)
		}
		for _, key := range c.crons.ListKeys() {
			c.queue.AddWithPriority(key, reconcile.Background, 0)
		}
		for _, b := range c.backfills.cache.List() { // also those without a CronJob
			c.backfillChanged(b.(*v1alpha1.Backfill))
		}
		for _, h := range c.histories.cache.List() {
			c.historyChanged(h.(*v1alpha1.CronJobHistory))
		}
	})
	*r = resource[T]{api: client, cache: informer.GetIndexer(), in: informer.In}
	_, err := informer.AddEventHandler(reconcile.HandlerOf(changed, func(_, after T) { changed(after) }, changed))
	return informer, err
}

func (c *Controller[C, J]) historyChanged(h *v1alpha1.CronJobHistory) {
	name, volcano := spec.HistoryTarget(h)
	if volcano != c.kind.volcano {
		return
	}
	key := h.Namespace + "/" + name
	if state := c.states.Get(key); state != nil {
		if _, exists, _ := c.histories.cache.Get(h); !exists {
			state.history.Reset()
		}
	}
	c.queue.AddWithPriority(key, reconcile.Background, 0) // a start lists them all
	c.cfg.Dependencies.changed(c.stepKey(key), reconcile.Normal)
}

func (c *Controller[C, J]) backfillChanged(b *v1alpha1.Backfill) {
	if key := c.kind.targetOf(b); key != "" {
		c.invalidate(key, reconcile.Normal) // its progress decides which Jobs may be pruned
	}
	c.cfg.Dependencies.changed(stepOf(b), reconcile.Normal)
}

func (c *Controller[C, J]) cachedBackfills(key string) []*v1alpha1.Backfill {
	items, _ := c.backfills.cache.ByIndex(backfillsOfCronJob, key) // fails only for an unknown index
	return reconcile.Typed[*v1alpha1.Backfill](items)
}

func (c *Controller[C, J]) cachedHistory(cron *spec.CronJob) *v1alpha1.CronJobHistory {
	item, _, _ := c.histories.cache.GetByKey(cron.Namespace + "/" + cron.HistoryName())
	history, _ := item.(*v1alpha1.CronJobHistory)
	return history
}

// attach gives s.facts the newest known versions of its CronJobHistory and Backfills.
func (s *cronSync[C, J]) attach() {
	s.history = s.state.history.Newest(s.c.cachedHistory(s.facts))

	seen := informers.SeenVersion(s.c.backfills.cache, s.facts.Namespace)
	backfills, _ := s.state.backfills.Merge(s.c.cachedBackfills(s.key), seen)
	s.facts.Attach(s.history, backfills)
}

// writeHistory brings the CronJobHistory up to date; see cronjob.Memory.History for ledger.
func (s *cronSync[C, J]) writeHistory(ctx context.Context, ledger string) error {
	if s.c.histories.in(s.facts.Namespace) != informers.Available {
		return nil
	}
	next := s.state.memory.History(s.facts, s.role, ledger)
	if next == nil {
		return nil
	}
	write := s.c.histories.api.Create
	if s.history != nil { // possibly that of a deleted CronJob, which the garbage collector has not removed yet
		if owner := metav1.GetControllerOfNoCopy(s.history); owner != nil && owner.Name != s.facts.Name {
			return fmt.Errorf("the CronJobHistory %s belongs to %s %s: rename one of the CronJobs", next.Name, owner.Kind, owner.Name)
		}
		write, next.ResourceVersion = s.c.histories.api.Update, s.history.ResourceVersion
	}
	if err := s.c.keepBeyondCronJob(ctx, next); err != nil {
		return err
	}
	stored, err := write(ctx, next)
	if err == nil {
		s.state.history.RecordWrite(stored)
		s.attach()
		s.state.decidedRuns = record.RunsText(s.facts)
		s.c.cfg.Dependencies.changed(s.c.stepKey(s.key), reconcile.Normal)
		return nil
	}
	if reconcile.IsGone(err) { // a conflict, or the object was created or deleted
		if err := s.refreshHistory(ctx); err != nil {
			return err
		}
	}
	return withHint(fmt.Errorf("writing the CronJobHistory: %w", err))
}

// refreshHistory reads the CronJobHistory from the API server, and returns errOutdated if that has a newer version.
func (s *cronSync[C, J]) refreshHistory(ctx context.Context) error {
	live, err := s.c.histories.api.Get(ctx, s.facts.Namespace, s.facts.HistoryName())
	switch {
	case apierrors.IsNotFound(err):
		s.state.history.Reset()
		return nil
	case err != nil:
		return withHint(fmt.Errorf("reading the CronJobHistory: %w", err))
	case s.history != nil && reconcile.IsAsNew(s.history, live):
		return nil
	}
	s.state.history.RecordRead(live)
	return errOutdated
}

// withHint names the fix for a request that RBAC may have denied.
func withHint(err error) error {
	if apierrors.IsForbidden(err) && !reconcile.IsNamespaceTerminating(err) {
		return fmt.Errorf("%w; %s", err, droverclient.InstallHint)
	}
	return err
}
