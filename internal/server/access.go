// SPDX-License-Identifier: Apache-2.0

package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"
	authorizationv1 "k8s.io/api/authorization/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/authorization/authorizer"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/flow"
	"github.com/drover-dev/drover/internal/archive"
	"github.com/drover-dev/drover/internal/query/workload"
	"github.com/drover-dev/drover/internal/server/auth"
	"github.com/drover-dev/drover/internal/web"
)

// maxParallelReviews limits the concurrent SubjectAccessReviews of one request.
const maxParallelReviews = 25

// access answers what the user of one request may do. It implements web.Access, and is safe for concurrent use.
type access struct {
	server   *Server
	identity *auth.Identity
	user     string // see userKey
	isRepeat bool   // it may use recent decisions; see Server.servePoll

	decisions  sync.Map // authorizationv1.ResourceAttributes to bool
	namespaces func() ([]*corev1.Namespace, error)
	scope      func() ([]archive.Namespace, error)
}

type accessKey struct{}

// newAccess checks the namespace that a request names, which may be "", even if it was denied a moment ago.
func (s *Server) newAccess(ctx context.Context, identity *auth.Identity, named string) *access {
	a := &access{server: s, identity: identity, user: userKey(identity)}
	a.namespaces = sync.OnceValues(func() ([]*corev1.Namespace, error) { return a.findNamespaces(ctx, named) })
	a.scope = sync.OnceValues(func() ([]archive.Namespace, error) { return a.findScope(ctx) })
	return a
}

func (a *access) serve(w http.ResponseWriter, r *http.Request, next http.Handler) {
	next.ServeHTTP(w, r.WithContext(web.WithAccess(context.WithValue(r.Context(), accessKey{}, a), a)))
}

// accessOf fails closed: a read that has lost its request's context is denied.
func accessOf(ctx context.Context) (*access, error) {
	if a, ok := ctx.Value(accessKey{}).(*access); ok {
		return a, nil
	}
	return nil, errors.New("the request has no user")
}

func (a *access) User() string { return a.identity.GetName() }

// Namespaces returns the sorted names of the served namespaces in which the user may list Jobs.
func (a *access) Namespaces(context.Context) ([]string, error) {
	namespaces, err := a.namespaces()
	names := make([]string, len(namespaces))
	for i, ns := range namespaces {
		names[i] = ns.Name
	}
	return names, err
}

func (a *access) Can(ctx context.Context, r authorizationv1.ResourceAttributes) (bool, error) {
	if r.Namespace != "" && r.Resource != "configmaps" && !a.server.serves(r.Namespace) { // the notifier's status is in Drover's namespace
		return false, nil
	}
	if r.Verb == "list" && r.Namespace != "" { // one review covers all namespaces for an administrator
		everywhere := r
		everywhere.Namespace = ""
		if allowed, err := a.review(ctx, everywhere); allowed || err != nil {
			return allowed, err
		}
	}
	return a.review(ctx, r)
}

func (a *access) review(ctx context.Context, r authorizationv1.ResourceAttributes) (bool, error) {
	if allowed, ok := a.decisions.Load(r); ok {
		return allowed.(bool), nil
	}
	if a.isRepeat {
		if allowed, ok := a.server.recent.Get(recentKey{a.user, r}); ok {
			a.decisions.Store(r, allowed)
			return allowed.(bool), nil
		}
	}
	allowed, err := a.authorize(ctx, authorizer.AttributesRecord{
		ResourceRequest: true, Verb: r.Verb, APIGroup: r.Group, APIVersion: cmp.Or(r.Version, "*"),
		Resource: r.Resource, Subresource: r.Subresource, Namespace: r.Namespace, Name: r.Name,
	})
	if err == nil {
		a.decisions.Store(r, allowed)
		a.server.recent.Add(recentKey{a.user, r}, allowed, recentDecisionTTL)
	}
	return allowed, err
}

func (a *access) authorize(ctx context.Context, attributes authorizer.AttributesRecord) (bool, error) {
	attributes.User = a.identity
	decision, _, err := a.server.authorizer.Authorize(ctx, attributes)
	if err != nil && decision != authorizer.DecisionAllow {
		// Without its cause, a denial of the server's own request is not mistaken for one of the user's.
		return false, apierrors.NewServiceUnavailable("checking permissions: " + err.Error())
	}
	return decision == authorizer.DecisionAllow, nil
}

// require returns the error that the API server would, if the user lacks a permission.
func (a *access) require(ctx context.Context, r authorizationv1.ResourceAttributes) error {
	if allowed, err := a.Can(ctx, r); allowed || err != nil {
		return err
	}
	resource, where := r.Resource, "at the cluster scope"
	if r.Subresource != "" {
		resource += "/" + r.Subresource
	}
	if r.Namespace != "" {
		where = fmt.Sprintf("in the namespace %q", r.Namespace)
	}
	return apierrors.NewForbidden(schema.GroupResource{Group: r.Group, Resource: r.Resource}, r.Name,
		fmt.Errorf("user %q cannot %s resource %q in API group %q %s", a.User(), r.Verb, resource, r.Group, where))
}

func list(group, resource, namespace string) authorizationv1.ResourceAttributes {
	return authorizationv1.ResourceAttributes{Verb: "list", Group: group, Resource: resource, Namespace: namespace}
}

func (a *access) findNamespaces(ctx context.Context, named string) ([]*corev1.Namespace, error) {
	all := a.server.servedNamespaces()
	if everywhere, err := a.Can(ctx, list(batchv1.GroupName, "jobs", "")); err != nil {
		return nil, err
	} else if everywhere {
		return all, nil
	}
	denials := a.server.denials.of(a.user)
	candidates := denials.candidates(all, named, !a.isRepeat)
	var reviews errgroup.Group
	reviews.SetLimit(maxParallelReviews)
	for i, ns := range candidates {
		reviews.Go(func() error {
			allowed, err := a.Can(ctx, list(batchv1.GroupName, "jobs", ns.Name))
			if err == nil {
				denials.record(ns.UID, allowed)
			}
			if !allowed {
				candidates[i] = nil
			}
			return err
		})
	}
	if err := reviews.Wait(); err != nil {
		return nil, err
	}
	return slices.DeleteFunc(candidates, func(ns *corev1.Namespace) bool { return ns == nil }), nil
}

// findScope returns the part of the archive that the user may read. The UIDs exclude earlier namespaces of the same names.
func (a *access) findScope(ctx context.Context) ([]archive.Namespace, error) {
	namespaces, err := a.namespaces()
	if err != nil {
		return nil, err
	}
	scope := make([]archive.Namespace, len(namespaces))
	var reviews errgroup.Group
	reviews.SetLimit(maxParallelReviews)
	for i, ns := range namespaces {
		reviews.Go(func() (err error) {
			scope[i] = archive.Namespace{Name: ns.Name, UID: ns.UID}
			scope[i].Kinds, err = a.listableKinds(ctx, ns.Name)
			return err
		})
	}
	return scope, reviews.Wait()
}

// listableKinds returns nil for all kinds, as archive.Namespace does.
func (a *access) listableKinds(ctx context.Context, namespace string) ([]string, error) {
	vcJobs, err := a.Can(ctx, list(batch.GroupVersion.Group, "jobs", namespace))
	if err != nil {
		return nil, err
	}
	flows, err := a.Can(ctx, list(flow.GroupVersion.Group, "jobflows", namespace))
	switch {
	case vcJobs && flows:
		return nil, nil
	case vcJobs:
		return []string{"job", workload.VCJob}, err
	case flows:
		return []string{"job", workload.JobFlow}, nil
	}
	return []string{"job"}, err
}
