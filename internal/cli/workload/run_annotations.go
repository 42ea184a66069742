// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"strings"

	"github.com/spf13/pflag"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/drover-dev/drover/internal/cli/cmdutil"
	"github.com/drover-dev/drover/internal/core/job"
	"github.com/drover-dev/drover/internal/core/pipeline"
	"github.com/drover-dev/drover/internal/core/pipeline/start"
	"github.com/drover-dev/drover/internal/core/run"
)

// annotationPrefix and the name of a flag are the annotation that the flag sets.
const annotationPrefix = "drover.dev/"

// annotationFlags are the flags of addAnnotationFlags.
var annotationFlags = []string{
	"after", "after-timeout", "group", "group-limit", "oom-retry", "avoid-failed-nodes", "start-timeout", "start-timeout-from",
	"skip-dates", "run-env",
}

func addAnnotationFlags(flags *pflag.FlagSet) {
	flags.StringSlice("after", nil, "Start after `job/NAME` or vcjob/NAME has succeeded, or with :finished has ended; with --schedule, cronjob/NAME; repeatable")
	flags.Duration("after-timeout", 0, "Fail the Job if an upstream of --after does not exist after this long (default: no limit)")
	flags.String("group", "", "Concurrency group `NAME`, whose Jobs in this namespace take turns")
	flags.Int32("group-limit", 0, "Number of Jobs of --group that may run at once (default 1)")
	flags.String("oom-retry", "", "Raise --memory after an OOM kill, by `SETTINGS` such as max=16Gi or factor=1.5,max=16Gi")
	flags.Bool("avoid-failed-nodes", false, "Prefer other nodes than those on which the last pods failed")
	flags.Duration("start-timeout", 0, "Count a pod as failed if it is still Pending after this long (default: no limit)")
	flags.String("start-timeout-from", "", "Count --start-timeout from when the pod is created or scheduled (default created)")
	flags.StringSlice("skip-dates", nil, "`DATES` on which --schedule does not run, such as 2027-01-01,2027-12-24..2027-12-26,05-01; needs --time-zone")
	flags.Bool("run-env", false, "Give each run of --schedule $DROVER_SCHEDULED_TIME and $DROVER_SCHEDULED_DATE")
}

// parseAnnotations reads the flags of addAnnotationFlags, and validates them as the controllers will. The other flags must be parsed.
func (o *runOptions) parseAnnotations(flags *pflag.FlagSet) error {
	for _, name := range annotationFlags {
		f := flags.Lookup(name)
		value := f.Value.String()
		if list, ok := f.Value.(pflag.SliceValue); ok {
			value = strings.Join(list.GetSlice(), ", ")
		}
		target := &o.Annotations
		switch ofCronJob := name == "skip-dates" || name == "run-env"; {
		case !f.Changed, f.Value.Type() == "bool" && value == "false":
			continue
		case ofCronJob && o.Schedule == "":
			return cmdutil.Usagef("--%s needs --schedule", name)
		case name == "after-timeout" && o.Schedule != "":
			return cmdutil.Usagef("--after-timeout is for a single Job; a scheduled run waits until the next scheduled time")
		case ofCronJob, name == "after" && o.Schedule != "":
			target = &o.CronAnnotations
		}
		if *target == nil {
			*target = map[string]string{}
		}
		(*target)[annotationPrefix+name] = value
	}
	if problem := o.annotationProblem(); problem != "" {
		asFlags := strings.NewReplacer("annotation "+annotationPrefix, "--", annotationPrefix, "--", " is ignored:", ":")
		return cmdutil.Usagef("%s", asFlags.Replace(problem))
	}
	return nil
}

func (o *runOptions) annotationProblem() string {
	if len(o.Annotations)+len(o.CronAnnotations) == 0 {
		return ""
	}
	switch _, grows := o.Annotations[job.OOMRetryAnnotation]; {
	case !grows:
	case o.Resources.Memory().IsZero():
		return "--oom-retry needs --memory, the size of the first attempt"
	case o.Restart != corev1.RestartPolicyNever:
		return "--oom-retry gives a new pod more memory: omit --restart OnFailure"
	case ptr.Deref(o.BackoffLimitPerIndex, 1) == 0:
		return "--oom-retry needs retries: set --backoff-limit-per-index to at least 1"
	case ptr.Deref(o.BackoffLimit, 1) == 0:
		return "--oom-retry needs retries: set --backoff-limit to at least 1"
	}
	j := newJob(o)
	if _, problems := job.ExtrasOf(j); len(problems) > 0 {
		return problems[0]
	}
	if problem := conditionProblem(j); problem != "" || o.Schedule == "" {
		return problem
	}
	return cronJobProblem(newCronJob(o))
}

func conditionProblem(j *batchv1.Job) string {
	if _, err := pipeline.CronJobAfter(j.Annotations); err == nil && j.Annotations[pipeline.AfterAnnotation] != "" {
		return "--after: only a CronJob can wait for CronJobs: add --schedule, or name a Job"
	}
	conditions := start.Of(j)
	for _, d := range conditions.After {
		if d.Ref == conditions.Ref {
			return "--after " + d.String() + ": a Job cannot wait for itself"
		}
	}
	return conditions.Problem
}

func cronJobProblem(c *batchv1.CronJob) string {
	upstreams, err := pipeline.CronJobAfter(c.Annotations)
	if err != nil {
		return err.Error()
	}
	for _, d := range upstreams {
		if d.Ref == (pipeline.Ref{Kind: run.KindCronJob, Name: c.Name}) {
			return "--after " + d.String() + ": a CronJob cannot wait for itself"
		}
	}
	dates, skips := c.Annotations[pipeline.SkipDatesAnnotation]
	if skips && c.Spec.TimeZone == nil {
		return "--skip-dates needs --time-zone, which decides the date of a run"
	}
	if _, err := pipeline.ParseDates(dates); skips && err != nil {
		return "--skip-dates: " + err.Error()
	}
	return ""
}
