// SPDX-License-Identifier: Apache-2.0

package once

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
	"k8s.io/utils/ptr"

	"github.com/drover-dev/drover/internal/testutil/realcluster"
	"github.com/drover-dev/drover/internal/testutil/testcluster"
)

// The controller sees the old pod disappear while its cache still has the Job that it has deleted.
func TestReplaceCreatesNoPodForTheDeletedJob(t *testing.T) {
	c := realcluster.Start(t, realcluster.Options{Release: realcluster.None, Audit: true})
	s := newScenario(t, c, "replace")
	var jobWatch sync.RWMutex
	startBehindProxy(t, c, &jobWatch)

	cron := adopt(newCronJob(c, "refresh", "@every 1m", 600))
	cron.Spec.ConcurrencyPolicy = batchv1.ReplaceConcurrent
	cron.Spec.JobTemplate.Spec.ManagedBy = ptr.To(jobManager)
	cron.Spec.JobTemplate.Spec.BackoffLimit = nil
	s.create(cron)
	old := s.awaitAttempts(1)[0]
	s.Await("^1$", "get", "job", old.job, "-n", s.namespace, "-o", "jsonpath={.status.ready}")

	// The next run is due in this time. A pod could be created at once, or after the 10 s of backoff that follow a failed pod.
	jobWatch.Lock()
	resume := sync.OnceFunc(jobWatch.Unlock)
	defer resume()
	s.Await("^$", "get", "jobs", "-n", s.namespace, "-o", "name", "--field-selector=metadata.name="+old.job)
	s.Kubectl("annotate", "cronjob", "refresh", "-n", s.namespace, pauseKey+"=true")
	<-time.After(15 * time.Second)
	resume()

	s.awaitAttempts(2)
	pods := filter(readWrites(t, c, s.namespace), func(w write) bool {
		return w.Verb == "create" && w.ObjectRef.Resource == "pods" && w.ObjectRef.Subresource == "" && w.ResponseStatus.Code == 201
	})
	if created := filter(pods, func(w write) bool { return strings.HasPrefix(w.ObjectRef.Name, old.job) }); len(created) != 1 {
		t.Errorf("the replaced Job got %d pods: %v", len(created), created)
	}
	s.wantOnce(2)
}

// startBehindProxy runs drover-controller on the host. Its watch of Jobs delivers nothing while jobWatch is locked.
func startBehindProxy(t *testing.T, c *realcluster.Cluster, jobWatch *sync.RWMutex) {
	t.Helper()
	server, err := url.Parse(c.Config.Host)
	check(t, err)
	forward := httputil.NewSingleHostReverseProxy(server)
	forward.Transport, err = rest.TransportFor(c.Config)
	check(t, err)
	forward.ModifyResponse = func(r *http.Response) error {
		if strings.HasSuffix(r.Request.URL.Path, "/jobs") && r.Request.URL.Query().Has("watch") {
			r.Body = heldBody{r.Body, jobWatch}
		}
		return nil
	}
	proxy := httptest.NewServer(forward)
	t.Cleanup(proxy.Close)

	kubeconfig := filepath.Join(t.TempDir(), "kubeconfig")
	check(t, clientcmd.WriteToFile(clientcmdapi.Config{
		Clusters:       map[string]*clientcmdapi.Cluster{"proxy": {Server: proxy.URL}},
		Contexts:       map[string]*clientcmdapi.Context{"proxy": {Cluster: "proxy"}},
		CurrentContext: "proxy",
	}, kubeconfig))
	bin := filepath.Dir(testcluster.Binary(t))
	if *release != realcluster.Current {
		c.Run("load", *release) // builds it
		bin = filepath.Join(bin, "release-"+*release)
	}
	log, err := os.Create(filepath.Join(c.Dir, "log", "drover-controller.log"))
	check(t, err)
	defer log.Close()
	cmd := exec.CommandContext(t.Context(), filepath.Join(bin, "drover-controller"), "--kubeconfig="+kubeconfig,
		"--manage=marked", "--controllers=job,cronjob", "--leader-elect=false", "--metrics-bind-address=127.0.0.1:0")
	cmd.Stdout, cmd.Stderr = log, log
	check(t, cmd.Start())
	t.Cleanup(func() { cmd.Wait() })
}

// heldBody returns what it has read only once the lock is free.
type heldBody struct {
	io.ReadCloser
	lock *sync.RWMutex
}

func (b heldBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.lock.RLock()
	defer b.lock.RUnlock()
	return n, err
}
