// SPDX-License-Identifier: Apache-2.0

package reconcile

import (
	"k8s.io/apimachinery/pkg/runtime"
)

// EventSink tells users of what has happened to an object. It must not block; client-go's recorders are eventSinks.
type EventSink interface {
	Event(object runtime.Object, eventType, reason, message string)
}
