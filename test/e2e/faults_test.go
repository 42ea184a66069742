// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"flag"
	"strings"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
)

var faultJobsFlag = flag.Int("fault-jobs", 30, "Jobs in each test with API faults; make test-long uses more")

const (
	faultCrons = 12
	// outage is how long the API server or the webhooks are unreachable.
	outage    = 30 * time.Second
	faultPoll = 250 * time.Millisecond
	// cronNamespace is the namespace of the CronJobs, whose Jobs keep starting while the others are counted.
	cronNamespace = "apart"
)

// drover-controller loses the API server for 30 s. It must exit, because another replica might have taken its lease, and the next process
// must finish all work.
func TestJobsFinishAfterAnAPIServerOutage(t *testing.T) {
	inTurn(t)
	x := newFaultFixture(t, 10)
	c := x.start()
	x.createCronJobs(3*time.Second, outage)
	// The outage and the wait for the lease take most of cronPeriod. After all of it, only the latest missed run would start.
	cronCLI{t, x.p, cronNamespace}.run("", "kubectl", "annotate", "cronjobs.batch", "--all", "drover.dev/catch-up=all")
	x.submit(halfLoad())
	x.awaitPodsStarted()
	// Only a lease that is shorter than the outage can be lost to it. A stall may have cost that lease already.
	x.eventually("a leader", c.isLeading)
	c.restartWith(longLease...)
	stalls := c.ends()
	x.proxy.dropListener.setOpen(false)
	away := time.Now()
	defer time.AfterFunc(outage, func() { x.proxy.dropListener.setOpen(true) }).Stop()
	x.submit(halfLoad()) // the test bypasses the proxy
	x.eventually("the controller to give up its lease", func() bool {
		return strings.Count(c.output.String(), "lost the lease") > stalls && c.ends() == stalls+1
	})
	t.Logf("gave up %v after the API server had gone", time.Since(away).Round(time.Millisecond))
	x.eventually("another process to lead", c.isLeading)
	t.Logf("a new process leads %v after the outage", time.Since(away.Add(outage)).Round(time.Millisecond))
	x.awaitEnd()
	x.checkEnd(stalls + 1)
}

func TestJobsFinishWhenWatchesAreInterrupted(t *testing.T) {
	inTurn(t)
	x := newFaultFixture(t, 11)
	x.start(longLease...)
	x.createCronJobs(3*time.Second, 20*time.Second)
	x.submit(halfLoad())
	x.awaitPodsStarted()
	for i := range 5 {
		cut := x.proxy.cutWatches()
		t.Logf("cut %d watches", cut)
		if i == 0 && cut < 10 {
			t.Errorf("cut %d watches, want those of all informers", cut)
		}
		if i == 0 {
			x.submit(halfLoad())
		}
		pass(t, time.Second+time.Duration(x.rng.IntN(3000))*time.Millisecond)
	}
	x.awaitEnd()
	x.checkEnd(0)
}

func TestJobsFinishWithASlowAPIServer(t *testing.T) {
	inTurn(t)
	x := newFaultFixture(t, 12)
	x.proxy.slowDown(200 * time.Millisecond)
	x.start(longLease...)
	x.createCronJobs(3*time.Second, 10*time.Second)
	x.submit(halfLoad())
	x.submit(halfLoad())
	x.awaitEnd()
	x.checkEnd(0)
}

// A fifth of all requests fail, from the first one on. The API server has applied many of them.
func TestJobsFinishWhenRequestsFail(t *testing.T) {
	inTurn(t)
	x := newFaultFixture(t, 13)
	x.proxy.failRequests(0.2)
	x.start(append([]string{"--install-crds"}, longLease...)...)
	x.createCronJobs(3*time.Second, 10*time.Second)
	x.submit(halfLoad())
	x.submit(halfLoad())
	x.awaitEnd()
	x.checkEnd(0)
	for i := range faults {
		for _, lost := range []bool{false, faults[i].mayBeApplied} {
			if f := (&fault{code: faults[i].code, lost: lost}); x.proxy.has(f.Error()) == 0 {
				t.Errorf("no request got %v (%v)", f, x.proxy)
			}
		}
	}
}

// The replica that serves the webhooks is killed. Existing Jobs continue and objects without a webhook are accepted. The others are
// rejected with a clear error until a replica serves the webhooks again.
func TestJobsContinueWhileWebhooksAreDown(t *testing.T) {
	inTurn(t)
	x := newFaultFixture(t, 14)
	leader := x.startWithoutWebhooks(longLease...) // or it would take over the webhooks
	x.eventually("a leader", func() bool { return strings.Contains(leader.output.String(), "Leading") })
	other := x.start()
	x.startFlow()
	x.createCronJobs(3*time.Second, 15*time.Second)
	x.submit(halfLoad())
	x.awaitPodsStarted()
	other.end()
	down := time.Now()

	_, err := x.jobSet.vc.Jobs("default").Create(t.Context(), parseVolcanoJob(t, x.marks, "refused", `{tasks: [{name: t, replicas: 1, template: POD(true)}]}`), metav1.CreateOptions{})
	if !apierrors.IsInternalError(err) || !strings.Contains(err.Error(), `failed calling webhook "mutatejob.volcano.sh"`) {
		t.Errorf("creating a Volcano Job: %v", err)
	}
	jobs, sets := halfLoad()
	x.submit(jobs, 0)
	x.mark("go") // the flow's first Job finishes
	x.scheduleVolcanoCronJob(time.Second)
	x.awaitEnd()
	x.eventually("the flow's first Job to complete", func() bool { return x.phase(cronNamespace, "flow-first") == batch.Completed })
	x.eventually("a FailedCreate event of the Volcano CronJob", func() bool { return x.hasEvent("FailedCreate", "failed calling webhook") })
	pass(t, outage-time.Since(down))
	if n := x.volcanoStarts(); n != 0 || x.phase(cronNamespace, "flow-second") != "" {
		t.Errorf("without webhooks, there are %d Jobs of the CronJob, and that of the flow is %q", n, x.phase(cronNamespace, "flow-second"))
	}

	x.start()
	x.submit(0, sets)
	x.eventually("the flow to complete", func() bool { return x.phase(cronNamespace, "flow-second") == batch.Completed })
	x.eventually("the Job of the CronJob to complete", func() bool { return x.phase(cronNamespace, spec.JobName("timed", x.volcanoDue)) == batch.Completed })
	x.awaitEnd()
	x.checkEnd(0)
	x.checkRan("flow-first", 1)
	x.checkRan("flow-second", 1)
	x.checkRan("timed", 1)
	if n := x.volcanoStarts(); n != 1 {
		t.Errorf("there are %d Jobs of the CronJob", n)
	}
}

// halfLoad returns half of a test's Jobs, and half of its sets of seven Volcano Jobs.
func halfLoad() (jobs, sets int) { return *faultJobsFlag / 2, max(1, *faultJobsFlag/20) }
