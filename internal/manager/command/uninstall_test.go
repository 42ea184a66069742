// SPDX-License-Identifier: Apache-2.0

package command

import (
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"
	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"
	"k8s.io/utils/ptr"

	"github.com/drover-dev/drover/internal/apis/drover/v1alpha1"
	"github.com/drover-dev/drover/internal/core/job"
	"github.com/drover-dev/drover/internal/testutil/fakecrd"
	"github.com/drover-dev/drover/internal/webhook"
)

func TestUninstallReportsOnlyObjectsThatNeedDrover(t *testing.T) {
	named := func(name string) metav1.ObjectMeta { return metav1.ObjectMeta{Namespace: "team", Name: name} }
	marked := batchv1.JobSpec{ManagedBy: ptr.To(job.MarkedManager)}
	adopted := &batchv1.CronJob{ObjectMeta: named("adopted")}
	adopted.Annotations = map[string]string{"drover.dev/scheduled-by": "drover"}
	requested := &batchv1.CronJob{ObjectMeta: named("requested")}
	requested.UID = "u"
	requested.Annotations = map[string]string{"drover.dev/backfill": `{"uid":"u","id":1,"maxParallel":1,"pending":"946684800","covered":[[946684800,946684800]]}`}
	kube := fake.NewClientset(
		requested,
		&batchv1.Job{ObjectMeta: named("plain")},
		&batchv1.Job{ObjectMeta: named("running"), Spec: marked},
		&batchv1.Job{ObjectMeta: named("failed"), Spec: marked, Status: batchv1.JobStatus{Conditions: []batchv1.JobCondition{{Type: batchv1.JobFailed, Status: "True"}}}},
		adopted,
		&batchv1.CronJob{ObjectMeta: named("plain")},
		&batchv1.CronJob{ObjectMeta: named("template"), Spec: batchv1.CronJobSpec{JobTemplate: batchv1.JobTemplateSpec{Spec: marked}}},
	)
	var out strings.Builder
	if err := reportDependents(t.Context(), kube, &Options{}, &out); !errors.Is(err, errDependents) {
		t.Errorf("got %v, want errDependents", err)
	}
	want := `Job team/running is unfinished: wait for it, or stop Drover and run drover-controller hand-back
CronJob team/adopted is scheduled by Drover: run kubectl drover release -n team adopted
CronJob team/requested has a backfill request: once it has finished, run kubectl annotate cronjob -n team requested drover.dev/backfill-
CronJob team/template creates Jobs for Drover: remove spec.jobTemplate.spec.managedBy
`
	if diff := cmp.Diff(want, out.String()); diff != "" {
		t.Errorf("report (-want +got):\n%s", diff)
	}
}

func TestUninstallGivesPrunedJobsBack(t *testing.T) {
	owner := metav1.OwnerReference{APIVersion: "batch/v1", Kind: "CronJob", Name: "c", UID: "cron", Controller: new(false)}
	kube := fake.NewClientset(&batchv1.Job{ObjectMeta: metav1.ObjectMeta{
		Namespace: "team", Name: "c-1", UID: "job", Annotations: map[string]string{"drover.dev/pruned": "job"},
		OwnerReferences: []metav1.OwnerReference{owner},
	}})
	if err := reportDependents(t.Context(), kube, &Options{}, io.Discard); err != nil {
		t.Fatal(err)
	}
	j, err := kube.BatchV1().Jobs("team").Get(t.Context(), "c-1", metav1.GetOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if owner.Controller = new(true); len(j.Annotations) > 0 || !cmp.Equal(j.OwnerReferences, []metav1.OwnerReference{owner}) {
		t.Errorf("the Job has %v and %v", j.Annotations, j.OwnerReferences)
	}
}

func TestRefusedUninstallRestoresOptInOrReportsThatItIsDisabled(t *testing.T) {
	for _, restore := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			kube := fake.NewClientset(
				&batchv1.Job{ObjectMeta: metav1.ObjectMeta{Name: "running"}, Spec: batchv1.JobSpec{ManagedBy: ptr.To(job.MarkedManager)}},
				&admissionregistrationv1.MutatingWebhookConfiguration{
					ObjectMeta: metav1.ObjectMeta{Name: "opt-in"}, Webhooks: []admissionregistrationv1.MutatingWebhook{{Name: "hook"}},
				},
			)
			o := &Options{}
			o.OptIn.Name = "opt-in"
			refusal := prepareUninstall(t.Context(), kube, o, restore, io.Discard, io.Discard)
			if !errors.Is(refusal, errDependents) || strings.Contains(refusal.Error(), "opt-in is disabled") == restore {
				t.Errorf("restore=%t: got %v", restore, refusal)
			}
			c, err := kube.AdmissionregistrationV1().MutatingWebhookConfigurations().Get(t.Context(), "opt-in", metav1.GetOptions{})
			if err != nil || (len(c.Webhooks) == 1) != restore || metav1.HasAnnotation(c.ObjectMeta, webhook.DisabledAnnotation) == restore {
				t.Errorf("restore=%t: got %v, %v", restore, c, err)
			}
		})
	}
}

func TestUninstallLeavesNoFinalizerOnJobs(t *testing.T) {
	held := &batchv1.Job{ObjectMeta: metav1.ObjectMeta{Namespace: "team", Name: "held", Finalizers: []string{"other", "drover.dev/run-record"}}}
	kube := fake.NewClientset(held)
	if err := reportDependents(t.Context(), kube, &Options{}, io.Discard); err != nil {
		t.Fatal(err)
	}
	j, err := kube.BatchV1().Jobs("team").Get(t.Context(), "held", metav1.GetOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]string{"other"}, j.Finalizers); diff != "" {
		t.Errorf("finalizers (-want +got):\n%s", diff)
	}
}

func TestUninstallWaitsForBackfills(t *testing.T) {
	for phase, blocks := range map[v1alpha1.BackfillPhase]bool{
		"": true, v1alpha1.BackfillPending: true, v1alpha1.BackfillRunning: true, v1alpha1.BackfillInvalid: false, v1alpha1.BackfillFailed: false,
	} {
		named := metav1.ObjectMeta{Namespace: "team", Name: "report-b1"}
		held := &batchv1.Job{ObjectMeta: named}
		held.Finalizers = []string{"drover.dev/run-record"}
		kube := fakecrd.Wrap(fake.NewClientset(held))
		kube.Backfills.Put(&v1alpha1.Backfill{ObjectMeta: named, Status: v1alpha1.BackfillStatus{Phase: phase}})
		var out strings.Builder
		err := reportDependents(t.Context(), kube, &Options{}, &out)
		if errors.Is(err, errDependents) != blocks || strings.Contains(out.String(), "Backfill team/report-b1 is unfinished") != blocks {
			t.Errorf("phase %q: got %v and %q", phase, err, out.String())
		}
		j, err := kube.BatchV1().Jobs("team").Get(t.Context(), held.Name, metav1.GetOptions{})
		if err != nil || (len(j.Finalizers) > 0) != blocks {
			t.Errorf("phase %q: the Job is %v, %v", phase, j, err)
		}
	}
}
