// SPDX-License-Identifier: Apache-2.0

package recording

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"github.com/drover-dev/drover/internal/testutil/testcluster"
)

// countRequests returns a kubeconfig for a proxy in front of the API server, and the number of requests that it has passed on.
func countRequests(tb testing.TB, c *testcluster.Cluster) (kubeconfig string, count *atomic.Int64) {
	tb.Helper()
	target, err := url.Parse(c.Config.Host)
	must(tb, err)
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.Transport, err = rest.TransportFor(c.Config)
	must(tb, err)
	count = &atomic.Int64{}
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		count.Add(1)
		proxy.ServeHTTP(w, r)
	}))
	tb.Cleanup(front.Close)
	kubeconfig = filepath.Join(tb.TempDir(), "kubeconfig")
	const text = `{current-context: c, contexts: [{name: c, context: {cluster: c}}], clusters: [{name: c, cluster: {server: %q}}]}`
	must(tb, os.WriteFile(kubeconfig, fmt.Appendf(nil, text, front.URL), 0o600))
	return kubeconfig, count
}

// awaitPolls waits until a page has refreshed itself n more times.
func awaitPolls(tb testing.TB, tab context.Context, n int) {
	tb.Helper()
	_, err := chromedp.Run(tab, chromedp.Evaluate[bool]("!performance.clearResourceTimings()"))
	must(tb, err)
	await(tb, func() string {
		const count = "performance.getEntriesByType('resource').filter(e => e.name.includes('/api/session')).length"
		if polls, err := chromedp.Run(tab, chromedp.Evaluate[int](count)); polls < n {
			return fmt.Sprint(polls, " polls ", err)
		}
		return ""
	})
}

// BenchmarkIdlePage counts drover-server's requests to the API server while Chromium shows a page and nothing changes.
func BenchmarkIdlePage(b *testing.B) {
	c := startCluster(b)
	job := newJob(0, 0)
	job.Spec.TTLSecondsAfterFinished, job.Spec.BackoffLimit = nil, new(int32(0))
	job.Spec.Template.Spec.Containers[0].Command = []string{"sh", "-c", "echo the cause; exit 1"}
	_, err := c.Client().BatchV1().Jobs("default").Create(b.Context(), job, metav1.CreateOptions{})
	must(b, err)
	kubeconfig, requests := countRequests(b, c)
	s := startServer(b, c, newDatabase(b, "sqlite"), "--kubeconfig", kubeconfig)
	token := newToken(b, c, "user", "default")

	ctx, stop := chromedp.NewExecAllocator(b.Context(), append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.WSURLReadTimeout(2*time.Minute), chromedp.Flag("disable-gpu", true), chromedp.Flag("no-proxy-server", true),
		chromedp.Flag("disable-component-update", true), chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"))...)
	defer stop()
	tab, closeTab := chromedp.NewContext(ctx)
	defer closeTab()
	must(b, chromedp.Do(tab, chromedp.Navigate(s.url+"/?token="+token)))
	for _, page := range [][3]string{
		{"overview", "overview", "run-0"},
		{"run", "detail?kind=job&namespace=default&name=run-0", "Failed pods"},
	} {
		await(b, func() string {
			const show = "location.hash = %q, document.body.innerText.includes(%q)"
			if shown, err := chromedp.Run(tab, chromedp.Evaluate[bool](fmt.Sprintf(show, "#/"+page[1], page[2]))); !shown {
				return fmt.Sprint("the page does not show ", page[2], err)
			}
			return ""
		})
		awaitPolls(b, tab, 10) // the page's watches start
		b.Run(page[0], func(b *testing.B) {
			before := requests.Load()
			for b.Loop() {
				awaitPolls(b, tab, 30) // a minute
			}
			b.ReportMetric(float64(requests.Load()-before)/b.Elapsed().Seconds(), "requests/s")
		})
	}
}
