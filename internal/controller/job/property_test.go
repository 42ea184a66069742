// SPDX-License-Identifier: Apache-2.0

package job

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/drover-dev/drover/internal/controller/reconciletest"
	"github.com/drover-dev/drover/internal/core/job"
	"github.com/drover-dev/drover/internal/testutil/simulate"
)

// TestJobInvariants subjects random Jobs to user edits, pod transitions, watch lag, failed requests and crashes, then
// lets the cluster converge. A failure prints the seed, which -seed replays.
func TestJobInvariants(t *testing.T) {
	reconciletest.ForEachSeed(t, func(seed uint64) { newRandomRun(t, seed).run(*reconciletest.StepsFlag) })
}

// randomRun is one random sequence of events.
type randomRun struct {
	t    *testing.T
	w    *world
	rng  *rand.Rand
	seed uint64

	faults float64 // probability that a request fails
}

func newRandomRun(t *testing.T, seed uint64) *randomRun {
	t.Helper()
	rng := rand.New(rand.NewPCG(seed, 42))
	s := &randomRun{t: t, rng: rng, seed: seed, w: newWorld(t, Config{})}
	s.w.cfg.Options = job.DefaultOptions()
	if rng.IntN(2) == 0 { // tight bounds, so that a few pods reach them
		s.w.cfg.Options.MaxPerSync, s.w.cfg.Options.MaxUncounted = 3, 2
		s.w.cfg.Options.MaxPendingPods = int(seed % 4)
	}
	s.w.start()
	s.faults = []float64{0, 0.02, 0.2}[rng.IntN(3)]
	s.w.cluster.Fault = s.fault
	if seed%3 == 0 {
		load := rand.New(rand.NewPCG(seed, 44))
		s.w.Busy = func() bool { return load.IntN(3) > 0 }
	}
	if seed%5 == 0 {
		s.w.cluster.PodWebhook = stripFinalizers
	}
	s.w.cluster.Submit(s.randomJob("j"))
	return s
}

func (s *randomRun) fault(request string) simulate.Fault {
	f := simulate.None
	if s.rng.Float64() < s.faults {
		f = []simulate.Fault{simulate.Refuse, simulate.Lose, simulate.Unreachable, simulate.CrashBefore, simulate.CrashAfter}[s.rng.IntN(5)]
	}
	s.trace("  %s fault=%d", request, f)
	return f
}

// trace logs a step when a single seed is replayed.
func (s *randomRun) trace(format string, args ...any) {
	if *reconciletest.SeedFlag != 0 {
		s.t.Logf(format, args...)
	}
}

func (s *randomRun) maybe(v int32) *int32 {
	if s.rng.IntN(2) == 0 {
		return nil
	}
	return ptr.To(v)
}

func (s *randomRun) randomJob(name string) *batchv1.Job {
	r := s.rng
	j := &batchv1.Job{
		ObjectMeta: metav1.ObjectMeta{Name: name, Namespace: "default"},
		Spec: batchv1.JobSpec{
			Parallelism:  ptr.To(int32(r.IntN(5))),
			Completions:  s.maybe(int32(r.IntN(8))),
			BackoffLimit: s.maybe(int32(r.IntN(5))),
			Suspend:      ptr.To(r.IntN(5) == 0),
			Template:     corev1.PodTemplateSpec{Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "main"}}}},
		},
	}
	if r.IntN(4) == 0 {
		j.Spec.ActiveDeadlineSeconds = ptr.To(int64(r.IntN(300)))
	}
	if r.IntN(4) == 0 {
		j.Annotations = map[string]string{job.StartTimeoutAnnotation: "10s", job.BackoffAnnotation: "base=1s,max=20s"}
	}
	if r.IntN(4) == 0 {
		j.Spec.TTLSecondsAfterFinished = ptr.To(int32(r.IntN(30)))
	}
	if r.IntN(4) == 0 {
		j.Spec.PodReplacementPolicy = ptr.To(batchv1.Failed)
	}
	if r.IntN(2) == 0 {
		j.Spec.CompletionMode = ptr.To(batchv1.IndexedCompletion)
		j.Spec.Completions = ptr.To(int32(r.IntN(8)))
		if r.IntN(3) == 0 {
			j.Spec.BackoffLimitPerIndex = ptr.To(int32(r.IntN(3)))
			j.Spec.BackoffLimit = ptr.To[int32](math.MaxInt32)
			if r.IntN(2) == 0 {
				j.Spec.MaxFailedIndexes = ptr.To(int32(r.IntN(3)))
			}
		}
		if r.IntN(4) == 0 {
			j.Spec.SuccessPolicy = &batchv1.SuccessPolicy{Rules: []batchv1.SuccessPolicyRule{{SucceededCount: ptr.To(int32(1 + r.IntN(3)))}}}
		}
	}
	if r.IntN(4) == 0 {
		j.Spec.PodReplacementPolicy = ptr.To(batchv1.Failed)
		rules := []batchv1.PodFailurePolicyRule{
			{Action: batchv1.PodFailurePolicyActionIgnore, OnExitCodes: onExit(2)},
			{Action: batchv1.PodFailurePolicyActionFailJob, OnExitCodes: onExit(3)},
			{Action: batchv1.PodFailurePolicyActionCount, OnExitCodes: onExit(4)},
		}
		if j.Spec.BackoffLimitPerIndex != nil {
			rules = append(rules, batchv1.PodFailurePolicyRule{Action: batchv1.PodFailurePolicyActionFailIndex, OnExitCodes: onExit(5)})
		}
		j.Spec.PodFailurePolicy = &batchv1.PodFailurePolicy{Rules: rules}
	} else if r.IntN(4) == 0 {
		j.Spec.Template.Spec.RestartPolicy = corev1.RestartPolicyOnFailure
	}
	return j
}

func onExit(code int32) *batchv1.PodFailurePolicyOnExitCodesRequirement {
	return &batchv1.PodFailurePolicyOnExitCodesRequirement{Operator: batchv1.PodFailurePolicyOnExitCodesOpIn, Values: []int32{code}}
}

func (s *randomRun) run(steps int) {
	for range steps {
		version := s.w.cluster.Version()
		s.step()
		for _, ch := range s.w.cluster.Changes(version) {
			switch {
			case *reconciletest.SeedFlag == 0:
			case ch.Job != nil:
				s.trace("job %s %s deleted=%v suspend=%v p=%d", ch.Job.Name, statusLine(ch.Job), ch.Deleted, *ch.Job.Spec.Suspend, *ch.Job.Spec.Parallelism)
			default:
				s.trace("pod %s %s index=%s deleting=%v finalizers=%v gone=%v", ch.Pod.Name, ch.Pod.Status.Phase, ch.Pod.Annotations[batchv1.JobCompletionIndexAnnotation], ch.Pod.DeletionTimestamp != nil, ch.Pod.Finalizers, ch.Deleted)
			}
		}
		if len(s.w.cluster.Violations()) > 0 {
			break
		}
	}
	s.w.CheckInvariants()
	if s.t.Failed() {
		return
	}
	s.converge()
	s.w.CheckInvariants()
}

// step does one random thing.
func (s *randomRun) step() {
	w, c, r := s.w, s.w.cluster, s.rng
	switch r.IntN(20) {
	case 0, 1, 2:
		w.deliverPods(r.IntN(4))
	case 3, 4, 5:
		w.deliverJobs(r.IntN(3))
	case 6, 7, 8, 9:
		w.Work(1 + r.IntN(3))
	case 10:
		w.SetTime(w.Clock.Now().Add(time.Duration(r.IntN(3000)) * time.Millisecond))
	case 11:
		if next, ok := w.NextTimer(); ok {
			w.SetTime(next)
		}
	case 12, 13, 14:
		if p := s.randomPod(); p != nil {
			s.movePod(p)
		}
	case 15:
		if p := s.randomPod(); p != nil && r.IntN(3) == 0 {
			s.disruptPod(p)
		}
	case 16:
		if r.IntN(6) == 0 {
			s.editJob()
		}
	case 17:
		if r.IntN(25) == 0 {
			w.start() // a restart between two syncs
		}
	case 18:
		if r.IntN(20) == 0 {
			s.removeJob()
		}
	case 19:
		c.CollectGarbage()
	}
}

func (s *randomRun) randomPod() *corev1.Pod {
	pods := s.w.cluster.Pods()
	if len(pods) == 0 {
		return nil
	}
	return pods[s.rng.IntN(len(pods))]
}

// movePod advances a pod by one lifecycle step.
func (s *randomRun) movePod(p *corev1.Pod) {
	c, r := s.w.cluster, s.rng
	switch r.IntN(6) {
	case 0:
		c.Bind(p)
	case 1:
		c.Start(p, r.IntN(2) == 0)
	case 2:
		if p.Status.Phase == corev1.PodRunning && r.IntN(2) == 0 {
			c.Restart(p)
		}
	default:
		code := int32(0)
		if r.IntN(3) == 0 {
			code = int32(1 + r.IntN(5))
		}
		c.Finish(p, code)
	}
}

// disruptPod changes a pod as a user or a node drain might.
func (s *randomRun) disruptPod(p *corev1.Pod) {
	c, r := s.w.cluster, s.rng
	switch r.IntN(4) {
	case 0, 1:
		c.EvictPod(p, int64(r.IntN(40)))
	case 2:
		c.EditPod(p, func(p *corev1.Pod) { p.OwnerReferences = nil })
	case 3:
		if p.Labels[batchv1.ControllerUidLabel] != "" && r.IntN(2) == 0 {
			c.EditPod(p, func(p *corev1.Pod) { p.Labels = nil })
		}
	}
}

func (s *randomRun) editJob() {
	c, r := s.w.cluster, s.rng
	c.Edit("default", "j", func(j *batchv1.Job) {
		switch r.IntN(5) {
		case 0, 1:
			j.Spec.Suspend = ptr.To(!*j.Spec.Suspend)
		case 2:
			j.Spec.Parallelism = ptr.To(int32(r.IntN(5)))
			if job.IsIndexed(j) && r.IntN(2) == 0 {
				j.Spec.Completions = j.Spec.Parallelism
			}
		case 3:
			j.Spec.BackoffLimit = ptr.To(int32(r.IntN(6)))
		case 4:
			j.Spec.ActiveDeadlineSeconds = ptr.To(int64(r.IntN(600)))
		}
	})
}

func (s *randomRun) removeJob() {
	c := s.w.cluster
	if s.rng.IntN(2) == 0 {
		c.Remove("default", "j")
	} else {
		c.RemoveForeground("default", "j")
	}
	if s.rng.IntN(2) == 0 && c.FindJob("default", "j") == nil {
		c.Submit(s.randomJob("j")) // the same name again, at once
	}
}

// converge stops injecting faults, lets every pod succeed, and checks the final state.
func (s *randomRun) converge() {
	w, c := s.w, s.w.cluster
	s.faults = 0
	for range 400 {
		w.Settle()
		for _, p := range c.Pods() {
			c.Finish(p, 0)
		}
		c.CollectGarbage()
		w.Pass(10 * time.Second)
		if s.hasConverged() {
			break
		}
	}
	j := c.FindJob("default", "j")
	for _, p := range c.Pods() {
		if j == nil || job.Finished(j) != nil {
			if metav1.GetControllerOf(p) != nil && slices.Contains(p.Finalizers, batchv1.JobTrackingFinalizer) {
				s.t.Errorf("pod %s keeps the tracking finalizer although its Job is finished or gone", p.Name)
			}
		}
	}
	if j == nil || job.Finished(j) != nil {
		return
	}
	switch {
	case *j.Spec.Suspend:
		if j.Status.Active != 0 || !hasTrue(j, batchv1.JobSuspended) {
			s.t.Errorf("the suspended Job has the status %s", statusLine(j))
		}
	case *j.Spec.Parallelism == 0:
	default:
		s.t.Errorf("every pod has succeeded, and the Job is still active: %s", statusLine(j))
	}
	before := c.Requests()
	n := 0
	for _, v := range before {
		n += v
	}
	w.c.queue.Add("default/j")
	w.Settle()
	for _, v := range c.Requests() {
		n -= v
	}
	if n != 0 {
		s.t.Errorf("another sync of an idle Job sent %d requests", -n)
	}
}

// hasConverged reports whether the cluster has converged.
func (s *randomRun) hasConverged() bool {
	j := s.w.cluster.FindJob("default", "j")
	switch {
	case j == nil || job.Finished(j) != nil && j.DeletionTimestamp == nil:
	case j.DeletionTimestamp != nil:
		return false // its pods are deleted first
	case !*j.Spec.Suspend && *j.Spec.Parallelism > 0:
		return false
	}
	return len(s.w.activePods()) == 0
}

func hasTrue(j *batchv1.Job, kind batchv1.JobConditionType) bool {
	return slices.ContainsFunc(j.Status.Conditions, func(c batchv1.JobCondition) bool {
		return c.Type == kind && c.Status == corev1.ConditionTrue
	})
}
