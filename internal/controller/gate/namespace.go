// SPDX-License-Identifier: Apache-2.0

package gate

import (
	"sync"

	"k8s.io/apimachinery/pkg/types"

	"github.com/drover-dev/drover/internal/core/pipeline"
	"github.com/drover-dev/drover/internal/core/pipeline/start"
)

// namespace is what the Gate remembers of one namespace. Its methods are called from Gate.with and Gate.post, which hold its lock.
type namespace struct {
	g    *Gate
	name string

	// Guarded by the Gate's lock.
	users  int                // that hold or wait for mu
	posted []func(*namespace) // for the next of them, oldest first

	mu      sync.Mutex
	groups  map[string]*group
	members map[pipeline.Ref]*member
	grants  map[pipeline.Ref]grant
	// syncing has the admitted members of groups that are being synced.
	syncing map[pipeline.Ref]*syncingJob
	// barrier is nil until the holders were read from the API server. It then has the resource version that each kind's cache must
	// reach before it can be trusted to show them all. listing is closed when the read in progress ends.
	barrier map[string]string
	listing chan struct{}
	// results has the finished upstreams of each waiting Job, in case they are deleted before it has stored them.
	results map[types.UID]map[pipeline.Ref]*start.Job
}

// with calls f under the lock of a namespace, after everything that was posted to it.
func (g *Gate) with(name string, f func(*namespace)) {
	g.mu.Lock()
	n := g.namespaceLocked(name)
	n.users++
	g.mu.Unlock()
	n.mu.Lock()
	defer n.leave()
	func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		n.runPostedLocked()
	}()
	f(n)
}

// post is like with, but never waits: if the namespace is in use, its user calls f. An informer delivers the events of all namespaces
// in one goroutine, so a handler that waited for one namespace would delay all others.
func (g *Gate) post(name string, f func(*namespace)) {
	g.mu.Lock()
	n := g.namespaceLocked(name)
	if n.posted = append(n.posted, f); n.users > 0 {
		g.mu.Unlock()
		return
	}
	n.users++
	n.mu.Lock() // free, because it has no user
	g.mu.Unlock()
	n.leave()
}

// leave releases the lock of a namespace, and forgets one without state.
func (n *namespace) leave() {
	n.g.mu.Lock()
	defer n.g.mu.Unlock()
	defer n.mu.Unlock()
	defer func() {
		if n.users--; n.users == 0 && len(n.groups)+len(n.syncing)+len(n.results) == 0 && n.barrier == nil && n.listing == nil {
			delete(n.g.namespaces, n.name)
		}
	}()
	n.runPostedLocked()
}

// runPostedLocked needs both locks. It releases that of the Gate while a function runs.
func (n *namespace) runPostedLocked() {
	for len(n.posted) > 0 {
		f := n.posted[0]
		n.posted[0], n.posted = nil, n.posted[1:]
		func() {
			n.g.mu.Unlock()
			defer n.g.mu.Lock()
			f(n)
		}()
	}
}

func (g *Gate) namespaceLocked(name string) *namespace {
	if g.namespaces[name] == nil {
		g.namespaces[name] = &namespace{
			g: g, name: name, groups: map[string]*group{}, members: map[pipeline.Ref]*member{}, grants: map[pipeline.Ref]grant{},
			syncing: map[pipeline.Ref]*syncingJob{}, results: map[types.UID]map[pipeline.Ref]*start.Job{},
		}
	}
	return g.namespaces[name]
}

// knows reports whether the Gate has any state of a namespace.
func (g *Gate) knows(name string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.namespaces[name] != nil
}
