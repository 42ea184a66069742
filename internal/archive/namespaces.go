// SPDX-License-Identifier: Apache-2.0

package archive

import (
	"cmp"
	"context"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/drover-dev/drover/internal/core/run"
)

// Namespace selects the runs of a namespace.
type Namespace struct {
	Name string
	// UID excludes the runs of earlier namespaces with this name, and runs whose namespace the archive does not know (see
	// Tx.PutNamespace). Empty selects by name alone.
	UID types.UID `json:",omitempty"`
	// Kinds selects some of job, vcjob and jobflow. nil selects all.
	Kinds []string
}

// Named returns the namespaces with the given names. The result is nil only if names is.
func Named(names []string) []Namespace {
	if names == nil {
		return nil
	}
	namespaces := make([]Namespace, len(names))
	for i, name := range names {
		namespaces[i].Name = name
	}
	return namespaces
}

// Within returns a view of r in which nothing exists outside the given namespaces. Unlike in a Filter, nil selects none.
func (r *Reader) Within(namespaces []Namespace) *Reader {
	return &Reader{pool: r.pool, scopes: append(slices.Clip(r.scopes), newScope(namespaces)), isView: true}
}

// scope is a set of namespaces, by name.
type scope map[string][]Namespace

func newScope(namespaces []Namespace) scope {
	s := make(scope, len(namespaces))
	for _, n := range namespaces {
		s[n.Name] = append(s[n.Name], n)
	}
	return s
}

func (r *Reader) scopesOf(f Filter) []scope {
	if f.Namespaces == nil {
		return r.scopes
	}
	return append(slices.Clip(r.scopes), newScope(f.Namespaces))
}

func inScopes(scopes []scope, namespace string, uid types.UID, kind string) bool {
	for _, s := range scopes {
		if !slices.ContainsFunc(s[namespace], func(n Namespace) bool {
			return (n.UID == "" || n.UID == uid) && (n.Kinds == nil || slices.Contains(n.Kinds, kind))
		}) {
			return false
		}
	}
	return true
}

// showsPod reports whether an archived pod is in the scopes of r.
func (r *Reader) showsPod(ctx context.Context, pod *corev1.Pod) (bool, error) {
	if !r.isView {
		return true, nil
	}
	_, version, err := r.open(ctx)
	owner := run.OwnerOf(pod)
	kind := cmp.Or(owner.Kind, run.KindJob) // earlier releases also stored the pods of a Job of any other API group
	var uid types.UID
	if version == schemaVersion {
		// The run decides. An active run is not stored yet.
		query := `SELECT coalesce((SELECT namespace_uid FROM runs JOIN buckets ON buckets.id = bucket WHERE uid = $3 AND runs.namespace = $1),
			(` + namespaceAt + `), '')`
		err = r.eachRow(ctx, query, []any{pod.Namespace, pod.CreationTimestamp.Unix(), owner.UID}, []any{&uid}, nil)
	}
	return err == nil && inScopes(r.scopes, pod.Namespace, uid, kind), err
}

// namespaceAt selects the UID of the namespace that had the name $1 at the time $2.
const namespaceAt = "SELECT uid FROM namespaces WHERE name = $1 AND created <= $2 ORDER BY created DESC, id DESC LIMIT 1"

// PutNamespace stores a namespace, so that runs can be selected by its UID. deletedAt is zero while it exists.
//
// A run belongs to the newest namespace of its name that is not younger than the run. Runs that were stored before their namespace are
// reassigned here, so the order of the two does not matter.
func (t *Tx) PutNamespace(ns *corev1.Namespace, deletedAt time.Time) error {
	created := ns.CreationTimestamp.Unix()
	added, err := t.exec("INSERT INTO namespaces (uid, name, created) VALUES ($1, $2, $3) ON CONFLICT (uid) DO NOTHING", ns.UID, ns.Name, created)
	if err == nil && !deletedAt.IsZero() {
		_, err = t.exec("UPDATE namespaces SET deleted = $2 WHERE uid = $1", ns.UID, deletedAt.Unix())
	}
	if err != nil || added == 0 {
		return err
	}
	var others []bucket
	var b bucket
	const query = `SELECT id, namespace_uid, kind, outcome FROM buckets WHERE namespace = $1 AND runs > 0
		AND namespace_uid NOT IN (SELECT uid FROM namespaces WHERE name = $1 AND created >= $2)`
	err = t.rows(query, []any{ns.Name, created}, []any{&b.id, &b.namespaceUID, &b.kind, &b.outcome}, func() error {
		others = append(others, b)
		return nil
	})
	if err != nil {
		return err
	}
	for _, from := range others {
		since := created
		if from.namespaceUID != "" {
			since++ // a run from the same second may belong to either namespace, and must not be disclosed
		}
		to, err := t.bucketID(bucketKey{ns.Name, ns.UID, from.kind, from.outcome})
		if err == nil {
			_, err = t.exec("UPDATE runs SET bucket = $1 WHERE bucket = $2 AND started >= $3 AND created >= $3", to, from.id, since)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
