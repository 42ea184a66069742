// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/clock"
	"k8s.io/utils/ptr"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/cronjob"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/run"
	"github.com/drover-dev/drover/internal/kubeclient/volcano/client"
)

// NewVolcano returns a controller for Volcano CronJobs. It starts nothing.
func NewVolcano(cfg Config, kube kubernetes.Interface, vc *client.Client, caches *informers.VolcanoCaches, events reconcile.EventSink, clk clock.WithTicker, log *slog.Logger) (*Controller[*batch.CronJob, *batch.Job], error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("configuring the Volcano CronJob controller: %w", err)
	}
	c := newController(volcanoCronKind(), cfg, vcCronClient{vc}, events, clk, log)
	c.deletedJobs = caches.DeletedJobs
	var slim informers.CacheTransformer
	crons := informers.InNamespaces(caches.Namespaces, func(namespace string) cache.SharedIndexInformer {
		return client.NewInformer(vc.CronJobs(namespace), &batch.CronJob{}, informers.VolcanoResync, cache.Indexers{})
	})
	if err := crons.SetTransform(slim.DropManagedFields); err != nil {
		return nil, fmt.Errorf("setting cache transforms: %w", err)
	}
	c.runInformers = func(ctx context.Context, running *sync.WaitGroup) {
		caches.Run(ctx, running)
		running.Go(func() { informers.Follow(ctx, crons) })
	}
	if err := c.addHandlers(crons, caches.Jobs); err != nil {
		return nil, err
	}
	return c, c.watchResources(kube)
}

func volcanoCronKind() cronKind[*batch.CronJob, *batch.Job] {
	return cronKind[*batch.CronJob, *batch.Job]{
		jobs: batch.GroupVersion.WithResource("jobs").GroupResource(),
		name: run.KindVolcanoCronJob, volcano: true, options: cronjob.VolcanoOptions(),
		facts: spec.FromVolcano, child: spec.ChildFromVolcano, jobFor: spec.VolcanoJobFor,
		withStatus: func(c *batch.CronJob, s spec.Status, annotations map[string]string) *batch.CronJob {
			next := &batch.CronJob{TypeMeta: c.TypeMeta, ObjectMeta: c.ObjectMeta, Spec: c.Spec, Status: s.ToVolcano()}
			next.Annotations = annotations
			return next
		},
		observeSkew: func(time.Duration) {}, // Volcano has no such metric
	}
}

// vcCronClient is the cronAPI of Volcano on a real API server.
type vcCronClient struct{ vc *client.Client }

func (c vcCronClient) CronJob(ctx context.Context, namespace, name string) (*batch.CronJob, error) {
	return c.vc.CronJobs(namespace).Get(ctx, name, metav1.GetOptions{})
}

// StoreCronStatus needs two requests, because the status subresource of a custom resource ignores annotations. The status
// goes first, since it prevents a second start.
func (c vcCronClient) StoreCronStatus(ctx context.Context, before, after *batch.CronJob) (string, error) {
	crons := c.vc.CronJobs(after.Namespace)
	from := batch.CronJob{ObjectMeta: before.ObjectMeta, Status: before.Status}
	if !equality.Semantic.DeepEqual(before.Status, after.Status) {
		to := from
		to.Status = after.Status
		stored, err := crons.PatchChanges(ctx, &from, &to, "status")
		if err != nil {
			return "", err
		}
		from.ResourceVersion = stored.ResourceVersion
	}
	if maps.Equal(before.Annotations, after.Annotations) {
		return from.ResourceVersion, nil
	}
	to := from
	to.Annotations = after.Annotations
	stored, err := crons.PatchChanges(ctx, &from, &to)
	if err != nil {
		return "", err
	}
	return stored.ResourceVersion, nil
}

func (c vcCronClient) Job(ctx context.Context, namespace, name string) (*batch.Job, error) {
	return c.vc.Jobs(namespace).Get(ctx, name, metav1.GetOptions{})
}

func (c vcCronClient) CreateJob(ctx context.Context, j *batch.Job) (*batch.Job, error) {
	return c.vc.Jobs(j.Namespace).Create(ctx, j, metav1.CreateOptions{})
}

func (c vcCronClient) DeleteJobWithPods(ctx context.Context, namespace, name string, uid types.UID) error {
	return c.vc.Jobs(namespace).Delete(ctx, name, metav1.DeleteOptions{
		PropagationPolicy: ptr.To(metav1.DeletePropagationBackground), Preconditions: &metav1.Preconditions{UID: &uid},
	})
}
