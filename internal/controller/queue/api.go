// SPDX-License-Identifier: Apache-2.0

package queue

import (
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/drover-dev/drover/internal/apis/volcano/bus"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/kubeclient/volcano/client"
)

// fieldManager is the name that Volcano's queue controller uses. Volcano's scheduler owns other fields of the status.
const fieldManager = "queue-controller"

// api is the controller's requests.
type api interface {
	// Queue reads a queue from the API server.
	Queue(ctx context.Context, name string) (*scheduling.Queue, error)
	// PatchQueue applies a merge patch.
	PatchQueue(ctx context.Context, q *scheduling.Queue, patch []byte) (*scheduling.Queue, error)
	// ApplyQueueStatus writes the status with server-side apply.
	ApplyQueueStatus(ctx context.Context, name string, patch []byte) (*scheduling.Queue, error)
	// DeleteCommand deletes c, but not a later Command with the same name.
	DeleteCommand(ctx context.Context, c *bus.Command) error
}

type apiClient struct{ vc *client.Client }

func (c apiClient) Queue(ctx context.Context, name string) (*scheduling.Queue, error) {
	return c.vc.Queues().Get(ctx, name, metav1.GetOptions{})
}

func (c apiClient) PatchQueue(ctx context.Context, q *scheduling.Queue, patch []byte) (*scheduling.Queue, error) {
	return c.vc.Queues().Patch(ctx, q.Name, types.MergePatchType, patch, metav1.PatchOptions{})
}

func (c apiClient) ApplyQueueStatus(ctx context.Context, name string, patch []byte) (*scheduling.Queue, error) {
	return c.vc.Queues().Patch(ctx, name, types.ApplyPatchType, patch, metav1.PatchOptions{FieldManager: fieldManager, Force: new(true)}, "status")
}

func (c apiClient) DeleteCommand(ctx context.Context, cmd *bus.Command) error {
	return c.vc.Commands(cmd.Namespace).Delete(ctx, cmd.Name, *metav1.NewPreconditionDeleteOptions(string(cmd.UID)))
}
