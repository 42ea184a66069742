// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"math"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/ptr"

	"github.com/drover-dev/drover/internal/kubeclient/partialmeta"
)

// milestone is a point in the life of a Job.
type milestone int

const (
	submitted milestone = iota // the create request was sent, or the scheduled time came
	jobCreated
	listedActive // in the status of its CronJob
	podCreated
	podBound // recorded under the name of the pod
	podReady
	podSucceeded
	statusWaiting // for a slot in its group
	statusStarted
	statusReady
	statusComplete
	deadlineDue
	deadlineEnforced
	numMilestones
)

// timeline records when each Job, by name, first reached each milestone. It is safe for concurrent use.
type timeline struct {
	mu    sync.Mutex
	times [numMilestones]map[string]time.Time
	pods  map[string]int         // number of pods that succeeded, by Job or "Job/index"
	uids  map[string][]types.UID // of all Jobs that had the name
}

func (t *timeline) recordUID(job string, uid types.UID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.uids == nil {
		t.uids = map[string][]types.UID{}
	}
	if !slices.Contains(t.uids[job], uid) {
		t.uids[job] = append(t.uids[job], uid)
	}
}

// doubled counts the one-pod Jobs that were created again after a deletion, or that ran several pods.
func (t *timeline) doubled(jobs []string) (n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, job := range jobs {
		if len(t.uids[job]) > 1 || t.pods[job] > 1 {
			n++
		}
	}
	return n
}

func (t *timeline) countSuccess(key string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.pods == nil {
		t.pods = map[string]int{}
	}
	t.pods[key]++
}

// successes returns how many of the keys had no pod that succeeded, and how many had several.
func (t *timeline) successes(keys []string) (none, several int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, key := range keys {
		if t.pods[key] == 0 {
			none++
		} else if t.pods[key] > 1 {
			several++
		}
	}
	return none, several
}

func (t *timeline) record(job string, m milestone, at time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.times[m] == nil {
		t.times[m] = map[string]time.Time{}
	}
	if t.times[m][job].IsZero() {
		t.times[m][job] = at
	}
}

// overlaps counts the Jobs whose pod was created before that of the previous one had succeeded. One watch reports both, in order.
func (t *timeline) overlaps(jobs []string) (n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	created := t.times[podCreated]
	jobs = slices.SortedFunc(slices.Values(jobs), func(a, b string) int { return created[a].Compare(created[b]) })
	for i := 1; i < len(jobs); i++ {
		if created[jobs[i]].Before(t.times[podSucceeded][jobs[i-1]]) {
			n++
		}
	}
	return n
}

// secondsToFirst returns how long after since the first Job reached m.
func (t *timeline) secondsToFirst(m milestone, since time.Time) float64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	first := math.Inf(1)
	for _, at := range t.times[m] {
		if at.After(since) {
			first = min(first, at.Sub(since).Seconds())
		}
	}
	return first
}

// reached returns a condition that holds once all jobs have reached m.
func (t *timeline) reached(m milestone, jobs ...string) func() bool {
	return func() bool {
		t.mu.Lock()
		defer t.mu.Unlock()
		for len(jobs) > 0 && !t.times[m][jobs[0]].IsZero() {
			jobs = jobs[1:]
		}
		return len(jobs) == 0
	}
}

// delays returns the seconds between two milestones for each Job: +Inf if one is missing, and 0 if the two watches
// delivered them in reverse order.
func (t *timeline) delays(from, to milestone, jobs ...string) []float64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	seconds := make([]float64, len(jobs))
	for i, job := range jobs {
		seconds[i] = math.Inf(1)
		if a, b := t.times[from][job], t.times[to][job]; !a.IsZero() && !b.IsZero() {
			seconds[i] = max(0, b.Sub(a).Seconds())
		}
	}
	return seconds
}

// runtimeAnnotation is how long the simulated kubelet runs a pod. It ignores pods without it.
const runtimeAnnotation = "example.com/runtime"

// kubeletRequests limits the simulated kubelet's concurrent requests.
const kubeletRequests = 32

// watch records milestones and simulates the kubelet until ctx is canceled.
func (c *cluster) watch(ctx context.Context) error {
	slots := make(chan struct{}, kubeletRequests)
	inform := func(client cache.Getter, resource string, kind runtime.Object, observe func(any)) (cache.Store, cache.Controller) {
		store, informer := cache.NewInformerWithOptions(cache.InformerOptions{
			ListerWatcher: cache.NewListWatchFromClient(client, resource, "", fields.Everything()), ObjectType: kind,
			Handler: cache.ResourceEventHandlerFuncs{AddFunc: observe, UpdateFunc: func(_, o any) { observe(o) }},
		})
		go informer.RunWithContext(ctx)
		return store, informer
	}
	jobStore, jobs := inform(c.client.BatchV1().RESTClient(), "jobs", &batchv1.Job{}, c.observeJob)
	_, crons := inform(c.client.BatchV1().RESTClient(), "cronjobs", &batchv1.CronJob{}, c.observeCronJob)
	started := sets.New[types.UID]()
	onPod := func(o any) {
		c.observePod(o)
		if p := o.(*corev1.Pod); p.Annotations[runtimeAnnotation] != "" && p.Spec.NodeName != "" && !started.Has(p.UID) {
			started.Insert(p.UID)
			go c.runPod(ctx, p, slots)
		}
	}
	podStore, pods := inform(c.client.CoreV1().RESTClient(), "pods", &corev1.Pod{}, onPod)
	c.jobStore, c.podStore = jobStore, podStore
	return c.await(ctx, "the watches", func() bool { return jobs.HasSynced() && crons.HasSynced() && pods.HasSynced() })
}

// leftInLoadNamespace counts the finished Jobs and all pods that the watches hold.
func (c *cluster) leftInLoadNamespace() (finishedJobs, pods int) {
	for _, o := range c.jobStore.List() {
		if j := o.(*batchv1.Job); j.Namespace == loadNamespace && j.Status.CompletionTime != nil {
			finishedJobs++
		}
	}
	for _, o := range c.podStore.List() {
		if o.(*corev1.Pod).Namespace == loadNamespace {
			pods++
		}
	}
	return finishedJobs, pods
}

func (c *cluster) observeCronJob(o any) {
	for _, ref := range o.(*batchv1.CronJob).Status.Active {
		c.seen.record(ref.Name, listedActive, time.Now())
	}
}

func (c *cluster) observeJob(o any) {
	j, now := o.(*batchv1.Job), time.Now()
	c.seen.record(j.Name, jobCreated, now)
	c.seen.recordUID(j.Name, j.UID)
	if start := j.Status.StartTime; start != nil {
		c.seen.record(j.Name, statusStarted, now)
		if d := j.Spec.ActiveDeadlineSeconds; d != nil {
			c.seen.record(j.Name, deadlineDue, start.Add(time.Duration(*d)*time.Second))
		}
	}
	if ptr.Deref(j.Status.Ready, 0) > 0 || j.Status.Succeeded > 0 { // a late status skips readiness
		c.seen.record(j.Name, statusReady, now)
	}
	if j.Status.CompletionTime != nil {
		c.seen.record(j.Name, statusComplete, now)
	}
	if j.Status.Failed > 0 && j.Spec.ActiveDeadlineSeconds == nil && j.Spec.BackoffLimitPerIndex == nil {
		c.failedJob.Store(&j.Name)
	}
	for _, condition := range j.Status.Conditions {
		switch condition.Reason {
		case batchv1.JobReasonDeadlineExceeded:
			c.seen.record(j.Name, deadlineEnforced, now)
		case "WaitingForGroup":
			c.seen.record(j.Name, statusWaiting, now)
		}
	}
}

func (c *cluster) observePod(o any) {
	p, now := o.(*corev1.Pod), time.Now()
	job := p.Labels[batchv1.JobNameLabel]
	c.seen.record(job, podCreated, now)
	if p.Spec.NodeName != "" {
		c.seen.record(p.Name, podBound, now)
	}
	if p.Status.Phase != corev1.PodPending {
		c.seen.record(job, podReady, now)
	}
	if p.Status.Phase == corev1.PodSucceeded {
		c.seen.record(job, podSucceeded, now)
	}
}

// runPod reports a pod as ready and later as succeeded. A pod with no runtime succeeds immediately. With
// backoffLimitPerIndex, the first pod of every hundredth index fails.
func (c *cluster) runPod(ctx context.Context, p *corev1.Pod, slots chan struct{}) {
	report := func(phase corev1.PodPhase, ready corev1.ConditionStatus) {
		slots <- struct{}{}
		defer func() { <-slots }()
		patch := fmt.Appendf(nil, `{"status":{"phase":%q,"conditions":[{"type":"Ready","status":%q}]}}`, phase, ready)
		_, err := partialmeta.Metadata(ctx, c.client.CoreV1().RESTClient().Patch(types.StrategicMergePatchType).
			Namespace(p.Namespace).Resource("pods").Name(p.Name).SubResource("status").Body(patch))
		if err != nil && ctx.Err() == nil && !apierrors.IsNotFound(err) {
			fmt.Fprintln(os.Stderr, "bench: simulated kubelet:", err)
		}
	}
	if d, _ := time.ParseDuration(p.Annotations[runtimeAnnotation]); d > 0 {
		report(corev1.PodRunning, corev1.ConditionTrue)
		sleep(ctx, d)
	}
	index := p.Annotations[batchv1.JobCompletionIndexAnnotation]
	if strings.HasSuffix(index, "99") && p.Annotations[batchv1.JobIndexFailureCountAnnotation] == "0" {
		report(corev1.PodFailed, corev1.ConditionFalse)
		return
	}
	c.seen.countSuccess(path.Join(p.Labels[batchv1.JobNameLabel], index))
	report(corev1.PodSucceeded, corev1.ConditionFalse)
}

// sleep returns early if ctx is canceled, which the caller's next request reports.
func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}
