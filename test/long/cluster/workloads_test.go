// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/drover-dev/drover/internal/core/job"
)

// The image is the one that `make dist` builds, so these pods also run where there is a real node.
const (
	testVersion = "9.8.7-test"
	containers  = `containers: [{name: c, image: "drover-controller:` + testVersion + `", imagePullPolicy: Never, args: [--version]}]`
	podTemplate = `template: {spec: {restartPolicy: Never, ` + containers + `}}`
	complete    = `{.status.conditions[?(@.type=="Complete")].status} {.status.succeeded}`
)

func jobManifest(name string) string {
	return fmt.Sprintf("---\n{apiVersion: batch/v1, kind: Job, metadata: {name: %s}, spec: {completions: 2, parallelism: 2, %s}}", name, podTemplate)
}

func volcanoJobManifest(name string) string {
	return fmt.Sprintf("---\n{apiVersion: batch.volcano.sh/v1alpha1, kind: Job, metadata: {name: %s}, spec: {plugins: {svc: []}, tasks: [{replicas: 2, %s}]}}", name, podTemplate)
}

// runJob checks that a Job completes with exactly its two pods.
func (c *cluster) runJob(name, managedBy string) {
	c.t.Helper()
	c.apply(jobManifest(name))
	c.awaitField("job/"+name, complete+" {.spec.managedBy}", "True 2 "+managedBy)
	c.await(`(pod/\S+\n){2}`, "", "get", "pods", "-l", "job-name="+name, "-o", "name")
}

// optIn opts the default namespace in and waits for the webhook.
func (c *cluster) optIn() {
	c.t.Helper()
	c.kubectl("label", "--overwrite", "namespace", "default", "drover.dev/managed=true")
	c.awaitAdmitted(jobManifest("probe"), "{.spec.managedBy}", job.MarkedManager)
}

func (c *cluster) runVolcanoJob(name string) {
	c.t.Helper()
	c.awaitAdmitted(volcanoJobManifest("probe"), "{.spec.tasks[0].name}", "default0") // set by the webhook
	c.apply(volcanoJobManifest(name))
	c.awaitField("vcjob/"+name, "{.status.state.phase} {.status.succeeded}", "Completed 2")
}

// wantCleanUninstall checks that no admission object is left, that the API accepts Volcano Jobs, and that the user's objects remain.
func (c *cluster) wantCleanUninstall(kept ...string) {
	c.t.Helper()
	kinds := strings.Fields(c.kubectl("api-resources", "--api-group=admissionregistration.k8s.io", "-o", "name"))
	c.await("", "", "get", strings.Join(kinds, ","), "-o", "name")
	c.await("", "", "get", "secrets,jobs.batch,cronjobs.batch,commands", "-n", systemNamespace, "-o", "name")
	c.awaitAdmitted(volcanoJobManifest("probe"), "{.metadata.name}", "probe")
	c.kubectl(append([]string{"get"}, kept...)...)
}

func (p *process) wantNoDenials(t *testing.T) {
	t.Helper()
	for line := range strings.Lines(p.output()) {
		if strings.Contains(line, "forbidden") {
			t.Errorf("the shipped roles are insufficient: %s", line)
		}
	}
}
