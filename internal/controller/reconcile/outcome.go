// SPDX-License-Identifier: Apache-2.0

package reconcile

import (
	"errors"
	"net/http"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Outcome is what the response to a write reveals about its effect.
type Outcome int

// The outcomes of a write.
const (
	Applied  Outcome = iota
	Rejected         // nothing was stored
	Unknown          // it may have been stored: read the object to find out
)

// OutcomeOf classifies the error of a write by its HTTP code. The status reason is not used, because it is optional
// and admission webhooks often omit it.
func OutcomeOf(err error) Outcome {
	if err == nil {
		return Applied
	}
	switch s := statusOf(err); {
	case isWebhookDenial(s), isWebhookFailure(s): // admission runs before storage
		return Rejected
	case s.Code == http.StatusRequestTimeout, s.Code == statusClientClosedRequest: // from a proxy, mid-request
		return Unknown
	case s.Code >= http.StatusBadRequest && s.Code < http.StatusInternalServerError:
		return Rejected
	}
	return Unknown
}

// IsTransient reports whether the same request may succeed shortly: the response was lost, the server is overloaded
// or failing, or a webhook was unreachable.
func IsTransient(err error) bool {
	s := statusOf(err)
	return OutcomeOf(err) == Unknown || s.Code == http.StatusTooManyRequests || isWebhookFailure(s)
}

// IsGone reports whether a write with a UID precondition failed because its object was deleted or replaced. A stale
// UID yields 409 for a delete or update, but 422 for a patch. A stale resource version also yields 409.
func IsGone(err error) bool {
	switch s := statusOf(err); {
	case isWebhookDenial(s):
		return false
	case s.Code == http.StatusUnprocessableEntity:
		return s.Details != nil && slices.ContainsFunc(s.Details.Causes, func(c metav1.StatusCause) bool { return c.Field == "metadata.uid" })
	default:
		return s.Code == http.StatusNotFound || s.Code == http.StatusConflict
	}
}

// IsDenied reports whether authorization or admission has refused a write. A ValidatingAdmissionPolicy answers 422 by default, as
// the API server's own validation does.
func IsDenied(err error) bool {
	switch s := statusOf(err); {
	case isWebhookDenial(s), s.Code == http.StatusForbidden:
		return true
	default:
		return s.Code == http.StatusUnprocessableEntity && strings.Contains(s.Message, "ValidatingAdmissionPolicy")
	}
}

// IsNamespaceTerminating reports whether a create was rejected because its namespace is being deleted.
func IsNamespaceTerminating(err error) bool {
	return apierrors.HasStatusCause(err, corev1.NamespaceTerminatingCause)
}

const statusClientClosedRequest = 499

// statusOf returns the API status in err, or one with code 0 if there was no response.
func statusOf(err error) metav1.Status {
	var status apierrors.APIStatus
	if errors.As(err, &status) {
		return status.Status()
	}
	return metav1.Status{}
}

// isWebhookDenial has to match the API server's message, because a webhook can deny with any code from 400 up.
func isWebhookDenial(s metav1.Status) bool {
	return strings.HasPrefix(s.Message, "admission webhook ") && strings.Contains(s.Message, " denied the request")
}

// isWebhookFailure recognizes an unreachable webhook, which the API server reports as its own internal error.
func isWebhookFailure(s metav1.Status) bool {
	return s.Code == http.StatusInternalServerError && strings.Contains(s.Message, "failed calling webhook")
}
