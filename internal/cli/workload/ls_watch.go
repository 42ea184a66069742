// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/drover-dev/drover/internal/cli/cmdutil"
	"github.com/drover-dev/drover/internal/core/diagnosis"
	"github.com/drover-dev/drover/internal/query/workload"
)

// recheckInterval is how often a watch reads the pods of unfinished workloads.
const recheckInterval = 5 * time.Second

// watch prints the current objects of all kinds, the oldest first, and then every visible change.
func (l *lister) watch(ctx context.Context) error {
	client, err := l.Factory.Kubernetes()
	if err != nil {
		return err
	}
	namespace, err := l.namespace()
	if err != nil {
		return err
	}
	if l.DefaultKinds {
		l.Kinds = slices.DeleteFunc(l.Kinds, func(kind *workload.Kind) bool {
			_, err := kind.Open(client, namespace).List(ctx, metav1.ListOptions{Limit: 1}) // the watch reports other errors
			return cmdutil.SkipForbidden(l.Factory, client, kind, err)
		})
	}
	var named runtime.Object
	if len(l.Names) == 1 {
		rows, err := l.list(ctx)
		if err != nil {
			return err
		}
		named = rows[0].object
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var wg sync.WaitGroup
	onRetry := retryPrinter(l.Factory)
	if slices.ContainsFunc(l.Kinds, func(k *workload.Kind) bool { return !k.Endless }) {
		l.optional = []optionalColumn{causeColumn} // the headers are printed before any cause is known
	}
	screen := &screen{lister: l, unsynced: len(l.Kinds), shown: map[string]string{}, unfinished: map[string]lsRow{}}
	wg.Go(func() {
		if err := screen.recheck(ctx); err != nil {
			cancel(err)
		}
	})
	for _, kind := range l.Kinds {
		feed := cmdutil.Feed{
			Source:  kind.Open(client, namespace),
			Clock:   l.Factory.Clock,
			Labels:  l.Selector,
			OnRetry: onRetry,
		}
		if len(l.Names) == 1 {
			feed.Name, feed.Known = l.Names[0], named
		}
		wg.Go(func() {
			err := feed.Run(ctx, func(e cmdutil.FeedEvent) bool {
				if err := screen.show(ctx, kind, e); err != nil {
					cancel(err)
					return true
				}
				return false
			})
			if err != nil {
				cancel(fmt.Errorf("watching %s%s: %w", kind.Plural, inNamespace(namespace), err))
			}
		})
	}
	wg.Wait()
	return context.Cause(ctx)
}

// screen tracks the rows that a watch has printed. It is safe for concurrent use.
type screen struct {
	*lister

	mu         sync.Mutex
	unsynced   int               // kinds whose initial list is incomplete
	present    []lsRow           // the initial rows, held until all kinds are synced
	shown      map[string]string // the last printed values, by UID
	unfinished map[string]lsRow  // by UID
}

func (s *screen) show(ctx context.Context, kind *workload.Kind, e cmdutil.FeedEvent) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case e.Type == cmdutil.Synced:
		s.unsynced--
		if s.unsynced > 0 {
			return nil
		}
		slices.SortStableFunc(s.present, func(a, b lsRow) int { return workload.Older(a.meta(), b.meta()) })
		s.diagnoseLocked(ctx, s.present)
		for _, r := range s.present {
			if err := s.printLocked(r, ""); err != nil {
				return err
			}
		}
		s.present = nil
		return s.flushLocked()
	case s.unsynced > 0: // an object may change while other kinds are still being listed
		r := lsRow{kind: kind, object: e.Object}
		s.present = slices.DeleteFunc(s.present, func(old lsRow) bool { return old.meta().GetUID() == r.meta().GetUID() })
		if e.Type == cmdutil.Present {
			s.present = append(s.present, r)
		}
		return nil
	}
	status := ""
	if e.Type == cmdutil.Gone {
		status = "Deleted"
	}
	rows := []lsRow{{kind: kind, object: e.Object}}
	// Every new Job is briefly without ready pods. Reading the pods of each would make the watch fall behind; recheck covers them.
	known := s.unfinished[string(rows[0].meta().GetUID())].diagnosis
	if status == "" && (known != nil || diagnosis.Diagnose(diagnosis.Observed{Workload: e.Object}) != nil) {
		s.diagnoseLocked(ctx, rows)
	}
	if err := s.printLocked(rows[0], status); err != nil {
		return err
	}
	return s.flushLocked()
}

func (s *screen) diagnoseLocked(ctx context.Context, rows []lsRow) {
	if s.structured == nil {
		s.addDiagnoses(ctx, rows)
	}
}

// recheck prints the unfinished workloads whose diagnosis has changed, until ctx is canceled. A pod can get stuck or restart without
// any change to its workload.
func (s *screen) recheck(ctx context.Context) error {
	ticker := s.Factory.Clock.NewTicker(recheckInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C():
			if err := s.printDiagnoses(ctx); err != nil {
				return err
			}
		}
	}
}

func (s *screen) printDiagnoses(ctx context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	rows := slices.SortedFunc(maps.Values(s.unfinished), func(a, b lsRow) int { return workload.Older(a.meta(), b.meta()) })
	if s.diagnoseLocked(ctx, rows); ctx.Err() != nil {
		return nil
	}
	for _, r := range rows {
		if err := s.printLocked(r, ""); err != nil {
			return err
		}
	}
	return s.flushLocked()
}

// printLocked prints an object. A table skips changes that it does not show; structured output includes all.
func (s *screen) printLocked(r lsRow, status string) error {
	if s.structured != nil {
		return s.printOne(r)
	}
	sum := r.kind.Summarize(r.object)
	about := fmt.Sprint(status, sum.Status, sum.Done, sum.Retries, sum.Started, sum.Ended, causeColumn.cell(r))
	if s.Output.Format() == cmdutil.Wide || r.kind.Endless {
		about += fmt.Sprint(sum.Active)
	}
	uid := string(r.meta().GetUID())
	if delete(s.unfinished, uid); status == "" && sum.State.IsActive() && !r.kind.Endless {
		s.unfinished[uid] = r
	}
	if s.shown[uid] == about {
		return nil
	}
	s.shown[uid] = about
	s.addRow(r, status)
	return nil
}

func (s *screen) flushLocked() error {
	if s.table == nil {
		return nil
	}
	return s.table.Flush()
}
