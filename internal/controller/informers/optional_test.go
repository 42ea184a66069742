// SPDX-License-Identifier: Apache-2.0

package informers

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/drover-dev/drover/internal/apis/drover/v1alpha1"
	"github.com/drover-dev/drover/internal/kubeclient/droverclient"
	"github.com/drover-dev/drover/internal/testutil/fakecrd"
)

func TestDroverCacheStartsWithoutItsResourceAndPicksItUp(t *testing.T) {
	for code, want := range map[int32]Availability{http.StatusNotFound: Missing, http.StatusForbidden: Missing, http.StatusInternalServerError: Syncing} {
		synctest.Test(t, func(t *testing.T) {
			kube := fakecrd.Wrap(fake.NewClientset())
			kube.FailWith.Store(code)
			causes := make(chan error, 10)
			c := NewDroverCache(droverclient.Backfills(kube), nil, func(cause error) { causes <- cause })
			var running sync.WaitGroup
			defer running.Wait()
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			c.Start(ctx, &running)
			<-time.After(time.Hour)
			if !c.Settled() || c.In("a") != want || (len(causes) == 1) != (want == Missing) {
				t.Errorf("status %d: settled %t, availability %d, %d reports", code, c.Settled(), c.In("a"), len(causes))
			}
			kube.FailWith.Store(0)
			for _, name := range []string{"listed", "watched"} {
				kube.Backfills.Put(&v1alpha1.Backfill{ObjectMeta: metav1.ObjectMeta{Namespace: "a", Name: name}})
				<-time.After(2 * time.Minute)
				if c.In("a") != Available || c.Get("a", name) == nil {
					t.Errorf("after status %d: availability %d, %s is %v", code, c.In("a"), name, c.Get("a", name))
				}
			}
		})
	}
}

func TestAStreamingCacheWaitsForItsPermissionAndReportsItOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var denied atomic.Bool
		denied.Store(true)
		forbidden := apierrors.NewForbidden(corev1.Resource("pods"), "", errors.New("no role"))
		source := Source{
			Resource: "pods", Streams: true,
			List: func(context.Context, string, metav1.ListOptions) (runtime.Object, error) {
				if denied.Load() {
					return nil, forbidden
				}
				return &corev1.PodList{Items: []corev1.Pod{{ObjectMeta: metav1.ObjectMeta{Namespace: "a", Name: "p"}}}}, nil
			},
			Watch: func(_ context.Context, namespace string, opts metav1.ListOptions) (watch.Interface, error) {
				if namespace == "a" && denied.Load() {
					return nil, forbidden
				}
				events := watch.NewFakeWithChanSize(1, false)
				if opts.SendInitialEvents != nil {
					end := map[string]string{metav1.InitialEventsAnnotationKey: "true"}
					events.Action(watch.Bookmark, &corev1.Pod{ObjectMeta: metav1.ObjectMeta{ResourceVersion: "1", Annotations: end}})
				}
				return events, nil
			},
		}
		var reports atomic.Int32
		c := NewOptional[*corev1.Pod](source, []string{"a", "b"}, func(cause error) {
			if cause != nil {
				reports.Add(1)
			}
		})
		if c.Settled() || c.Err("a") != nil {
			t.Errorf("before its start: settled %t, error %v", c.Settled(), c.Err("a"))
		}
		var running sync.WaitGroup
		defer running.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		c.Start(ctx, &running)
		<-time.After(time.Hour)
		_, complete := c.List()
		if !c.Settled() || complete || c.In("a") != Missing || c.In("b") != Available || reports.Load() != 1 {
			t.Errorf("denied: settled %t, complete %t, availabilities %d and %d, %d reports",
				c.Settled(), complete, c.In("a"), c.In("b"), reports.Load())
		}
		denied.Store(false)
		<-c.HasSyncedChecker().Done()
		<-time.After(time.Second)
		if pods, complete := c.List(); len(pods) != 1 || !complete || c.In("a") != Available || c.Err("a") != nil {
			t.Errorf("allowed: %d pods, complete %t, availability %d, error %v", len(pods), complete, c.In("a"), c.Err("a"))
		}
	})
}
