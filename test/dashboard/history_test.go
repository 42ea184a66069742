// SPDX-License-Identifier: Apache-2.0

package dashboard

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/uuid"

	"github.com/drover-dev/drover/internal/archive"
	"github.com/drover-dev/drover/internal/testutil/testcluster"
)

// sample is a CronJob with generated history.
type sample struct {
	name                        string
	everyHours, minute, minutes int
	failEvery                   int // every nth run fails, counting back from the newest or, if it has recovered, the second newest; 0: none
	recovered                   bool
}

// startWithHistory starts a cluster without controllers whose archive holds 50 runs of each CronJob.
func startWithHistory(tb testing.TB, samples []sample) *testcluster.Cluster {
	tb.Helper()
	p := testcluster.Start(tb, testcluster.Options{Args: []string{"--controllers=-*", "--archive-retention=2000h"}})
	w, err := archive.OpenWriter(tb.Context(), p.Dir)
	for deadline := time.Now().Add(waitLimit); err != nil && time.Now().Before(deadline); time.Sleep(100 * time.Millisecond) {
		w, err = archive.OpenWriter(tb.Context(), p.Dir) // the cluster was creating the schema
	}
	must(tb, err)
	defer w.Close()
	random, crons := rand.New(rand.NewPCG(1, 2)), p.Client().BatchV1().CronJobs("default")
	for _, s := range samples {
		cron := &batchv1.CronJob{ObjectMeta: metav1.ObjectMeta{Name: s.name}}
		cron.Spec.Schedule, cron.Spec.TimeZone = fmt.Sprintf("%d */%d * * *", s.minute, s.everyHours), new("UTC")
		cron.Spec.JobTemplate.Spec.Template.Spec = corev1.PodSpec{RestartPolicy: "Never", Containers: []corev1.Container{{Name: "main", Image: "busybox"}}}
		cron, err := crons.Create(tb.Context(), cron, metav1.CreateOptions{})
		must(tb, err)
		period, offset, typical := time.Duration(s.everyHours)*time.Hour, time.Duration(s.minute)*time.Minute, time.Duration(s.minutes)*time.Minute
		newest := time.Now().Add(-offset - typical).Truncate(period).Add(offset)
		must(tb, w.Update(tb.Context(), func(tx *archive.Tx) error {
			for i := range 50 {
				start := newest.Add(-time.Duration(i) * period)
				end := start.Add(typical - time.Duration(random.Int64N(int64(typical/3))))
				failed := s.failEvery > 0 && (i%s.failEvery == 1 && s.recovered || i%s.failEvery == 0 && !s.recovered)
				job := finishedJob(cron, start, end, failed)
				if failed {
					must(tb, tx.Put(failedPod(job, end, !s.recovered), end))
				}
				must(tb, tx.Put(job, end))
			}
			return nil
		}))
	}
	return p
}

func finishedJob(cron *batchv1.CronJob, start, end time.Time, failed bool) *batchv1.Job {
	job := &batchv1.Job{Spec: cron.Spec.JobTemplate.Spec, ObjectMeta: metav1.ObjectMeta{
		Namespace: cron.Namespace, Name: fmt.Sprint(cron.Name, "-", start.Unix()/60), UID: uuid.NewUUID(), CreationTimestamp: metav1.NewTime(start),
		Labels:          map[string]string{"app": cron.Name},
		OwnerReferences: []metav1.OwnerReference{*metav1.NewControllerRef(cron, batchv1.SchemeGroupVersion.WithKind("CronJob"))},
	}}
	job.Status.StartTime = &job.CreationTimestamp
	outcome := batchv1.JobCondition{Type: batchv1.JobComplete, Status: "True", LastTransitionTime: metav1.NewTime(end)}
	if failed {
		outcome.Type, outcome.Reason, outcome.Message = batchv1.JobFailed, "BackoffLimitExceeded", "Job has reached the specified backoff limit"
	} else {
		job.Status.Succeeded, job.Status.CompletionTime = 1, &outcome.LastTransitionTime
	}
	job.Status.Conditions = []batchv1.JobCondition{outcome}
	return job
}

func failedPod(job *batchv1.Job, end time.Time, outOfMemory bool) *corev1.Pod {
	pod := &corev1.Pod{Spec: *job.Spec.Template.Spec.DeepCopy(), ObjectMeta: metav1.ObjectMeta{
		Namespace: job.Namespace, Name: job.Name + "-x7k2p", UID: uuid.NewUUID(), CreationTimestamp: job.CreationTimestamp,
		OwnerReferences: []metav1.OwnerReference{*metav1.NewControllerRef(job, batchv1.SchemeGroupVersion.WithKind("Job"))},
	}}
	exit := &corev1.ContainerStateTerminated{ExitCode: 2, Reason: "Error", StartedAt: job.CreationTimestamp, FinishedAt: metav1.NewTime(end)}
	if outOfMemory {
		exit.ExitCode, exit.Reason = 137, "OOMKilled"
		pod.Spec.Containers[0].Resources.Limits = corev1.ResourceList{corev1.ResourceMemory: resource.MustParse("2Gi")}
	}
	pod.Status = corev1.PodStatus{
		Phase: corev1.PodFailed, ContainerStatuses: []corev1.ContainerStatus{{Name: "main", State: corev1.ContainerState{Terminated: exit}}},
	}
	return pod
}

// createUnfinishedJob creates a Job, and a pod that no node runs, with the statuses that a controller and a kubelet would write.
func createUnfinishedJob(tb testing.TB, p *testcluster.Cluster, name string, age time.Duration, failures int32, state corev1.ContainerState) {
	tb.Helper()
	jobs, pods := p.Client().BatchV1().Jobs("default"), p.Client().CoreV1().Pods("default")
	job := &batchv1.Job{ObjectMeta: metav1.ObjectMeta{Name: name}}
	job.Spec.Template.Spec = corev1.PodSpec{
		RestartPolicy: "Never", SchedulerName: "none", Containers: []corev1.Container{{Name: "main", Image: "registry.example/" + name + ":v2"}},
	}
	job, err := jobs.Create(tb.Context(), job, metav1.CreateOptions{})
	must(tb, err)
	pod := &corev1.Pod{ObjectMeta: job.Spec.Template.ObjectMeta, Spec: job.Spec.Template.Spec}
	pod.GenerateName = name + "-"
	pod.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(job, batchv1.SchemeGroupVersion.WithKind("Job"))}
	pod, err = pods.Create(tb.Context(), pod, metav1.CreateOptions{})
	must(tb, err)
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "main", Image: pod.Spec.Containers[0].Image, State: state}}
	job.Status = batchv1.JobStatus{StartTime: new(metav1.NewTime(time.Now().Add(-age))), Failed: failures, Ready: new(int32)}
	if failures > 0 {
		pod.Status.Phase = corev1.PodFailed
	} else {
		job.Status.Active = 1
	}
	_, err = pods.UpdateStatus(tb.Context(), pod, metav1.UpdateOptions{})
	must(tb, err)
	_, err = jobs.UpdateStatus(tb.Context(), job, metav1.UpdateOptions{})
	must(tb, err)
}

func TestArchivedHistory(t *testing.T) {
	p := startWithHistory(t, []sample{
		{"database-backup", 6, 0, 55, 0, false},
		{"import-orders", 1, 15, 18, 7, true},
		{"rebuild-index", 4, 30, 80, 13, false},
		{"rotate-logs", 12, 5, 6, 0, false},
		{"sales-report", 8, 0, 35, 0, false},
		{"sync-inventory", 2, 40, 25, 0, false},
		{"train-forecast", 12, 20, 190, 0, false},
		{"warm-cache", 3, 50, 12, 0, false},
	})
	createUnfinishedJob(t, p, "export-invoices", 25*time.Minute, 5, corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: 3}})
	createUnfinishedJob(t, p, "thumbnails", 95*time.Minute, 0, corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "ImagePullBackOff"}})
	b := newBrowser(t)
	b.open(startUI(t, "--data-dir", p.Dir))
	b.see("section:first-of-type tr:has(.failed)", "limit 2Gi")
	b.see("tr:has(.retrying)", "5 failures")
	b.see("tr:has(.stuck)", "registry.example/thumbnails")
	b.see("section:last-of-type tr", "Recovered")
	b.await("document.querySelectorAll('.lane').length == 10 && document.querySelector('.bar.failed') && document.querySelector('.bar.upcoming')")
	b.checkLayout("overview")
	b.click("[aria-label='Zoom out']", "")
	b.await("document.querySelectorAll('.bar.upcoming').length > 60 && location.hash.includes('span=4320')")
	b.press("2")
	b.see(".note", "1–50 of 402")
	b.checkLayout("runs")
	b.click("a", "Next")
	b.see(".note", "51–100 of 402")
	b.click("a", "Previous")
	b.see(".note", "1–50 of 402")
	b.visit("runs?state=failed&search=rebuild")
	b.see(".note", "1–4 of 4")
	b.visit("runs?labels=app%3Drotate-logs")
	b.see(".note", "1–50 of 50")
	b.visit("runs?labels=%3D")
	b.see(".notice", "label selector")
	b.visit("runs?from=2020-01-01&to=2020-01-31")
	b.see(".empty", "No run matches")
	b.visit("runs")
	b.see(".note", "1–50 of 402")
	b.choose("[name=sort]", "Longest")
	b.see("tbody tr:first-child", "train-forecast")
	b.checkLayout("runs-longest")
	b.visit("schedules")
	b.await("document.querySelectorAll('.strip a').length == 8 * 20")
	b.checkLayout("schedules")
	b.choose("[name=sort]", "status")
	b.see("tbody tr:first-child", "rebuild-index")
	b.choose("[name=state]", "Failed")
	b.see(".note", "1–1 of 1")
	b.visit("schedules")
	b.see(".note", "1–8 of 8")
	b.press("jj\r")
	b.see("h1", "import-orders")
	b.await("document.querySelectorAll('.columns a').length == 50")
	b.checkLayout("cronjob")
}

// BenchmarkPages measures a full page load in Chromium until the page shows its data.
func BenchmarkPages(b *testing.B) {
	for _, cronJobs := range []int{200, 2000} {
		b.Run(fmt.Sprintf("runs=%d", 50*cronJobs), func(b *testing.B) {
			samples := make([]sample, cronJobs)
			for i := range samples {
				samples[i] = sample{fmt.Sprint("cron-", i), []int{1, 6, 12}[i%3], i % 60, 10, 20, true}
			}
			url := startUI(b, "--data-dir", startWithHistory(b, samples).Dir)
			tab := newBrowser(b)
			for _, page := range []string{"overview", "runs", "schedules", "queues", "detail?namespace=default&kind=cronjob&name=cron-7"} {
				b.Run(page, func(b *testing.B) {
					for b.Loop() {
						tab.open(url + "#/" + page)
						tab.see("h1", "")
					}
				})
			}
		})
	}
}
