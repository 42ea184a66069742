// SPDX-License-Identifier: Apache-2.0

package app

import (
	"k8s.io/client-go/tools/record"
)

// eventsEach is how many events in a row an object may have, and eventsRefill how many more a second after that. It leaves
// room for the end of a wide Job to be told after its many pods.
const (
	eventsEach   = 25
	eventsRefill = 1. / 300
)

func newBroadcaster() record.EventBroadcaster {
	return record.NewBroadcaster(record.WithCorrelatorOptions(record.CorrelatorOptions{BurstSize: eventsEach, QPS: eventsRefill}))
}
