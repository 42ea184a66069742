// SPDX-License-Identifier: Apache-2.0

package vcjob

import (
	"context"
	"errors"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/vcjob"
	"github.com/drover-dev/drover/internal/kubeclient/limiter"
	"github.com/drover-dev/drover/internal/kubeclient/newfields"
)

// create creates pods in slow-start batches, and stops after the first batch with an error. A Command or the Job's deletion ends it.
func (s *jobSync) create(ctx context.Context, o vcjob.Observed, creations []vcjob.Creation) error {
	builder, err := vcjob.NewBuilder(s.job, o.Forward)
	if err != nil {
		return errors.Join(errBlocked, err)
	}
	var rejection error
	isStopped := func() bool { return s.state.commanded.Load() || s.isCachedDeleted() }
	limiter.SlowStartBatch(limiter.Until(ctx, isStopped), len(creations), func(i int) bool {
		if i > 0 && s.c.deleted.IsRequested(s.job.UID) { // a long series of creates must not outlast the Job; the next step checks it
			return false
		}
		err := s.createOne(ctx, builder, creations[i])
		if err == nil {
			return true
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		if reconcile.OutcomeOf(err) == reconcile.Rejected || errors.Is(err, errBlocked) {
			rejection = err
		} else {
			s.state.unresolved[creations[i].Name] = true
			s.errs = append(s.errs, fmt.Errorf("creating pod %q: %w", creations[i].Name, err))
		}
		return false
	})
	s.state.mayBeDeleted = s.state.mayBeDeleted || s.isCachedDeleted() // so that the next step reads the Job
	return rejection
}

// isCachedDeleted reports whether the cache shows a deletion that s.job does not.
func (s *jobSync) isCachedDeleted() bool {
	cached, err := s.c.cachedJob(s.key)
	return err == nil && (cached == nil || cached.UID != s.job.UID || cached.DeletionTimestamp != nil && s.job.DeletionTimestamp == nil)
}

func (s *jobSync) createOne(ctx context.Context, b *vcjob.Builder, c vcjob.Creation) error {
	p, err := b.Pod(c)
	if err != nil {
		return errors.Join(errBlocked, err)
	}
	created, err := s.c.api.CreatePod(newfields.From(ctx, newfields.TaskPod(s.job, c.Task)), p)
	if apierrors.IsAlreadyExists(err) {
		created, err = s.c.api.Pod(ctx, p.Namespace, p.Name)
	}
	if err == nil && !metav1.IsControlledBy(created, s.job) { // another pod has the name, or a webhook has removed the owner
		s.mu.Lock()
		defer s.mu.Unlock()
		s.state.taken[c.Name] = created.ResourceVersion
		return nil
	}
	if err != nil {
		return err
	}
	vcjobPodLatency.Observe(float64(s.c.clock.Since(s.job.CreationTimestamp.Time).Milliseconds()))
	s.state.podWrites.Mark(created.UID, reconcile.Created, "")
	s.state.podWrites.RecordWrite(created)
	return nil
}

// backOff reports whether the creations must wait because one of these pods keeps disappearing. All wait, so that a gang stays whole.
func (s *jobSync) backOff(creations []vcjob.Creation, now time.Time) bool {
	for _, c := range creations {
		wait := s.state.replacements.Remaining(c.Name, now)
		if wait == 0 {
			continue
		}
		s.wake(wait)
		if text := fmt.Sprintf("back-off recreating pod %s, which was repeatedly lost within a minute of its creation", c.Name); text != s.state.rejection {
			s.state.rejection, s.state.rejectionReason = text, vcjob.ReasonBackOff
			s.c.events.Event(s.job, corev1.EventTypeWarning, vcjob.ReasonBackOff, text)
			s.c.queue.Add(s.key) // so that the reason is stored
		}
		return true
	}
	return false
}

// mark annotates pods that the controller is about to delete, so that their deletion is not taken for an eviction.
func (s *jobSync) mark(ctx context.Context, marks []vcjob.Mark) {
	limiter.Each(ctx, limiter.Start, len(marks), func(i int) { s.markOne(ctx, marks[i].Pod, marks[i].Restart) })
}

func (s *jobSync) markOne(ctx context.Context, pod vcjob.PodKey, restart string) bool {
	err := s.c.api.MarkPod(ctx, s.job.Namespace, pod, restart)
	if err != nil && !reconcile.IsGone(err) {
		s.failDelete(fmt.Errorf("marking pod %q: %w", pod.Name, err))
		return false
	}
	s.state.podWrites.Mark(pod.UID, outOfSync, restart)
	return true
}

// delete marks and deletes pods. It reports whether there were any.
func (s *jobSync) delete(ctx context.Context, deletions []vcjob.Deletion) bool {
	limiter.Each(ctx, limiter.Start, len(deletions), func(i int) {
		d := deletions[i]
		if !d.Marked && !s.markOne(ctx, d.Pod, "") {
			return
		}
		if err := s.c.api.DeletePod(ctx, s.job.Namespace, d.Pod); err != nil && !reconcile.IsGone(err) {
			s.failDelete(fmt.Errorf("deleting pod %q: %w", d.Pod.Name, err))
			return
		}
		s.state.podWrites.Mark(d.Pod.UID, reconcile.Deleted, "")
	})
	return len(deletions) > 0
}

func (s *jobSync) failDelete(err error) {
	s.c.events.Event(s.job, corev1.EventTypeWarning, vcjob.ReasonFailedDelete, fmt.Sprintf("Error deleting pods: %v", err))
	s.fail(err)
}
