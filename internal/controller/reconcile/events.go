// SPDX-License-Identifier: Apache-2.0

package reconcile

import (
	"k8s.io/apimachinery/pkg/runtime"
)

// EventSink emits Kubernetes events without blocking. client-go's recorders implement it.
type EventSink interface {
	Event(object runtime.Object, eventType, reason, message string)
}
