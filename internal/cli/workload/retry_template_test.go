// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	k8stesting "k8s.io/client-go/testing"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	. "github.com/drover-dev/drover/internal/cli/clitest"
	"github.com/drover-dev/drover/internal/cli/cmdutil"
	cronjobcli "github.com/drover-dev/drover/internal/cli/cronjob"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/vcjob"
	"github.com/drover-dev/drover/internal/query/workload"
)

func mainOf(spec *batchv1.JobSpec) *corev1.Container {
	containers := spec.Template.Spec.Containers
	return &containers[slices.IndexFunc(containers, func(c corev1.Container) bool { return c.Name == "main" })]
}

// admit applies defaults, and the changes of typical webhooks.
func admit(j *batchv1.Job) {
	if j.Spec.BackoffLimit == nil {
		j.Spec.BackoffLimit = new(int32(6))
	}
	if main := mainOf(&j.Spec); !strings.HasPrefix(main.Image, "mirror/") {
		main.Image = "mirror/" + main.Image
		main.Env = slices.Insert(main.Env, 0, corev1.EnvVar{Name: "TRACE_ID", Value: j.Name})
		j.Spec.Template.Spec.Containers = slices.Insert(j.Spec.Template.Spec.Containers, 0, corev1.Container{Name: "proxy", Image: "proxy"})
	}
}

// failedShard returns a cluster in which index 1 of the Job "shards-mine" has failed, and its CronJob was edited afterwards.
func failedShard(override *spec.Override, edit func(*batchv1.JobSpec), dryRunErr error) *Bench {
	cron := CronJob("shards", "0 2 * * *", InZone("UTC"))
	template := &cron.Spec.JobTemplate.Spec
	template.CompletionMode, template.Completions = new(batchv1.IndexedCompletion), new(int32(3))
	mainOf(template).Env = []corev1.EnvVar{{Name: "MODE", Value: "broken"}}

	date := &spec.RunDate{Scheduled: Epoch.Add(2 * time.Hour), Previous: Epoch.Add(-time.Hour)}
	old := workload.JobFor(cron, spec.Start{Name: "shards-mine", Date: date, Override: override}).(*batchv1.Job)
	cronjobcli.MarkOverride(old, override)
	admit(old)
	old.Spec.Template.Spec.NodeSelector = map[string]string{"flavor": "spot"} // as Kueue does
	old.Spec.Parallelism, old.Spec.TTLSecondsAfterFinished = new(int32(9)), new(int32(60))
	old.UID, old.Status.CompletedIndexes, old.Status.Succeeded = "uid-old", "0,2", 2
	Failed(3 * time.Hour)(old)

	edit(template)
	bench := New(cron, old)
	bench.Client.PrependReactor("create", "jobs", func(action k8stesting.Action) (bool, runtime.Object, error) {
		create := action.(k8stesting.CreateActionImpl)
		if len(create.CreateOptions.DryRun) == 0 {
			return false, nil, nil
		}
		j := create.Object.(*batchv1.Job).DeepCopy()
		admit(j)
		return true, j, dryRunErr
	})
	return bench
}

func TestRetryWarnsOfAChangedTemplate(t *testing.T) {
	const warning = "Warning: shards-mine-retry-1 has the template of shards-mine, and that of cronjob.batch/shards has changed: "
	const retry = "\nTry: drover retry shards-mine-retry-1 --failed --current-template   # if it fails again\n"
	debug := &spec.Override{Env: []corev1.EnvVar{{Name: "MODE", Value: "debug"}}, Command: []string{"check"}}
	cases := map[string]struct {
		override *spec.Override
		edit     func(*batchv1.JobSpec)
		want     string
	}{
		"defaults, webhooks, queues and the date are no change": {edit: func(*batchv1.JobSpec) {}},
		"the overrides of a trigger are no change":              {override: debug, edit: func(*batchv1.JobSpec) {}},
		"an image that a webhook rewrites has changed": {
			edit: func(s *batchv1.JobSpec) { mainOf(s).Image = "busybox:2" },
			want: warning + "template.spec.containers[main].image" + retry,
		},
		"a variable was removed": {
			edit: func(s *batchv1.JobSpec) { mainOf(s).Env = nil },
			want: warning + "template.spec.containers[main].env[MODE].name, template.spec.containers[main].env[MODE].value" + retry,
		},
		"a default is now set to another value": {
			edit: func(s *batchv1.JobSpec) { s.BackoffLimit = new(int32(1)) },
			want: warning + "backoffLimit" + retry,
		},
		"the work is divided differently": {
			edit: func(s *batchv1.JobSpec) { s.Completions = new(int32(4)) },
			want: warning + "completions has changed from 3 to 4\nOnce it has finished:\n" +
				"Try: drover trigger shards --for 2000-01-01T02:00:00Z   # runs all of its work with the current template\n",
		},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			bench := failedShard(c.override, c.edit, nil)
			err := Execute(t.Context(), NewCmdRetry(bench.Factory), "shards-mine", "--failed")
			bench.Check(t, err, "job.batch/shards-mine-retry-1 created: index 1 of shards-mine\n", c.want, cmdutil.ExitOK)
		})
	}
}

func TestRetryComparesTheTemplateWithoutADryRun(t *testing.T) {
	bench := failedShard(nil, func(s *batchv1.JobSpec) {
		mainOf(s).Image, mainOf(s).Command = "mirror/busybox", []string{"fixed"}
	}, errors.New("exceeded quota"))
	if err := Execute(t.Context(), NewCmdRetry(bench.Factory), "shards-mine", "--failed"); err != nil {
		t.Fatal(err)
	}
	if got := bench.Err.String(); !strings.Contains(got, "has changed: template.spec.containers[main].command\n") {
		t.Errorf("the warning should name only the command:\n%s", got)
	}
}

func TestRetryWithTheCurrentTemplateKeepsTheRun(t *testing.T) {
	debug := &spec.Override{Env: []corev1.EnvVar{{Name: "LOG", Value: "debug"}}}
	bench := failedShard(debug, func(s *batchv1.JobSpec) { mainOf(s).Env[0].Value = "fixed" }, nil)
	err := Execute(t.Context(), NewCmdRetry(bench.Factory), "shards-mine", "--failed", "--current-template")
	bench.Check(t, err, "job.batch/shards-mine-retry-1 created: index 1 of shards-mine\n", "", cmdutil.ExitOK)
	j, err := bench.Client.BatchV1().Jobs(Namespace).Get(t.Context(), "shards-mine-retry-1", metav1.GetOptions{})
	if err != nil {
		t.Fatal(err)
	}
	got := []string{j.Status.CompletedIndexes, j.Annotations["drover.dev/run-of"], j.Annotations[batchv1.CronJobScheduledTimestampAnnotation]}
	for _, v := range mainOf(&j.Spec).Env {
		got = append(got, v.Name+"="+v.Value)
	}
	want := []string{
		"0,2", "cronjob/shards", "2000-01-01T02:00:00Z", "DROVER_SCHEDULED_TIME=2000-01-01T02:00:00Z", "DROVER_SCHEDULED_DATE=2000-01-01",
		"DROVER_PREVIOUS_SCHEDULED_TIME=1999-12-31T23:00:00Z", "MODE=fixed", "LOG=debug",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the retry (-want +got):\n%s", diff)
	}
}

func TestRetryOfAJobThatIsBeingPrunedKeepsTheRun(t *testing.T) {
	bench := failedShard(nil, func(*batchv1.JobSpec) {}, nil)
	jobs := bench.Client.BatchV1().Jobs(Namespace)
	old, err := jobs.Get(t.Context(), "shards-mine", metav1.GetOptions{})
	if err != nil {
		t.Fatal(err)
	}
	old.OwnerReferences[0].Controller, old.Annotations["drover.dev/pruned"] = new(false), string(old.UID)
	_, err = jobs.Update(t.Context(), old, metav1.UpdateOptions{})
	if err := errors.Join(err, Execute(t.Context(), NewCmdRetry(bench.Factory), "shards-mine", "--failed", "--current-template")); err != nil {
		t.Fatal(err)
	}
	j, err := jobs.Get(t.Context(), "shards-mine-retry-1", metav1.GetOptions{})
	if err != nil || j.Annotations["drover.dev/run-of"] != "cronjob/shards" || j.Annotations["drover.dev/pruned"] != "" {
		t.Errorf("the retry has the annotations %v; error %v", j.GetAnnotations(), err)
	}
}

func TestTheCurrentTemplateMustDivideTheWorkAsBefore(t *testing.T) {
	for why, edit := range map[string]func(*batchv1.JobSpec){
		"completions has changed from 3 to 2": func(s *batchv1.JobSpec) { s.Completions = new(int32(2)) },
		"completionMode has changed":          func(s *batchv1.JobSpec) { s.CompletionMode = nil },
	} {
		bench := failedShard(nil, edit, nil)
		err := Execute(t.Context(), NewCmdRetry(bench.Factory), "shards-mine", "--failed", "--current-template")
		bench.Check(t, err, "", `Error: retrying job.batch/shards-mine in namespace "default": the current template of cronjob.batch/shards `+
			"cannot continue its work: "+why+"\n"+
			"Try: drover trigger shards --for 2000-01-01T02:00:00Z   # runs all of its work with the current template\n", cmdutil.ExitFailed)
	}
}

func TestTheCurrentVolcanoTemplateContinuesAChainOfRetries(t *testing.T) {
	volcanoJob := func(replicas int32, tasks ...string) *batch.Job {
		j := &batch.Job{Spec: batch.JobSpec{Volumes: []batch.VolumeSpec{{MountPath: "/data", VolumeClaim: &corev1.PersistentVolumeClaimSpec{}}}}}
		for _, name := range tasks {
			j.Spec.Tasks = append(j.Spec.Tasks, batch.TaskSpec{Name: name, Replicas: replicas})
		}
		return j
	}
	first, retry := volcanoJob(1, "prepare", "train"), volcanoJob(1, "train")
	first.Status.TaskStatusCount = map[string]batch.TaskState{"prepare": {Phase: map[corev1.PodPhase]int32{corev1.PodSucceeded: 1}}}
	retry.Spec.Volumes = []batch.VolumeSpec{{MountPath: "/data", VolumeClaimName: "first-data"}}

	current := volcanoJob(1, "prepare", "train")
	if err := keepVolcanoProgress(current, retry, []workload.Object{first}); err != nil {
		t.Fatal(err)
	}
	next := vcjob.Retry(current)
	if len(next.Tasks) != 1 || next.Tasks[0].Name != "train" || !cmp.Equal(next.Volumes, retry.Spec.Volumes) {
		t.Errorf("tasks %+v and volumes %+v, want only train, with the first Job's claim", next.Tasks, next.Volumes)
	}
	for want, current := range map[string]*batch.Job{
		`the task "report" is new, or the Job that ran it was deleted`: volcanoJob(1, "prepare", "train", "report"),
		`the task "train" is no longer in the template`:                volcanoJob(1, "prepare"),
		`the replicas of task "prepare" have changed from 1 to 2`:      volcanoJob(2, "prepare", "train"),
	} {
		if err := keepVolcanoProgress(current, retry, []workload.Object{first}); err == nil || err.Error() != want {
			t.Errorf("error %v, want %s", err, want)
		}
	}
}
