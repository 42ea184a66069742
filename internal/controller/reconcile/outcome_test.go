// SPDX-License-Identifier: Apache-2.0

package reconcile

import (
	"errors"
	"fmt"
	"net/http"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

func TestErrorsAreClassifiedByHTTPCode(t *testing.T) {
	pods := schema.GroupResource{Resource: "pods"}
	proxy := func(code int) error {
		return apierrors.NewGenericServerResponse(code, http.MethodPost, pods, "p", "", 0, true)
	}
	denial := func(code int32) error {
		return &apierrors.StatusError{ErrStatus: metav1.Status{Code: code, Message: `admission webhook "a.example.com" denied the request: no`}}
	}
	invalid := func(name string) error {
		return apierrors.NewInvalid(schema.GroupKind{Kind: "Pod"}, "p", field.ErrorList{field.Invalid(field.NewPath("metadata", name), "x", "no")})
	}
	type class struct {
		outcome         Outcome
		transient, gone bool
	}
	unknown, rejected := class{outcome: Unknown, transient: true}, class{outcome: Rejected}
	gone, busy := class{outcome: Rejected, gone: true}, class{outcome: Rejected, transient: true}
	for name, tc := range map[string]struct {
		err  error
		want class
	}{
		"success":                 {nil, class{outcome: Applied}},
		"lost connection":         {errors.New("connection reset by peer"), unknown},
		"internal error":          {apierrors.NewInternalError(errors.New("etcd")), unknown},
		"server timeout":          {apierrors.NewServerTimeout(pods, "create", 1), unknown},
		"408 from a proxy":        {proxy(408), unknown},
		"502 from a proxy":        {proxy(502), unknown},
		"503 from a proxy":        {proxy(503), unknown},
		"504 from a proxy":        {proxy(504), unknown},
		"413 from a proxy":        {proxy(413), rejected},
		"unreachable webhook":     {apierrors.NewInternalError(errors.New(`failed calling webhook "a.example.com": EOF`)), busy},
		"throttled":               {apierrors.NewTooManyRequests("busy", 1), busy},
		"over quota":              {apierrors.NewForbidden(pods, "p", errors.New("quota")), rejected},
		"400 without a reason":    {&apierrors.StatusError{ErrStatus: metav1.Status{Code: 400}}, rejected},
		"wrapped denial":          {fmt.Errorf("creating: %w", denial(400)), rejected},
		"denial with code 409":    {denial(409), rejected},
		"denial with code 500":    {denial(500), rejected},
		"not found":               {apierrors.NewNotFound(pods, "p"), gone},
		"delete with a stale UID": {apierrors.NewConflict(pods, "p", errors.New("UID")), gone},
		"patch with a stale UID":  {invalid("uid"), gone},
		"other invalid field":     {invalid("labels"), rejected},
	} {
		t.Run(name, func(t *testing.T) {
			if got := (class{OutcomeOf(tc.err), IsTransient(tc.err), IsGone(tc.err)}); got != tc.want {
				t.Errorf("got %+v, want %+v", got, tc.want)
			}
		})
	}
}

func TestIsDenied(t *testing.T) {
	for message, tc := range map[string]struct {
		code int32
		want bool
	}{
		`cannot set an ownerRef on a resource you can't delete`:                         {403, true},
		`admission webhook "owners.example.com" denied the request: no`:                 {400, true},
		`jobs.batch "j" is forbidden: ValidatingAdmissionPolicy 'p' denied request: no`: {422, true},
		`Job.batch "j" is invalid: metadata.ownerReferences.name: Required value`:       {422, false},
		`too many requests`: {429, false},
	} {
		if got := IsDenied(&apierrors.StatusError{ErrStatus: metav1.Status{Code: tc.code, Message: message}}); got != tc.want {
			t.Errorf("%s: got %t", message, got)
		}
	}
}
