// SPDX-License-Identifier: Apache-2.0

package informers

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"
)

// InNamespaces joins one informer per namespace into a single informer. Without namespaces it returns one("").
//
// Each namespace has its own watch, so RBAC permissions in those namespaces are sufficient.
func InNamespaces(namespaces []string, one func(namespace string) cache.SharedIndexInformer) cache.SharedIndexInformer {
	switch len(namespaces) {
	case 0:
		return one(metav1.NamespaceAll)
	case 1:
		return one(namespaces[0])
	}
	j := &joinedInformer{indexer: &joinedIndexer{parts: make(map[string]cache.Indexer, len(namespaces))}}
	for _, namespace := range namespaces {
		part := one(namespace)
		j.parts = append(j.parts, part)
		j.indexer.parts[namespace] = part.GetIndexer()
		j.indexer.order = append(j.indexer.order, part.GetIndexer())
	}
	return j
}

// IsKnown reports whether a cache at resource version seen has caught up with o. To conclude that an absent o was
// deleted, read the version before looking o up.
func IsKnown(o metav1.Object, seen string) bool { return hasReached(seen, o.GetResourceVersion()) }

// SeenVersion returns the resource version that c has reached for a namespace.
func SeenVersion(c cache.Indexer, namespace string) string {
	if j, ok := c.(*joinedIndexer); ok {
		if part := j.parts[namespace]; part != nil {
			return part.LastStoreSyncResourceVersion()
		}
		return ""
	}
	return c.LastStoreSyncResourceVersion()
}
