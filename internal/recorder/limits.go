// SPDX-License-Identifier: Apache-2.0

package recorder

import (
	"context"
	"errors"
	"time"

	"github.com/drover-dev/drover/internal/archive"
)

// removalLogEvery limits the warnings about one namespace. A full archive removes something every few seconds.
const removalLogEvery = time.Hour

// limiter keeps an archive within its retention and size, and reports each namespace's share.
type limiter struct {
	Config
	writer *archive.Writer
	reader *archive.Reader

	warned   map[string]time.Time // by namespace
	reported map[string]bool      // the namespaces in the metrics
}

func (l *limiter) prune(ctx context.Context) error {
	err := withWriteTimeout(ctx, func(ctx context.Context) error { return l.writer.Expire(ctx, time.Now().Add(-l.Retention)) })
	for more := true; more && err == nil; { // after an upgrade, this can take longer than one timeout
		err = withWriteTimeout(ctx, func(ctx context.Context) (err error) {
			more, err = l.writer.CatchUp(ctx)
			return err
		})
	}
	if err != nil {
		return err
	}
	return withWriteTimeout(ctx, func(ctx context.Context) error {
		removed, err := l.writer.Shrink(ctx, l.MaxBytes)
		l.reportRemoved(removed)
		return errors.Join(err, l.reportUsage(ctx))
	})
}

func withWriteTimeout(ctx context.Context, do func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	return do(ctx)
}

func (l *limiter) reportRemoved(removed map[string]archive.Removed) {
	warned := map[string]time.Time{}
	for namespace, at := range l.warned {
		if time.Since(at) < removalLogEvery {
			warned[namespace] = at
		}
	}
	for namespace, r := range removed {
		evicted.WithLabelValues("logs").Add(float64(r.Logs))
		evicted.WithLabelValues("runs").Add(float64(r.Runs))
		if warned[namespace].IsZero() {
			warned[namespace] = time.Now()
			l.Log.Warn("Run archive exceeded --archive-max-size; removed the oldest records of a namespace",
				"namespace", namespace, "logs", r.Logs, "runs", r.Runs, "pods", r.Pods)
		}
	}
	l.warned = warned
}

func (l *limiter) reportUsage(ctx context.Context) error {
	usage, err := l.reader.Usage(ctx)
	if errors.Is(err, archive.ErrUnsupported) { // the reader's server lags behind the writer's
		return nil
	}
	if err != nil {
		return err
	}
	present := map[string]bool{}
	for _, u := range usage {
		present[u.Namespace] = true
		namespaceBytes.WithLabelValues(u.Namespace, "runs").Set(float64(u.RunBytes))
		namespaceBytes.WithLabelValues(u.Namespace, "logs").Set(float64(u.LogBytes))
	}
	for namespace := range l.reported {
		if !present[namespace] {
			namespaceBytes.Delete(map[string]string{"namespace": namespace, "type": "runs"})
			namespaceBytes.Delete(map[string]string{"namespace": namespace, "type": "logs"})
		}
	}
	l.reported = present
	return nil
}
