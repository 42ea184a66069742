// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dustin/go-humanize/english"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"

	"github.com/drover-dev/drover/internal/cli/cmdutil"
	"github.com/drover-dev/drover/internal/core/run"
	"github.com/drover-dev/drover/internal/query/workload"
)

// restartPollInterval is how often pods with restartPolicy OnFailure are checked.
const restartPollInterval = 2 * time.Second

// retryAdvisor handles the first failure of a Job that run waits for. Six retries take ten minutes, so it sets backoffLimit to 0 if the
// command cannot be started at all, and otherwise explains the delay. It does nothing if --backoff-limit was given.
type retryAdvisor struct {
	o      *runOptions
	client kubernetes.Interface
	job    *batchv1.Job // as it was created

	once sync.Once
}

// observe returns a function to call with every state of the Job.
func (r *retryAdvisor) observe(ctx context.Context) func(runtime.Object) {
	return func(object runtime.Object) {
		job, ok := object.(*batchv1.Job)
		if !ok || r.o.BackoffLimit != nil || job.Spec.BackoffLimitPerIndex != nil || job.Spec.BackoffLimit == nil {
			return
		}
		if s := run.Of(job); s.State != run.Retrying || s.Deleting {
			return
		}
		r.once.Do(func() {
			if job.Status.Succeeded > 0 || !cannotStart(r.pods(ctx)) || !r.giveUp(ctx) {
				r.o.Factory.Printf("A pod has failed; the Job retries with backoff, up to %s (%s run --backoff-limit)\n",
					english.Plural(int(*job.Spec.BackoffLimit), "time", ""), r.o.Factory.Program)
			}
		})
	}
}

// watch polls pods with restartPolicy OnFailure, whose restarts the Job's status does not show, until one has left Pending.
func (r *retryAdvisor) watch(ctx context.Context) (stop func()) {
	if r.o.BackoffLimit != nil || r.job.Spec.Template.Spec.RestartPolicy != corev1.RestartPolicyOnFailure {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		ticker := r.o.Factory.Clock.NewTicker(restartPollInterval)
		defer ticker.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-ticker.C():
			}
			pods := r.pods(ctx)
			if cannotStart(pods) {
				r.once.Do(func() { r.giveUp(ctx) })
				return
			}
			if slices.ContainsFunc(pods, func(p corev1.Pod) bool { return p.Status.Phase != corev1.PodPending }) {
				return
			}
		}
	})
	return func() {
		cancel()
		wg.Wait()
	}
}

// pods returns the Job's pods, or nil on an error, which the wait itself reports.
func (r *retryAdvisor) pods(ctx context.Context) []corev1.Pod {
	list, err := r.client.CoreV1().Pods(r.job.Namespace).List(ctx, metav1.ListOptions{LabelSelector: metav1.FormatLabelSelector(r.job.Spec.Selector)})
	if err != nil {
		return nil
	}
	return list.Items
}

// cannotStart reports whether every pod failed to start its command. If only some did, the cause may be transient.
func cannotStart(pods []corev1.Pod) bool {
	return len(pods) > 0 && !slices.ContainsFunc(pods, func(p corev1.Pod) bool { return !workload.CannotStart(&p) })
}

// suggestPath suggests the caller's PATH if the pods of the failed Job j did not find a program that the caller does.
func (o *runOptions) suggestPath(ctx context.Context, client kubernetes.Interface, j *batchv1.Job) {
	program := o.program()
	if program == "" || strings.Contains(program, "/") || slices.ContainsFunc(o.Env, func(v corev1.EnvVar) bool { return v.Name == "PATH" }) {
		return
	}
	path, err := exec.LookPath(program)
	if err != nil || slices.Contains(standardPath, filepath.Dir(path)) {
		return
	}
	pods := (&retryAdvisor{client: client, job: j}).pods(ctx)
	if slices.ContainsFunc(pods, lacksProgram) && (o.Host || usesHostRuntime(ctx, o.Factory, client)) {
		o.Factory.Printf("%s is %s in your PATH, which the Job does not have. Try: the same command with -e PATH\n", program, cmdutil.Escape(path))
	}
}

// standardPath lists the directories that are in a pod's PATH anyway.
var standardPath = []string{"/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin"}

// program returns the program that the command starts: its first word, or that of the script of "sh -c".
func (o *runOptions) program() string {
	words := o.Command
	if len(words) >= 3 && strings.HasSuffix(words[0], "sh") && words[1] == "-c" {
		words = strings.Fields(words[2])
	}
	if len(words) == 0 {
		return ""
	}
	return words[0]
}

// exitNotFound is the exit code of a shell that cannot find a program.
const exitNotFound = 127

func lacksProgram(p corev1.Pod) bool {
	return slices.ContainsFunc(p.Status.ContainerStatuses, func(s corev1.ContainerStatus) bool {
		end := s.State.Terminated
		return end != nil && (end.ExitCode == exitNotFound || strings.Contains(end.Message, "not found in $PATH"))
	})
}

// giveUp sets backoffLimit to 0, so that the Job fails, and reports whether it succeeded.
func (r *retryAdvisor) giveUp(ctx context.Context) bool {
	patch := fmt.Appendf(nil, `{"metadata":{"uid":%q},"spec":{"backoffLimit":0}}`, r.job.UID)
	_, err := r.client.BatchV1().Jobs(r.job.Namespace).Patch(ctx, r.job.Name, types.MergePatchType, patch, metav1.PatchOptions{FieldManager: cmdutil.FieldManager})
	if err == nil {
		r.o.Factory.Printf("The command cannot be started, so the Job gets no retries (%s run --backoff-limit)\n", r.o.Factory.Program)
	}
	return err == nil
}
