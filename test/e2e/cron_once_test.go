// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/utils/ptr"

	"github.com/drover-dev/drover/internal/core/job"
)

// Drover creates the Jobs of adopted CronJobs, but cannot store that. The built-in controllers delete the finished Jobs. Then some
// CronJobs are released, and Drover is killed. Neither its successor nor the built-in controller may start those times again.
func TestPrunedRunsAreNotRepeatedAfterAKillOrARelease(t *testing.T) {
	inTurn(t)
	in := install(t, "base")
	cli := cronCLI{t, in.p, "default"}
	in.p.StartBuiltIn("job", "cronjob", "ttl-after-finished")
	jobs := watchJobLives(t, in)

	crons := map[string]func(*batchv1.CronJobSpec){
		"pruned":  func(s *batchv1.CronJobSpec) { s.SuccessfulJobsHistoryLimit = ptr.To[int32](0) },
		"expired": func(s *batchv1.CronJobSpec) { s.JobTemplate.Spec.TTLSecondsAfterFinished = ptr.To[int32](0) },
		"managed": func(s *batchv1.CronJobSpec) {
			s.SuccessfulJobsHistoryLimit = ptr.To[int32](0)
			s.JobTemplate.Spec.ManagedBy = ptr.To(job.MarkedManager)
		},
	}
	due := time.Now().Add(-time.Minute).Truncate(time.Second).UTC()
	for name, configure := range crons {
		for _, fate := range []string{"kept", "released"} {
			cron := restingCronJob(name + "-" + fate)
			cron.Labels = map[string]string{"fate": fate}
			cron.Annotations = map[string]string{"drover.dev/scheduled-by": "drover"}
			cron.Spec.Schedule, cron.Spec.Suspend, cron.Spec.JobTemplate.Spec.Suspend = "@every 1h", ptr.To(true), nil
			configure(&cron.Spec)
			if _, err := in.kube.BatchV1().CronJobs("default").Create(t.Context(), cron, metav1.CreateOptions{}); err != nil {
				t.Fatal(err)
			}
			cli.backdate("cronjob/"+cron.Name, due.Add(-time.Hour))
		}
	}
	want := int32(2 * len(crons))

	direct := in.kubeconfig
	x := newProxy(t, in.p, rand.New(rand.NewPCG(1, 1)))
	x.forward.Transport = noCronJobWrites{x.forward.Transport}
	in.kubeconfig = x.through(t, direct)
	r := in.startDrover("--manage=marked", "--leader-elect=false")
	r.await(t, "the built-in controllers to delete the Jobs", func() bool { return jobs.deleted.Load() >= want })
	cli.run("", "release", "--selector=fate=released")
	r.kill()

	in.kubeconfig = direct
	r = in.startDrover("--manage=marked", "--leader-elect=false")
	stored := fmt.Sprintf("^(%s ?){%d}$", due.Format(time.RFC3339), want)
	cli.await(stored, "kubectl", "get", "cronjobs", "-o", "jsonpath={..status.lastScheduleTime}")
	cli.await("^$", "kubectl", "get", "jobs", "-o", "name")

	// The watch delivers this Job after all others.
	in.createJob("default", "last", ptr.To("example.com/none"))
	r.await(t, "the watch", jobs.sawLast.Load)
	if got := jobs.created.Load(); got != want {
		t.Errorf("%d scheduled times got %d Jobs", want, got)
	}
}

// noCronJobWrites fails every write to a CronJob.
type noCronJobWrites struct{ next http.RoundTripper }

func (n noCronJobWrites) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method != http.MethodGet && strings.Contains(r.URL.Path, "/cronjobs/") {
		return nil, errors.New("a fault of the test")
	}
	return n.next.RoundTrip(r)
}

// jobLives counts the Jobs of the default namespace that precede one named "last".
type jobLives struct {
	created atomic.Int32
	deleted atomic.Int32 // including those that a finalizer holds
	sawLast atomic.Bool
}

func watchJobLives(t *testing.T, in *installation) *jobLives {
	t.Helper()
	w, err := in.kube.BatchV1().Jobs("default").Watch(t.Context(), metav1.ListOptions{ResourceVersion: "0"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.Stop)
	lives, deleted := &jobLives{}, map[types.UID]bool{}
	go func() {
		for event := range w.ResultChan() {
			switch j, ok := event.Object.(*batchv1.Job); {
			case !ok:
			case j.Name == "last":
				lives.sawLast.Store(true)
			case event.Type == watch.Added:
				lives.created.Add(1)
			case event.Type == watch.Deleted || j.DeletionTimestamp != nil:
				deleted[j.UID] = true
				lives.deleted.Store(int32(len(deleted)))
			}
		}
	}()
	return lives
}
