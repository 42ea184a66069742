// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/drover-dev/drover/internal/testutil/testcluster"
)

// futureField is the field that newerServer adds to every object in a pod spec.
const futureField = "futureField"

// newerServer makes an API server look like a later version, whose pods, Jobs, CronJobs and Volcano Jobs can have futureField. It stores
// that field itself. Only a JSON read of one object shows it, which is all that a client with older Go types could see of it.
type newerServer struct {
	next http.RoundTripper

	mu     sync.Mutex
	fields map[string]map[string]any // by the URL of the object, and the path in it
}

var newerResources = regexp.MustCompile(`/(pods|jobs)$|^/apis/batch/v1/.*/cronjobs$`)

func (s *newerServer) RoundTrip(r *http.Request) (*http.Response, error) {
	isJSON := func(h http.Header) bool { return h.Get("Content-Type") == "application/json" }
	if r.Method == http.MethodPost && isJSON(r.Header) && newerResources.MatchString(r.URL.Path) {
		r.Body, r.ContentLength = rewriteJSON(r.Body, func(object map[string]any) { s.store(r.URL.Path, object) })
	}
	r.Header.Del("Accept-Encoding")
	response, err := s.next.RoundTrip(r)
	if err != nil || r.Method != http.MethodGet || !isJSON(response.Header) {
		return response, err
	}
	if fields := s.stored(r.URL.Path); len(fields) > 0 || r.URL.Path == "/version" {
		response.Header.Del("Content-Length")
		response.Body, response.ContentLength = rewriteJSON(response.Body, func(object map[string]any) {
			if object["gitVersion"] != nil {
				object["gitVersion"] = "v1.99.0"
			}
			eachObject(object, "", func(path string, o map[string]any) {
				if value, set := fields[path]; set {
					o[futureField] = value
				}
			})
		})
	}
	return response, nil
}

// store moves futureField from a new object to s.
func (s *newerServer) store(collection string, object map[string]any) {
	fields := map[string]any{}
	eachObject(object, "", func(path string, o map[string]any) {
		if value, set := o[futureField]; set {
			fields[path] = value
			delete(o, futureField)
		}
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fields[fmt.Sprint(collection, "/", object["metadata"].(map[string]any)["name"])] = fields
}

func (s *newerServer) stored(url string) map[string]any {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.fields[url])
}

func rewriteJSON(body io.ReadCloser, edit func(map[string]any)) (io.ReadCloser, int64) {
	defer body.Close()
	var object map[string]any
	if json.NewDecoder(body).Decode(&object) == nil {
		edit(object)
	}
	text, _ := json.Marshal(object)
	return io.NopCloser(bytes.NewReader(text)), int64(len(text))
}

func eachObject(node any, path string, visit func(string, map[string]any)) {
	switch node := node.(type) {
	case map[string]any:
		visit(path, node)
		for key, value := range node {
			eachObject(value, path+"."+key, visit)
		}
	case []any:
		for i, value := range node {
			eachObject(value, fmt.Sprintf("%s[%d]", path, i), visit)
		}
	}
}

// futureWorkloads has futureField in each pod spec, in a container, and in a variable that Drover moves by prepending others.
var futureWorkloads = strings.NewReplacer(
	"TASKS", "queue: default, schedulerName: default-scheduler, maxRetry: 1, tasks: [{replicas: 1, POD}]",
).Replace(`
apiVersion: batch/v1
kind: Job
metadata: {name: job, labels: {app.kubernetes.io/instance: shop}}
spec: {backoffLimit: 0, POD}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: cron, annotations: {drover.dev/run-env: "true"}}
spec: {schedule: "@every 2s", concurrencyPolicy: Forbid, failedJobsHistoryLimit: 1000, jobTemplate: {spec: {backoffLimit: 0, POD}}}
---
apiVersion: batch.volcano.sh/v1alpha1
kind: Job
metadata: {name: vcjob}
spec: {TASKS}
---
apiVersion: batch.volcano.sh/v1alpha1
kind: CronJob
metadata: {name: vccron}
spec: {schedule: "0 0 1 1 *", jobTemplate: {spec: {TASKS}}}
---
apiVersion: flow.volcano.sh/v1alpha1
kind: JobTemplate
metadata: {name: step}
spec: {TASKS}
---
apiVersion: flow.volcano.sh/v1alpha1
kind: JobFlow
metadata: {name: flow}
spec: {jobRetainPolicy: retain, flows: [{name: step}]}
---
apiVersion: batch.volcano.sh/v1alpha1
kind: CronJob
metadata: {name: held}
spec:
  schedule: "@every 2s"
  jobTemplate: {spec: {tasks: [{replicas: 1, template: {spec: {notInTheCRD: true, containers: [{name: c, image: busybox}]}}}]}}
`)

const futurePod = `template: {spec: {futureField: pod, restartPolicy: Never,
  containers: [{name: c, image: busybox, command: ["false"], futureField: container, env: [{name: V, futureField: variable}]}]}}`

func TestFieldsOfANewerServerReachThePods(t *testing.T) {
	inTurn(t)
	p := testcluster.Start(t, testcluster.Options{Args: []string{"--controllers=-*"}})
	bin := filepath.Dir(testcluster.Binary(t))
	try := func(kubeconfig, stdin string, args ...string) (string, error) {
		cmd := exec.Command(filepath.Join(bin, "kubectl-drover"), append([]string{"--kubeconfig", kubeconfig, "-n", "default"}, args...)...)
		cmd.Stdin, cmd.Env = strings.NewReader(stdin), append(cmd.Environ(), "KUBECACHEDIR="+p.Dir+"-cache")
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	run := func(kubeconfig, stdin string, args ...string) string {
		t.Helper()
		out, err := try(kubeconfig, stdin, args...)
		if err != nil {
			t.Fatalf("%q: %v: %s", args, err, out)
		}
		return out
	}
	get := func(args ...string) string {
		return run(p.Kubeconfig, "", append([]string{"kubectl", "get"}, args...)...)
	}
	run(p.Kubeconfig, "", "kubectl", "apply", "--server-side", "-f", filepath.Join(filepath.Dir(bin), "deploy", "crds"))
	run(p.Kubeconfig, "", "kubectl", "create", "clusterrolebinding", "admin", "--clusterrole=cluster-admin", "--serviceaccount=default:admin")
	run(p.Kubeconfig, "", "kubectl", "create", "serviceaccount", "admin")
	x := newProxy(t, p, seededRand(t, 0))
	server := &newerServer{next: x.forward.Transport, fields: map[string]map[string]any{}}
	x.forward.Transport = server
	newer := x.through(t, asServiceAccount(t, p, "default", "admin"))
	r := startReplica(t, newer, "--leader-elect-namespace=default")
	eventually := func(what string, ok func() bool) {
		t.Helper()
		if wait.PollUntilContextTimeout(t.Context(), 4*pollEvery, outcomeLimit, true, func(context.Context) (bool, error) { return ok(), nil }) != nil {
			t.Fatalf("waiting for %s:\n%s\n%s", what, get("pods,events"), r.output)
		}
	}
	eventually("the default queue", func() bool { // discovery lists a new CRD with a delay
		const kinds = "queues,jobs.batch.volcano.sh,cronjobs.batch.volcano.sh,jobflows,jobtemplates"
		out, err := try(p.Kubeconfig, "", "kubectl", "get", kinds, "-o", "name")
		return err == nil && strings.Contains(out, "/default")
	})

	run(newer, strings.ReplaceAll(futureWorkloads, "POD", futurePod), "kubectl", "create", "-f", "-")
	var scheduled string
	eventually("a failed Job and a failed run", func() bool {
		failed := strings.Fields(get("jobs.batch", "-o", `jsonpath={range .items[*]}{.metadata.name}:{.status.conditions[*].type}{"\n"}{end}`))
		scheduled = regexp.MustCompile(`cron-\d+\S*:FailureTarget Failed|$`).FindString(strings.Join(failed, " "))
		return scheduled != "" && strings.Contains(strings.Join(failed, " "), "job:FailureTarget Failed")
	})
	scheduled, _, _ = strings.Cut(scheduled, ":")
	run(newer, "", "suspend", "cronjob/cron")
	run(newer, "", "retry", "job", "--failed", "--name=retried")
	run(newer, "", "rerun", "job", "--name=again")
	run(newer, "", "rerun", "vcjob/vcjob", "--name=vcagain")
	run(newer, "", "retry", scheduled, "--failed", "--current-template", "--name=current")
	run(newer, "", "trigger", "cron", "--env=X=1")
	run(newer, "", "trigger", "cronvcjob/vccron")

	var pods []string
	eventually("the pods of every workload", func() bool {
		pods = strings.Fields(get("pods", "-o", "jsonpath={.items[*].metadata.name}"))
		for _, prefix := range []string{"job-", "vcjob-", "flow-step-", "retried-", "again-", "vcagain-", "current-", "cron-m", "vccron-"} {
			if !slices.ContainsFunc(pods, func(name string) bool { return strings.HasPrefix(name, prefix) }) {
				return false
			}
		}
		return true
	})
	for _, name := range pods {
		fields := server.stored("/api/v1/namespaces/default/pods/" + name)
		names := strings.Fields(get("pod", name, "-o", "jsonpath={.spec.containers[0].env[*].name}"))
		variable := fmt.Sprintf(".spec.containers[0].env[%d]", slices.Index(names, "V"))
		if want := (map[string]any{".spec": "pod", ".spec.containers[0]": "container", variable: "variable"}); !maps.Equal(want, fields) {
			t.Errorf("pod %s: got the new fields %v, want %v", name, fields, want)
		}
	}
	if labels := get("jobs.batch", "retried", "-o", "jsonpath={.metadata.labels}"); strings.Contains(labels, "shop") {
		t.Errorf("the retry has Argo CD's tracking label: %s", labels)
	}

	const reason = `the API server would drop a part of the template (unknown field "spec.tasks[0].template.spec.notInTheCRD")`
	eventually("the reason why held does not run", func() bool { return strings.Contains(get("events"), reason) })
	if out, err := try(newer, "", "trigger", "cronvcjob/held"); err == nil || !strings.Contains(out, reason) {
		t.Errorf("triggering a template that its Job cannot hold: %v: %s", err, out)
	}
	if jobs := get("jobs.batch.volcano.sh", "-o", "name"); strings.Contains(jobs, "held") {
		t.Errorf("a Job was created without a field of its template:\n%s", jobs)
	}
}
