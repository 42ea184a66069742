// SPDX-License-Identifier: Apache-2.0

package vcjob

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	schedulingv1 "k8s.io/api/scheduling/v1"
	schedulingv1beta1 "k8s.io/api/scheduling/v1beta1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/resourceversion"
	"k8s.io/client-go/tools/cache"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/queue"
	"github.com/drover-dev/drover/internal/core/vcjob"
)

// maxStepsPerSync bounds how many steps one sync takes; what is left then is for the next.
const maxStepsPerSync = 12

// syncJob looks at one Job and takes the steps that are to be taken now.
func (c *Controller) syncJob(ctx context.Context, key string) error {
	cached, err := c.cachedJob(key)
	if err != nil {
		return fmt.Errorf("reading Job %s from the cache: %w", key, err)
	}
	if cached == nil {
		return c.dropCommands(ctx, key)
	}
	if vcjob.TooLarge(cached) {
		c.events.Event(cached, corev1.EventTypeWarning, vcjob.ReasonFailedCreate, fmt.Sprintf("The job has more than the %d pods that a job may have", vcjob.MaxPods))
		return nil
	}
	state, isNew := c.states.Ensure(cached.UID, newJobState)
	defer func() {
		// The delete handler may have run before the state existed.
		if current, err := c.cachedJob(key); err == nil && (current == nil || current.UID != cached.UID) {
			c.states.Delete(cached.UID)
		}
	}()
	state.setOver("")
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
		if p := o.(*corev1.Pod); p.Namespace == j.Namespace { // anybody may write any reference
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
		return err // there is one: the cache will tell
	}
	var none jobState
	for _, cmd := range none.commandsLeft(commands) {
		if err := c.api.DeleteCommand(ctx, cmd); err != nil && !reconcile.IsGone(err) {
			return fmt.Errorf("deleting Command %q for a Job that does not exist: %w", cmd.Name, err)
		}
	}
	return nil
}

func (c *Controller) commandsOf(key string) ([]any, error) {
	found, err := c.commands.ByIndex(informers.CommandsFor, key)
	if err != nil {
		return nil, fmt.Errorf("reading Commands from the cache: %w", err)
	}
	return found, nil
}

// jobSync is one look at one Job.
type jobSync struct {
	c      *Controller
	key    string
	state  *jobState
	job    *batch.Job // changes with every write
	wakeIn time.Duration
	sure   bool // claims and objects of plugins were found or made in this very sync

	mu   sync.Mutex // guards state and errs while requests run beside each other
	errs []error
}

func (s *jobSync) run(ctx context.Context) error {
	if err := s.catchUp(ctx); err != nil {
		return err
	}
	for range maxStepsPerSync {
		o, err := s.observe()
		if err != nil {
			return err
		}
		plan := vcjob.Decide(o)
		s.c.log.Debug("Decided", "job", s.key, "because", plan.Because)
		s.wake(plan.After)
		s.tellDelayed(plan.Delayed)
		if len(plan.Delayed) > 0 { // a policy timeout is a deadline
			s.c.queue.AddWithPriority(s.key, reconcile.Urgent, plan.Delayed[0].Due.Sub(o.Now))
		}
		again, err := s.carryOut(ctx, o, plan)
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

// close ends the memory of a Job that is over, as soon as the cache knows so.
func (s *jobSync) close() {
	s.state.setOver(s.job.ResourceVersion) // before the cache is asked: who fills it drops the memory from now on
	if cached, err := s.c.cachedJob(s.key); err != nil || cached == nil || cached.UID != s.job.UID || vcjob.IsFinal(cached.Status.State.Phase) {
		s.c.states.Delete(s.job.UID)
	}
}

// wake asks for the next look after d at the latest; 0 asks for nothing.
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

// catchUp finds out what has become of writes whose answers were lost.
func (s *jobSync) catchUp(ctx context.Context) error {
	if s.state.unsure {
		live, err := s.c.api.Job(ctx, s.job.Namespace, s.job.Name)
		switch {
		case apierrors.IsNotFound(err):
			return nil // the watch will tell
		case err != nil:
			return fmt.Errorf("finding out whether the status of Job %s was stored: %w", s.key, err)
		case live.UID != s.job.UID:
			return fmt.Errorf("looking at Job %s: it was replaced by another of its name", s.key)
		}
		s.state.unsure = false
		s.adopt(live)
	}
	for name := range s.state.unresolved {
		p, err := s.c.api.Pod(ctx, s.job.Namespace, name)
		switch {
		case apierrors.IsNotFound(err):
		case err != nil:
			return fmt.Errorf("finding out whether pod %q was created: %w", name, err)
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

// found notes a pod that has a name which one of ours is to have.
func (s *jobSync) found(p *corev1.Pod) {
	if metav1.IsControlledBy(p, s.job) {
		s.state.made[p.UID] = p
	} else {
		s.state.taken[p.Name] = p.ResourceVersion
	}
}

// isFree reports whether the pod that had a name at that version is gone, as far as the cache knows.
func (s *jobSync) isFree(name, version string) bool {
	seen := informers.SeenVersion(s.c.pods, s.job.Namespace)
	if _, exists, err := s.c.pods.GetByKey(s.job.Namespace + "/" + name); err != nil || exists {
		return false
	}
	cmp, err := resourceversion.CompareResourceVersion(seen, version)
	return err != nil || cmp >= 0
}

// observe gathers what the next decision may look at.
func (s *jobSync) observe() (vcjob.Observed, error) {
	c, now := s.c, s.c.clock.Now()
	pods, err := s.pods(now)
	if err != nil {
		return vcjob.Observed{}, err
	}
	commands, err := c.commandsOf(s.key)
	if err != nil {
		return vcjob.Observed{}, err
	}
	for name, version := range s.state.taken {
		if s.isFree(name, version) {
			delete(s.state.taken, name)
		}
	}
	o := vcjob.Observed{
		Job: s.job, Pods: pods, Gone: slices.Clone(s.state.gone), Group: s.group(), Native: s.native(), GroupUnknownSince: s.state.groupUnknownSince(), Commands: s.state.commandsLeft(commands),
		Prepared: s.state.prepared == s.wantedFor(), Dropped: s.state.dropped, Taken: s.state.takenNames(),
		Refusal: s.state.refusal, RefusedFor: s.state.refusedFor, Priorities: s.priorities(), Now: now, Options: c.cfg.Options,
	}
	if name := s.job.Spec.Queue; name != "" {
		found, exists, err := c.queues.GetByKey(name)
		o.QueueMissing = err == nil && !exists
		if exists {
			q := found.(*scheduling.Queue)
			o.Forward, o.QueueClosed = len(q.Spec.ExtendClusters) > 0, !queue.TakesJobs(q)
		}
	}
	s.state.mu.Lock()
	s.state.lastSync, s.state.pods = now, len(pods)
	s.state.mu.Unlock()
	return o, nil
}

// pods returns the Job's pods as the cache and our own writes have them.
func (s *jobSync) pods(now time.Time) ([]*corev1.Pod, error) {
	seen := informers.SeenVersion(s.c.pods, s.job.Namespace) // what comes between this and the next line is not taken for gone
	pods, err := s.c.podsOf(s.job)
	if err != nil {
		return nil, err
	}
	s.noteGone(pods, now)
	present := make(map[types.UID]bool, len(s.state.marked)+len(s.state.going))
	for i, p := range pods {
		delete(s.state.made, p.UID)
		if len(s.state.marked)+len(s.state.going) > 0 {
			present[p.UID] = true
			pods[i] = s.state.withOverlay(p, now)
		}
	}
	for id, p := range s.state.made {
		if informers.IsKnown(p, seen) {
			delete(s.state.made, id) // gone before it was seen
			s.state.noteGonePod(p, now)
			continue
		}
		present[id] = true
		pods = append(pods, s.state.withOverlay(p, now))
	}
	for id := range s.state.going {
		if !present[id] {
			delete(s.state.going, id)
		}
	}
	for id := range s.state.marked {
		if !present[id] {
			delete(s.state.marked, id)
		}
	}
	return pods, nil
}

// noteGone notes those pods that others have deleted since the last look. It compares what the same cache had and has, so that no pod is made
// anew before it is known that the old one is gone.
func (s *jobSync) noteGone(pods []*corev1.Pod, now time.Time) {
	known := s.state.known
	for _, p := range pods {
		known[p.UID] = p
	}
	if len(known) == len(pods) {
		return
	}
	present := make(map[types.UID]bool, len(pods))
	for _, p := range pods {
		present[p.UID] = true
	}
	for id, p := range known {
		if present[id] {
			continue
		}
		delete(known, id)
		if o, exists, err := s.c.pods.Get(p); err == nil && exists && o.(*corev1.Pod).UID == id {
			continue // it belongs to somebody else now
		}
		s.state.noteGonePod(p, now)
	}
}

// group returns the PodGroup as the cache and our own writes have it; nil: there is none.
func (s *jobSync) group() *scheduling.PodGroup {
	seen := informers.SeenVersion(s.c.groups, s.job.Namespace)
	var cached *scheduling.PodGroup
	for _, name := range []string{vcjob.GroupName(s.job), s.job.Name} { // the second is how old versions of Volcano call it
		o, exists, err := s.c.groups.GetByKey(s.job.Namespace + "/" + name)
		if err == nil && exists && metav1.IsControlledBy(o.(*scheduling.PodGroup), s.job) {
			cached = o.(*scheduling.PodGroup)
			break
		}
	}
	if cached != nil && cached.UID == s.state.groupGone {
		cached = nil
	}
	return newest(&s.state.group, cached, seen)
}

// native returns the PodGroup of Kubernetes for this round, as the cache and our own writes have it; nil: there is none.
func (s *jobSync) native() *schedulingv1beta1.PodGroup {
	if s.c.natives == nil {
		return nil
	}
	seen := informers.SeenVersion(s.c.natives, s.job.Namespace)
	name := vcjob.NativeName(s.job)
	if own := s.state.native.Newest(nil); own != nil && own.Name != name {
		s.state.native.Reset()
	}
	var cached *schedulingv1beta1.PodGroup
	if o, exists, err := s.c.natives.GetByKey(s.job.Namespace + "/" + name); err == nil && exists {
		cached = o.(*schedulingv1beta1.PodGroup)
	}
	return newest(&s.state.native, cached, seen)
}

// newest is Overlay.Newest for an object that may have been deleted: the cache has passed the version seen, yet does not hold it.
func newest[T reconcile.Object](overlay *reconcile.Overlay[T], cached T, seen string) T {
	var none T
	object := overlay.Newest(cached)
	if cached == none && object != none && informers.IsKnown(object, seen) {
		overlay.Reset()
		return none
	}
	return object
}

// wantedFor names what claims and objects depend on.
func (s *jobSync) wantedFor() string {
	return strconv.FormatInt(s.job.Generation, 10)
}

// priorities returns the values of the priority classes that the Job's templates name.
func (s *jobSync) priorities() map[string]int32 {
	var values map[string]int32
	for i := range s.job.Spec.Tasks {
		name := s.job.Spec.Tasks[i].Template.Spec.PriorityClassName
		if name == "" {
			continue
		}
		if o, exists, err := s.c.priorities.GetByKey(name); err == nil && exists {
			if values == nil {
				values = map[string]int32{}
			}
			values[name] = o.(*schedulingv1.PriorityClass).Value
		}
	}
	return values
}

func (s *jobSync) fail(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.errs = append(s.errs, err)
}

// tellDelayed tells of actions that wait, each once.
func (s *jobSync) tellDelayed(delayed []vcjob.Delayed) {
	for _, d := range delayed {
		id := fmt.Sprintf("%s/%s/%s/%d", d.Event, d.Action, d.About, d.Due.Unix())
		if !s.state.told[id] {
			s.state.told[id] = true
			s.c.events.Event(s.job, corev1.EventTypeNormal, vcjob.ReasonExecuteAction, fmt.Sprintf("Execute action %s after %v", d.Action, d.Delay))
		}
	}
}
