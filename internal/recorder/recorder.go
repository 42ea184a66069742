// SPDX-License-Identifier: Apache-2.0

// Package recorder fills the run archive from a Source and keeps it within its limits. There are two sources: package cluster lists and
// watches the API server, and a standalone cluster reads the history of its own store.
//
// A source commits its position together with the runs, and continues from there after a crash. That needs no finalizer, so a slow or
// broken archive cannot delay a Job.
//
// Start reading at Recorder.Run.
package recorder

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/drover-dev/drover/internal/archive"
)

// Defaults of the limits.
const (
	DefaultRetention = 30 * 24 * time.Hour
	DefaultMaxBytes  = 2 << 30
)

// PruneInterval is how often the limits are enforced.
const PruneInterval = 5 * time.Second

const (
	// heartbeatInterval is well below the time after which a database server disconnects an idle writer.
	heartbeatInterval = 2 * time.Second
	probeTimeout      = 10 * time.Second
	// writeTimeout ends a write over a dead connection. Pruning continues where it timed out.
	writeTimeout = 2 * time.Minute
)

// Config configures a Recorder.
type Config struct {
	Store *archive.Store
	// Retention is how long a run is kept after it finished. 0 means DefaultRetention.
	Retention time.Duration
	// MaxBytes caps the size of the database. 0 means DefaultMaxBytes.
	MaxBytes int64
	// Log may be nil.
	Log *slog.Logger
}

// Source supplies runs, pods and logs.
type Source interface {
	// Feed sends to the sink, from the position that the archive has stored, until ctx is canceled. It retries its own failures. It is
	// called again whenever the recorder is elected again.
	Feed(ctx context.Context, sink *Sink)
}

// Recorder writes one archive. Any number of processes may run one; they elect the one that records.
type Recorder struct {
	*Tasks
	cfg    Config
	source Source
}

// New returns a recorder and starts nothing.
func New(cfg Config, source Source) (*Recorder, error) {
	if cfg.Retention < 0 || cfg.MaxBytes < 0 {
		return nil, errors.New("--archive-retention and --archive-max-size must not be negative")
	}
	cfg.Retention, cfg.MaxBytes = cmp.Or(cfg.Retention, DefaultRetention), cmp.Or(cfg.MaxBytes, DefaultMaxBytes)
	cfg.Log = cmp.Or(cfg.Log, slog.New(slog.DiscardHandler))
	return &Recorder{Tasks: &Tasks{log: cfg.Log, problems: map[string]*problem{}}, cfg: cfg, source: source}, nil
}

// Run records, or stands by, until ctx is canceled. It reports and retries failures, and always returns nil.
func (r *Recorder) Run(ctx context.Context) error {
	defer r.unlockDataDir()
	for ; ctx.Err() == nil; Pause(ctx, retryDelay) {
		err := withoutPanic(func() error { return r.recordIfElected(ctx) })
		if errors.Is(err, archive.ErrLocked) {
			r.setRole(standby)
		} else if errors.Is(err, archive.ErrRewound) {
			r.log.Warn("Run archive lacks the recorder's last commit; resuming from the position that the database has")
			r.setRole(starting)
		} else if ctx.Err() == nil {
			r.setRole(starting)
			r.Report("opening the archive", err)
		}
	}
	r.setRole(starting)
	return nil
}

// recordIfElected returns archive.ErrLocked if another process is, or becomes, the recorder, and archive.ErrRewound if the source must
// start again from the stored position.
func (r *Recorder) recordIfElected(ctx context.Context) error {
	if dir := r.cfg.Store.DataDir; dir != "" {
		if err := r.lockDataDir(dir); err != nil {
			return err
		}
	}
	w, err := r.cfg.Store.OpenWriter(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = w.Close() }() // every transaction is over
	reader := r.cfg.Store.NewReader()
	defer func() { _ = reader.Close() }()
	r.setRole(recording)

	left, err := r.record(ctx, w, reader)

	// At shutdown, the changes that are left get flushTimeout. Otherwise they get as long as it takes.
	flush, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(flushTimeout, cancel) })()
	if !isDeposed(err) {
		left, err = r.writeAll(flush, w, left)
	}
	if isDeposed(err) {
		r.handOver(flush, left)
	}
	return err
}

// record runs the source until ctx is canceled or the recorder is deposed. It returns the changes that are not written, and the cause.
func (r *Recorder) record(ctx context.Context, w *archive.Writer, reader *archive.Reader) (left []change, _ error) {
	ctx, resign := context.WithCancelCause(ctx)
	defer resign(nil)
	sink := newSink(r.Tasks, r.cfg.Retention, w, reader)
	var tasks sync.WaitGroup
	committing, fed := context.WithCancel(context.WithoutCancel(ctx)) // the source can still send while it stops
	tasks.Go(func() {
		defer fed()
		r.source.Feed(ctx, sink)
		<-ctx.Done()
	})
	tasks.Go(func() { left = sink.commit(committing) })
	tasks.Go(func() {
		defer namespaceBytes.Reset() // only the recorder reports it
		limits := limiter{Config: r.cfg, writer: w, reader: reader}
		r.Every(ctx, PruneInterval, "pruning", func() error { return limits.prune(ctx) })
	})
	tasks.Go(func() {
		r.Every(ctx, heartbeatInterval, "connecting to the database", func() error {
			err := heartbeat(ctx, w, reader)
			if isDeposed(err) {
				resign(err)
			}
			return err
		})
	})
	tasks.Wait()
	return left, context.Cause(ctx)
}

func isDeposed(err error) bool {
	return errors.Is(err, archive.ErrLocked) || errors.Is(err, archive.ErrRewound)
}

// handOver writes the changes of a deposed recorder as a guest. The next recorder reads the events again if the API server still has
// them, but it cannot read the log of a pod that was deleted during an outage.
func (r *Recorder) handOver(ctx context.Context, left []change) {
	if len(left) == 0 {
		return
	}
	r.setRole(starting)
	r.Retry(ctx, "handing over runs and logs", func() error {
		w, err := r.cfg.Store.OpenGuest(ctx)
		if err != nil {
			return err
		}
		defer func() { _ = w.Close() }() // every transaction is over
		left, err = r.writeAll(ctx, w, left)
		return err
	})
}

// heartbeat keeps the writer's connection open, or opens it again. The reader notices an outage sooner, because the writer may be busy.
func heartbeat(ctx context.Context, w *archive.Writer, reader *archive.Reader) error {
	probe, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	if _, err := reader.HasLog(probe, "", "", 0); err != nil {
		return err
	}
	ctx, cancel = context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	if err := w.Verify(ctx); err != nil {
		return err
	}
	size, err := w.Size(ctx)
	if err == nil {
		sizeBytes.Set(float64(size))
	}
	return err
}
