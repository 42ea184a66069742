// SPDX-License-Identifier: Apache-2.0

package faults

import (
	"net/http"
	"regexp"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/core/gang"
	"github.com/drover-dev/drover/internal/testutil/simulate"
)

// window is a sequence of events that the controllers do not make safe, mostly because Kubernetes has no transaction across objects.
// A run in which it occurs may differ in the listed ways, and in no others. docs/fault-testing.md describes each window.
type window struct {
	name       string
	occurred   func(r *run) bool
	violations *regexp.Regexp // that it may cause
	varies     *regexp.Regexp // the parts of outcome lines that it may change, except for the first group
}

var windows = []*window{
	{
		// A create has no precondition but its name, and a name is taken only while the object exists.
		name:       "late create",
		occurred:   func(r *run) bool { return r.lateCreate },
		violations: regexp.MustCompile(`was started twice|^pod \S+ (is active pod|was created (for|while|before))`),
		varies:     regexp.MustCompile(`^(ran \S+).*|^(?:Pod|ConfigMap|Service|NetworkPolicy)/\S+ \w+$`),
	},
	{
		// Which index gets a free slot depends on the time, so the next leader may choose another pod than the one in flight.
		name: "slot given twice",
		occurred: func(r *run) bool {
			return slices.ContainsFunc(r.indexPods, func(late indexPod) bool {
				return late.isLate && slices.ContainsFunc(r.indexPods, func(p indexPod) bool { return p.isRetry && p.from != late.from && p.index != late.index })
			})
		},
		violations: regexp.MustCompile(`^pod \S+ is active pod`),
		varies:     regexp.MustCompile(`^(ran \S+).*`),
	},
	{
		// A Job has no finalizer if the built-in controller created it, or once its start is stored and nothing waits for its result.
		name:     "Job deleted before its result was stored",
		occurred: func(r *run) bool { return r.lostResult },
		varies:   regexp.MustCompile(`^CronJobHistory/.*|(?: succeeded)? history=.*`),
	},
	{
		// Not a flaw: the built-in controller keeps no history, and writes its own status.
		name:     "release",
		occurred: func(r *run) bool { return len(r.released) > 0 },
		varies:   regexp.MustCompile(`^CronJobHistory/.*|^(CronJob/\S+ lastSchedule=\S+).*`),
	},
	{
		// An erased history is rebuilt in memory, and stored a minute after the Job that it came from is gone.
		name:     "erased history",
		occurred: func(r *run) bool { return r.lostHistory },
		varies:   regexp.MustCompile(` history=.*`),
	},
	{
		// A gang whose create is rejected holds nothing, so its victim restarts until the retry.
		name: "repeated preemption",
		occurred: func(r *run) bool {
			return r.rejectedCreate && slices.ContainsFunc(r.server.Revisions(), func(rev simulate.Revision) bool {
				return rev.After.GetAnnotations()[gang.PreemptedByKey] != ""
			})
		},
		varies: regexp.MustCompile(`^(ran \S+ \[143) 143`),
	},
	{
		// The deletion and its reason cannot be stored together.
		name:     "unrecorded replacement",
		occurred: func(r *run) bool { return r.replaced },
		varies:   regexp.MustCompile(`/Replaced|/Gone`),
	},
}

// facts are the events of a run that open windows.
type facts struct {
	lateCreate  bool // an old leader's create succeeded after an object of that resource and owner had been deleted
	lostResult  bool // a leader started after the built-in controller had deleted a Job
	replaced    bool // a CronJob's Job was deleted before it finished
	lostHistory bool // a leader started after kubectl replace had erased the history annotation

	builtInDeleted, erased, rejectedCreate bool

	indexPods []indexPod
}

// indexPod is a pod that was created for a Job with backoffLimitPerIndex.
type indexPod struct {
	from            *process
	index           string
	isRetry, isLate bool
}

// noteLeader updates the facts when a leader starts without the memory of the previous one.
func (f *facts) noteLeader() { f.lostResult, f.lostHistory = f.builtInDeleted, f.erased }

// noteWrite updates the facts after a controller's write.
func (r *run) noteWrite(w *request, response *http.Response) {
	revisions := r.server.Revisions()
	if response.StatusCode != http.StatusOK {
		return
	}
	o := revisions[len(revisions)-1].After
	switch w.Method {
	case http.MethodPost:
		if failures, ok := o.GetAnnotations()[batchv1.JobIndexFailureCountAnnotation]; ok {
			r.indexPods = append(r.indexPods, indexPod{w.from, o.GetAnnotations()[batchv1.JobCompletionIndexAnnotation], failures != "0", w.from.ctx.Err() != nil})
		}
		r.lateCreate = r.lateCreate || w.from.ctx.Err() != nil && slices.ContainsFunc(revisions, func(rev simulate.Revision) bool {
			return rev.Deleted && simulate.ResourceOf(rev.After) == w.Resource && ownerOf(rev.After) == ownerOf(o)
		})
	case http.MethodDelete:
		r.replaced = r.replaced || ownerOf(o).Kind == "CronJob" && !isFinishedJob(o)
		if !w.from.faulted && ownerOf(o).Kind == "CronJob" {
			r.builtInDeleted = true
		}
	}
}

func ownerOf(o simulate.Object) (owner metav1.OwnerReference) {
	if ref := o.GetOwnerReferences(); len(ref) > 0 {
		owner.Kind, owner.UID = ref[0].Kind, ref[0].UID
	}
	return owner
}

func (r *run) openWindows() []*window {
	return slices.DeleteFunc(slices.Clone(windows), func(w *window) bool { return !w.occurred(r) })
}

// unexplained returns the violations that no window explains.
func unexplained(violations []string, windows []*window) []string {
	return slices.DeleteFunc(slices.Clone(violations), func(v string) bool {
		return slices.ContainsFunc(windows, func(w *window) bool { return w.violations != nil && w.violations.MatchString(v) })
	})
}

// invariantPart returns an outcome without the parts that windows may change.
func invariantPart(outcome []string, windows []*window) (lines []string) {
	for _, line := range outcome {
		for _, w := range windows {
			line = w.varies.ReplaceAllString(line, "$1")
		}
		if line != "" {
			lines = append(lines, line)
		}
	}
	return lines
}
