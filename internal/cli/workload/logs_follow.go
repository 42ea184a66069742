// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/resourceversion"
	"k8s.io/utils/ptr"

	"github.com/drover-dev/drover/internal/cli/cmdutil"
	"github.com/drover-dev/drover/internal/podlogs"
	"github.com/drover-dev/drover/internal/query"
	"github.com/drover-dev/drover/internal/query/workload"
)

// maxStreams limits the logs that are read concurrently. Others wait for a free slot.
const maxStreams = 200

// followLogs streams the logs of object's pods, and returns the workload's result once they are complete. object is its state as the
// server has just returned it. With o.Failed, a log is printed only after its attempt has failed.
func followLogs(ctx context.Context, o *logsOptions, object runtime.Object) (waitResult, error) {
	src, err := cmdutil.OpenSource(o.Factory)
	if err != nil {
		return waitResult{}, err
	}
	defer src.Close()
	namespace, err := o.Factory.Namespace()
	if err != nil {
		return waitResult{}, err
	}
	if o.Ref.Kind.Name == workload.JobFlow {
		return followFlow(ctx, o, src, namespace, object)
	}
	return followJob(ctx, o, src, namespace, object, *newLogOutput(o.Factory, ptr.Deref(o.Prefix, o.Ref.Kind.ManyPods(object))))
}

func followJob(ctx context.Context, o *logsOptions, src *query.Source, namespace string, object runtime.Object, out logOutput) (waitResult, error) {
	f := &follower{
		logsOptions: o,
		object:      object,
		src:         src,
		namespace:   namespace,
		selector:    o.Ref.Kind.PodSelector(object),
		open:        o.copies(src).Node,
		out:         &out,
		progress:    newProgressReporter(o.Factory, []workload.Ref{o.Ref}),
		onRetry:     retryPrinter(o.Factory),
		slots:       make(chan struct{}, maxStreams),
		seen:        map[types.UID]*followedPod{},
	}
	f.progress.Seen = o.Seen
	v, err := f.run(ctx, object)
	if err == nil && len(f.seen) == 0 && src.Archive != nil { // its pods were deleted before the watch saw them
		err = printExisting(ctx, o, src, query.Live(o.Ref.Kind, cmp.Or(v.Object, object)), &out)
	}
	if err != nil {
		return v, cmdutil.WrapNotFound(o.Factory, o.Ref, "following the logs of", err)
	}
	return v, nil
}

// follower streams the logs of one Job.
type follower struct {
	*logsOptions
	object    runtime.Object // the Job's initial state
	src       *query.Source
	namespace string
	selector  string
	open      podlogs.Opener
	out       *logOutput
	progress  *progressReporter // reports until the first log line
	onRetry   func(error)
	slots     chan struct{} // one for each log being read

	overLimit sync.Once // reports that maxStreams is reached

	tails sync.WaitGroup // one for each container followed

	mu     sync.Mutex
	seen   map[types.UID]*followedPod
	closed bool  // no more pods or containers are followed
	failed error // the first log that could not be read
}

func (f *follower) run(ctx context.Context, object runtime.Object) (waitResult, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel(nil)
	quiet := f.progress.Start(ctx, f.src.Client, f.namespace)
	defer quiet()
	f.out.first = sync.OnceFunc(func() { f.progress.Done(f.Ref) })

	watching.Go(func() {
		if err := f.watchPods(ctx, cancel); err != nil {
			cancel(fmt.Errorf("watching its pods: %w", err))
		}
	})
	end, err := f.awaitEnd(ctx, object)
	if err == nil {
		err = f.catchUp(ctx, cancel)
	}
	if err != nil {
		cancel(err) // keeps an earlier cause
	}
	f.close()
	f.tails.Wait()
	if cause := context.Cause(ctx); cause != nil {
		return end, cause
	}
	return end, f.failed
}

func (f *follower) watchPods(ctx context.Context, cancel context.CancelCauseFunc) error {
	pods := cmdutil.Feed{
		Source:  workload.Adapt(f.src.Client.CoreV1().Pods(f.namespace)),
		Clock:   f.Factory.Clock,
		Labels:  f.selector,
		OnRetry: f.onRetry,
	}
	return pods.Run(ctx, func(e cmdutil.FeedEvent) bool {
		if pod, ok := e.Object.(*corev1.Pod); ok {
			f.observe(ctx, cancel, pod, e.Type == cmdutil.Gone)
		}
		return false
	})
}

// awaitEnd waits until the Job has finished or is deleted. Unlike the wait command, it keeps waiting while the Job is suspended.
func (f *follower) awaitEnd(ctx context.Context, object runtime.Object) (waitResult, error) {
	v := waitResult{Ref: f.Ref}
	suspended := false
	work := cmdutil.Feed{
		Source:  f.Ref.Kind.Open(f.src.Client, f.namespace),
		Clock:   f.Factory.Clock,
		Name:    f.Ref.Name,
		Known:   object,
		OnRetry: f.onRetry,
	}
	err := work.Run(ctx, func(e cmdutil.FeedEvent) bool {
		if e.Type == cmdutil.Gone {
			v.Deleted = true
			return true
		}
		if e.Type == cmdutil.Present {
			v.Object, v.Summary = e.Object, f.Ref.Kind.Summarize(e.Object)
			f.progress.Observe(f.Ref, v.Summary, e.Object)
			if v.Summary.State.IsPaused() && !suspended {
				f.Factory.Printf("%s is suspended. Try: %s\n", f.Ref, f.Factory.Line("resume %s", f.Ref.Arg()))
			}
			suspended = v.Summary.State.IsPaused()
		}
		return v.Summary.State.IsFinal()
	})
	return v, err
}

// catchUp lists the pods after the Job has finished, because the pod watch may lag behind the Job's.
func (f *follower) catchUp(ctx context.Context, cancel context.CancelCauseFunc) error {
	list, err := f.src.Client.CoreV1().Pods(f.namespace).List(ctx, metav1.ListOptions{LabelSelector: f.selector})
	if err != nil {
		return fmt.Errorf("listing its pods: %w", err)
	}
	for i := range list.Items {
		f.observe(ctx, cancel, &list.Items[i], false)
	}
	return nil
}

// close stops following new pods, and containers that have not started yet.
func (f *follower) close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closed = true
	for _, p := range f.seen {
		p.set(nil, true)
	}
}

// observe records a pod's state, and starts to follow its containers when the pod is first seen.
func (f *follower) observe(ctx context.Context, cancel context.CancelCauseFunc, pod *corev1.Pod, gone bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if p := f.seen[pod.UID]; p != nil {
		p.set(pod, gone)
		return
	}
	if f.closed || gone || !f.wants(pod) || !workload.Owns(f.object, pod) {
		return
	}
	p := &followedPod{pod: pod, changed: make(chan struct{})}
	f.seen[pod.UID] = p
	names := f.containers(pod)
	for _, name := range names {
		t := &tail{follower: f, live: p, logSource: logSource{pod: pod, container: name, alone: len(names) == 1}}
		f.tails.Go(func() {
			if err := t.run(ctx); err != nil {
				f.recordError(cancel, t.logSource, err)
			}
		})
	}
}

// recordError handles the error of one log. A read error is reported when the command finishes; a write error cancels it.
func (f *follower) recordError(cancel context.CancelCauseFunc, s logSource, err error) {
	if errors.Is(err, errOutput) {
		cancel(err)
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.failed == nil {
		f.failed = fmt.Errorf("container %q of pod %q: %w", s.container, s.pod.Name, err)
	}
}

// followedPod holds the latest state of a pod. It is safe for concurrent use.
type followedPod struct {
	mu      sync.Mutex
	pod     *corev1.Pod
	final   bool          // no container will start any more
	changed chan struct{} // closed and replaced at every change
}

// set records a change. A nil pod keeps the previous state. So does an older one, which the watch can deliver after catchUp.
func (p *followedPod) set(pod *corev1.Pod, final bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if pod != nil {
		if order, err := resourceversion.CompareResourceVersion(pod.ResourceVersion, p.pod.ResourceVersion); err != nil || order >= 0 {
			p.pod = pod
		}
	}
	p.final = p.final || final
	close(p.changed)
	p.changed = make(chan struct{})
}

func (p *followedPod) state() *corev1.Pod {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.pod
}

// container returns the position of a container, and a channel that is closed when it may have changed.
func (p *followedPod) container(name string) (position, <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return positionOf(p.pod, name, p.final), p.changed
}
