// SPDX-License-Identifier: Apache-2.0

package reconcile

import (
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/resourceversion"
	"k8s.io/client-go/tools/cache"

	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
)

// KeyOf returns "namespace/name" of an object.
func KeyOf(o interface {
	GetNamespace() string
	GetName() string
},
) string {
	return o.GetNamespace() + "/" + o.GetName()
}

// HandlerOf returns a typed event handler. After a relist, client-go reports an object that was replaced under the same
// name as an update; the handler reports a delete and an add.
func HandlerOf[T metav1.Object](added func(T), updated func(before, after T), deleted func(T)) cache.ResourceEventHandler {
	return cache.ResourceEventHandlerFuncs{
		AddFunc: func(o any) { added(o.(T)) },
		UpdateFunc: func(old, now any) {
			if before, after := old.(T), now.(T); before.GetUID() == after.GetUID() {
				updated(before, after)
			} else {
				deleted(before)
				added(after)
			}
		},
		DeleteFunc: func(o any) { withLast(o, deleted) },
	}
}

// SameVersion reports whether two objects have the same resource version.
func SameVersion(a, b any) bool {
	ma, errA := meta.Accessor(a)
	mb, errB := meta.Accessor(b)
	return errA == nil && errB == nil && ma.GetResourceVersion() == mb.GetResourceVersion()
}

// IsAsNew reports whether a is at least as new as b, or their versions cannot be compared.
func IsAsNew(a, b metav1.Object) bool {
	c, err := resourceversion.CompareResourceVersion(a.GetResourceVersion(), b.GetResourceVersion())
	return err != nil || c >= 0
}

// SameConditions compares conditions by type, status, reason and message.
func SameConditions(a, b []scheduling.PodGroupCondition) bool {
	return slices.EqualFunc(a, b, func(a, b scheduling.PodGroupCondition) bool {
		return a.Type == b.Type && a.Status == b.Status && a.Reason == b.Reason && a.Message == b.Message
	})
}

// withLast calls f with the last known state of a deleted object.
func withLast[T any](o any, f func(T)) {
	if unknown, ok := o.(cache.DeletedFinalStateUnknown); ok {
		o = unknown.Obj
	}
	if object, ok := o.(T); ok {
		f(object)
	}
}

// Typed returns the objects of a cache as their type.
func Typed[T any](objects []any) []T {
	typed := make([]T, len(objects))
	for i, o := range objects {
		typed[i] = o.(T)
	}
	return typed
}
