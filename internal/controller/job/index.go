// SPDX-License-Identifier: Apache-2.0

package job

import (
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"

	"github.com/drover-dev/drover/internal/controller/informers"
	"github.com/drover-dev/drover/internal/core/job"
	"github.com/drover-dev/drover/internal/core/run"
)

// Names of indexes over the Jobs in the cache.
const (
	jobsByUID              = "uid"
	jobsWithManualSelector = "manualSelector" // by namespace
)

var jobIndexers = cache.Indexers{
	jobsByUID: func(o any) ([]string, error) { return []string{string(o.(*batchv1.Job).UID)}, nil },
	jobsWithManualSelector: func(o any) ([]string, error) {
		if j := o.(*batchv1.Job); !job.HasGeneratedSelector(j) {
			return []string{j.Namespace}, nil
		}
		return nil, nil
	},
}

// cachedJob returns the Job with the given "namespace/name" key, or nil.
func (c *Controller) cachedJob(key string) (*batchv1.Job, error) {
	o, exists, err := c.jobs.GetByKey(key)
	if err != nil || !exists {
		return nil, err
	}
	return o.(*batchv1.Job), nil
}

// jobByUID returns the Job with that UID, or nil.
func (c *Controller) jobByUID(uid types.UID) *batchv1.Job {
	found, err := c.jobs.ByIndex(jobsByUID, string(uid))
	if err != nil || len(found) == 0 {
		return nil
	}
	return found[0].(*batchv1.Job)
}

// controllingJob returns the cached Job that controls p, or nil.
func (c *Controller) controllingJob(p *corev1.Pod) *batchv1.Job {
	owner := run.OwnerOf(p)
	if owner.Kind != run.KindJob {
		return nil
	}
	if j := c.jobByUID(owner.UID); j != nil && j.Namespace == p.Namespace && j.Name == owner.Name {
		return j
	}
	return nil
}

// claimants returns the Jobs whose selector matches an ownerless pod.
func (c *Controller) claimants(p *corev1.Pod) []*batchv1.Job {
	var jobs []*batchv1.Job
	if j := c.jobByUID(job.NamedJob(p)); j != nil && j.Namespace == p.Namespace {
		jobs = append(jobs, j)
	}
	manualSelector, err := c.jobs.ByIndex(jobsWithManualSelector, p.Namespace)
	if err != nil {
		return jobs
	}
	for _, o := range manualSelector {
		j := o.(*batchv1.Job)
		if s, err := metav1.LabelSelectorAsSelector(j.Spec.Selector); err == nil && s.Matches(labels.Set(p.Labels)) {
			jobs = append(jobs, j)
		}
	}
	return jobs
}

// podsFor returns every pod in the cache that may belong to j: those it controls, and those it might adopt.
func (c *Controller) podsFor(j *batchv1.Job) ([]*corev1.Pod, error) {
	index, key := informers.PodsMeantFor, string(j.UID)
	if !job.HasGeneratedSelector(j) {
		index, key = informers.PodsOwnerless, j.Namespace
	}
	var pods []*corev1.Pod
	for _, q := range [...][2]string{{informers.PodsOfJob, string(j.UID)}, {index, key}} {
		found, err := c.pods.ByIndex(q[0], q[1])
		if err != nil {
			return nil, err
		}
		for _, o := range found {
			pods = append(pods, o.(*corev1.Pod))
		}
	}
	return pods, nil
}
