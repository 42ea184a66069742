// SPDX-License-Identifier: Apache-2.0

package vcjob

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	schedulingv1beta1 "k8s.io/api/scheduling/v1beta1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/backoff"
	"github.com/drover-dev/drover/internal/core/gang"
	"github.com/drover-dev/drover/internal/core/vcjob"
	"github.com/drover-dev/drover/internal/core/vcjob/plugin"
)

// carryOut takes one step. It reports whether anything was done, so that the next step may be decided. An error ends the sync: the
// rest of the step depends on what did not work.
func (s *jobSync) carryOut(ctx context.Context, o vcjob.Observed, plan vcjob.Plan) (again bool, err error) {
	if s.mark(ctx, plan.Mark); len(s.errs) > 0 {
		return false, nil
	}
	if plan.Now {
		if stored, err := s.store(ctx, plan); err != nil || !stored {
			return false, err
		}
		for _, e := range plan.Events {
			s.c.events.Event(s.job, e.Type, e.Reason, e.Message)
		}
		again = true
	} else {
		s.tellOnce(plan.Events)
	}
	if len(plan.Commands) > 0 && !plan.Now {
		if current, err := s.isCurrent(ctx); err != nil || !current {
			return false, err
		}
	}
	for _, cmd := range plan.Commands {
		if err := s.c.api.DeleteCommand(ctx, cmd); err != nil && !reconcile.IsGone(err) {
			return false, fmt.Errorf("deleting Command %q: %w", cmd.Name, err)
		}
		s.state.handled[cmd.UID] = true
		again = true
	}
	if plan.ActedOnGroup {
		s.state.mu.Lock()
		s.state.unknownSince = time.Time{}
		s.state.mu.Unlock()
	}
	again = s.delete(ctx, plan.Delete) || again
	if g := plan.DropGroup; g != nil {
		if err := s.c.api.DeleteGroup(ctx, g); err != nil && !reconcile.IsGone(err) {
			return false, fmt.Errorf("deleting PodGroup %q: %w", g.Name, err)
		}
		s.state.groupGone = g.UID
		s.state.group.Reset()
		again = true
	}
	if plan.DropObjects {
		if err := s.dropObjects(ctx); err != nil {
			return false, err
		}
		again = true
	}
	if len(s.errs) > 0 {
		return false, nil
	}
	made, err := s.make(ctx, o, plan)
	if err != nil {
		return false, err
	}
	s.settle(o, plan)
	if again || made && len(plan.Create) == 0 {
		return true, nil // the next step has a newer status
	}
	// Also between batches of pods, so that the counters follow a long series of creations.
	return made, s.storeLazily(ctx, plan)
}

// isCurrent reports whether there is still this Job, and not another of its name. If not, the cache will tell: a Command that asks for nothing
// more here may be for that other one, and has come before it.
func (s *jobSync) isCurrent(ctx context.Context) (bool, error) {
	live, err := s.c.api.Job(ctx, s.job.Namespace, s.job.Name)
	if apierrors.IsNotFound(err) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("reading Job %s, for which Commands were given: %w", s.key, err)
	}
	return live.UID == s.job.UID, nil
}

// settle forgets pods that are gone, as soon as nothing can follow from them any more: what they ask for is done, the round of the Job to which
// they belonged is over, or others have their places.
func (s *jobSync) settle(o vcjob.Observed, plan vcjob.Plan) {
	if len(s.state.gone) == 0 {
		return
	}
	status := &s.job.Status
	there := map[string]bool{}
	for _, p := range s.state.made {
		there[p.Name] = true
	}
	for _, p := range o.Pods {
		there[p.Name] = true
	}
	replicas := map[string]int32{}
	for i := range s.job.Spec.Tasks {
		replicas[s.job.Spec.Tasks[i].Name] = s.job.Spec.Tasks[i].Replicas
	}
	s.state.gone = slices.DeleteFunc(s.state.gone, func(g vcjob.Gone) bool {
		return !vcjob.GoesOn(status.State.Phase) || g.Version < status.Version || int32(g.Index) >= replicas[g.Task] ||
			there[vcjob.PodName(s.job.Name, g.Task, g.Index)] || slices.Contains(plan.ActedOn, g)
	})
}

// mark notes on pods that they are about to be deleted.
func (s *jobSync) mark(ctx context.Context, marks []vcjob.Mark) {
	s.c.slots.Each(s.job.Namespace, len(marks), func(i int) { s.markOne(ctx, marks[i].Pod, marks[i].Restart) })
}

func (s *jobSync) markOne(ctx context.Context, pod vcjob.PodKey, restart string) bool {
	err := s.c.api.MarkPod(ctx, s.job.Namespace, pod, restart)
	if err != nil && !reconcile.IsGone(err) {
		s.failDelete(fmt.Errorf("marking pod %q: %w", pod.Name, err))
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.state.marked[pod.UID] = restart
	return true
}

func (s *jobSync) failDelete(err error) {
	s.c.events.Event(s.job, corev1.EventTypeWarning, vcjob.ReasonFailedDelete, fmt.Sprintf("Error deleting pods: %v", err))
	s.fail(err)
}

// delete asks for pods to be deleted, each marked first. It reports whether there were any.
func (s *jobSync) delete(ctx context.Context, deletions []vcjob.Deletion) bool {
	s.c.slots.Each(s.job.Namespace, len(deletions), func(i int) {
		d := deletions[i]
		if !d.Marked && !s.markOne(ctx, d.Pod, "") {
			return
		}
		if err := s.c.api.DeletePod(ctx, s.job.Namespace, d.Pod); err != nil && !reconcile.IsGone(err) {
			s.failDelete(fmt.Errorf("deleting pod %q: %w", d.Pod.Name, err))
			return
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.state.going[d.Pod.UID] = true
	})
	return len(deletions) > 0
}

// store writes the status of a plan, then tells the world what it makes true. It reports false where somebody else has changed the
// Job: it is looked at afresh then.
func (s *jobSync) store(ctx context.Context, plan vcjob.Plan) (stored bool, err error) {
	next := &batch.Job{ObjectMeta: s.job.ObjectMeta, Spec: s.job.Spec, Status: *plan.Status}
	version, err := s.c.api.StoreStatus(ctx, s.job, plan.Status)
	switch {
	case apierrors.IsNotFound(err):
		return false, nil // deleted: the watch will tell
	case apierrors.IsConflict(err):
		live, getErr := s.c.api.Job(ctx, s.job.Namespace, s.job.Name)
		if getErr != nil || live.UID != s.job.UID || live.ResourceVersion == s.job.ResourceVersion { // a webhook may also deny with 409
			return false, fmt.Errorf("storing the status of Job %s: %w", s.key, err)
		}
		s.adopt(live)
		s.c.queue.Add(s.key)
		return false, nil
	case err != nil:
		s.state.unsure = reconcile.OutcomeOf(err) == reconcile.Unknown
		return false, fmt.Errorf("storing the status of Job %s: %w", s.key, err)
	}
	before := cmp.Or(s.job.Status.State.Phase, batch.Pending)
	next.ResourceVersion = version
	s.job, s.state.dirtySince = next, time.Time{}
	s.state.job.RecordWrite(next)
	measurePhase(next, before)
	if phase := next.Status.State.Phase; phase != before {
		s.c.log.Info("Job phase changed", "job", s.key, "phase", phase, "from", before, "why", next.Status.State.Message)
		s.state.refusal, s.state.refusedFor, s.state.retryAt = "", "", time.Time{}
		if phase == batch.Restarting && before == batch.Aborted {
			s.state.replacements = backoff.Replacements{} // the pods were deleted to suspend the Job
		}
	}
	return true, nil
}

// tellOnce tells of events that go with no status: each text once in a row.
func (s *jobSync) tellOnce(events []vcjob.Event) {
	for _, e := range events {
		if id := e.Reason + "/" + e.Message; e.Reason == vcjob.ReasonCommandIssued || !s.state.told[id] {
			s.state.told[id] = true
			s.c.events.Event(s.job, e.Type, e.Reason, e.Message)
		}
	}
}

// storeLazily writes a status that may wait, when it has waited for long enough.
func (s *jobSync) storeLazily(ctx context.Context, plan vcjob.Plan) error {
	if plan.Status == nil {
		s.state.dirtySince = time.Time{}
		return nil
	}
	now := s.c.clock.Now()
	if s.state.dirtySince.IsZero() {
		s.state.dirtySince = now
	}
	if wait := s.state.dirtySince.Add(statusDelay).Sub(now); wait > 0 && !plan.AllStarted {
		s.wake(wait)
		return nil
	}
	_, err := s.store(ctx, plan)
	return err
}

// make makes what a plan wants made. It reports whether there was anything.
func (s *jobSync) make(ctx context.Context, o vcjob.Observed, plan vcjob.Plan) (bool, error) {
	wanted := plan.Prepare || plan.Group != nil || plan.Native != nil || len(plan.Create) > 0
	if wait := s.state.retryAt.Sub(o.Now); wanted && wait > 0 {
		s.wake(wait) // it was refused a moment ago
		return false, nil
	}
	did := false
	if plan.Prepare {
		if reason, err := s.prepare(ctx); err != nil {
			return false, s.refused(reason, err)
		}
		did = true
	}
	if plan.Group != nil {
		wrote, err := s.writeGroup(ctx, o.Group, plan.Group)
		if err != nil {
			return did, s.refused(vcjob.ReasonPodGroupError, err)
		}
		did = did || wrote
	}
	if plan.Native != nil {
		if err := s.writeNative(ctx, plan.Native); err != nil {
			return did, s.refused(vcjob.ReasonPodGroupError, err)
		}
		did = true
	}
	if len(plan.Create) > 0 {
		if s.backOff(plan.Create, o.Now) {
			return did, nil
		}
		if !s.sure { // somebody may have deleted what these pods need
			if reason, err := s.prepare(ctx); err != nil {
				return did, s.refused(reason, err)
			}
		}
		if err := s.create(ctx, o, plan.Create); err != nil {
			return false, s.refused(vcjob.ReasonFailedCreate, err)
		}
		did = true
	}
	if s.state.refusal != "" { // it worked, or is not wanted any more
		s.state.refusal, s.state.refusedFor, s.state.refusals = "", "", 0
		did = true
	}
	return did, nil
}

// refused waits longer and longer before something that was refused is tried again, and has the reason told. It never ends a Job.
// An answer that was lost, or did not tell, is an ordinary error.
//
// Differs: Volcano terminates a Job after about three minutes of such errors.
func (s *jobSync) refused(reason string, err error) error {
	if reconcile.OutcomeOf(err) == reconcile.Unknown && !errors.Is(err, errWaits) {
		return err
	}
	text := strings.TrimLeft(strings.TrimPrefix(err.Error(), errWaits.Error()), ":\n ")
	if strings.Contains(text, "exceeded quota") {
		reason = gang.ReasonQuotaExceeded
	}
	if text != s.state.refusal && !reconcile.IsNamespaceTerminating(err) {
		told, message := reason, text
		if reason == vcjob.ReasonFailedCreate || reason == gang.ReasonQuotaExceeded {
			told, message = vcjob.ReasonFailedCreate, "Error creating pods: "+text
		}
		s.c.events.Event(s.job, corev1.EventTypeWarning, told, message)
	}
	s.state.refusal, s.state.refusedFor = text, reason
	wait := reconcile.MaxRejectionBackoff
	if n := s.state.refusals; n < 5 {
		wait = min(wait, time.Second<<n)
	}
	s.state.refusals++
	s.state.retryAt = s.c.clock.Now().Add(wait)
	s.c.log.Info("Request rejected, retrying", "job", s.key, "err", err, "after", wait)
	s.wake(wait)
	s.c.queue.Add(s.key) // so that the reason is stored
	return nil
}

// errWaits marks what cannot be made because something else must come or go first.
var errWaits = errors.New("waits for others")

// prepare makes the claims and objects that the pods need. reason is for events, where it does not work.
func (s *jobSync) prepare(ctx context.Context) (reason string, err error) {
	if err := s.prepareClaims(ctx); err != nil {
		return vcjob.ReasonPVCError, err
	}
	objects, err := vcjob.Objects(s.job)
	if err != nil {
		return vcjob.ReasonPluginError, errors.Join(errWaits, err)
	}
	for _, o := range objects {
		if err := s.ensure(ctx, o); err != nil {
			return vcjob.ReasonPluginError, err
		}
	}
	s.state.prepared, s.state.dropped, s.sure = s.wantedFor(), false, true
	return "", nil
}

// prepareClaims makes the claims of the Job, and notes in its spec how they are called.
func (s *jobSync) prepareClaims(ctx context.Context) error {
	var named *batch.Job
	for _, claim := range vcjob.Claims(s.job) {
		if claim.Make != nil {
			if _, err := s.createOrFind(ctx, claim.Make); err != nil {
				return fmt.Errorf("creating claim %q: %w", claim.Name, err)
			}
		} else if _, err := s.c.api.Get(ctx, &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: s.job.Namespace, Name: claim.Name}}); apierrors.IsNotFound(err) {
			return fmt.Errorf("%w: pvc %s is not found, the job will be in the Pending state until the PVC is created", errWaits, claim.Name)
		} else if err != nil {
			return fmt.Errorf("looking for claim %q: %w", claim.Name, err)
		}
		if claim.Unnamed >= 0 {
			if named == nil {
				named = s.job.DeepCopy()
			}
			named.Spec.Volumes[claim.Unnamed].VolumeClaimName = claim.Name
		}
	}
	if named == nil {
		return nil
	}
	stored, err := s.c.api.NameClaims(ctx, named)
	if err != nil {
		return fmt.Errorf("noting the names of claims in Job %s: %w", s.key, err)
	}
	s.adopt(stored)
	return nil
}

// ensure makes one object of a plugin what it should be.
func (s *jobSync) ensure(ctx context.Context, want plugin.Object) error {
	o, ok := want.Object.(metav1.Object)
	if !ok {
		return fmt.Errorf("making an object of plugin %s: %T is none", want.Plugin, want.Object)
	}
	have, err := s.makeOrFind(ctx, want, o)
	if err != nil || have == nil {
		return err
	}
	switch ref := metav1.GetControllerOfNoCopy(have); {
	case metav1.IsControlledBy(have, s.job):
	case ref != nil:
		return fmt.Errorf("%w: %s belongs to %s %s", errWaits, describe(o), ref.Kind, ref.Name)
	case want.Keep:
		return nil // somebody has put it there for this Job
	default:
		return fmt.Errorf("%w: %s is there already and belongs to nobody; delete it or rename the Job", errWaits, describe(o))
	}
	if want.NeedsKeys {
		if err := s.giveKeys(o, have); err != nil {
			return err
		}
	}
	if want.Keep || !updateData(have, o) {
		return nil
	}
	if err := s.c.api.Update(ctx, have); err != nil {
		return fmt.Errorf("updating %s: %w", describe(o), err)
	}
	return nil
}

// makeOrFind makes an object of a plugin. Where one of its name is there already, it returns that one.
func (s *jobSync) makeOrFind(ctx context.Context, want plugin.Object, o metav1.Object) (have metav1.Object, err error) {
	if want.NeedsKeys { // they take a while to make, and are made once
		have, err := s.c.api.Get(ctx, o)
		if err == nil {
			return have, nil
		}
		if !apierrors.IsNotFound(err) {
			return nil, fmt.Errorf("looking for %s: %w", describe(o), err)
		}
		if err := s.giveKeys(o, nil); err != nil {
			return nil, err
		}
	}
	if have, err = s.createOrFind(ctx, o); err != nil {
		return nil, fmt.Errorf("creating %s: %w", describe(o), err)
	}
	return have, nil
}

// createOrFind makes an object, or returns the one of its name. It looks first where the objects of the Job were made before: the API server
// asks quotas before it finds that an object is there, so that one which is used up, by this very object perhaps, refuses it, and one that is
// not counts it again.
func (s *jobSync) createOrFind(ctx context.Context, o metav1.Object) (have metav1.Object, err error) {
	if s.state.prepared != "" || s.group() != nil {
		if have, err = s.c.api.Get(ctx, o); err == nil {
			return have, nil
		}
		if !apierrors.IsNotFound(err) {
			return nil, err
		}
	}
	err = s.c.api.Create(ctx, o)
	if reconcile.OutcomeOf(err) != reconcile.Rejected {
		return nil, err
	}
	have, getErr := s.c.api.Get(ctx, o)
	if getErr != nil {
		return nil, err
	}
	return have, nil
}

// giveKeys puts a pair of keys into a Secret that is to be stored: that of the stored one, if it has any, or else a new one. have is
// nil where none is stored.
func (s *jobSync) giveKeys(o, have metav1.Object) error {
	secret, ok := o.(*corev1.Secret)
	if !ok {
		return fmt.Errorf("making keys for %s: it is no Secret", describe(o))
	}
	if stored, ok := have.(*corev1.Secret); ok {
		if keys, ok := plugin.KeysOf(stored); ok {
			keys.Into(secret)
			return nil
		}
	}
	keys, err := s.c.makeKeys()
	if err != nil {
		return fmt.Errorf("making keys for %s: %w", describe(o), err)
	}
	keys.Into(secret)
	return nil
}

// updateData gives have the data of want, and reports whether they were different.
func updateData(have, want metav1.Object) bool {
	switch have := have.(type) {
	case *corev1.ConfigMap:
		if want, ok := want.(*corev1.ConfigMap); ok && !equality.Semantic.DeepEqual(have.Data, want.Data) {
			have.Data = want.Data
			return true
		}
	case *corev1.Secret:
		if want, ok := want.(*corev1.Secret); ok && !equality.Semantic.DeepEqual(have.Data, want.Data) {
			have.Data = want.Data
			return true
		}
	}
	return false
}

func describe(o metav1.Object) string {
	kind := strings.TrimPrefix(fmt.Sprintf("%T", o), "*v1.")
	return fmt.Sprintf("%s %q", kind, o.GetName())
}

// dropObjects deletes the objects of the plugins that belong to the Job.
func (s *jobSync) dropObjects(ctx context.Context) error {
	objects, err := vcjob.Objects(s.job)
	if err != nil {
		return fmt.Errorf("finding out what belongs to Job %s: %w", s.key, err)
	}
	for _, each := range objects {
		o, ok := each.Object.(metav1.Object)
		if !ok {
			continue
		}
		have, err := s.c.api.Get(ctx, o)
		if apierrors.IsNotFound(err) {
			continue
		}
		if err != nil {
			return fmt.Errorf("looking at %s: %w", describe(o), err)
		}
		if !metav1.IsControlledBy(have, s.job) {
			continue
		}
		if err := s.c.api.Delete(ctx, o, have.GetUID()); err != nil && !reconcile.IsGone(err) {
			return fmt.Errorf("deleting %s: %w", describe(o), err)
		}
	}
	s.state.dropped, s.state.prepared = true, ""
	return nil
}

// groupDelay is how long a PodGroup that others have changed is left alone.
const groupDelay = time.Second

// writeGroup makes or updates the PodGroup. It reports whether it has.
func (s *jobSync) writeGroup(ctx context.Context, before, g *scheduling.PodGroup) (bool, error) {
	if g.ResourceVersion == "" {
		made, err := s.c.api.CreateGroup(ctx, g)
		if apierrors.IsAlreadyExists(err) {
			made, err = s.c.api.Group(ctx, g.Namespace, g.Name)
			if err == nil && (made.UID == s.state.groupGone || !metav1.IsControlledBy(made, s.job)) {
				return false, fmt.Errorf("%w: the former PodGroup %q is still there", errWaits, g.Name)
			}
		}
		if err != nil {
			return false, fmt.Errorf("creating PodGroup %q: %w", g.Name, err)
		}
		s.state.group.RecordWrite(made)
		return true, nil
	}
	stored, err := s.c.api.UpdateGroup(ctx, before, g)
	if reconcile.IsGone(err) { // somebody has changed it: the watch will tell
		s.wake(groupDelay)
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("updating PodGroup %q: %w", g.Name, err)
	}
	s.state.group.RecordWrite(stored)
	// A webhook that reverts the change must not cause a loop.
	return stored.ResourceVersion != before.ResourceVersion, nil
}

// writeNative makes the PodGroup of Kubernetes, or tells it how many pods must be placed at once.
func (s *jobSync) writeNative(ctx context.Context, g *schedulingv1beta1.PodGroup) error {
	if g.ResourceVersion != "" {
		stored, err := s.c.api.ResizeNative(ctx, g)
		if reconcile.IsGone(err) { // somebody has changed it: the watch will tell
			s.wake(groupDelay)
			return nil
		}
		if err != nil {
			return fmt.Errorf("resizing the PodGroup %q of Kubernetes: %w", g.Name, err)
		}
		s.state.native.RecordWrite(stored)
		return nil
	}
	made, err := s.c.api.CreateNative(ctx, g)
	if apierrors.IsAlreadyExists(err) {
		made, err = s.c.api.Native(ctx, g.Namespace, g.Name)
	}
	if err != nil {
		return fmt.Errorf("creating the PodGroup %q of Kubernetes: %w", g.Name, err)
	}
	s.state.native.RecordWrite(made)
	return nil
}

// create makes pods, slowly at first: where one cannot be made the others are not tried.
func (s *jobSync) create(ctx context.Context, o vcjob.Observed, creations []vcjob.Creation) error {
	builder, err := vcjob.NewBuilder(s.job, o.Forward)
	if err != nil {
		return errors.Join(errWaits, err)
	}
	var refusal error
	s.c.slots.SlowStartBatch(s.job.Namespace, len(creations), func(i int) bool {
		err := s.createOne(ctx, builder, creations[i])
		if err == nil {
			return true
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		if reconcile.OutcomeOf(err) == reconcile.Rejected || errors.Is(err, errWaits) {
			refusal = err
		} else {
			s.state.unresolved[creations[i].Name] = true
			s.errs = append(s.errs, fmt.Errorf("creating pod %q: %w", creations[i].Name, err))
		}
		return false
	})
	return refusal
}

func (s *jobSync) createOne(ctx context.Context, b *vcjob.Builder, c vcjob.Creation) error {
	p, err := b.Pod(c)
	if err != nil {
		return errors.Join(errWaits, err)
	}
	created, err := s.c.api.CreatePod(ctx, p)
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
	s.state.mu.Lock()
	s.state.expect[created.UID] = true
	s.state.mu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.state.made[created.UID] = created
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
		if text := fmt.Sprintf("back-off recreating pod %s, which was repeatedly lost within a minute of its creation", c.Name); text != s.state.refusal {
			s.state.refusal, s.state.refusedFor = text, vcjob.ReasonBackOff
			s.c.events.Event(s.job, corev1.EventTypeWarning, vcjob.ReasonBackOff, text)
			s.c.queue.Add(s.key) // so that the reason is stored
		}
		return true
	}
	return false
}
