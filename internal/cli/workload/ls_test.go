// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	clienttesting "k8s.io/client-go/testing"
	clocktesting "k8s.io/utils/clock/testing"
	"k8s.io/utils/ptr"

	"github.com/drover-dev/drover/internal/apis/drover/v1alpha1"
	. "github.com/drover-dev/drover/internal/cli/clitest"
	"github.com/drover-dev/drover/internal/cli/cmdutil"
	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
)

func lsWorld() []runtime.Object {
	created := func(d time.Duration) JobOption {
		return func(j *batchv1.Job) { j.CreationTimestamp = metav1.NewTime(Epoch.Add(d)) }
	}
	return []runtime.Object{
		Job("render", Wanting(20, 5), Indexed(), Running(5, 3, 1), func(j *batchv1.Job) { j.Labels = map[string]string{"batch": "nightly"} }),
		Job("a-later-one", created(50*time.Minute)),
		Job("pi", Complete(90*time.Second)),
		Job("broken", Failed(5*time.Minute)),
		Job("paused", Suspended()),
		Job("queue", Wanting(1, 3), func(j *batchv1.Job) { j.Spec.Completions = nil }, Running(3, 0, 0)),
		Job("elsewhere", Running(1, 0, 0), func(j *batchv1.Job) { j.Namespace = "team" }),
	}
}

func cronWorld() []runtime.Object {
	return []runtime.Object{
		CronJob("backup", "30 2 * * *", InZone("Europe/Berlin")),
		CronJob("paused", "* * * * *", func(c *batchv1.CronJob) { c.Spec.Suspend = ptr.To(true) }),
		CronJob("minutely", "* * * * *", LastScheduled(59*time.Minute), Ledger(
			record.Tick{Due: Epoch.Add(58 * time.Minute), Outcome: record.Started, Result: spec.Failed},
			record.Tick{Due: Epoch.Add(59 * time.Minute), Outcome: record.Started, Result: spec.Complete},
		)),
		CronJob("long", "@every 90m", LastScheduled(30*time.Minute), Ledger(
			record.Tick{Due: Epoch.Add(30 * time.Minute), Outcome: record.Started},
		), func(c *batchv1.CronJob) { c.Status.Active = make([]corev1.ObjectReference, 1) }),
		CronJob("never", "0 0 31 2 *"),
		CronJob("odd", "* * * *"),
	}
}

func TestLs(t *testing.T) {
	cases := map[string]struct {
		objects []runtime.Object
		args    []string
	}{
		"table":                 {lsWorld(), nil},
		"one-kind":              {lsWorld(), []string{"jobs"}},
		"wide":                  {lsWorld(), []string{"-o", "wide"}},
		"all-namespaces":        {lsWorld(), []string{"-A"}},
		"selector":              {lsWorld(), []string{"-l", "batch=nightly", "--no-headers"}},
		"names":                 {lsWorld(), []string{"jobs", "render", "broken"}},
		"typed-name":            {lsWorld(), []string{"job/pi", "-o", "jsonpath={.kind}/{.metadata.name}"}},
		"output-name":           {lsWorld(), []string{"-o", "name"}},
		"output-yaml":           {[]runtime.Object{Job("pi", Complete(time.Minute))}, []string{"-o", "yaml"}},
		"output-json-of-one":    {[]runtime.Object{Job("pi", Complete(time.Minute))}, []string{"jobs", "pi", "-o", "json"}},
		"empty":                 {nil, nil},
		"empty-everywhere":      {nil, []string{"-A"}},
		"empty-output-json":     {nil, []string{"-o", "json"}},
		"mistyped-name":         {lsWorld(), []string{"jobs", "brokn"}},
		"control-characters":    {[]runtime.Object{Job("pi", Running(0, 0, 1), Condition(batchv1.JobFailed, "Evil\x1b[2J", "", 0))}, nil},
		"cronjobs":              {cronWorld(), []string{"cronjobs"}},
		"cronjobs-wide":         {cronWorld(), []string{"cj", "-o", "wide", "--no-headers"}},
		"cronjobs-and-jobs":     {append(cronWorld(), Job("pi", Complete(90*time.Second))), nil},
		"labels-match-nothing":  {lsWorld(), []string{"-l", "batch=x"}},
		"output-name-in-a-team": {lsWorld(), []string{"-A", "-o", "name", "-l", "batch"}},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			bench := New(tc.objects...)
			bench.Clock = clocktesting.NewFakeClock(Epoch.Add(time.Hour))
			Golden(t, "ls/"+name, bench.Transcript(Execute(t.Context(), NewCmdLs(bench.Factory), tc.args...)))
		})
	}
}

func TestLsRejectsInvalidArguments(t *testing.T) {
	cases := map[string]struct {
		args  []string
		want  string
		meant []string
		try   []string
	}{
		"a mistyped type":           {args: []string{"jbos"}, want: `unknown type "jbos": must be one of jobs, cronjobs, vcjobs, cronvcjobs, jobflows`, meant: []string{"jobs"}},
		"a name in place of a type": {args: []string{"render"}, want: `unknown type "render": must be one of jobs, cronjobs, vcjobs, cronvcjobs, jobflows`, try: []string{"drover ls jobs render   # if that is a name"}},
		"names with all namespaces": {args: []string{"jobs", "pi", "-A"}, want: "names are looked up in one namespace: omit --all-namespaces"},
		"names and labels":          {args: []string{"jobs", "pi", "-l", "x"}, want: "names and --selector are mutually exclusive"},
		"watching several names":    {args: []string{"jobs", "a", "b", "-w"}, want: "--watch follows one name or all: omit the names or all but one"},
		"an unknown format":         {args: []string{"-o", "xml"}, want: `unknown output format "xml": must be one of go-template, go-template-file, json, jsonpath, jsonpath-as-json, jsonpath-file, kyaml, name, template, templatefile, wide, yaml`},
		"an invalid selector":       {args: []string{"-l", "=x"}, want: `--selector "=x": found '=', expected: !, identifier, or 'end of string'`},
		"names of several types":    {args: []string{"jobs,jobs", "pi"}, want: "names need exactly one type before them"},
		"a typed name without name": {args: []string{"job/"}, want: `"job/" is not a valid target: use NAME or TYPE/NAME`},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			err := Parse(NewCmdLs(New().Factory), tc.args...)
			problem, ok := errors.AsType[*cmdutil.Error](err)
			if !ok {
				t.Fatalf("error %v, want one for people", err)
			}
			want := &cmdutil.Error{Meant: tc.meant, Try: tc.try, Code: cmdutil.ExitUsage}
			got := &cmdutil.Error{Meant: problem.Meant, Try: problem.Try, Code: problem.Code}
			if diff := cmp.Diff(want, got); diff != "" || err.Error() != tc.want {
				t.Errorf("error %v, want %s; rest (-want +got):\n%s", err, tc.want, diff)
			}
		})
	}
}

func TestLsReportsADenial(t *testing.T) {
	bench := New()
	bench.Client.PrependReactor("list", "jobs", func(clienttesting.Action) (bool, runtime.Object, error) {
		return true, nil, apierrors.NewForbidden(schema.GroupResource{Group: "batch", Resource: "jobs"}, "", errors.New("not yours"))
	})
	bench.Check(t, Execute(t.Context(), NewCmdLs(bench.Factory)), "",
		"Error: listing jobs in namespace \"default\": jobs.batch is forbidden: not yours\n"+
			"Try: drover kubectl auth can-i --list   # lists your permissions in the namespace\n", cmdutil.ExitFailed)
}

func TestLsLeavesOutForbiddenTypesThatWereNotNamed(t *testing.T) {
	for _, tc := range []struct {
		args     []string
		served   bool
		out, err string
		code     cmdutil.ExitCode
	}{
		{out: "job.batch/pi\n"},
		{served: true, out: "job.batch/pi\n", err: "Warning: you may not list cronjobs, so they are left out.\n"},
		{args: []string{"jobs,cronjobs"}, code: cmdutil.ExitFailed, err: "Error: listing cronjobs in namespace \"default\": forbidden: not yours\n" +
			"Try: drover kubectl auth can-i --list   # lists your permissions in the namespace\n"},
	} {
		bench := New(Job("pi"))
		if tc.served {
			bench.Client.Resources = []*metav1.APIResourceList{{GroupVersion: "batch/v1"}}
		}
		bench.Client.PrependReactor("list", "cronjobs", func(clienttesting.Action) (bool, runtime.Object, error) {
			return true, nil, apierrors.NewForbidden(schema.GroupResource{}, "", errors.New("not yours"))
		})
		bench.Check(t, Execute(t.Context(), NewCmdLs(bench.Factory), append(tc.args, "-o", "name")...), tc.out, tc.err, tc.code)
	}
}

func TestLsWatch(t *testing.T) {
	cases := map[string][]string{
		"watch":       {"-w"},
		"watch-one":   {"jobs", "pi", "-w"},
		"watch-names": {"-w", "-o", "name"},
	}
	for name, args := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				bench := New(Job("pi", Running(1, 0, 0)), Job("e"))
				ctx, interrupt := context.WithCancel(t.Context())
				done := Start(ctx, NewCmdLs(bench.Factory), args...)
				play(t, bench,
					setJob(Job("e", Running(1, 0, 0))),
					setJob(Job("pi", Running(1, 0, 0), func(j *batchv1.Job) { j.Labels = map[string]string{"new": "label"} })), // not in the table
					setJob(Job("a-name-that-is-longer-than-those-before")),
					setJob(Job("pi", Complete(time.Second))),
					deleteJob("e"),
				)
				synctest.Wait()
				interrupt()
				Golden(t, "ls/"+name, bench.Transcript(<-done))
			})
		})
	}
}

func TestLsWatchFailsForAMissingName(t *testing.T) {
	bench := New(Job("pi"))
	bench.Check(t, Execute(t.Context(), NewCmdLs(bench.Factory), "jobs", "po", "-w"), "",
		"Error: listing job.batch/po in namespace \"default\": not found\nDid you mean pi?\n", cmdutil.ExitDeleted)
}

func TestLsReadsResultsFromCronJobHistories(t *testing.T) {
	cron := CronJob("nightly", "* * * * *")
	history := func(result spec.Result) *v1alpha1.CronJobHistory {
		recorded := CronJob("nightly", "* * * * *", Ledger(record.Tick{Due: Epoch, Outcome: record.Started, Result: result}))
		owner := *metav1.NewControllerRef(cron, batchv1.SchemeGroupVersion.WithKind("CronJob"))
		return &v1alpha1.CronJobHistory{
			ObjectMeta: metav1.ObjectMeta{Namespace: Namespace, Name: cron.Name, OwnerReferences: []metav1.OwnerReference{owner}},
			Ledger:     recorded.Annotations[spec.LedgerAnnotation],
		}
	}
	const histories = "/apis/drover.dev/v1alpha1/namespaces/default/cronjobhistories"
	changed := CronJob("nightly", "* * * * *", func(c *batchv1.CronJob) { c.Status.Active = make([]corev1.ObjectReference, 1) })
	cron.APIVersion, cron.Kind = "batch/v1", "CronJob"
	changed.TypeMeta = cron.TypeMeta
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", runtime.ContentTypeJSON)
		switch out := json.NewEncoder(w); {
		case r.URL.Path == histories:
			out.Encode(map[string]any{"items": []any{history(spec.Failed)}})
		case r.URL.Path == histories+"/nightly":
			out.Encode(history(spec.Complete))
		case r.URL.Query().Has("watch"): // the denial ends the command
			out.Encode(map[string]any{"type": "MODIFIED", "object": changed})
			out.Encode(map[string]any{"type": "ERROR", "object": map[string]any{"apiVersion": "v1", "kind": "Status", "status": "Failure", "code": 403}})
		default:
			out.Encode(&batchv1.CronJobList{ListMeta: metav1.ListMeta{ResourceVersion: "1"}, Items: []batchv1.CronJob{*cron}})
		}
	}))
	defer server.Close()
	bench := New()
	bench.Kubernetes = func() (kubernetes.Interface, error) { return kubernetes.NewForConfig(&rest.Config{Host: server.URL}) }
	err := Execute(t.Context(), NewCmdLs(bench.Factory), "cronjobs", "--watch", "--no-headers")
	rows := slices.Collect(strings.Lines(bench.Out.String()))
	if !apierrors.IsForbidden(err) || len(rows) != 2 || !strings.Contains(rows[0], "Failed") || !strings.Contains(rows[1], "Complete") {
		t.Errorf("rows %q, error %v; want the listed result Failed, then the current one", rows, err)
	}
}
