// SPDX-License-Identifier: Apache-2.0

package faults

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/manager/config"
	"github.com/drover-dev/drover/internal/testutil/simulate"
)

// scenario is a short story that ends the same way whenever its steps happen: a fault can delay them by a minute.
type scenario struct {
	name string
	// config selects the controllers. With --manage=marked, the built-in CronJob and TTL controllers run too. With "cronjob" and
	// without "job", a Job controller that has no faults stands in for the built-in Job and TTL controllers.
	config config.Controllers
	// builtInLatency is that of the built-in CronJob controller; the default is fastBuiltIn.
	builtInLatency time.Duration
	// builtInAdoptsJobs selects the CronJob controller of Kubernetes v1.37, which records a Job whose name it finds taken.
	builtInAdoptsJobs bool
	// releasable also hands the adopted CronJobs back at each write.
	releasable bool
	// long limits make test to the run without faults.
	long bool
	// setup lists the objects that exist before the controllers start.
	setup []string
	// script acts as the user. The run continues after it returns, until the controllers stop writing.
	script func(r *run)
	// want lists how lines of the fault-free outcome start; see summarize and missing.
	want []string
}

// isSequential reports whether only the Job controller runs. Several controllers, or syncs that share the memory of gang
// admission, can start in the same instant. The order of their writes then depends on the Go scheduler, as does
// the order in a request queue.
func (s *scenario) isSequential() bool {
	return slices.Equal(s.config.Enabled, []string{"job"}) && s.config.MaxRequestLimit == 0
}

// controllers returns the configuration that enables the named controllers.
func controllers(names ...string) config.Controllers {
	return config.Controllers{Enabled: names, Gang: config.GangVolcano}
}

// applying returns a script that only creates objects.
func applying(manifests ...string) func(*run) { return func(r *run) { r.apply(manifests...) } }

// podTemplate returns a pod template whose runs end as listed; see cluster_test.go.
func podTemplate(ends ...string) string {
	return fmt.Sprintf(`{spec: {restartPolicy: Never, containers: [{name: main, image: none, args: [%s], resources: {requests: {cpu: 1}}}]}}`,
		strings.ReplaceAll(strings.Trim(fmt.Sprintf("%q", ends), "[]"), " ", ", "))
}

var parsedManifests sync.Map

func (r *run) parse(manifest string) simulate.Object {
	if o, ok := parsedManifests.Load(manifest); ok {
		return o.(simulate.Object)
	}
	o, err := simulate.ParseManifest(manifest)
	if err != nil {
		r.abort("parsing %s: %v", manifest, err)
	}
	if !slices.Contains([]string{"Namespace", "Node", "PriorityClass", "Queue"}, simulate.ResourceOf(o).Kind) {
		o.SetNamespace(cmp.Or(o.GetNamespace(), metav1.NamespaceDefault))
	}
	parsedManifests.Store(manifest, o)
	return o
}

// apply creates objects.
func (r *run) apply(manifests ...string) {
	for _, manifest := range manifests {
		o, err := r.server.Create(r.parse(manifest))
		r.must(err)
		r.userDid("creates", o)
	}
}

// replace acts as kubectl replace, which erases the annotations and finalizers that the manifest lacks.
func (r *run) replace(manifest string) {
	o, err := r.server.Update(r.parse(manifest), "")
	r.must(err)
	r.erased = true
	r.userDid("replaces", o)
}

// patch applies a merge patch, written in YAML, to an object such as "Job/a".
func (r *run) patch(name, patch string) {
	r.must(r.server.Patch(r.object(name), patch, ""))
	r.userDid("patches", r.object(name))
}

// release acts as "drover release --all --force", or a sync of the manifests from before the adoption.
func (r *run) release() {
	for _, c := range simulate.List[*batchv1.CronJob](r.server) {
		if c.Annotations["drover.dev/scheduled-by"] != "" {
			r.released[c.UID] = true
			r.patch(nameOf(c), "{metadata: {annotations: {drover.dev/scheduled-by: null}}, spec: {suspend: false}}")
		}
	}
}

// delete deletes an object.
func (r *run) delete(name string, propagation metav1.DeletionPropagation) {
	o := r.object(name)
	r.must(r.server.Delete(o, metav1.DeleteOptions{PropagationPolicy: &propagation}))
	r.userDid("deletes", o)
}

// finish lets the running pods of a unit of work exit.
func (r *run) finish(work string, code int) {
	for _, p := range simulate.List[*corev1.Pod](r.server) {
		if workOf(p) == work && p.Status.Phase == corev1.PodRunning {
			r.exit(p, code)
		}
	}
}

func (r *run) userDid(verb string, o simulate.Object) {
	r.tracef("the user %s %s", verb, nameOf(o))
	r.lastWrite = time.Now()
}

// object returns the first object with a name such as "Job/a"; see nameOf.
func (r *run) object(name string) simulate.Object {
	for _, o := range r.server.Objects() {
		if nameOf(o) == name {
			return o
		}
	}
	r.abort("%s does not exist", name)
	return nil
}

// await runs the cluster until no text is missing from its summary. They must describe a state that lasts.
func (r *run) await(texts ...string) {
	if !r.runUntil(start.Add(maxDuration), func() bool { return len(missing(r.summarize(), texts)) == 0 }) {
		r.abort("the cluster never reached %q", missing(r.summarize(), texts))
	}
}

// missing returns the texts that no line starts with. A text such as "no Job/a" is missing if a line starts with "Job/a".
func missing(lines, texts []string) []string {
	return slices.DeleteFunc(slices.Clone(texts), func(text string) bool {
		text, negated := strings.CutPrefix(text, "no ")
		return slices.ContainsFunc(lines, func(line string) bool { return strings.HasPrefix(line, text) }) != negated
	})
}

// sleepUntil runs the cluster until a time of day such as "12:02:30".
func (r *run) sleepUntil(clock string) {
	at, err := time.Parse(time.DateTime, start.Format(time.DateOnly)+" "+clock)
	r.must(err)
	r.runUntil(at, func() bool { return false })
}
