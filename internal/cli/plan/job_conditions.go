// SPDX-License-Identifier: Apache-2.0

package plan

import (
	"context"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/drover-dev/drover/internal/core/pipeline"
	"github.com/drover-dev/drover/internal/core/pipeline/start"
	"github.com/drover-dev/drover/internal/core/run"
	"github.com/drover-dev/drover/internal/query/workload"
)

// plannedJobs holds the Jobs of a namespace as they would be after the manifests are applied. It implements start.Namespace.
type plannedJobs struct {
	jobs   map[pipeline.Ref]*start.Job
	unseen map[string]bool // the kinds that the user may not list
}

func (n *plannedJobs) Sees(kind string) bool { return !n.unseen[kind] }

func (n *plannedJobs) Job(ref pipeline.Ref) *start.Job { return n.jobs[ref] }

func (n *plannedJobs) Retries(ref pipeline.Ref) (retries []*start.Job) {
	for _, j := range n.jobs {
		if j.Kind == ref.Kind && j.RetryOf == ref.Name {
			retries = append(retries, j)
		}
	}
	return retries
}

// awaited returns the upstreams that a Job may still wait for.
func (n *plannedJobs) awaited(ref pipeline.Ref) []pipeline.Dependency {
	if j := n.jobs[ref]; j != nil && !j.State.Started && j.Result == start.Unfinished {
		return j.After
	}
	return nil
}

func (p *predictor) jobsIn(ctx context.Context, namespace string) (*plannedJobs, error) {
	if known := p.jobs[namespace]; known != nil {
		return known, nil
	}
	n := &plannedJobs{jobs: map[pipeline.Ref]*start.Job{}, unseen: map[string]bool{}}
	add := func(o runtime.Object) error {
		if j := start.Of(o.(metav1.Object)); j != nil {
			n.jobs[j.Ref] = j
		}
		return nil
	}
	for _, name := range []string{run.KindJob, run.KindVolcanoJob} {
		kind := workload.Lookup(name)
		list, err := kind.Open(p.client, namespace).List(ctx, metav1.ListOptions{})
		if err == nil {
			err = meta.EachListItem(list, add)
		}
		if n.unseen[name] = apierrors.IsForbidden(err); err != nil && !n.unseen[name] {
			return nil, fmt.Errorf("listing %s: %w", kind.Plural, err)
		}
	}
	for _, o := range p.objects {
		if o.Namespace == namespace && o.after != nil {
			_ = add(o.after) // never fails
		}
	}
	p.jobs[namespace] = n
	return n, nil
}

// checkJobConditions reports the start conditions of a Job or Volcano Job, and whether they keep it from creating pods now.
func (p *predictor) checkJobConditions(ctx context.Context, o *object) (held bool, err error) {
	object, ok := o.after.(metav1.Object)
	if !ok || !start.Applies(object) {
		return false, nil
	}
	j := start.Of(object)
	if j == nil || j.State.Admitted || j.Result != start.Unfinished {
		return false, nil
	}
	if j.Problem != "" {
		o.reject(j.Problem)
		return true, nil
	}
	jobs, err := p.jobsIn(ctx, o.Namespace)
	if err != nil {
		return false, err
	}
	if cycle := pipeline.Cycle(j.Ref, jobs.awaited); cycle != nil {
		o.reject(describeCycle(cycle))
		return true, nil
	}
	d, ready := start.Await(j, jobs, p.now)
	switch {
	case d.Failed:
		o.note("the Job would fail: %s", d.Message)
	case d.Message != "":
		o.note("no pod is created yet: %s", d.Message)
	case ready && j.Group != "":
		o.note("its pods are created once it has a slot in the group %q", j.Group)
	}
	return !ready, nil
}
