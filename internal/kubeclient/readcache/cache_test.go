// SPDX-License-Identifier: Apache-2.0

package readcache

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	clocktesting "k8s.io/utils/clock/testing"
)

func TestReadIsRepeatedOnlyAfterAChange(t *testing.T) {
	var version, reads atomic.Int64
	changed := make(chan struct{})
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		switch query := r.URL.Query(); {
		case query.Has("watch"):
			for {
				w.(http.Flusher).Flush()
				select {
				case <-r.Context().Done():
					return
				case <-changed:
					fmt.Fprintln(w, `{"type": "MODIFIED", "object": {"kind": "PartialObjectMetadata", "apiVersion": "meta.k8s.io/v1"}}`)
				}
			}
		case query.Has("limit"):
			fmt.Fprint(w, `{"kind": "PartialObjectMetadataList", "apiVersion": "meta.k8s.io/v1", "metadata": {"resourceVersion": "1"}}`)
		default:
			reads.Add(1)
			fmt.Fprintf(w, `{"kind": "Pod", "apiVersion": "v1", "metadata": {"generation": %d}}`, version.Load())
		}
	}))
	defer api.Close()
	config := &rest.Config{Host: api.URL, QPS: -1}
	cache, err := New(config, clocktesting.NewFakeClock(time.Now()))
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	running.Go(func() { cache.Run(ctx) })
	config.Wrap(cache.Wrap)
	pods := kubernetes.NewForConfigOrDie(config).CoreV1().Pods("ns")
	awaitCached := func(want int64) {
		for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); {
			before := reads.Load()
			if pod, err := pods.Get(Allow(ctx), "p", metav1.GetOptions{}); err == nil && pod.Generation == want && reads.Load() == before {
				return
			}
		}
		t.Fatalf("version %d is never served from the cache", want)
	}
	awaitCached(0)
	version.Store(1)
	if pod, err := pods.Get(ctx, "p", metav1.GetOptions{}); err != nil || pod.Generation != 1 {
		t.Errorf("without Allow: %v, %v", pod, err)
	}
	changed <- struct{}{}
	awaitCached(1)
}
