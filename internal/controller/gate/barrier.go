// SPDX-License-Identifier: Apache-2.0

package gate

import (
	"context"
	"fmt"
	"maps"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/resourceversion"
	"k8s.io/client-go/tools/pager"

	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/core/pipeline/start"
)

// setBarrier reads the holders of a namespace from the API server, once. A cache that was filled from a lagging API server may lack the
// last admissions of the previous leader. Concurrent syncs share the read, or every worker would list the namespace after a restart.
func (g *Gate) setBarrier(ctx context.Context, name string) (err error) {
	for {
		var known bool
		var other chan struct{}
		g.with(name, func(n *namespace) {
			if known, other = n.barrier != nil, n.listing; !known && other == nil {
				n.listing = make(chan struct{})
			}
		})
		if known {
			return nil
		}
		if other == nil {
			break
		}
		<-other // the syncs share the context that ends it
	}
	var barrier map[string]string
	defer g.with(name, func(n *namespace) {
		close(n.listing)
		n.barrier, n.listing = barrier, nil
	})
	barrier, err = g.readBarrier(ctx, name)
	return err
}

// readBarrier returns the resource version of the newest holder of each kind.
func (g *Gate) readBarrier(ctx context.Context, name string) (map[string]string, error) {
	barrier := map[string]string{}
	for _, kind := range slices.Sorted(maps.Keys(g.kinds)) {
		list := pager.New(func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
			return g.kinds[kind].List(ctx, name, options)
		})
		err := list.EachListItem(ctx, metav1.ListOptions{}, func(object runtime.Object) error {
			o := object.(metav1.Object)
			if start.Applies(o) && start.Of(o).Holds && (barrier[kind] == "" || isNewer(o.GetResourceVersion(), barrier[kind])) {
				barrier[kind] = o.GetResourceVersion()
			}
			return nil
		})
		if err != nil && !apierrors.IsNotFound(err) && !apierrors.IsForbidden(err) { // the controller of that kind is not running
			return nil, fmt.Errorf("listing the holders of concurrency groups in namespace %s: %w", name, err)
		}
	}
	return barrier, nil
}

func (n *namespace) isPastBarrier() bool {
	maps.DeleteFunc(n.barrier, func(kind, version string) bool {
		k := n.g.kinds[kind]
		seen := informers.SeenVersion(k.Cache, n.name)
		return k.Synced() && (seen == version || isNewer(seen, version))
	})
	return n.barrier != nil && len(n.barrier) == 0
}

func isNewer(version, than string) bool {
	c, err := resourceversion.CompareResourceVersion(version, than)
	return err == nil && c > 0
}
