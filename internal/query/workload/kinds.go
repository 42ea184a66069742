// SPDX-License-Identifier: Apache-2.0

// Package workload describes each workload type to the commands: its names, its client and its one-line summary. To add a type,
// add an entry to Kinds and a pure Summarize function. Start reading at Kind.
package workload

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/kubernetes"

	"github.com/drover-dev/drover/internal/core/run"
)

// Object is an API object of any kind.
type Object interface {
	runtime.Object
	metav1.Object
}

// Kind describes one workload type.
type Kind struct {
	Name             string   // in the singular, lower case: "job"
	Plural           string   // "jobs"
	Aliases          []string // other accepted names
	GroupVersionKind schema.GroupVersionKind
	Endless          bool // it never finishes, like a CronJob

	// Summarize returns the Summary of an object. It panics on an object of another kind.
	Summarize func(runtime.Object) Summary
	// Columns and Cells replace the columns between NAME and AGE when only this kind is listed; nil keeps the common ones. now is in the
	// controllers' time zone. A kind with Cron has CronJobCells instead of Cells.
	Columns []string
	Cells   func(o runtime.Object, now time.Time) []string
	// PodSelector returns the label selector of an object's pods; nil for a kind without pods of its own.
	PodSelector func(runtime.Object) string
	// ManyPods reports whether an object may have several pods at a time or one after another, retries aside.
	ManyPods func(runtime.Object) bool
	// SuspendPatch returns the merge patch that suspends or resumes an object; nil for a kind that cannot be suspended.
	SuspendPatch func(suspend bool) []byte
	// Command requests an action through a Volcano Command; nil for a kind that has none.
	Command func(ctx context.Context, client kubernetes.Interface, o runtime.Object, action string) error
	// PendingCommand returns the name of a Command with the action that no controller has removed yet. It is empty if there is none,
	// or if Commands cannot be listed. It is set if Command is.
	PendingCommand func(ctx context.Context, client kubernetes.Interface, o runtime.Object, action string) string
	// Cron is nil unless the kind creates Jobs on a schedule.
	Cron *Cron
	// Open returns the client of the kind in a namespace; "" means all namespaces.
	Open func(client kubernetes.Interface, namespace string) Client
}

// Qualified returns the name of an object as it is printed: "job.batch/pi".
func (k *Kind) Qualified(name string) string {
	if k.GroupVersionKind.Group == "" {
		return k.Name + "/" + name
	}
	return k.Name + "." + k.GroupVersionKind.Group + "/" + name
}

// Shown returns the KIND column: the API kind, or Name if an earlier type has the same kind, as for "vcjob".
func (k *Kind) Shown() string {
	kind := k.GroupVersionKind.Kind
	for _, other := range Kinds() {
		if other.GroupVersionKind.Kind == kind {
			if other.Name != k.Name {
				return k.Name
			}
			break
		}
	}
	return kind
}

// hasName reports whether name refers to the kind, ignoring case.
func (k *Kind) hasName(name string) bool {
	name = strings.ToLower(name)
	return name == k.Name || name == k.Plural || slices.Contains(k.Aliases, name) ||
		name == k.Name+"."+k.GroupVersionKind.Group || name == k.Plural+"."+k.GroupVersionKind.Group
}

// Kinds returns the kinds in the order in which they are listed. A name without a type means the first.
func Kinds() []*Kind {
	return []*Kind{jobKind(), cronJobKind(), vcJobKind(), vcCronJobKind(), jobFlowKind()}
}

// Lookup returns the kind with that name or alias, or nil.
func Lookup(name string) *Kind {
	for _, k := range Kinds() {
		if k.hasName(name) {
			return k
		}
	}
	return nil
}

// KindName returns the name of the kind of a typed object, or "workload".
func KindName(o metav1.Object) string { return cmp.Or(run.KindOf(o), "workload") }

// Names returns the plural names of all kinds, for messages and completion.
func Names() []string {
	var names []string
	for _, k := range Kinds() {
		names = append(names, k.Plural)
	}
	return names
}

// Ref names one object within the namespace of the command.
type Ref struct {
	Kind *Kind
	Name string
}

// String returns the object's qualified name.
func (r Ref) String() string { return r.Kind.Qualified(r.Name) }

// Arg returns the object as a command-line argument: NAME for a Job, otherwise TYPE/NAME.
func (r Ref) Arg() string {
	if r.Kind.Name == Kinds()[0].Name {
		return r.Name
	}
	return r.Kind.Name + "/" + r.Name
}

// ParseRef reads "TYPE/NAME" or "NAME". A bare name means the first kind.
func ParseRef(arg string) (Ref, error) {
	typ, name, typed := strings.Cut(arg, "/")
	if !typed {
		typ, name = Kinds()[0].Name, arg
	}
	if name == "" || strings.Contains(name, "/") {
		return Ref{}, fmt.Errorf("%q is not a valid target: use NAME or TYPE/NAME", arg)
	}
	kind := Lookup(typ)
	if kind == nil {
		return Ref{}, fmt.Errorf("%q has an unknown type %q: must be one of %s", arg, typ, strings.Join(Names(), ", "))
	}
	return Ref{Kind: kind, Name: name}, nil
}

// ParseRefs reads "TYPE/NAME" and "NAME" arguments, or kubectl's "TYPE NAME…". An object named twice counts once.
func ParseRefs(args []string) ([]Ref, error) {
	prefix := ""
	if len(args) > 1 && !strings.Contains(args[0], "/") && Lookup(args[0]) != nil {
		prefix, args = args[0]+"/", args[1:]
	}
	var refs []Ref
	for _, arg := range args {
		if !strings.Contains(arg, "/") {
			arg = prefix + arg
		}
		ref, err := ParseRef(arg)
		if err != nil {
			return nil, err
		}
		twice := slices.ContainsFunc(refs, func(r Ref) bool { return r.String() == ref.String() })
		if !twice {
			refs = append(refs, ref)
		}
	}
	return refs, nil
}

// Client is an untyped client for one kind in one namespace.
type Client interface {
	Get(ctx context.Context, name string, opts metav1.GetOptions) (runtime.Object, error)
	List(ctx context.Context, opts metav1.ListOptions) (runtime.Object, error)
	Watch(ctx context.Context, opts metav1.ListOptions) (watch.Interface, error)
	Patch(ctx context.Context, name string, kind types.PatchType, data []byte, opts metav1.PatchOptions) (runtime.Object, error)
	Delete(ctx context.Context, name string, opts metav1.DeleteOptions) error
}

// Typed is the subset of client-go's generated and generic clients that Adapt needs.
type Typed[T, L runtime.Object] interface {
	Get(ctx context.Context, name string, opts metav1.GetOptions) (T, error)
	List(ctx context.Context, opts metav1.ListOptions) (L, error)
	Watch(ctx context.Context, opts metav1.ListOptions) (watch.Interface, error)
	Patch(ctx context.Context, name string, kind types.PatchType, data []byte, opts metav1.PatchOptions, subresources ...string) (T, error)
	Delete(ctx context.Context, name string, opts metav1.DeleteOptions) error
}

// Adapt turns a typed client into a Client.
func Adapt[T, L runtime.Object](client Typed[T, L]) Client { return adapter[T, L]{client} }

type adapter[T, L runtime.Object] struct{ typed Typed[T, L] }

func (a adapter[T, L]) Get(ctx context.Context, name string, opts metav1.GetOptions) (runtime.Object, error) {
	return a.typed.Get(ctx, name, opts)
}

func (a adapter[T, L]) List(ctx context.Context, opts metav1.ListOptions) (runtime.Object, error) {
	return a.typed.List(ctx, opts)
}

func (a adapter[T, L]) Watch(ctx context.Context, opts metav1.ListOptions) (watch.Interface, error) {
	return a.typed.Watch(ctx, opts)
}

func (a adapter[T, L]) Patch(ctx context.Context, name string, kind types.PatchType, data []byte, opts metav1.PatchOptions) (runtime.Object, error) {
	return a.typed.Patch(ctx, name, kind, data, opts)
}

func (a adapter[T, L]) Delete(ctx context.Context, name string, opts metav1.DeleteOptions) error {
	return a.typed.Delete(ctx, name, opts)
}

// Older orders objects by namespace, then creation, then name: the order of lists.
func Older(a, b metav1.Object) int {
	return cmp.Or(
		cmp.Compare(a.GetNamespace(), b.GetNamespace()),
		a.GetCreationTimestamp().Compare(b.GetCreationTimestamp().Time),
		cmp.Compare(a.GetName(), b.GetName()),
	)
}
