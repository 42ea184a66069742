// SPDX-License-Identifier: Apache-2.0

package queue

import (
	"context"
	"encoding/json"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/drover-dev/drover/internal/apis/volcano/bus"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/queue"
)

// sync reconciles one queue.
func (c *Controller) sync(ctx context.Context, name string) error {
	state, _ := c.states.Ensure(name, nil)
	q, commands := c.newest(name), c.pendingCommands(name, state)
	if q == nil {
		c.states.Delete(name)
		dropQueueMetrics(name)
		return c.discardCommands(ctx, name, nil, state, commands)
	}
	o := queue.Observed{Queue: q, Commands: commands, Allocated: c.allocated(name)}
	for _, g := range c.groupsOf(name) {
		o.Counts.Add(g.(*scheduling.PodGroup).Status.Phase)
	}
	measureQueue(name, o.Counts)
	if q.Spec.Parent != name {
		o.Parent = c.newest(q.Spec.Parent)
	}
	plan := queue.Decide(o)
	if err := c.patchQueue(ctx, q, state, plan); err != nil {
		return fmt.Errorf("updating queue %q: %w", name, err)
	}
	if err := c.applyStatus(ctx, state.overlay.Newest(q), state, plan); err != nil {
		return fmt.Errorf("updating the status of queue %q: %w", name, err)
	}
	for _, e := range plan.Events {
		c.events.Event(q, e.Type, e.Reason, e.Message)
	}
	if !plan.Now {
		return c.discardCommands(ctx, name, q, state, plan.Commands)
	}
	return c.deleteCommands(ctx, state, plan.Commands)
}

func (c *Controller) groupsOf(name string) []any {
	groups, _ := c.groups.ByIndex(informers.GroupsOfQueue, name) // the index always exists
	return groups
}

// allocated returns the requests of the bound pods of a queue and its descendants, or nil if Volcano's scheduler reports them.
func (c *Controller) allocated(name string) corev1.ResourceList {
	if c.pods == nil {
		return nil
	}
	parents := map[string]string{}
	for _, o := range c.queues.List() {
		q := o.(*scheduling.Queue)
		parents[q.Name] = q.Spec.Parent
	}
	var pods []*corev1.Pod
	for _, descendant := range queue.Below(name, parents) {
		for _, g := range c.groupsOf(descendant) {
			members, _ := c.pods.ByIndex(informers.PodsOfGroup, reconcile.KeyOf(g.(*scheduling.PodGroup))) // New adds the index
			for _, p := range members {
				pods = append(pods, p.(*corev1.Pod))
			}
		}
	}
	return queue.Allocated(pods)
}

func (c *Controller) patchQueue(ctx context.Context, q *scheduling.Queue, state *queueState, plan queue.Plan) error {
	if plan.Parent == "" && plan.ClosedByParent == "" {
		return nil
	}
	metadata := map[string]any{"uid": q.UID, "resourceVersion": q.ResourceVersion}
	patch := map[string]any{"metadata": metadata}
	if plan.Parent != "" {
		patch["spec"] = map[string]any{"parent": plan.Parent}
	}
	if plan.ClosedByParent != "" {
		metadata["annotations"] = map[string]string{scheduling.ClosedByParentKey: plan.ClosedByParent}
	}
	body, err := json.Marshal(patch)
	if err != nil {
		return err
	}
	stored, err := c.api.PatchQueue(ctx, q, body)
	if err == nil {
		state.overlay.RecordWrite(stored)
	}
	return err
}

func (c *Controller) applyStatus(ctx context.Context, q *scheduling.Queue, state *queueState, plan queue.Plan) error {
	s := plan.Status
	if s == nil {
		return nil
	}
	status := map[string]any{"state": s.State, "pending": s.Pending, "inqueue": s.Inqueue, "running": s.Running, "unknown": s.Unknown, "completed": s.Completed}
	if len(s.Allocated) > 0 && c.pods != nil { // applying an empty map over a filled one yields null, which the schema rejects
		status["allocated"] = s.Allocated
	}
	// Without the resource version, the late write of a previous leader could close a queue that has been reopened.
	metadata := map[string]any{"name": q.Name, "uid": q.UID, "resourceVersion": q.ResourceVersion}
	body, err := json.Marshal(map[string]any{"apiVersion": scheduling.GroupVersion.String(), "kind": "Queue", "metadata": metadata, "status": status})
	if err != nil {
		return err
	}
	stored, err := c.api.ApplyQueueStatus(ctx, q.Name, body)
	if err != nil {
		return err
	}
	state.overlay.RecordWrite(stored)
	if s.State != q.Status.State {
		c.log.Info("Queue changed state", "queue", q.Name, "state", s.State, "from", q.Status.State, "why", plan.Because)
	}
	return nil
}

// pendingCommands returns the Commands for a queue that the controller has not deleted.
func (c *Controller) pendingCommands(name string, state *queueState) []*bus.Command {
	found, _ := c.commands.ByIndex(informers.CommandsOn, name) // the index always exists
	return state.commands.Undeleted(reconcile.Typed[*bus.Command](found))
}

// discardCommands deletes Commands that had no effect on the cached queue, which is nil if there is none. They are kept if
// the API server has a newer queue of that name: a Command can reach the cache before its queue does.
func (c *Controller) discardCommands(ctx context.Context, name string, cached *scheduling.Queue, state *queueState, commands []*bus.Command) error {
	if len(commands) == 0 {
		return nil
	}
	switch live, err := c.api.Queue(ctx, name); {
	case apierrors.IsNotFound(err):
	case err != nil:
		return fmt.Errorf("reading queue %q: %w", name, err)
	case cached == nil || live.UID != cached.UID:
		return nil
	}
	return c.deleteCommands(ctx, state, commands)
}

func (c *Controller) deleteCommands(ctx context.Context, state *queueState, commands []*bus.Command) error {
	for _, cmd := range commands {
		if err := c.api.DeleteCommand(ctx, cmd); err != nil && !reconcile.IsGone(err) {
			return fmt.Errorf("deleting Command %q: %w", cmd.Name, err)
		}
		state.commands.Mark(cmd.UID, reconcile.Deleted, "")
	}
	return nil
}
