// SPDX-License-Identifier: Apache-2.0

package server

import (
	"crypto/sha256"
	"encoding/json"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/utils/clock"
	"k8s.io/utils/lru"
)

// Kubernetes cannot list the namespaces that a user may read, so each takes a SubjectAccessReview. To keep requests fast in a large
// cluster, denials are remembered and each request repeats only the oldest. Grants are not remembered here, so revoking is not delayed.
const (
	maxRechecks  = 50
	maxDenialAge = 5 * time.Minute
	maxUsers     = 1000
)

// denialCache holds the denials of recent users.
type denialCache struct {
	minAge time.Duration // before a denial is checked again
	clock  clock.PassiveClock
	users  *lru.Cache
}

func newDenialCache(minAge time.Duration, clock clock.PassiveClock) *denialCache {
	return &denialCache{minAge: minAge, clock: clock, users: lru.New(maxUsers)}
}

// userKey identifies everything about a user that a decision can depend on. It is short, because a user can be in hundreds of groups.
func userKey(u user.Info) string {
	text, _ := json.Marshal([]any{u.GetName(), u.GetUID(), u.GetGroups(), u.GetExtra()}) // only strings
	sum := sha256.Sum256(text)
	return string(sum[:])
}

func (c *denialCache) of(key string) *denials {
	if d, ok := c.users.Get(key); ok {
		return d.(*denials)
	}
	d := &denials{cache: c, checked: map[types.UID]time.Time{}}
	c.users.Add(key, d)
	return d
}

// denials holds the namespaces in which one user may not list Jobs.
type denials struct {
	cache *denialCache

	mu      sync.Mutex
	checked map[types.UID]time.Time
}

// candidates returns the namespaces to review now, in the order of all. Without recheck, they include no denial that is
// younger than maxDenialAge. It forgets namespaces that no longer exist.
func (d *denials) candidates(all []*corev1.Namespace, named string, recheck bool) []*corev1.Namespace {
	d.mu.Lock()
	defer d.mu.Unlock()
	now, skipped := d.cache.clock.Now(), map[types.UID]time.Time{}
	var due []types.UID
	for _, ns := range all {
		if at, denied := d.checked[ns.UID]; denied && ns.Name != named && now.Sub(at) < maxDenialAge {
			if skipped[ns.UID] = at; recheck && now.Sub(at) >= d.cache.minAge {
				due = append(due, ns.UID)
			}
		}
	}
	slices.SortStableFunc(due, func(a, b types.UID) int { return skipped[a].Compare(skipped[b]) })
	for _, uid := range due[:min(len(due), maxRechecks)] {
		delete(skipped, uid)
	}
	d.checked = skipped
	return slices.DeleteFunc(slices.Clone(all), func(ns *corev1.Namespace) bool { return !skipped[ns.UID].IsZero() })
}

func (d *denials) record(namespace types.UID, allowed bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if allowed {
		delete(d.checked, namespace)
	} else {
		d.checked[namespace] = d.cache.clock.Now()
	}
}
