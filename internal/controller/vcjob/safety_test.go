// SPDX-License-Identifier: Apache-2.0

package vcjob

import (
	"context"
	"net/http"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/controller/reconciletest"
	"github.com/drover-dev/drover/internal/core/vcjob"
)

func annotated(key, value string) func(*batch.Job) {
	return func(j *batch.Job) { metav1.SetMetaDataAnnotation(&j.ObjectMeta, key, value) }
}

func TestAnAbortedJobExpiresOnlyOnRequest(t *testing.T) {
	w := newVCWorld(t, Config{})
	w.launch(vcTask("t", 1), func(j *batch.Job) { j.Spec.TTLSecondsAfterFinished = new(int32(5)) })
	w.command("suspend", batch.AbortJobAction)
	w.settle()
	w.kubelet()
	if w.pass(time.Hour); w.phase() != batch.Aborted {
		t.Fatalf("the Job is %s, want Aborted", w.phase())
	}
	w.edit(annotated(vcjob.TTLWhenAbortedKey, "true"))
	if w.settle(); w.job() != nil && w.job().DeletionTimestamp == nil {
		t.Errorf("the Job is still %s", w.phase())
	}
}

// webhookAPI passes the pods that the controller creates through an admission webhook.
type webhookAPI struct {
	apiServer
	admit func(*corev1.Pod) error
	calls int
}

func (a *webhookAPI) CreatePod(ctx context.Context, p *corev1.Pod) (*corev1.Pod, error) {
	a.calls++
	if err := a.admit(p); err != nil {
		return nil, err
	}
	return a.apiServer.CreatePod(ctx, p)
}

func TestPodsAreNeverRecreatedWithoutBackoff(t *testing.T) {
	for name, lose := range map[string]func(*vcWorld, *corev1.Pod){
		"deleted by another controller": func(w *vcWorld, p *corev1.Pod) { w.cluster.EvictPod(p, 0) },
		"failing under respect-minimum": func(w *vcWorld, p *corev1.Pod) { w.cluster.Finish(p, 1) },
		"failing under RestartPod":      func(w *vcWorld, p *corev1.Pod) { w.cluster.Finish(p, 2) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newVCWorld(t, Config{})
			api := &webhookAPI{apiServer: w.c.api, admit: func(*corev1.Pod) error { return nil }}
			w.c.api = api
			w.launch(vcTask("t", 2), annotated(vcjob.RespectMinimumKey, "true"), func(j *batch.Job) {
				j.Spec.MinAvailable, j.Spec.MaxRetry = 1, 1000
				j.Spec.Policies = []batch.LifecyclePolicy{{ExitCode: new(int32(2)), Action: batch.RestartPodAction}}
			}, vcPolicy("PodFailed", "AbortJob"))
			for range 100 {
				w.startAll()
				if p := w.pod("t", 1); p != nil {
					lose(w, p)
				}
				w.kubelet()
				w.pass(time.Second)
			}
			if api.calls > 10 || w.job().Status.State.Reason != vcjob.ReasonBackOff {
				t.Errorf("%d pods in 100 s; the Job is %s", api.calls, vcStatusLine(w.job()))
			}
			if w.pass(time.Minute); w.pod("t", 1) == nil || w.job().Status.State.Reason == vcjob.ReasonBackOff {
				t.Errorf("after the backoff the Job is %s", vcStatusLine(w.job()))
			}
		})
	}
}

func TestATemplateCannotMarkPodsForDeletion(t *testing.T) {
	w := newVCWorld(t, Config{})
	w.launch(vcTask("t", 1, func(s *batch.TaskSpec) { s.Template.Annotations = map[string]string{batch.OutOfSyncKey: "true"} }))
	w.startAll()
	if w.settle(); w.phase() != batch.Running {
		t.Errorf("the Job is %s", vcStatusLine(w.job()))
	}
}

func TestADenialWithoutAReasonIsReportedAndBackedOff(t *testing.T) {
	w := newVCWorld(t, Config{})
	api := &webhookAPI{apiServer: w.c.api, admit: func(*corev1.Pod) error {
		return &apierrors.StatusError{ErrStatus: metav1.Status{Code: http.StatusBadRequest, Message: "denied by policy"}}
	}}
	w.c.api = api
	w.launch(vcTask("t", 1))
	if w.pass(time.Minute); api.calls > 6 || w.job().Status.State.Message != "denied by policy" {
		t.Errorf("%d attempts in a minute; the Job is %s", api.calls, vcStatusLine(w.job()))
	}
}

func TestASyncOvertakenByTerminationCreatesNothing(t *testing.T) {
	w := newVCWorld(t, Config{})
	w.launch(vcTask("t", 2))
	w.c.jobs = reconciletest.AfterNextRead(w.c.jobs, func() {
		w.command("stop", batch.TerminateJobAction)
		w.settle()
		w.kubelet()
		w.pass(time.Minute)
	})
	w.handle("job", w.c.jobs.ListKeys()[0])
	if pods := w.podNames(); w.phase() != batch.Terminated || len(pods) > 0 || w.groups() > 0 {
		t.Errorf("the Job is %s with pods %v and %d PodGroups, want Terminated with none", w.phase(), pods, w.groups())
	}
}
