// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"context"
	"fmt"
	"strings"
	"sync"

	"github.com/spf13/cobra"
	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	typedbatchv1 "k8s.io/client-go/kubernetes/typed/batch/v1"
	"k8s.io/client-go/util/retry"
	"sigs.k8s.io/yaml"

	"github.com/drover-dev/drover/internal/cli/cmdutil"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/query/workload"
)

// handoverOptions holds the options that adopt and release share.
type handoverOptions struct {
	factory       *cmdutil.Factory
	selection     cmdutil.Select
	dryRun, force bool

	mu       sync.Mutex
	warnings []string
}

// handoverFunc adopts or releases one CronJob, and returns the text to print.
type handoverFunc func(context.Context, kubernetes.Interface, workload.Ref, *batchv1.CronJob) (string, error)

// bind adds the shared flags to cmd and has it call handOver for every selected CronJob. action names that in errors.
func (o *handoverOptions) bind(cmd *cobra.Command, action string, handOver handoverFunc) {
	cmd.Long += "\n\n" + cmdutil.ExitCodesHelp(cmdutil.ExitOK, cmdutil.ExitFailed, cmdutil.ExitDeleted, cmdutil.ExitUsage, cmdutil.ExitUnreachable)
	cmd.ValidArgsFunction = cmdutil.CompleteKind(o.factory, "cronjob")
	cmd.Args = func(_ *cobra.Command, args []string) error { return o.parse(args) }
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return o.run(cmd.Context(), action, handOver) }
	o.selection.AddFlags(cmd)
	cmd.Flags().BoolVar(&o.dryRun, "dry-run", false, "Print the patch as YAML instead of applying it")
}

func (o *handoverOptions) parse(args []string) error {
	switch selects := o.selection.All || o.selection.Selector != ""; {
	case selects == (len(args) > 0):
		return cmdutil.Usagef("specify either CronJob names, --selector or --all")
	case selects:
		return o.selection.Parse([]string{"cronjobs"})
	}
	var err error
	if o.selection.Refs, err = workload.CronJobNames(args); err != nil {
		return &cmdutil.Error{Err: err, Code: cmdutil.ExitUsage}
	}
	for _, ref := range o.selection.Refs {
		if ref.Kind.GroupVersionKind.Group != batchv1.GroupName {
			return cmdutil.Usagef("%s: only batch/v1 CronJobs can be adopted and released", ref)
		}
	}
	return nil
}

func (o *handoverOptions) run(ctx context.Context, action string, handOver handoverFunc) error {
	f := o.factory
	client, err := f.Kubernetes()
	if err != nil {
		return err
	}
	namespace, err := f.Namespace()
	if err != nil {
		return err
	}
	refs, err := o.selection.Resolve(ctx, f)
	if err != nil {
		return err
	}
	if len(refs) == 0 {
		f.Printf("No CronJobs match in namespace %q.\n", namespace)
	}
	err = cmdutil.ForEach(ctx, f, refs, func(ctx context.Context, ref workload.Ref) (line string, err error) {
		cron, err := client.BatchV1().CronJobs(namespace).Get(ctx, ref.Name, metav1.GetOptions{})
		if err == nil {
			line, err = handOver(ctx, client, ref, cron)
		}
		if err != nil {
			return "", cmdutil.ExplainNotFound(ctx, f, ref, action, err)
		}
		return line, nil
	})
	f.Printf("%s", strings.Join(o.warnings, ""))
	return err
}

// warn records a warning to print after the results. It is safe for concurrent use.
func (o *handoverOptions) warn(ref workload.Ref, format string, args ...any) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.warnings = append(o.warnings, fmt.Sprintf("Warning: %s: %s\n", ref, fmt.Sprintf(format, args...)))
}

// formatPatch returns the result of patchFor as a YAML document.
func formatPatch(cron *batchv1.CronJob, adopt bool) (string, error) {
	text, err := yaml.Marshal(patchFor(cron, adopt).Object)
	return "---\n" + strings.TrimSpace(string(text)), err
}

// setAdopted patches with a precondition, so that it cannot undo a concurrent suspension.
func setAdopted(ctx context.Context, crons typedbatchv1.CronJobInterface, name string, adopt bool) error {
	return retry.RetryOnConflict(retry.DefaultBackoff, func() error {
		cron, err := crons.Get(ctx, name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		patch := patchFor(cron, adopt)
		patch.SetResourceVersion(cron.ResourceVersion)
		body, err := patch.MarshalJSON()
		if err != nil {
			return err
		}
		_, err = crons.Patch(ctx, name, types.MergePatchType, body, metav1.PatchOptions{FieldManager: cmdutil.FieldManager})
		return err
	})
}

// patchFor returns the merge patch that adopts or releases cron and preserves its suspension. Kustomize accepts it too.
func patchFor(cron *batchv1.CronJob, adopt bool) *unstructured.Unstructured {
	suspended := spec.FromBatch(cron).Spec.Suspend
	annotations := map[string]any{spec.AnnotationScheduledBy: nil}
	if adopt {
		annotations[spec.AnnotationScheduledBy] = spec.ScheduledByDrover
	}
	// A released CronJob keeps its pause too, or the next sync of a manifest that adopts it would restart it.
	if suspended && (adopt || spec.IsAdopted(cron)) {
		annotations[spec.AnnotationSuspend] = "true"
	} else if metav1.HasAnnotation(cron.ObjectMeta, spec.AnnotationSuspend) {
		annotations[spec.AnnotationSuspend] = nil
	}
	return &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": "batch/v1", "kind": "CronJob",
		"metadata": map[string]any{"namespace": cron.Namespace, "name": cron.Name, "annotations": annotations},
		"spec":     map[string]any{"suspend": adopt || suspended},
	}}
}
