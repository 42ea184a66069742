// SPDX-License-Identifier: Apache-2.0

package command

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"

	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/job"
)

var due = time.Date(2026, 3, 1, 6, 0, 0, 0, time.UTC)

// interruptedStart returns a released CronJob, and a held Job that its status lacks.
func interruptedStart() (*batchv1.CronJob, *batchv1.Job) {
	cron := &batchv1.CronJob{ObjectMeta: metav1.ObjectMeta{Namespace: "team", Name: "report", UID: "cron"}}
	j := spec.JobFor(cron, spec.Start{Name: spec.JobName(cron.Name, due), Due: due, Hold: true})
	j.UID = "old"
	return cron, j
}

func wantRecorded(t *testing.T, kube *fake.Clientset, uid string) {
	t.Helper()
	cron, err := kube.BatchV1().CronJobs("team").Get(t.Context(), "report", metav1.GetOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if s := cron.Status; !s.LastScheduleTime.Equal(&metav1.Time{Time: due}) || len(s.Active) != 1 || string(s.Active[0].UID) != uid {
		t.Errorf("the status is %+v, want the start of %v and the Job with UID %q", s, due, uid)
	}
}

func TestHandBackRecordsTheNewJobInItsCronJob(t *testing.T) {
	for name, stored := range map[string]bool{"stored start": true, "interrupted start": false} {
		t.Run(name, func(t *testing.T) {
			cron, j := interruptedStart()
			j.Spec.ManagedBy = new(job.MarkedManager)
			j.Spec.Selector = &metav1.LabelSelector{MatchLabels: map[string]string{batchv1.ControllerUidLabel: "old"}}
			if stored {
				j.Finalizers = nil
				cron.Status.LastScheduleTime = &metav1.Time{Time: due}
				cron.Status.Active = []corev1.ObjectReference{{Name: j.Name, UID: j.UID}}
			}
			kube := fake.NewClientset(cron, j)
			kube.PrependReactor("create", "jobs", func(a clienttesting.Action) (bool, runtime.Object, error) {
				a.(clienttesting.CreateAction).GetObject().(*batchv1.Job).UID = "new"
				return false, nil, nil
			})
			if err := handBack(t.Context(), kube, j.Namespace, j.Name); err != nil {
				t.Fatal(err)
			}
			wantRecorded(t, kube, "new")
		})
	}
}

func TestUninstallRecordsAStartBeforeItFreesTheName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cron, j := interruptedStart()
		kube := fake.NewClientset(cron, j)
		finalizers := func() int {
			j, err := kube.BatchV1().Jobs(j.Namespace).Get(t.Context(), j.Name, metav1.GetOptions{})
			if err != nil {
				t.Fatal(err)
			}
			return len(j.Finalizers)
		}
		done := make(chan error, 1)
		go func() { done <- reportDependents(t.Context(), kube, &Options{}, io.Discard) }()
		synctest.Wait()
		wantRecorded(t, kube, "old")
		if finalizers() != 1 {
			t.Error("the finalizer was removed while a create of the built-in controller could be in flight")
		}
		if err := <-done; err != nil || finalizers() != 0 {
			t.Errorf("got %v and %d finalizers", err, finalizers())
		}
	})
}
