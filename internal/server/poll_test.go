// SPDX-License-Identifier: Apache-2.0

package server

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	clocktesting "k8s.io/utils/clock/testing"
)

func TestUnchangedPageNeedsNoReviewAndAChangedOneDoes(t *testing.T) {
	rbac := &fakeAuthorizer{allowed: []string{"ns-001"}}
	s, content := newServerWithNamespaces(3, rbac, clocktesting.NewFakeClock(time.Now())), "first"
	page := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := require(r.Context(), list("batch", "jobs", "ns-001")); err != nil {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		fmt.Fprint(w, content)
	})
	poll := func(tag string) *httptest.ResponseRecorder {
		w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/api/runs", nil)
		r.Header.Set("If-None-Match", tag)
		rbac.reviews = 0
		s.servePoll(w, r, ada, page)
		return w
	}
	tag := poll("").Header().Get("ETag")
	if w := poll(tag); w.Code != http.StatusNotModified || rbac.reviews != 0 {
		t.Errorf("unchanged: status %d after %d reviews", w.Code, rbac.reviews)
	}
	content = "second"
	if w := poll(tag); w.Body.String() != content {
		t.Errorf("changed: status %d, %q", w.Code, w.Body)
	}
	content, rbac.allowed = "secret", nil
	if w := poll(tag); w.Code != http.StatusForbidden || w.Body.Len() > 0 {
		t.Errorf("revoked: status %d, %q", w.Code, w.Body)
	}
}
