// SPDX-License-Identifier: Apache-2.0

package vcjob

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/bus"
	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/vcjob"
)

// maxStepsPerSync limits the plans that one sync executes before it requeues the Job.
const maxStepsPerSync = 12

// syncJob reconciles one Job.
func (c *Controller) syncJob(ctx context.Context, key string) error {
	cached, err := c.cachedJob(key)
	if err != nil {
		return fmt.Errorf("reading Job %s from the cache: %w", key, err)
	}
	if cached == nil {
		return c.dropCommands(ctx, key)
	}
	if c.deleted.IsGone(cached.UID) {
		return nil // confirmed by the API server; the cache is behind
	}
	if vcjob.TooLarge(cached) {
		c.events.Event(cached, corev1.EventTypeWarning, vcjob.ReasonFailedCreate, fmt.Sprintf("The job exceeds the limit of %d pods", vcjob.MaxPods))
		return nil
	}
	state, isNew := c.states.EnsureCurrent(cached.UID, newJobState, c.jobs, cached)
	if state == nil {
		c.queue.Add(key)
		return nil
	}
	state.setCleanedUp("")
	s := &jobSync{c: c, key: key, state: state, job: state.job.Newest(cached)}
	if isNew {
		pods, err := c.podsOf(cached)
		if err != nil {
			return err
		}
		for _, g := range vcjob.Lost(s.job, pods, c.clock.Now()) {
			state.noteGone(g)
		}
		for _, p := range pods {
			state.known[p.UID] = p
		}
	}
	return s.run(ctx)
}

// podsOf returns the pods in the cache that a Job controls.
func (c *Controller) podsOf(j *batch.Job) ([]*corev1.Pod, error) {
	found, err := c.pods.ByIndex(informers.PodsOfJob, string(j.UID))
	if err != nil {
		return nil, fmt.Errorf("reading pods from the cache: %w", err)
	}
	pods := make([]*corev1.Pod, 0, len(found))
	for _, o := range found {
		if p := o.(*corev1.Pod); p.Namespace == j.Namespace { // an owner reference from another namespace is invalid
			pods = append(pods, p)
		}
	}
	return pods, nil
}

// dropCommands deletes Commands for a Job that does not exist.
func (c *Controller) dropCommands(ctx context.Context, key string) error {
	commands, err := c.commandsOf(key)
	if err != nil || len(commands) == 0 {
		return err
	}
	namespace, name, err := cache.SplitMetaNamespaceKey(key)
	if err != nil {
		return fmt.Errorf("reading the key %q of a Job: %w", key, err)
	}
	if _, err := c.api.Job(ctx, namespace, name); !apierrors.IsNotFound(err) {
		return err // if the Job exists, its add event follows
	}
	for _, cmd := range commands {
		if err := c.api.DeleteCommand(ctx, cmd); err != nil && !reconcile.IsGone(err) {
			return fmt.Errorf("deleting Command %q for a Job that does not exist: %w", cmd.Name, err)
		}
	}
	return nil
}

func (c *Controller) commandsOf(key string) ([]*bus.Command, error) {
	found, err := c.commands.ByIndex(informers.CommandsFor, key)
	if err != nil {
		return nil, fmt.Errorf("reading Commands from the cache: %w", err)
	}
	return reconcile.Typed[*bus.Command](found), nil
}

// jobSync is one sync of one Job.
type jobSync struct {
	c        *Controller
	key      string
	state    *jobState
	job      *batch.Job // changes with every write
	wakeIn   time.Duration
	verified bool // claims and plugin objects were verified in this sync

	mu   sync.Mutex // guards state and errs during concurrent requests
	errs []error
}

func (s *jobSync) run(ctx context.Context) error {
	if err := s.resolveLostWrites(ctx); err != nil {
		return err
	}
	defer func() { s.c.cfg.Gate.Done(s.job) }()
	for range maxStepsPerSync {
		s.state.commanded.Store(false)
		o, err := s.observe()
		if err != nil {
			return err
		}
		if proceed, err := s.checkStart(ctx, &o); err != nil || !proceed {
			return err
		}
		plan := vcjob.Decide(o)
		s.c.log.Debug("Decided", "job", s.key, "because", plan.Because)
		s.wake(plan.After)
		s.emitDelayed(plan.Delayed)
		if len(plan.Delayed) > 0 { // a policy timeout is a deadline
			s.c.queue.AddWithPriority(s.key, reconcile.Urgent, plan.Delayed[0].Due.Sub(o.Now))
		}
		s.retractProposal(o, plan)
		again, err := s.execute(ctx, o, plan)
		if err != nil || len(s.errs) > 0 {
			return errors.Join(append(s.errs, err)...)
		}
		if plan.Over && plan.Status == nil && !again {
			s.close()
			return nil
		}
		if !again {
			s.arm()
			return nil
		}
	}
	s.wake(time.Millisecond)
	s.arm()
	return nil
}

// close drops the state of a finished Job once the cache shows it as finished.
func (s *jobSync) close() {
	s.state.setCleanedUp(s.job.ResourceVersion) // first, so that jobUpdated drops the state if the cache is still behind
	if cached, err := s.c.cachedJob(s.key); err != nil || cached == nil || cached.UID != s.job.UID || vcjob.IsFinal(cached.Status.State.Phase) {
		s.c.states.Delete(s.job.UID)
	}
}

// wake requests another sync within d; 0 requests none.
func (s *jobSync) wake(d time.Duration) {
	if d > 0 && (s.wakeIn == 0 || d < s.wakeIn) {
		s.wakeIn = d
	}
}

func (s *jobSync) arm() {
	if s.wakeIn > 0 {
		s.c.queue.AddAfter(s.key, s.wakeIn)
	}
}

// resolveLostWrites resolves writes whose responses were lost.
func (s *jobSync) resolveLostWrites(ctx context.Context) error {
	if s.state.statusUnknown {
		live, err := s.c.api.Job(ctx, s.job.Namespace, s.job.Name)
		switch {
		case apierrors.IsNotFound(err):
			return nil // a delete event follows
		case err != nil:
			return fmt.Errorf("checking whether the status of Job %s was stored: %w", s.key, err)
		case live.UID != s.job.UID:
			return fmt.Errorf("reading Job %s: it was replaced by a Job of the same name", s.key)
		}
		s.state.statusUnknown = false
		s.adopt(live)
	}
	for name := range s.state.unresolved {
		p, err := s.c.api.Pod(ctx, s.job.Namespace, name)
		switch {
		case apierrors.IsNotFound(err):
			s.unclaim(name)
		case err != nil:
			return fmt.Errorf("checking whether pod %q was created: %w", name, err)
		default:
			s.found(p)
		}
		delete(s.state.unresolved, name)
	}
	return nil
}

// adopt takes over a version of the Job that is newer than the cache.
func (s *jobSync) adopt(j *batch.Job) {
	s.job = j
	s.state.job.RecordRead(j)
}

// found records an existing pod that has the name of one of the Job's pods.
func (s *jobSync) found(p *corev1.Pod) {
	if metav1.IsControlledBy(p, s.job) {
		s.state.podWrites.RecordRead(p)
	} else {
		s.state.taken[p.Name] = p.ResourceVersion
		s.unclaim(p.Name)
	}
}

func (s *jobSync) fail(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.errs = append(s.errs, err)
}

// emitDelayed emits one event for each delayed action.
func (s *jobSync) emitDelayed(delayed []vcjob.Delayed) {
	for _, d := range delayed {
		id := fmt.Sprintf("%s/%s/%s/%d", d.Event, d.Action, d.About, d.Due.Unix())
		if s.state.firstEmission(id) {
			s.c.events.Event(s.job, corev1.EventTypeNormal, vcjob.ReasonExecuteAction, fmt.Sprintf("Execute action %s after %v", d.Action, d.Delay))
		}
	}
}
