// SPDX-License-Identifier: Apache-2.0

package informers

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/bus"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/kubeclient/volcano/client"
)

// VolcanoCaches provides the shared informers for Volcano resources.
type VolcanoCaches struct {
	Jobs, Groups, Commands, Queues cache.SharedIndexInformer
	Namespaces                     []string // empty: all
	DeletedJobs                    *DeletedJobs
	once                           sync.Once
}

// VolcanoResync is the resync period of the Volcano informers. Correctness does not depend on it.
const VolcanoResync = 12 * time.Hour

// Names of indexes over PodGroups and Commands.
const (
	GroupsOfQueue = "queue" // by the name of their queue
	CommandsFor   = "job"   // by "namespace/name" of the Job that they name
	CommandsOn    = "queue" // by the name of the queue that they name
)

// GroupIndexers index PodGroups by queue.
var GroupIndexers = cache.Indexers{
	GroupsOfQueue: func(o any) ([]string, error) { return []string{o.(*scheduling.PodGroup).Spec.Queue}, nil },
}

// CommandIndexers index Commands by target.
var CommandIndexers = cache.Indexers{
	CommandsFor: func(o any) ([]string, error) {
		if key := CommandTarget(o.(*bus.Command)); key != "" {
			return []string{key}, nil
		}
		return nil, nil
	},
	CommandsOn: func(o any) ([]string, error) {
		if name := CommandQueue(o.(*bus.Command)); name != "" {
			return []string{name}, nil
		}
		return nil, nil
	},
}

// NewVolcanoCaches returns caches for the given namespaces, or for all if there are none. The first controller that
// runs starts them.
func NewVolcanoCaches(vc *client.Client, namespaces []string) (*VolcanoCaches, error) {
	var slim CacheTransformer
	follow := func(one func(namespace string) cache.SharedIndexInformer) cache.SharedIndexInformer {
		return InNamespaces(namespaces, one)
	}
	v := &VolcanoCaches{
		Jobs: follow(func(namespace string) cache.SharedIndexInformer {
			return client.NewInformer(vc.Jobs(namespace), &batch.Job{}, VolcanoResync, cache.Indexers{})
		}),
		Groups: follow(func(namespace string) cache.SharedIndexInformer {
			return client.NewInformer(vc.PodGroups(namespace), &scheduling.PodGroup{}, VolcanoResync, GroupIndexers)
		}),
		Commands: follow(func(namespace string) cache.SharedIndexInformer {
			return client.NewInformer(vc.Commands(namespace), &bus.Command{}, VolcanoResync, CommandIndexers)
		}),
		Queues:      client.NewInformer(vc.Queues(), &scheduling.Queue{}, VolcanoResync, cache.Indexers{}),
		Namespaces:  namespaces,
		DeletedJobs: NewDeletedJobs(),
	}
	err := errors.Join(v.Jobs.SetTransform(slim.VCJob), v.Groups.SetTransform(slim.DropManagedFields), v.Queues.SetTransform(slim.DropManagedFields))
	if err != nil {
		return nil, fmt.Errorf("setting up the Volcano informers: %w", err)
	}
	return v, nil
}

// Run starts the informers in running, unless another controller already has. They stop when ctx, which all controllers
// of a process share, is canceled.
func (v *VolcanoCaches) Run(ctx context.Context, running *sync.WaitGroup) {
	v.once.Do(func() {
		for _, informer := range []cache.SharedIndexInformer{v.Jobs, v.Groups, v.Commands, v.Queues} {
			running.Go(func() { Follow(ctx, informer) })
		}
	})
}

// CommandTarget returns the "namespace/name" of the Job that c targets, or "".
func CommandTarget(c *bus.Command) string {
	if !Names(c.TargetObject, "Job", batch.GroupVersion.String()) {
		return ""
	}
	return c.Namespace + "/" + c.TargetObject.Name
}

// CommandQueue returns the name of the queue that c targets, or "".
func CommandQueue(c *bus.Command) string {
	if !Names(c.TargetObject, "Queue", scheduling.GroupVersion.String()) {
		return ""
	}
	return c.TargetObject.Name
}

// Names reports whether ref refers to an object of this kind and API version.
func Names(ref *metav1.OwnerReference, kind, version string) bool {
	return ref != nil && ref.Kind == kind && ref.APIVersion == version
}
