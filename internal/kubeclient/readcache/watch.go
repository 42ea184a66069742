// SPDX-License-Identifier: Apache-2.0

package readcache

import (
	"context"
	"net/url"
	"strings"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/watch"
)

// watchTimeout limits how long a response is used without the API server checking the permissions again.
const watchTimeout = 5 * time.Minute

// target is the set of objects that a response depends on.
type target struct {
	resource       schema.GroupVersionResource
	namespace      string
	labels, fields string
	isSingle       bool
}

// parseTarget returns no target for a request that is cached only for unwatchedTTL: discovery, the version, and Leases, which change
// every few seconds. Watches, later pages and subresources such as logs are not cacheable.
func parseTarget(u *url.URL) (_ *target, cacheable bool) {
	query, path := u.Query(), strings.Split(strings.Trim(u.Path, "/"), "/")
	t := &target{labels: query.Get("labelSelector"), fields: query.Get("fieldSelector")}
	switch {
	case query.Has("watch") || query.Has("continue"):
		return nil, false
	case path[0] == "api" && len(path) > 2:
		t.resource.Version, path = path[1], path[2:]
	case path[0] == "apis" && len(path) > 3:
		t.resource.Group, t.resource.Version, path = path[1], path[2], path[3:]
	default:
		return nil, path[0] == "api" || path[0] == "apis" || path[0] == "version"
	}
	if path[0] == "namespaces" && len(path) > 2 {
		t.namespace, path = path[1], path[2:]
	}
	if t.resource.Resource = path[0]; len(path) > 2 || path[0] == "leases" {
		return nil, len(path) <= 2
	}
	if t.isSingle = len(path) == 2; t.isSingle {
		t.fields = fields.OneTermEqualSelector("metadata.name", path[1]).String()
	}
	return t, true
}

// Run maintains the watches until ctx is canceled.
func (c *Cache) Run(ctx context.Context) {
	var watches sync.WaitGroup
	defer watches.Wait()
	ticker := c.clock.NewTicker(idleTimeout)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C():
			c.removeIdle()
		case e := <-c.started:
			watching, stop := context.WithTimeout(ctx, watchTimeout)
			c.mu.Lock()
			e.stop = stop
			c.mu.Unlock()
			watches.Go(func() {
				defer stop()
				c.watch(watching, e)
			})
		}
	}
}

func (c *Cache) removeIdle() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for key, e := range c.entries {
		if c.clock.Since(e.used) >= idleTimeout {
			delete(c.entries, key)
			if c.invalidateLocked(e, unwatched); e.stop != nil {
				e.stop()
			}
		}
	}
}

// watch invalidates an entry at each event, and when the watch ends. The entry's next use then starts another.
func (c *Cache) watch(ctx context.Context, e *entry) {
	w, err := c.openWatch(ctx, e.target)
	if apierrors.IsForbidden(err) || apierrors.IsNotFound(err) || apierrors.IsMethodNotSupported(err) {
		c.invalidate(e, unwatchable)
		return
	}
	defer c.invalidate(e, unwatched)
	if err != nil {
		return
	}
	defer w.Stop()
	c.invalidate(e, watching)
	for event := range w.ResultChan() {
		if event.Type == watch.Error {
			return
		}
		c.invalidate(e, watching)
	}
}

// openWatch starts at the current resource version. That of a single object may be too old for a watch, and a watch without one would
// begin with an event for every object.
func (c *Cache) openWatch(ctx context.Context, t *target) (watch.Interface, error) {
	client, probe := c.client.Resource(t.resource).Namespace(t.namespace), metav1.ListOptions{Limit: 1}
	if t.isSingle { // a role may permit only this name
		probe.FieldSelector = t.fields
	}
	list, err := client.List(ctx, probe)
	if err != nil {
		return nil, err
	}
	return client.Watch(ctx, metav1.ListOptions{LabelSelector: t.labels, FieldSelector: t.fields, ResourceVersion: list.ResourceVersion})
}
