// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/core/podstate"
	"github.com/drover-dev/drover/internal/podlogs"
	"github.com/drover-dev/drover/internal/recorder"
)

const (
	fetchTimeout = time.Minute
	// drainTimeout is how long a stream may continue after its container has exited or its pod is gone.
	drainTimeout = 30 * time.Second
	// statusLag is how long the API server may take to show a restart that the kubelet already serves the log of.
	statusLag = 5 * time.Second
	// maxFetchRounds limits the fetches after an exit. One is enough unless responses are cut off, or the last line is long.
	maxFetchRounds = 3
	// minRotatedBytes is the size below which a log is not checked for rotation, to save a request. The kubelet's default is 10 MiB.
	minRotatedBytes = 16 << 10
	timestampBytes  = 64
)

// follow reads the log of a running container. It returns early if the pod changes while no stream is free.
func (c *capture) follow(ctx context.Context) error {
	s := c.state()
	release := c.streams.tryAcquire(ctx, s.pod, s.urgent)
	if release == nil && s.pod.DeletionTimestamp != nil && !c.requested { // save what there is
		_, err := c.read(ctx, false)
		return err
	}
	if release == nil {
		if release = c.streams.acquire(ctx, s.pod, s.urgent, s.changed); release == nil {
			return nil
		}
	}
	defer release()
	// The next request shows why a stream has ended, but only if it follows at once.
	for isFirst := true; ; isFirst = false {
		began := time.Now()
		_, err := c.read(ctx, true)
		if s = c.state(); err != nil || c.sawExit || s.exited || s.deleted || !isFirst && time.Since(began) <= exitWindow {
			return err
		}
	}
}

// readRest reads the log of an exited container until it ends as the node's copy does.
func (c *capture) readRest(ctx context.Context) error {
	if !c.requested {
		if _, err := c.read(ctx, false); err != nil {
			return err
		}
	}
	var p progress
	for range maxFetchRounds {
		last, err := c.probe(ctx, corev1.PodLogOptions{TailLines: new(int64(1))})
		if err != nil {
			return err
		}
		if c.text.endsWith(last, p.overlaps && !p.isNew) {
			return c.checkRotation(ctx)
		}
		c.endedAt, c.sawExit = time.Time{}, c.sawExit && last.at.IsZero() // an empty response may be from a container that is being removed
		if p, err = c.read(ctx, false); err != nil {
			return err
		}
		if last.at.IsZero() && !p.overlaps && !p.isNew {
			return c.noteRotation("lines may be missing here: the node rotated this log, and its new file is empty")
		}
	}
	return errors.New("the node's responses were cut off")
}

// checkRotation adds a notice if the stream has crossed a rotation in a part of the log that is kept. The kubelet opens the new file
// without reading the old one to its end, which loses the lines of that moment.
func (c *capture) checkRotation(ctx context.Context) error {
	if c.text.size < minRotatedBytes {
		return nil
	}
	first, err := c.probe(ctx, corev1.PodLogOptions{LimitBytes: new(int64(timestampBytes))})
	switch {
	case err != nil:
		return err
	case first.at.IsZero():
		return errors.New("the node's response was cut off")
	case !first.at.After(c.text.first), first.at.Equal(c.text.lastGap), c.text.buffer.Omits(first.at):
		return nil
	}
	return c.noteRotation("lines may be missing before " + first.at.UTC().Format(time.RFC3339Nano) + ", when the node rotated this log")
}

func (c *capture) noteRotation(notice string) error {
	if c.isStrict(c.state()) {
		return c.doubt()
	}
	c.text.notice(c.text.newest, notice)
	return nil
}

// isStrict reports whether a response that does not continue the log must be rejected. A container's first restart is immediate, and the
// kubelet serves the new log before the pod's status shows the restart. If the status stays the same, it was a rotation.
func (c *capture) isStrict(s podState) bool {
	status, _ := podlogs.StatusOf(s.pod, c.container)
	mayHaveRestarted := mayRestart(s.pod) && !podstate.IsFinished(s.pod) && status.RestartCount == c.number
	return mayHaveRestarted && c.requested && (c.doubtedAt.IsZero() || time.Since(c.doubtedAt) < statusLag)
}

func (c *capture) doubt() error {
	if c.doubtedAt.IsZero() {
		c.doubtedAt = time.Now()
	}
	return errDiscontinuous
}

// read adds the part of the log that has not been read yet.
func (c *capture) read(ctx context.Context, follow bool) (p progress, err error) {
	began := time.Now()
	err = c.request(ctx, corev1.PodLogOptions{Follow: follow, SinceTime: c.text.resumeAt()}, func(s podState, body io.Reader) (err error) {
		p, err = c.text.read(body, s.life, c.isStrict(s))
		c.requested = c.requested || err == nil || p.isNew
		switch {
		case errors.Is(err, errDiscontinuous):
			return c.doubt()
		case errors.Is(err, podlogs.ErrRemoved) && follow && (p.isNew || p.overlaps && time.Since(began) > exitWindow):
			return nil // the stream has worked, and the kubelet checks the container only at the end of the file
		case err == nil && !follow && (c.text.isEmpty() || !p.overlaps && !p.isNew): // a node can respond with nothing while it removes the pod
			return c.confirm(ctx, s.pod)
		}
		return err
	})
	if p.isNew {
		c.doubtedAt, c.sawExit = time.Time{}, false
	}
	if err == nil {
		c.noteEnd(began, follow, p)
	}
	return p, err
}

// probe requests one line of the log.
func (c *capture) probe(ctx context.Context, options corev1.PodLogOptions) (record lineEnd, err error) {
	err = c.request(ctx, options, func(_ podState, body io.Reader) (err error) {
		record, err = readRecord(body)
		return err
	})
	return record, err
}

// request passes a response for this attempt's log to use. The caller holds a stream if it follows.
func (c *capture) request(ctx context.Context, options corev1.PodLogOptions, use func(podState, io.Reader) error) (err error) {
	defer func() {
		if c.onRequest(); err != nil {
			c.noteFailure(err)
		}
	}()
	if !options.Follow {
		namespace := c.state().pod.Namespace
		if !c.fetches.acquire(ctx, claim{namespace, true}, nil) {
			return errStopped
		}
		defer c.fetches.release(namespace)
	}
	s := c.state()
	status, _ := podlogs.StatusOf(s.pod, c.container)
	if s.deleted {
		return errPodDeleted
	} else if !isServed(s.pod, c.attempt) {
		return errRestarted
	}
	ctx, stop := c.withDeadline(ctx, options.Follow)
	defer stop()
	options.Container, options.Timestamps, options.Previous = c.container, true, status.RestartCount > c.number
	body, err := c.client.Pods(s.pod.Namespace).GetLogs(s.pod.Name, &options).Stream(ctx)
	if err == nil || apierrors.IsForbidden(err) { // other errors concern single nodes or pods
		c.sink.Report("reading logs in namespace "+s.pod.Namespace, err)
	}
	if err != nil {
		return err
	}
	defer func() { _ = body.Close() }() // it was only read
	// A request names only the pod and the container. It can reach a later attempt, or the pod that has replaced a Volcano pod.
	if mayRestart(s.pod) || metav1.GetControllerOfNoCopy(s.pod).APIVersion != "batch/v1" {
		if err := c.confirm(ctx, s.pod); err != nil && !errors.Is(err, errPodDeleted) {
			return err
		}
	}
	return use(s, body)
}

// withDeadline limits a fetch to fetchTimeout, and a stream to drainTimeout after the container's exit.
func (c *capture) withDeadline(ctx context.Context, follow bool) (_ context.Context, stop func()) {
	if !follow {
		return context.WithTimeout(ctx, fetchTimeout)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	var watchdog sync.WaitGroup
	watchdog.Go(func() {
		for s := c.state(); !s.exited && !s.deleted && ctx.Err() == nil; s = c.state() {
			select {
			case <-ctx.Done():
			case <-s.changed:
			}
		}
		recorder.Pause(ctx, drainTimeout)
		cancel(errors.New("the node stopped responding"))
	})
	return ctx, func() {
		cancel(nil)
		watchdog.Wait()
	}
}

// confirm checks that the pod and the container are still the ones that a request was meant for.
func (c *capture) confirm(ctx context.Context, pod *corev1.Pod) error {
	now, err := c.client.Pods(pod.Namespace).Get(ctx, pod.Name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return errPodDeleted
	}
	if err != nil {
		return fmt.Errorf("reading the pod: %w", err)
	}
	if now.UID != pod.UID {
		return fmt.Errorf("the pod was replaced: %w", errRestarted)
	}
	before, _ := podlogs.StatusOf(pod, c.container)
	after, _ := podlogs.StatusOf(now, c.container)
	if after.RestartCount != before.RestartCount || !isServed(now, c.attempt) {
		return errRestarted
	}
	return nil
}
