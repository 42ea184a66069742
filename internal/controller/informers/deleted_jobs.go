// SPDX-License-Identifier: Apache-2.0

package informers

import (
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/lru"
)

// maxDeletedJobs bounds DeletedJobs. An entry matters only until the watches have caught up.
const maxDeletedJobs = 1 << 14

// DeletedJobs has the recently deleted Jobs of one kind. The controllers that share a cache of Jobs share it, because the pod watch can
// show the effect of a deletion long before the Job watch shows the deletion. It is safe for concurrent use.
//
// Only the deletion of an unfinished Job needs a Request. TTLs and JobFlows delete Jobs that the shared cache shows as finished, and
// those get no pods.
type DeletedJobs struct{ requested, gone *lru.Cache }

// NewDeletedJobs returns an empty DeletedJobs.
func NewDeletedJobs() *DeletedJobs {
	return &DeletedJobs{requested: lru.New(maxDeletedJobs), gone: lru.New(maxDeletedJobs)}
}

// Request records that this process is about to delete a Job. Call it before the request, whose response can be late or lost.
func (d *DeletedJobs) Request(uid types.UID) { d.requested.Add(uid, nil) }

// IsRequested reports whether Request was called. The Job may still exist: the request can fail, and a finalizer can keep it.
func (d *DeletedJobs) IsRequested(uid types.UID) bool {
	_, requested := d.requested.Get(uid)
	return requested
}

// Confirm records that a Job no longer exists.
func (d *DeletedJobs) Confirm(uid types.UID) { d.gone.Add(uid, nil) }

// IsGone reports whether Confirm was called.
func (d *DeletedJobs) IsGone(uid types.UID) bool {
	_, gone := d.gone.Get(uid)
	return gone
}
