// SPDX-License-Identifier: Apache-2.0

package notify

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes/scheme"
	typedcorev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/rest"
	fakerest "k8s.io/client-go/rest/fake"

	"github.com/drover-dev/drover/internal/notify/sender"
	"github.com/drover-dev/drover/internal/podlogs"
	"github.com/drover-dev/drover/internal/testutil/fakecrd"
)

const mailTo = "url: 'smtp://127.0.0.1/?from=d@x&to="

func TestOneBadAddressAffectsNoOther(t *testing.T) {
	withNotifier(t, mailTo+"ops@x,left@x,slow@x'", func(f *fixture) {
		f.respond("left@x", &sender.Error{Reason: "SMTP 550", Permanent: true})
		f.respond("slow@x", &sender.Error{Reason: "SMTP 451"})
		f.run("a", batchv1.JobFailed, "ops")
		f.expect(time.Minute, "ops@x job ns/a failed")
		f.restart()
		f.expect(time.Minute)
		f.expectText(f.problems(), `1 notification for target "ops" not delivered since 2000-01-01 00:02 UTC (SMTP 451)`, "(SMTP 550); the target rejected it")
		f.expectText(strings.Join(f.health().Undelivered("job", "ns", "a"), ""), "SMTP 550")
		f.respond("slow@x", nil)
		f.expect(maxRetry, "slow@x job ns/a failed")
		if attempts := f.respond("left@x", nil); attempts != 1 {
			f.t.Errorf("%d attempts after a permanent error", attempts)
		}
		f.configure("targets: {ops: {" + mailTo + "ops@x,corrected@x,slow@x'}}")
		f.expect(time.Minute, "corrected@x job ns/a failed")
		f.expectText(f.problems())
	})
}

func TestRejectedMessageIsSentWithTheNextEventOrAfterAnEdit(t *testing.T) {
	withNotifier(t, "repeatInterval: 1m", func(f *fixture) {
		f.respond("", &sender.Error{Reason: "HTTP 403", Permanent: true})
		f.run("a", batchv1.JobFailed)
		f.run("b", batchv1.JobFailed, "ops")
		f.expect(2 * time.Minute)
		f.respond("", nil)
		f.run("c", batchv1.JobFailed)
		f.expect(time.Minute, "cronjob ns/nightly failed (2 times)")
		f.configure("targets: {ops: {url: 'http://127.0.0.1/'}}")
		f.expect(time.Minute, "job ns/b failed")
	})
}

func TestRetryAfterIsHonored(t *testing.T) {
	withNotifier(t, "", func(f *fixture) {
		f.respond("", &sender.Error{Reason: "HTTP 429", RetryAfter: 2 * time.Minute})
		f.run("a", batchv1.JobFailed)
		f.expect(time.Minute)
		f.configure("targets: {ops: {url: 'http://127.0.0.1/'}, other: {url: 'http://127.0.0.1/'}}")
		f.expect(59 * time.Second)
		if attempts := f.respond("", nil); attempts != 1 {
			f.t.Errorf("%d attempts, want 1", attempts)
		}
		f.expect(5*time.Second, "cronjob ns/nightly failed")
	})
}

func TestProblemsOfTheNotifierAreReported(t *testing.T) {
	withNotifier(t, "", func(f *fixture) {
		f.expectText(strings.Join(f.health().Undefined("ns", map[string]string{TargetsKey: "ops,opps"}), ""), `"opps"`, "use one of: ops")
		f.respond("", unavailable)
		f.run("a", batchv1.JobFailed)
		f.expect(time.Minute)
		f.stop()
		f.expect(maxOutboxAge)
		f.restart()
		f.configure("targets: [")
		f.expect(time.Minute)
		f.expectText(f.problems(), "the notification targets file is invalid", "1 notification expired undelivered")
	})
}

func TestSummaryFitsTheService(t *testing.T) {
	withNotifier(t, "url: 'pushover://:token@user'", func(f *fixture) {
		f.stop()
		for i := range 30 {
			f.run(fmt.Sprint(strings.Repeat("x", 50), i, "z"), batchv1.JobFailed, "ops")
		}
		f.start()
		text := ""
		for _, m := range f.take(time.Minute) {
			if text += m.Title + "\n"; m.Fields["event"] == "summary" {
				text += m.Body
			}
			if len(m.Body) > 1024 {
				f.t.Errorf("a message has %d bytes", len(m.Body))
			}
		}
		for i := range 30 {
			if n := strings.Count(text, fmt.Sprint("x", i, "z failed")); n != 1 {
				f.t.Errorf("Job %d is reported %d times", i, n)
			}
		}
	})
}

// stalledArchive never responds.
type stalledArchive struct{}

func (stalledArchive) Pods(ctx context.Context, _ types.UID, _ int) ([]*corev1.Pod, bool, error) {
	<-ctx.Done()
	return nil, false, ctx.Err()
}

func (stalledArchive) Log(ctx context.Context, _ *corev1.Pod, _ string, _ bool, _ podlogs.Options, _ io.Writer) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestSlowArchiveDelaysNoOtherMessage(t *testing.T) {
	withNotifier(t, "logLines: 5", func(f *fixture) {
		f.archive = stalledArchive{}
		f.restart()
		for i := range 8 {
			j, _ := f.newRun(fmt.Sprint("slow-", i), batchv1.JobFailed, "ops")
			j.Namespace = "slow"
			f.must(nil, f.kube.Tracker().Add(j))
		}
		f.expect(time.Second)
		f.run("a", batchv1.JobFailed, "ops")
		f.expectText(f.expect(2*time.Second, "job ns/a failed"), "fake logs")
		if len(f.take(maxDetailsDelay)) == 0 {
			f.t.Error("the slow failures are not reported")
		}
	})
}

// stalledLogs is a client whose log requests in the namespace "slow" get no response.
type stalledLogs struct {
	*fakecrd.Clientset

	requests *atomic.Int32
}

type stalledCore struct {
	typedcorev1.CoreV1Interface

	requests *atomic.Int32
}

type stalledPods struct {
	typedcorev1.PodInterface

	requests *atomic.Int32
}

func (c stalledLogs) CoreV1() typedcorev1.CoreV1Interface {
	return stalledCore{c.Clientset.CoreV1(), c.requests}
}

func (c stalledCore) Pods(namespace string) typedcorev1.PodInterface {
	if namespace != "slow" {
		return c.CoreV1Interface.Pods(namespace)
	}
	return stalledPods{c.CoreV1Interface.Pods(namespace), c.requests}
}

func (p stalledPods) GetLogs(string, *corev1.PodLogOptions) *rest.Request {
	client := fakerest.RESTClient{NegotiatedSerializer: scheme.Codecs, Client: fakerest.CreateHTTPClient(func(r *http.Request) (*http.Response, error) {
		p.requests.Add(1)
		<-r.Context().Done()
		return nil, r.Context().Err()
	})}
	return client.Get()
}

func TestSlowLogRequestsDelayNoOtherMessage(t *testing.T) {
	const pagerDuty = "url: 'pagerduty://127.0.0.1/0123456789abcdef0123456789abcdef', "
	for name, tc := range map[string]struct {
		url  string
		slow int
	}{
		"separate messages":              {slow: maxRequests},
		"a summary":                      {slow: 8},
		"more incidents than in a batch": {url: pagerDuty, slow: maxCombined + 5},
	} {
		t.Run(name, func(t *testing.T) {
			withNotifier(t, tc.url+"logLines: 5", func(f *fixture) {
				var requests atomic.Int32
				f.client = stalledLogs{f.kube, &requests}
				f.restart()
				for i := range tc.slow {
					j, pod := f.newRun(fmt.Sprint("slow-", i), batchv1.JobFailed, "ops")
					j.Namespace, pod.Namespace = "slow", "slow"
					f.add(j, pod)
				}
				messages := f.take(2 * pollPeriod)
				if n := requests.Load(); n != maxRequests {
					f.t.Errorf("%d log requests are stalled, want %d", n, maxRequests)
				}
				f.run("a", batchv1.JobFailed, "ops")
				f.expectText(f.expect(time.Millisecond, "job ns/a failed"), "fake logs")
				text := ""
				for _, m := range append(messages, f.take(requestTimeout)...) {
					text += m.Body
				}
				if n := strings.Count(text, "exited with code 3"); n != tc.slow {
					f.t.Errorf("%d slow failures are reported with their cause, want %d:\n%s", n, tc.slow, text)
				}
			})
		})
	}
}

func TestFullOutboxKeepsTheMessagesOfOtherRecipients(t *testing.T) {
	now := time.Unix(1, 0)
	s := newState(now)
	s.Recipients = map[string][]string{"quiet": {""}, "down": {""}}
	s.enqueue("quiet", subject{Name: "a"}, entry{Event: Failed}, now)
	for i := range maxOutbox {
		s.enqueue("down", subject{Name: fmt.Sprint(i)}, entry{Event: Failed}, now)
	}
	if dropped := s.expire(now); len(dropped) != 1 || dropped[0].Subject.Name != "0" {
		t.Errorf("dropped %+v, want the oldest of the target that is down", dropped)
	}
}

// releasedState is the format without recipients: job ns/a waits, and cronjob ns/nightly has just been reported as failing.
const releasedState = `{"enabled":946684800,"since":946684800,"marks":{"MARK":946684900},"failing":{"SUBJECT":{"start":946684900,"end":946684900}},
"missed":{},"sent":{"SENT":946684900},"outbox":[{"target":"ops","subject":{"kind":"job","namespace":"ns","name":"a"},
"entries":[{"event":"failed","count":2,"text":"Job a failed at 2000-01-01 00:01:40 UTC.\nCause: too many","log":"disk is full"}],"updated":946684900}]}`

func TestReleasedStateOpensWhole(t *testing.T) {
	withNotifier(t, "logLines: 5, "+mailTo+"a@x,b@x'", func(f *fixture) {
		f.stop()
		var data bytes.Buffer
		w := gzip.NewWriter(&data)
		_, err := io.WriteString(w, strings.NewReplacer(
			"MARK", keyOf("seen946684920"), "SUBJECT", keyOf("cronjob ns/nightly"), "SENT", keyOf("ops cronjob ns/nightly failed"),
		).Replace(releasedState))
		f.must(nil, errors.Join(err, w.Close()))
		stored := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: "state"}, Data: map[string][]byte{"state.v1.json.gz": data.Bytes()}}
		f.must(f.kube.CoreV1().Secrets("kube-system").Update(f.t.Context(), stored, metav1.UpdateOptions{}))
		f.run("seen", batchv1.JobFailed, "ops")
		f.start()
		f.expectText(f.expect(time.Minute, "a@x job ns/a failed (2 times)", "b@x job ns/a failed (2 times)"), "Cause: too many", "disk is full")
		f.run("repeat", batchv1.JobFailed)
		f.expect(time.Minute)
		f.run("fixed", batchv1.JobComplete)
		f.expect(time.Minute, "a@x cronjob ns/nightly recovered", "b@x cronjob ns/nightly recovered")
	})
}
