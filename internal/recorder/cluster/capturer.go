// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/resourceversion"
	typedcorev1 "k8s.io/client-go/kubernetes/typed/core/v1"

	"github.com/drover-dev/drover/internal/archive"
	"github.com/drover-dev/drover/internal/core/podstate"
	"github.com/drover-dev/drover/internal/core/run"
	"github.com/drover-dev/drover/internal/recorder"
)

// maxLogFetches limits the concurrent requests that do not follow a log.
const maxLogFetches = 40

const noteOptedOut = run.RetainFailedLogsAnnotation + " is false"

// capturer decides when the log of each container is read. It is safe for concurrent use.
type capturer struct {
	cfg     Config
	client  typedcorev1.PodsGetter
	sink    *recorder.Sink
	owners  *owners
	running *sync.WaitGroup
	streams *streams
	fetches *slots

	mu   sync.Mutex
	pods map[types.UID]*trackedPod
	// backlog holds, by namespace, the captures of containers that had exited before a listing. There can be very many, and they are
	// in no hurry, so each namespace reads one at a time. A namespace has an entry while its worker runs.
	backlog map[string][]*capture
}

// trackedPod is a pod with captures. capturer.mu guards its fields.
type trackedPod struct {
	namespace string
	version   string
	policy    logPolicy
	pod       *corev1.Pod // its latest state; nil while no capture needs it
	deleted   bool
	urgent    bool                 // it may be deleted as soon as its containers exit
	changed   chan struct{}        // closed and replaced at each event
	captures  map[attempt]*capture // nil for one that is over
	failed    map[attempt]bool     // an earlier capture has stored only a part
}

func newCapturer(cfg Config, client typedcorev1.PodsGetter, sink *recorder.Sink, owners *owners, running *sync.WaitGroup) *capturer {
	return &capturer{
		cfg: cfg, client: client, sink: sink, owners: owners, running: running,
		streams: newStreams(cfg.MaxLogStreams, cfg.MaxNodeLogStreams), fetches: newSlots(maxLogFetches),
		pods: map[types.UID]*trackedPod{}, backlog: map[string][]*capture{},
	}
}

// observe starts the captures that a pod's state calls for. It returns the markers that stand for its logs until they are stored.
func (c *capturer) observe(ctx context.Context, pod *corev1.Pod, e event) (markers []archive.Log) {
	attempts, policy := attemptsOf(pod), c.owners.policy(pod)
	marker := archive.Log{State: archive.LogPending}
	switch {
	case c.cfg.DisableLogs:
		marker = archive.Log{State: archive.LogExcluded, Note: "the server does not record logs"}
	case policy.exclude || !archive.KeepsLogs(pod):
		marker = archive.Log{State: archive.LogExcluded, Note: noteOptedOut}
	}
	for _, a := range attempts {
		marker.Container, marker.Attempt = a.container, a.number
		markers = append(markers, marker)
	}
	expired := podstate.IsFinished(pod) && e.listed && time.Since(podstate.FinishTime(pod)) > c.sink.Retention
	if marker.State == archive.LogExcluded || expired {
		attempts = nil
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.pods[pod.UID]
	if t == nil {
		if len(attempts) == 0 {
			return markers
		}
		t = &trackedPod{
			namespace: pod.Namespace, changed: make(chan struct{}), captures: map[attempt]*capture{}, failed: map[attempt]bool{},
		}
		c.pods[pod.UID] = t
	}
	if order, err := resourceversion.CompareResourceVersion(pod.ResourceVersion, t.version); err == nil && order < 0 && e.deletedAt.IsZero() {
		return markers // a replay of what came before the listing
	}
	if t.version, t.pod = pod.ResourceVersion, pod; policy.known {
		t.policy = policy
	}
	c.notifyLocked(pod.UID, t, !e.deletedAt.IsZero())
	t.urgent = policy.urgent || pod.DeletionTimestamp != nil || t.deleted
	for _, a := range attempts {
		if _, known := t.captures[a]; known {
			continue
		}
		t.captures[a] = &capture{capturer: c, tracked: t, attempt: a, resumes: e.listed || t.failed[a], tried: make(chan struct{})}
		if e.listed && hasExited(pod, a) && !t.urgent {
			c.addToBacklogLocked(ctx, t.captures[a])
		} else {
			c.startLocked(ctx, t.captures[a])
		}
	}
	for a, one := range t.captures {
		if one == nil {
			continue
		}
		if one.life = one.life.updated(stateOf(pod, a)); one.exitSeen.IsZero() && hasExited(pod, a) {
			one.exitSeen = time.Now()
		}
		if t.urgent {
			c.startLocked(ctx, one)
		}
	}
	t.dropPodIfIdle()
	return markers
}

// storable returns pod without its termination messages, which can quote its logs, unless those may be stored.
func (c *capturer) storable(pod *corev1.Pod, policy logPolicy) *corev1.Pod {
	if policy.known && !policy.exclude && !c.cfg.DisableLogs {
		return pod
	}
	pod = pod.DeepCopy()
	archive.RemoveOutput(pod)
	return pod
}

func (c *capturer) notifyLocked(uid types.UID, t *trackedPod, deleted bool) {
	close(t.changed)
	if t.changed, t.deleted = make(chan struct{}), deleted; deleted {
		delete(c.pods, uid)
	}
}

// listed catches up with missed deletions.
func (c *capturer) listed(namespace string, exist uidSet) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for uid, t := range c.pods {
		if !exist[uid] && (namespace == "" || namespace == t.namespace) {
			c.notifyLocked(uid, t, true)
		}
	}
}

func (c *capturer) startLocked(ctx context.Context, one *capture) {
	if !one.started {
		one.started = true
		c.running.Go(func() { one.run(ctx) })
	}
}

func (c *capturer) addToBacklogLocked(ctx context.Context, one *capture) {
	namespace := one.tracked.namespace
	if _, working := c.backlog[namespace]; !working {
		c.running.Go(func() {
			for next := c.startNext(ctx, namespace); next != nil; next = c.startNext(ctx, namespace) {
				<-next.tried
			}
		})
	}
	c.backlog[namespace] = append(c.backlog[namespace], one)
}

// startNext returns nil if the backlog of a namespace is empty.
func (c *capturer) startNext(ctx context.Context, namespace string) *capture {
	c.mu.Lock()
	defer c.mu.Unlock()
	queue := c.backlog[namespace]
	if len(queue) == 0 || ctx.Err() != nil {
		delete(c.backlog, namespace)
		return nil
	}
	next := queue[0]
	queue[0], c.backlog[namespace] = nil, queue[1:]
	c.startLocked(ctx, next)
	return next
}

// finish ends a capture. With again, the pod's next event starts a new one.
func (c *capturer) finish(one *capture, again bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if one.tracked.captures[one.attempt] = nil; again {
		delete(one.tracked.captures, one.attempt)
		one.tracked.failed[one.attempt] = true
	}
	one.tracked.dropPodIfIdle()
}

func (t *trackedPod) dropPodIfIdle() {
	for _, one := range t.captures {
		if one != nil {
			return
		}
	}
	t.pod = nil
}
