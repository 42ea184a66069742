// SPDX-License-Identifier: Apache-2.0

package informers

import (
	"errors"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/tools/cache"
)

// joinedIndexer reads the caches of several namespaces as one. Only their informers write.
type joinedIndexer struct {
	parts map[string]cache.Indexer
	order []cache.Indexer
}

// GetByKey returns the object with the key "namespace/name".
func (j *joinedIndexer) GetByKey(key string) (item any, exists bool, err error) {
	namespace, _, err := cache.SplitMetaNamespaceKey(key)
	if err != nil {
		return nil, false, err
	}
	part := j.parts[namespace]
	if part == nil {
		return nil, false, nil
	}
	return part.GetByKey(key)
}

// Get returns the cached object with obj's key.
func (j *joinedIndexer) Get(obj any) (item any, exists bool, err error) {
	key, err := cache.DeletionHandlingMetaNamespaceKeyFunc(obj)
	if err != nil {
		return nil, false, err
	}
	return j.GetByKey(key)
}

// List returns all objects.
func (j *joinedIndexer) List() []any {
	return gather(j.order, func(part cache.Indexer) []any { return part.List() })
}

// ListKeys returns all keys.
func (j *joinedIndexer) ListKeys() []string {
	return gather(j.order, func(part cache.Indexer) []string { return part.ListKeys() })
}

// ByIndex returns the objects with an index value.
func (j *joinedIndexer) ByIndex(name, value string) ([]any, error) {
	return gatherOrFail(j.order, func(part cache.Indexer) ([]any, error) { return part.ByIndex(name, value) })
}

// Index returns the objects that share an index value with obj.
func (j *joinedIndexer) Index(name string, obj any) ([]any, error) {
	return gatherOrFail(j.order, func(part cache.Indexer) ([]any, error) { return part.Index(name, obj) })
}

// IndexKeys returns the keys of the objects with an index value.
func (j *joinedIndexer) IndexKeys(name, value string) ([]string, error) {
	return gatherOrFail(j.order, func(part cache.Indexer) ([]string, error) { return part.IndexKeys(name, value) })
}

// ListIndexFuncValues returns the values of an index.
func (j *joinedIndexer) ListIndexFuncValues(name string) []string {
	all := sets.New(gather(j.order, func(part cache.Indexer) []string { return part.ListIndexFuncValues(name) })...)
	return sets.List(all)
}

// GetIndexers returns the indexes, which all namespaces have.
func (j *joinedIndexer) GetIndexers() cache.Indexers { return j.order[0].GetIndexers() }

// AddIndexers adds indexes to every namespace.
func (j *joinedIndexer) AddIndexers(indexers cache.Indexers) error {
	return each(j.order, func(part cache.Indexer) error { return part.AddIndexers(indexers) })
}

// LastStoreSyncResourceVersion returns "", which no object's version precedes. Each namespace has its own; see SeenVersion.
func (*joinedIndexer) LastStoreSyncResourceVersion() string { return "" }

var errReadOnly = errors.New("only its informers write to the cache of several namespaces")

// The remaining methods of cache.Indexer write.

func (*joinedIndexer) Add(any) error               { return errReadOnly }
func (*joinedIndexer) Update(any) error            { return errReadOnly }
func (*joinedIndexer) Delete(any) error            { return errReadOnly }
func (*joinedIndexer) Replace([]any, string) error { return errReadOnly }
func (*joinedIndexer) Resync() error               { return errReadOnly }
func (*joinedIndexer) Bookmark(string)             {}

func gather[T any](parts []cache.Indexer, of func(part cache.Indexer) []T) []T {
	var all []T
	for _, part := range parts {
		all = append(all, of(part)...)
	}
	return all
}

func gatherOrFail[T any](parts []cache.Indexer, of func(part cache.Indexer) ([]T, error)) ([]T, error) {
	var all []T
	for _, part := range parts {
		some, err := of(part)
		if err != nil {
			return nil, err
		}
		all = append(all, some...)
	}
	return all, nil
}
