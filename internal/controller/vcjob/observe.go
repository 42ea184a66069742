// SPDX-License-Identifier: Apache-2.0

package vcjob

import (
	"slices"
	"strconv"
	"time"

	corev1 "k8s.io/api/core/v1"
	schedulingv1 "k8s.io/api/scheduling/v1"
	schedulingv1beta1 "k8s.io/api/scheduling/v1beta1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/resourceversion"

	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/queue"
	"github.com/drover-dev/drover/internal/core/vcjob"
)

// observe collects the input of the next decision.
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
		Job: s.job, Pods: pods, Gone: slices.Clone(s.state.gone), Commands: s.state.commands.Undeleted(commands),
		Group: s.group(), Native: s.native(), GroupUnknownSince: s.state.groupUnknownSince(),
		Prepared: s.state.prepared == s.generation(), Dropped: s.state.dropped, Taken: s.state.takenNames(),
		Rejection: s.state.rejection, RejectionReason: s.state.rejectionReason, Priorities: s.priorities(), Now: now, Options: c.cfg.Options,
	}
	s.noteCollection(o)
	if c.cfg.Admission != nil && o.Group != nil {
		o.Grant = c.cfg.Admission.Grant(o.Group)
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

// isFree reports whether the pod that had a name at that version is gone, as far as the cache knows.
func (s *jobSync) isFree(name, version string) bool {
	seen := informers.SeenVersion(s.c.pods, s.job.Namespace)
	if _, exists, err := s.c.pods.GetByKey(s.job.Namespace + "/" + name); err != nil || exists {
		return false
	}
	cmp, err := resourceversion.CompareResourceVersion(seen, version)
	return err != nil || cmp >= 0
}

// pods returns the Job's cached pods, overlaid with the controller's own writes.
func (s *jobSync) pods(now time.Time) ([]*corev1.Pod, error) {
	seen := informers.SeenVersion(s.c.pods, s.job.Namespace) // read first, so that a pod that is added in between does not look deleted
	pods, err := s.c.podsOf(s.job)
	if err != nil {
		return nil, err
	}
	s.noteGone(pods, now)
	pods, lost := s.state.podWrites.Merge(pods, seen)
	for _, p := range lost {
		s.state.noteGonePod(p, now)
		s.unclaim(p.Name)
	}
	// After the lost and gone pods are noted, because their marks tell a deletion by the controller from an eviction.
	s.state.podWrites.KeepMarks(pods, reconcile.Created, reconcile.Deleted, outOfSync)
	if s.state.podWrites.Len() > 0 {
		for i, p := range pods {
			pods[i] = s.state.withOverlay(p, now)
		}
	}
	return pods, nil
}

// noteGone records the pods that left the cache since the last sync. It does not rely on delete events, which lag: a pod would be
// recreated before its eviction is known.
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
			continue // its owner has changed
		}
		s.state.noteGonePod(p, now)
	}
}

// group returns the cached PodGroup, overlaid with the controller's own writes, or nil.
func (s *jobSync) group() *scheduling.PodGroup {
	seen := informers.SeenVersion(s.c.groups, s.job.Namespace)
	var groups []*scheduling.PodGroup
	for _, name := range []string{vcjob.GroupName(s.job), s.job.Name} { // older Volcano versions use the second name
		o, exists, err := s.c.groups.GetByKey(s.job.Namespace + "/" + name)
		if err == nil && exists && metav1.IsControlledBy(o.(*scheduling.PodGroup), s.job) {
			groups = append(groups, o.(*scheduling.PodGroup))
		}
	}
	groups, _ = s.state.group.Merge(groups, seen)
	// The mark outlasts the cache's copy, because writeGroup must recognize that PodGroup for as long as a finalizer keeps it.
	for _, g := range groups {
		if !s.state.group.Has(g.UID, reconcile.Deleted) {
			return g
		}
	}
	return nil
}

// native returns the newest known Kubernetes PodGroup for this version of the Job, or nil.
func (s *jobSync) native() *schedulingv1beta1.PodGroup {
	if s.c.natives == nil {
		return nil
	}
	seen := informers.SeenVersion(s.c.natives, s.job.Namespace)
	name := vcjob.NativeName(s.job)
	var groups []*schedulingv1beta1.PodGroup
	if o, exists, err := s.c.natives.GetByKey(s.job.Namespace + "/" + name); err == nil && exists {
		groups = append(groups, o.(*schedulingv1beta1.PodGroup))
	}
	groups, _ = s.state.native.Merge(groups, seen)
	for _, g := range groups {
		if g.Name == name { // the overlay can still have that of an earlier version
			return g
		}
	}
	return nil
}

// generation returns the generation of the spec from which claims and plugin objects derive.
func (s *jobSync) generation() string {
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
