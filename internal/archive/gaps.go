// SPDX-License-Identifier: Apache-2.0

package archive

import (
	"context"
	"slices"
	"time"
)

// Watch identifies a watch of the API server.
type Watch struct {
	Resource  string // "jobs.batch"
	Namespace string // "" for all
}

// Position is the point up to which the events of a Watch are in the archive.
type Position struct {
	ResourceVersion string
	Time            time.Time // no later than the first event that is missing
}

// Position returns where a watch resumes. For a new watch, it has no resource version. It then has a time only if the resource was
// watched in other namespaces before.
func (w *Writer) Position(ctx context.Context, watch Watch) (p Position, err error) {
	var namespace, version string
	var seen int64
	err = eachRow(ctx, w.db, "SELECT namespace, resource_version, seen FROM watches WHERE resource = $1", []any{watch.Resource},
		[]any{&namespace, &version, &seen}, func() error {
			if namespace == watch.Namespace {
				p = Position{version, time.Unix(seen, 0)}
			} else if p.ResourceVersion == "" {
				p.Time = latest(p.Time, time.Unix(seen, 0))
			}
			return nil
		})
	return p, w.store.classify(err)
}

// SetPosition records the position of a watch, together with the other writes of the transaction.
func (t *Tx) SetPosition(watch Watch, p Position) { t.positions[watch] = p }

func (t *Tx) storePosition(watch Watch, p Position) error {
	_, err := t.exec(`INSERT INTO watches VALUES ($1, $2, $3, $4) ON CONFLICT (resource, namespace)
		DO UPDATE SET resource_version = excluded.resource_version, seen = excluded.seen`, watch.Resource, watch.Namespace, p.ResourceVersion, p.Time.Unix())
	return err
}

// Gap is a period in which the recorder missed events. Runs and pods that were deleted in it may be missing from the archive.
type Gap struct {
	From      time.Time `json:"from"`
	To        time.Time `json:"to"`
	Namespace string    `json:"namespace,omitempty"` // "" for all
	Reason    string    `json:"reason"`
}

// PutGap stores a gap.
func (t *Tx) PutGap(g Gap) error {
	if t.guest {
		return nil
	}
	return t.insertGap(g)
}

func (t *Tx) insertGap(g Gap) error {
	_, err := t.exec("INSERT INTO gaps VALUES ($1, $2, $3, $4)", g.Namespace, g.From.Unix(), g.To.Unix(), g.Reason)
	return err
}

// Gaps returns the gaps that concern the namespaces and the period of f, the latest first. Overlapping gaps are merged.
func (r *Reader) Gaps(ctx context.Context, f Filter) (gaps []Gap, err error) {
	if _, version, err := r.open(ctx); version < schemaVersion {
		return nil, err
	}
	scopes := r.scopesOf(f)
	var g Gap
	var from, to int64
	err = r.eachRow(ctx, "SELECT namespace, started, finished, reason FROM gaps WHERE finished >= $1 ORDER BY started, finished", []any{f.Since.Unix()},
		[]any{&g.Namespace, &from, &to, &g.Reason}, func() error {
			g.From, g.To = time.Unix(from, 0), time.Unix(to, 0)
			hidden := f.Namespace != "" && f.Namespace != g.Namespace || slices.ContainsFunc(scopes, func(s scope) bool { return s[g.Namespace] == nil })
			if g.Namespace != "" && hidden || !f.Until.IsZero() && !g.From.Before(f.Until) {
				return nil
			}
			if len(gaps) == 0 || g.From.After(gaps[len(gaps)-1].To) {
				gaps = append(gaps, g)
				return nil
			}
			last := &gaps[len(gaps)-1]
			if last.To = latest(last.To, g.To); last.Namespace != g.Namespace {
				last.Namespace = ""
			}
			return nil
		})
	slices.Reverse(gaps)
	return gaps, err
}
