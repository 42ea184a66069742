// SPDX-License-Identifier: Apache-2.0

package job

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/job"
	"github.com/drover-dev/drover/internal/kubeclient/limiter"
	"github.com/drover-dev/drover/internal/kubeclient/newfields"
)

// delete deletes pods concurrently.
func (s *jobSync) delete(ctx context.Context, deletions []job.Deletion) {
	if len(deletions) == 0 {
		return
	}
	s.action = "pods_deleted"
	limiter.Each(ctx, limiter.Start, len(deletions), func(i int) {
		d := deletions[i]
		if d.Untrack {
			unchanged, err := s.dropFromCount(ctx, d)
			if err != nil {
				s.fail(fmt.Errorf("removing the tracking finalizer from pod %q: %w", d.Pod.Name, err))
			}
			if !unchanged {
				return
			}
		}
		why := ""
		if d.Late {
			why = s.whyNotStarted(ctx, d.Pod)
		}
		switch err := s.c.api.DeletePod(ctx, s.job.Namespace, d.Pod); {
		case err == nil:
			if d.Late {
				s.event(corev1.EventTypeWarning, job.ReasonStartTimeout, "%s", fmt.Sprintf(job.MessageStartTimeout, d.Pod.Name, s.extras.StartTimeout, why))
			}
			s.mu.Lock()
			s.state.tracker.MarkDeleting(d)
			s.mu.Unlock()
			s.event(corev1.EventTypeNormal, job.ReasonSuccessfulDelete, job.MessageSuccessfulDelete, d.Pod.Name)
		case reconcile.IsGone(err):
			s.mu.Lock()
			s.state.tracker.Gone(d.Pod.UID)
			s.mu.Unlock()
		default:
			s.event(corev1.EventTypeWarning, job.ReasonFailedDelete, job.MessageFailedDelete, err)
			s.fail(fmt.Errorf("deleting pod %q: %w", d.Pod.Name, err))
		}
	})
}

// whyNotStarted reads the pod from the API server, because the cache drops waiting reasons.
func (s *jobSync) whyNotStarted(ctx context.Context, pod job.PodKey) string {
	live, err := s.c.api.Pod(ctx, s.job.Namespace, pod.Name)
	if err != nil || live.UID != pod.UID {
		return "the pod no longer exists"
	}
	return job.WhyNotStarted(live)
}

// dropFromCount removes the tracking finalizer from a pod that is about to be deleted and must not count as failed. It
// returns false if the pod has changed since the decision: it may have succeeded.
//
// Differs: upstream removes the finalizer unconditionally and can lose a concurrent success.
func (s *jobSync) dropFromCount(ctx context.Context, d job.Deletion) (unchanged bool, err error) {
	err = s.c.api.Untrack(ctx, s.job.Namespace, d.Pod, d.ResourceVersion)
	if reconcile.IsGone(err) {
		var live *corev1.Pod
		if live, err = s.c.api.Pod(ctx, s.job.Namespace, d.Pod.Name); err == nil {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.wake(time.Millisecond, false)
			if live.UID == d.Pod.UID {
				s.state.tracker.Observe(live)
			} else {
				s.state.tracker.Gone(d.Pod.UID)
			}
			return false, nil
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case reconcile.IsGone(err):
		s.state.tracker.Gone(d.Pod.UID)
		return false, nil
	case err != nil:
		return false, err
	}
	s.state.tracker.MarkUntracked(d.Pod.UID)
	return true, nil
}

// create creates pods with slow start.
func (s *jobSync) create(ctx context.Context, creations []job.Creation) {
	if len(creations) == 0 {
		if s.action == "reconciling" {
			s.action = "tracking"
		}
		return
	}
	s.action = "pods_created"
	var rejection error
	limiter.SlowStartBatch(s.interruptible(ctx), len(creations), func(i int) bool {
		if i > 0 && s.c.deleted.IsRequested(s.job.UID) { // a long series of creates must not outlast the Job
			s.mu.Lock()
			defer s.mu.Unlock()
			s.wake(time.Millisecond, false)
			return false
		}
		err := s.createOne(ctx, creations[i])
		if err == nil {
			jobPodsCreation.WithLabelValues(string(creations[i].Cause), "succeeded").Inc()
			return true
		}
		jobPodsCreation.WithLabelValues(string(creations[i].Cause), "failed").Inc()
		s.mu.Lock()
		defer s.mu.Unlock()
		if reconcile.OutcomeOf(err) == reconcile.Rejected {
			rejection = err
		} else {
			s.state.unresolved[creations[i].Name] = creations[i]
			s.errs = append(s.errs, fmt.Errorf("creating pod %q: %w", creations[i].Name, err))
		}
		return false
	})
	s.updateCreateBackoff(rejection)
}

var errNameTaken = errors.New("the pod name is used by another owner")

func (s *jobSync) createOne(ctx context.Context, c job.Creation) error {
	p, err := job.NewPod(s.job, c)
	if err != nil {
		return apierrors.NewBadRequest(err.Error())
	}
	if s.podGroup != "" {
		p.Spec.SchedulingGroup = &corev1.PodSchedulingGroup{PodGroupName: new(s.podGroup)}
	}
	created, err := s.c.api.CreatePod(newfields.From(ctx, newfields.Pod(s.job)), p)
	if apierrors.IsAlreadyExists(err) {
		created, err = s.existing(ctx, c.Name)
		if errors.Is(err, errNameTaken) {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.state.tracker.MarkTaken(c.Name)
			s.wake(time.Millisecond, false) // another name is tried at once
			return nil
		}
	}
	if err != nil {
		if ctx.Err() == nil && !reconcile.IsNamespaceTerminating(err) && s.isNewCreateError(err, c.Name) {
			s.event(corev1.EventTypeWarning, job.ReasonFailedCreate, job.MessageFailedCreate, err)
		}
		return err
	}
	s.state.pods.Mark(created.UID, reconcile.Created, "")
	if !job.IsTracked(created) {
		s.warnOnce(job.ReasonMissingFinalizer, job.MessageMissingFinalizer)
	}
	s.mu.Lock()
	s.state.tracker.Created(created)
	s.mu.Unlock()
	s.event(corev1.EventTypeNormal, job.ReasonSuccessfulCreate, job.MessageSuccessfulCreate, created.Name)
	return nil
}

// existing returns the named pod if the Job controls it, which means that an earlier create succeeded.
func (s *jobSync) existing(ctx context.Context, name string) (*corev1.Pod, error) {
	p, err := s.c.api.Pod(ctx, s.job.Namespace, name)
	if err != nil {
		return nil, fmt.Errorf("reading the existing pod: %w", err)
	}
	if !metav1.IsControlledBy(p, s.job) {
		return nil, errNameTaken
	}
	return p, nil
}

// isNewCreateError reports whether err differs from the last reported error in more than the pod name.
func (s *jobSync) isNewCreateError(err error, name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	text := strings.ReplaceAll(err.Error(), name, "")
	if s.state.rejection == text {
		return false
	}
	s.state.rejection = text
	return true
}

// updateCreateBackoff schedules the retry of a rejected create with exponential backoff. Rejections do not count
// against backoffLimit, and one in a sync that another event triggered does not extend the wait.
func (s *jobSync) updateCreateBackoff(rejection error) {
	if rejection == nil {
		s.state.rejections, s.state.retryAt = 0, time.Time{}
		if len(s.errs) == 0 {
			s.state.rejection = ""
		}
		return
	}
	now := s.c.clock.Now()
	if left := s.state.retryAt.Sub(now); left > 0 {
		s.wake(left, false)
		return
	}
	s.state.rejections++
	wait := reconcile.MaxRejectionBackoff
	if n := s.state.rejections - 1; n < 5 {
		wait = min(wait, time.Second<<n)
	}
	s.state.retryAt = now.Add(wait)
	s.c.log.Info("Pod creation rejected", "job", s.key, "err", rejection, "retryIn", wait)
	s.wake(wait, false)
}

func (s *jobSync) event(eventType, reason, format string, args ...any) {
	s.c.events.Event(s.job, eventType, reason, fmt.Sprintf(format, args...))
}

// warnOnce emits a warning unless the Job already had one with this reason.
func (s *jobSync) warnOnce(reason, message string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Contains(s.state.warned, reason) {
		s.state.warned = append(s.state.warned, reason)
		s.c.events.Event(s.job, corev1.EventTypeWarning, reason, message)
	}
}
