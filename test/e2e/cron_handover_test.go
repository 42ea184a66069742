// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"bytes"
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/testutil/testcluster"
)

// cronCLI runs drover commands in one namespace of a cluster.
type cronCLI struct {
	t         *testing.T
	p         *testcluster.Cluster
	namespace string
}

func (c cronCLI) run(stdin string, args ...string) string {
	c.t.Helper()
	var stderr bytes.Buffer
	cmd := testcluster.Command(c.t, append([]string{"--kubeconfig", c.p.Kubeconfig, "-n", c.namespace}, args...)...)
	cmd.Stdin, cmd.Stderr = strings.NewReader(stdin), &stderr
	out, err := cmd.Output()
	if err != nil {
		c.t.Fatalf("drover %q: %v\n%s%s", args, err, out, &stderr)
	}
	return string(out)
}

// await repeats a command until its output matches the pattern.
func (c cronCLI) await(pattern string, args ...string) {
	c.t.Helper()
	var out string
	if wait.PollUntilContextTimeout(c.t.Context(), time.Second, outcomeLimit, true, func(context.Context) (bool, error) {
		out = c.run("", args...)
		return regexp.MatchString("(?s)"+pattern, out)
	}) != nil {
		c.t.Fatalf("drover %q does not print %s, but:\n%s", args, pattern, out)
	}
}

// backdate sets the lastScheduleTime of a CronJob.
func (c cronCLI) backdate(object string, last time.Time) {
	c.t.Helper()
	c.run("", "kubectl", "patch", object, "--subresource=status", "--type=merge", "-p", fmt.Sprintf(`{"status":{"lastScheduleTime":%q}}`, last.UTC().Format(time.RFC3339)))
}

func TestCronJobsNextToTheBuiltInController(t *testing.T) {
	inTurn(t)
	in := install(t, "base")
	cli := cronCLI{t, in.p, "default"}
	in.kubectl("label", "namespace", "default", "drover.dev/managed=true")
	in.p.StartBuiltIn("job", "cronjob")
	for _, name := range []string{"observed", "adopted"} {
		in.kubectl("create", "cronjob", name, "--schedule=@every 1h", "--image=busybox", "--", "true")
	}
	in.kubectl("annotate", "cronjobs", "--all", "drover.dev/catch-up=all")
	cli.run("", "adopt", "adopted", "--timeout=0")
	// Three runs are overdue. The built-in controller starts the latest, and Drover starts all.
	last := time.Now().Add(-210 * time.Minute)
	cli.backdate("cronjob/observed", last)
	cli.backdate("cronjob/adopted", last)
	name := func(cron string, hours time.Duration) string { return spec.JobName(cron, last.Add(hours*time.Hour)) }
	r := in.startDrover("--manage=marked", "--leader-elect=false")

	cli.await("scheduled by the built-in controller.*"+name("observed", 3)+"; Complete.*catch-up has no effect", "explain", "cronjob/observed")
	cli.await("adopted and scheduled by Drover.*0 active Jobs(.*; Complete){3}", "explain", "cronjob/adopted")
	r.awaitEndpoint(t, "/metrics", `drover_cronjob_last_success_timestamp_seconds{cronjob="observed",kind="cronjob",namespace="default"}`)

	cli.run("", "release", "adopted")
	cli.run("", "adopt", "observed", "--timeout="+outcomeLimit.String())
	cli.run("", "suspend", "cronjob/observed")
	cli.await("suspended by the annotation", "explain", "cronjob/observed")
	cli.await("scheduled by the built-in controller(.*; Complete){3}", "explain", "cronjob/adopted")
	cli.await("^"+strings.Join([]string{name("adopted", 1), name("adopted", 2), name("adopted", 3), name("observed", 3)}, " ")+"$",
		"kubectl", "get", "jobs", "-o", "jsonpath={.items[*].metadata.name}")
}

func TestCronJobWithFullAnnotationsGetsItsStatus(t *testing.T) {
	t.Parallel()
	const namespace = "full-annotations"
	p := shared.Get(t)
	if err := makeNamespace(t.Context(), p.Client(), namespace); err != nil {
		t.Fatal(err)
	}
	cron := restingCronJob("full")
	cron.Spec.Schedule, cron.Annotations = "@every 1s", map[string]string{"a": strings.Repeat("x", 256<<10-1)}
	if _, err := p.Client().BatchV1().CronJobs(namespace).Create(t.Context(), cron, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	cli := cronCLI{t, p, namespace}
	cli.await("[1-9] active Job.*256 KiB", "explain", "cronjob/full")
	cli.run("", "kubectl", "delete", "cronjob", "full")
}
