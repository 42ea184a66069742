// SPDX-License-Identifier: Apache-2.0

package explain_test

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	batchv1 "k8s.io/api/batch/v1"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/drover-dev/drover/internal/cli/clitest"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/job"
	"github.com/drover-dev/drover/internal/query/explain"
	"github.com/drover-dev/drover/internal/query/workload"
)

const (
	markedLine = "run by    Drover (spec.managedBy is drover.dev/job-controller)\n"
	checkLine  = "check     kubectl -n drover-system get pods,leases; see the outage section of Drover's runbook\n"
)

func lease(namespace string, renewed time.Time) *coordinationv1.Lease {
	return &coordinationv1.Lease{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "drover-controller"},
		Spec:       coordinationv1.LeaseSpec{RenewTime: &metav1.MicroTime{Time: renewed}, LeaseDurationSeconds: new(int32(15))},
	}
}

func controllerLines(text string) string {
	return strings.Join(regexp.MustCompile(`(run by |warning |check ).*\n`).FindAllString(text, -1), "")
}

func TestExplainNamesTheControllerAndItsOutage(t *testing.T) {
	marked := newJob(func(j *batchv1.Job) { j.Spec.ManagedBy = new(job.MarkedManager) })
	builtIn := newJob(func(j *batchv1.Job) {
		j.Annotations = map[string]string{job.ItemsAnnotation: "a"}
		j.ManagedFields = []metav1.ManagedFieldsEntry{{
			Manager: "kube-controller-manager", Subresource: "status", Operation: metav1.ManagedFieldsOperationUpdate, Time: new(at(0)),
			APIVersion: "batch/v1", FieldsType: "FieldsV1", FieldsV1: metav1.NewFieldsV1(`{"f:status":{"f:startTime":{}}}`),
		}}
	})
	uncounted := func(ago time.Duration) *corev1.Pod {
		return newPod(marked, "j-a", corev1.PodSucceeded, func(p *corev1.Pod) {
			ended(0, ago)(p)
			p.Finalizers, p.CreationTimestamp = []string{batchv1.JobTrackingFinalizer}, at(time.Hour)
		})
	}
	stale := noon.Add(-5 * time.Minute)
	for name, tc := range map[string]struct {
		objects []runtime.Object
		want    string
	}{
		"a leader is active":       {[]runtime.Object{marked, uncounted(time.Second), lease("drover-system", noon)}, markedLine},
		"a tenant's lease is idle": {[]runtime.Object{marked, lease("ns", stale)}, markedLine},
		"the lease has expired": {
			[]runtime.Object{marked, lease("drover-system", stale)},
			markedLine + "warning   no controller is acting: no Drover replica has renewed Lease drover-system/drover-controller for 5m\n" + checkLine,
		},
		"the lease is unreadable and a pod is not counted": {
			[]runtime.Object{marked, uncounted(3 * time.Minute)},
			markedLine + "warning   no controller is acting, or it is overloaded: pod j-a finished 3m ago and is not counted; " +
				"its finalizer blocks drains and namespace deletion\n" + checkLine,
		},
		"no controller has seen the Job": {
			[]runtime.Object{newJob(func(j *batchv1.Job) { j.Status = batchv1.JobStatus{} })},
			"run by    the cluster's Job controller: the built-in one, or Drover with --manage=all\n" +
				"warning   no controller is acting, or it is overloaded: the Job was created 60s ago and has no status\n",
		},
		"the built-in controller ignores items and Drover's lease": {
			[]runtime.Object{builtIn, lease("drover-system", stale)},
			"warning   the annotation drover.dev/items is ignored, because the built-in controller (kube-controller-manager) runs this Job; " +
				"set spec.managedBy: drover.dev/job-controller\nrun by    the built-in controller (kube-controller-manager)\n",
		},
	} {
		t.Run(name, func(t *testing.T) {
			v, err := explain.ObserveJob(t.Context(), fake.NewClientset(tc.objects...), "ns", "j", noon)
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(tc.want, controllerLines(explain.JobText(v))); diff != "" {
				t.Errorf("explanation (-want +got):\n%s", diff)
			}
		})
	}
}

func TestExplainReportsAnAdoptedCronJobWithoutALeader(t *testing.T) {
	cron := clitest.CronJob("c", "0 * * * *", clitest.LastScheduled(time.Hour), func(c *batchv1.CronJob) {
		c.Spec.Suspend, c.Annotations = new(true), map[string]string{spec.AnnotationScheduledBy: "drover"}
	})
	now := clitest.Epoch.Add(150 * time.Minute)
	client, _ := clitest.New(cron, lease("drover-system", now.Add(-time.Hour))).Kubernetes()
	text, err := explain.CronJob(t.Context(), client, clitest.Namespace, workload.Ref{Kind: workload.Lookup("cronjob"), Name: "c"}, nil, now)
	if err != nil {
		t.Fatal(err)
	}
	want := "run by    Drover\nwarning   no controller is acting: the run of 2000-01-01T02:00:00Z has not started; " +
		"no Drover replica has renewed Lease drover-system/drover-controller for 60m\n" + checkLine
	if diff := cmp.Diff(want, controllerLines(text)); diff != "" {
		t.Errorf("explanation (-want +got):\n%s", diff)
	}
}
