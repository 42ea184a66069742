// SPDX-License-Identifier: Apache-2.0

package recorder

import (
	"context"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/drover-dev/drover/internal/archive"
)

const (
	// commitInterval is the least time between two transactions that are not full, so that a busy cluster writes large ones.
	commitInterval = 100 * time.Millisecond
	maxBatch       = 500
	// flushTimeout is how long a shutdown waits for queued changes. Captured logs may exist nowhere else.
	flushTimeout = 3 * time.Second

	// These limit the changes that wait in memory while the database rejects writes.
	queueLength   = 10_000
	queueLogBytes = 32 << 20
)

// Sink is the archive as a Source sees it while its recorder is elected. It is safe for concurrent use.
type Sink struct {
	*Tasks
	Writer    *archive.Writer
	Reader    *archive.Reader
	Retention time.Duration

	queue    chan change
	logBytes *semaphore.Weighted

	mu   sync.Mutex
	late []change // logs whose sender was canceled before the queue had room
}

type change struct {
	apply    func(*archive.Tx) error
	logBytes int64
}

func newSink(tasks *Tasks, retention time.Duration, w *archive.Writer, r *archive.Reader) *Sink {
	return &Sink{
		Tasks: tasks, Writer: w, Reader: r, Retention: retention,
		queue: make(chan change, queueLength), logBytes: semaphore.NewWeighted(queueLogBytes),
	}
}

// Send queues a change that holds logBytes of logs. Changes are committed in order, and apply is called again if a transaction fails.
// Send blocks while the queue is full, and fails only if ctx is canceled. Even then it keeps a change with logs, which may exist nowhere
// else, so such a change must set no position.
func (s *Sink) Send(ctx context.Context, logBytes int, apply func(*archive.Tx) error) error {
	c := change{apply, min(int64(logBytes), queueLogBytes)}
	err := s.enqueue(ctx, c)
	if err != nil && logBytes > 0 {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.late = append(s.late, c)
		return nil
	}
	return err
}

func (s *Sink) enqueue(ctx context.Context, c change) error {
	if c.logBytes > 0 {
		if err := s.logBytes.Acquire(ctx, c.logBytes); err != nil {
			return err
		}
	}
	if err := ctx.Err(); err != nil { // after a change has been dropped, no later position may be committed
		return err
	}
	select {
	case s.queue <- c:
		queued.Set(float64(len(s.queue)))
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// commit writes the queue until ctx is canceled, which must follow the last Send. It returns the changes that are left.
func (s *Sink) commit(ctx context.Context) []change {
	defer queued.Set(0)
	var batch []change
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
			continue
		case first := <-s.queue:
			batch = append(batch, first)
		}
		s.Retry(ctx, "recording runs", func() error {
			batch = s.fill(batch, maxBatch)
			if err := s.write(ctx, s.Writer, batch); err != nil {
				return err
			}
			for _, c := range batch {
				s.logBytes.Release(c.logBytes)
			}
			batch = nil
			queued.Set(float64(len(s.queue)))
			return nil
		})
		if len(s.queue) < maxBatch {
			Pause(ctx, commitInterval)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Concat(s.fill(batch, maxBatch+queueLength), s.late)
}

// fill moves changes from the queue into a batch, up to a size.
func (s *Sink) fill(batch []change, size int) []change {
	for range min(len(s.queue), size-len(batch)) {
		batch = append(batch, <-s.queue)
	}
	return batch
}

// writeAll returns the changes that it could not write.
func (t *Tasks) writeAll(ctx context.Context, w *archive.Writer, changes []change) ([]change, error) {
	for len(changes) > 0 {
		n := min(len(changes), maxBatch)
		if err := t.write(ctx, w, changes[:n]); err != nil {
			return changes, err
		}
		changes = changes[n:]
	}
	return nil, nil
}

// write commits a batch, and reports the records in it that can never be stored.
func (t *Tasks) write(ctx context.Context, w *archive.Writer, batch []change) error {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	changes := make([]func(*archive.Tx) error, len(batch))
	for i, c := range batch {
		changes[i] = c.apply
	}
	rejected, err := w.UpdateEach(ctx, changes)
	if err != nil {
		writeErrors.Inc()
	}
	for _, record := range rejected {
		setAside.Inc()
		t.log.Error("Run archive set aside a record that it cannot store", "object", record.Namespace+"/"+record.Name, "err", record.Err)
	}
	return err
}

// SendGap queues a gap, and reports it.
func (s *Sink) SendGap(ctx context.Context, gap archive.Gap) error {
	s.log.Warn("Run archive has a gap; runs that were deleted in it may be missing", "from", gap.From, "to", gap.To, "reason", gap.Reason)
	gaps.Inc()
	return s.Send(ctx, 0, func(tx *archive.Tx) error { return tx.PutGap(gap) })
}
