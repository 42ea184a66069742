// SPDX-License-Identifier: Apache-2.0

package vcjob

import (
	"context"
	"encoding/json"
	"errors"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/testutil/simulate"
)

// countingAPI counts updates of PodGroups.
type countingAPI struct {
	apiServer
	updates int
}

func (a *countingAPI) UpdateGroup(ctx context.Context, before, g *scheduling.PodGroup) (*scheduling.PodGroup, error) {
	a.updates++
	return a.apiServer.UpdateGroup(ctx, before, g)
}

func TestPodGroupRequestsTheTotalMemoryOfItsPods(t *testing.T) {
	w := newVCWorld(t, Config{})
	api := &countingAPI{apiServer: w.c.api}
	w.c.api = api
	w.submit(vcJob(vcTask("t", 4, func(s *batch.TaskSpec) {
		s.Template.Spec.Containers[0].Resources.Requests = corev1.ResourceList{"memory": resource.MustParse("1.5Gi")}
	})))
	w.pass(time.Minute)
	w.admit()
	w.pass(time.Minute)
	w.startAll()
	w.pass(time.Minute)
	g := simulate.All[*scheduling.PodGroup](w.cluster)[0]
	m, r := (*g.Spec.MinResources)["memory"], (*g.Spec.MinResources)["requests.memory"]
	if api.updates > 0 || m.String() != "6Gi" || r.String() != "6Gi" {
		t.Errorf("4 pods of 1.5Gi: memory %s, requests.memory %s, want 6Gi; the PodGroup was updated %d times, want 0", m.String(), r.String(), api.updates)
	}
}

// quotaAPI has a quota of one claim, one Service and one Secret. As in kube-apiserver, the quota is checked before
// storage.
type quotaAPI struct{ apiServer }

func (a quotaAPI) Create(ctx context.Context, o metav1.Object) error {
	switch o.(type) {
	case *corev1.PersistentVolumeClaim, *corev1.Service, *corev1.Secret:
		if _, err := a.Get(ctx, o); err == nil {
			return apierrors.NewForbidden(schema.GroupResource{Resource: "things"}, o.GetName(), errors.New("exceeded quota: q, requested: things=1, used: things=1, limited: things=1"))
		}
	}
	return a.apiServer.Create(ctx, o)
}

func TestJobIsNotRejectedForQuotaUsedByItsOwnObjects(t *testing.T) {
	for name, change := range map[string]func(j *batch.Job){
		"claim": func(j *batch.Job) {
			j.Spec.Volumes = []batch.VolumeSpec{{MountPath: "/data", VolumeClaim: &corev1.PersistentVolumeClaimSpec{
				AccessModes: []corev1.PersistentVolumeAccessMode{"ReadWriteOnce"},
				Resources:   corev1.VolumeResourceRequirements{Requests: corev1.ResourceList{"storage": resource.MustParse("1Gi")}},
			}}}
		},
		"service": func(j *batch.Job) { j.Spec.Plugins = map[string][]string{"svc": {}} },
		"secret":  func(j *batch.Job) { j.Spec.Plugins = map[string][]string{"ssh": {}} },
	} {
		t.Run(name, func(t *testing.T) {
			w := newVCWorld(t, Config{})
			w.c.api = quotaAPI{w.c.api}
			w.submit(vcJob(vcTask("t", 1), change))
			w.pass(time.Minute)
			w.admit() // the scheduler admits it a minute later
			w.pass(10 * time.Minute)
			if w.pod("t", 0) == nil {
				t.Errorf("no pod after ten minutes: %s", vcStatusLine(w.job()))
			}
		})
	}
}

func TestTaskStartsWhenItsDependencyHasReadyContainers(t *testing.T) {
	w := newVCWorld(t, Config{})
	w.submit(vcJob(vcTask("a", 1), vcTask("b", 1, func(s *batch.TaskSpec) { s.DependsOn = &batch.DependsOn{Name: []string{"a"}} })))
	w.settle()
	w.admit()
	w.pass(time.Second)
	w.cluster.Start(w.mustPod("a", 0), true)
	w.ready(w.mustPod("a", 0), false)
	w.pass(5 * time.Second)
	w.ready(w.mustPod("a", 0), true) // its container is ready, its readiness gate is not
	w.pass(10 * time.Minute)
	if w.pod("b", 0) == nil {
		t.Errorf("no pod of b after ten minutes: %s", vcStatusLine(w.job()))
	}
}

func TestAJobThatVolcanoHasStartedQueuesAgainAfterARestart(t *testing.T) {
	w := newVCWorld(t, Config{})
	w.submit(vcJob(vcTask("a", 1), vcPolicy("PodFailed", "RestartJob")))
	w.settle()
	w.admit()
	w.pass(time.Second)
	w.startAll()
	w.pass(time.Second)
	g := simulate.All[*scheduling.PodGroup](w.cluster)[0]
	simulate.Modify(w.cluster, g, func(g *scheduling.PodGroup) { delete(g.Annotations, "drover.dev/job-version") }) // as Volcano created it
	w.start()
	w.pass(time.Second)
	w.cluster.Finish(w.mustPod("a", 0), 1)
	w.pass(time.Minute)
	if now := simulate.All[*scheduling.PodGroup](w.cluster)[0]; now.UID == g.UID {
		t.Errorf("the PodGroup of the last round is used again: %s", vcStatusLine(w.job()))
	}
}

func TestOverflowingRequestsCauseNoSyncLoop(t *testing.T) {
	w := newVCWorld(t, Config{})
	w.c.api = jsonAPI{w.c.api}
	w.submit(vcJob(vcTask("t", 4, func(s *batch.TaskSpec) {
		s.Template.Spec.Containers[0].Resources.Requests = corev1.ResourceList{"memory": resource.MustParse("4Ei")}
	})))
	w.pass(time.Second)
	if w.syncs > 20 {
		t.Errorf("%d syncs within a second", w.syncs)
	}
}

// jsonAPI stores PodGroups as JSON, as the API server does.
type jsonAPI struct{ apiServer }

func readAgain(t *scheduling.PodGroup) *scheduling.PodGroup {
	text, err := json.Marshal(t)
	if err != nil {
		panic(err)
	}
	var g scheduling.PodGroup
	if err := json.Unmarshal(text, &g); err != nil {
		panic(err)
	}
	return &g
}

func (a jsonAPI) CreateGroup(ctx context.Context, g *scheduling.PodGroup) (*scheduling.PodGroup, error) {
	return a.apiServer.CreateGroup(ctx, readAgain(g))
}

func (a jsonAPI) UpdateGroup(ctx context.Context, before, g *scheduling.PodGroup) (*scheduling.PodGroup, error) {
	return a.apiServer.UpdateGroup(ctx, before, readAgain(g))
}
