// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"

	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/testutil/testcluster"
)

// TestCronJobHandover moves CronJobs between kube-controller-manager and Drover several times a second, through two
// scheduled times. Finished Jobs are pruned at once, so their names cannot prevent a second run.
func TestCronJobHandover(t *testing.T) {
	for _, version := range supportedVersions {
		t.Run(version, func(t *testing.T) {
			c := startCluster(t, version, "*")
			c.kubectl("apply", "-k", "deploy/base")
			c.kubectl("label", "namespace", "default", "drover.dev/managed=true")
			drover := c.startDrover("bin")
			c.optIn()
			cli := func(args ...string) string {
				return run(t, append([]string{testcluster.Binary(t), "--kubeconfig", c.kubeconfig}, args...)...)
			}
			crons := c.kube.BatchV1().CronJobs("default")
			patch := func(name string, how types.PatchType, body string, subresources ...string) *batchv1.CronJob {
				cron, err := crons.Patch(t.Context(), name, how, []byte(body), metav1.PatchOptions{FieldManager: "test"}, subresources...)
				check(t, err)
				return cron
			}
			apply := func(name, labels, extra string) *batchv1.CronJob {
				return patch(name, types.ApplyPatchType, "---\n{apiVersion: batch/v1, kind: CronJob, metadata: {name: "+name+", labels: {"+labels+"}}, spec: {"+
					extra+`schedule: "@every 1m", concurrencyPolicy: Forbid, successfulJobsHistoryLimit: 0, jobTemplate: {spec: {`+podTemplate+"}}}}")
			}
			created := c.countCreatedJobs()
			names := []string{"observed", "adopted", "a", "b", "c", "d", "e", "f"}
			for _, name := range names {
				apply(name, "old: label", "startingDeadlineSeconds: 600, ")
			}
			cli("adopt", "adopted")
			first := time.Now().Add(5 * time.Second).Truncate(time.Second)
			want := map[string]int{}
			for _, name := range names {
				patch(name, types.MergePatchType, fmt.Sprintf(`{"status":{"lastScheduleTime":%q}}`, first.Add(-time.Minute).Format(time.RFC3339)), "status")
				want[spec.JobName(name, first)], want[spec.JobName(name, first.Add(time.Minute))] = 1, 1
			}
			for _, due := range []time.Time{first, first.Add(time.Minute)} {
				for ; time.Since(due) < 3*time.Second; time.Sleep(20 * time.Millisecond) {
					if time.Until(due) < 2*time.Second {
						patch(names[2+rand.IntN(len(names)-2)], types.MergePatchType, []string{
							`{"metadata":{"annotations":{"drover.dev/scheduled-by":"drover"}},"spec":{"suspend":true}}`,
							`{"metadata":{"annotations":{"drover.dev/scheduled-by":null}},"spec":{"suspend":false}}`,
						}[rand.IntN(2)])
					}
				}
			}
			c.await("("+first.Add(time.Minute).UTC().Format(time.RFC3339)+" ?){8}", "", "get", "cronjobs", "-o", "jsonpath={..lastScheduleTime}{..status.active}")
			cli("suspend", "cronjobs", "--all")
			c.await("", "", "get", "jobs", "-o", "name")
			if got := created(); !maps.Equal(got, want) {
				t.Errorf("created Jobs %v, want %v", got, want)
			}
			for job := range want {
				name, _, _ := strings.Cut(job, "-")
				if out := cli("history", name); !regexp.MustCompile(" started +" + job).MatchString(out) {
					t.Errorf("the history lacks %s:\n%s", job, out)
				}
			}
			for _, name := range names[:2] {
				t.Log(cli("explain", "cronjob/"+name))
				if cron := apply(name, "", ""); len(cron.Labels) > 0 || cron.Spec.StartingDeadlineSeconds != nil {
					t.Errorf("%s keeps fields that were removed from its manifest: Drover's writes erased their ownership", name)
				}
			}
			t.Log(c.kubectl("get", "events", "--field-selector=involvedObject.name=adopted"))
			drover.wantNoDenials(t)
		})
	}
}

// countCreatedJobs watches the default namespace. The returned function stops, and reports how often each name was created.
func (c *cluster) countCreatedJobs() func() map[string]int {
	w, err := c.kube.BatchV1().Jobs("default").Watch(c.t.Context(), metav1.ListOptions{ResourceVersion: "0"})
	check(c.t, err)
	counts := map[string]int{}
	var reading sync.WaitGroup
	reading.Go(func() {
		for event := range w.ResultChan() {
			if event.Type == watch.Added {
				counts[event.Object.(*batchv1.Job).Name]++
			}
		}
	})
	return func() map[string]int {
		w.Stop()
		reading.Wait()
		return counts
	}
}
