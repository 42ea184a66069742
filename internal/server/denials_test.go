// SPDX-License-Identifier: Apache-2.0

package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	utilcache "k8s.io/apimachinery/pkg/util/cache"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	coreinformers "k8s.io/client-go/informers/core/v1"
	"k8s.io/client-go/kubernetes/fake"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/drover-dev/drover/internal/server/auth"
)

// fakeAuthorizer allows everything in some namespaces, and counts the reviews.
type fakeAuthorizer struct {
	mu      sync.Mutex
	allowed []string
	err     error
	reviews int
}

func (f *fakeAuthorizer) Authorize(_ context.Context, a authorizer.Attributes) (authorizer.Decision, string, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.reviews++
	if slices.Contains(f.allowed, a.GetNamespace()) {
		return authorizer.DecisionAllow, "", nil
	}
	return authorizer.DecisionNoOpinion, "", f.err
}

func newServerWithNamespaces(n int, rbac *fakeAuthorizer, clock *clocktesting.FakeClock) *Server {
	s := &Server{
		authorizer: rbac, denials: newDenialCache(DefaultCacheTTL, clock), namespaces: coreinformers.NewNamespaceInformer(&fake.Clientset{}, 0, nil),
		recent: utilcache.NewLRUExpireCacheWithClock(maxRecentDecisions, clock),
	}
	for i := range n {
		name := fmt.Sprintf("ns-%03d", i)
		s.namespaces.GetStore().Add(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name, UID: types.UID(name)}})
	}
	return s
}

var ada = &auth.Identity{Info: &user.DefaultInfo{Name: "ada"}}

func TestARequestReviewsFewOfManyNamespaces(t *testing.T) {
	rbac, clock := &fakeAuthorizer{allowed: []string{"ns-001", "ns-002", "ns-003"}}, clocktesting.NewFakeClock(time.Now())
	s := newServerWithNamespaces(500, rbac, clock)
	request := func(named string, maxReviews int) []string {
		t.Helper()
		rbac.reviews = 0
		names, err := s.newAccess(t.Context(), ada, named).Namespaces(t.Context())
		if err != nil || rbac.reviews > maxReviews+maxParallelReviews {
			t.Fatalf("error %v after %d reviews, want about %d", err, rbac.reviews, maxReviews)
		}
		return names
	}
	want := func(what string, got []string) {
		t.Helper()
		if !slices.Equal(got, rbac.allowed) {
			t.Errorf("%s: sees %v, want %v", what, got, rbac.allowed)
		}
	}
	want("at first", request("", 500))
	rbac.allowed = rbac.allowed[1:]
	want("after a revocation", request("", 3))
	rbac.allowed = append(rbac.allowed, "ns-400")
	want("after a grant in the namespace of the request", request("ns-400", 3))

	rbac.allowed = append(rbac.allowed, "ns-498")
	clock.Step(DefaultCacheTTL)
	for range 500/maxRechecks - 1 {
		request("", maxRechecks)
	}
	want("after a round of requests", request("", maxRechecks))

	rbac.allowed = append(rbac.allowed, "ns-499")
	clock.Step(maxDenialAge)
	want("after a pause", request("", 500))
}

func TestAFailedReviewIsAnErrorAndNotRemembered(t *testing.T) {
	rbac := &fakeAuthorizer{err: errors.New("outage")}
	s := newServerWithNamespaces(2, rbac, clocktesting.NewFakeClock(time.Now()))
	if names, err := s.newAccess(t.Context(), ada, "").Namespaces(t.Context()); err == nil || len(names) > 0 {
		t.Errorf("sees %v, error %v", names, err)
	}
	rbac.allowed, rbac.err = []string{"ns-001"}, nil
	if names, err := s.newAccess(t.Context(), ada, "").Namespaces(t.Context()); err != nil || !slices.Equal(names, rbac.allowed) {
		t.Errorf("sees %v, error %v", names, err)
	}
}

func TestAnAdministratorSeesOnlyTheServedNamespaces(t *testing.T) {
	s := newServerWithNamespaces(3, &fakeAuthorizer{allowed: []string{""}}, clocktesting.NewFakeClock(time.Now()))
	s.Namespaces = []string{"ns-001", "missing"}
	a := s.newAccess(t.Context(), ada, "")
	if names, err := a.Namespaces(t.Context()); err != nil || !slices.Equal(names, []string{"ns-001"}) {
		t.Errorf("sees %v, error %v", names, err)
	}
	if allowed, err := a.Can(t.Context(), list("batch", "jobs", "ns-002")); allowed || err != nil {
		t.Errorf("in another namespace: allowed %t, error %v", allowed, err)
	}
}
