// SPDX-License-Identifier: Apache-2.0

package webhook

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	admissionv1 "k8s.io/api/admission/v1"
	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/core/queue"
)

// notBuiltIn exempts the creation of root and default, which a starting process creates before it serves webhooks.
const notBuiltIn = "request.operation != 'CREATE' || !(request.name in ['root', 'default'])"

// AllQueues lists the queues. It must not read a cache, because a child queue is often created right after its parent.
type AllQueues func(ctx context.Context) ([]scheduling.Queue, error)

// VolcanoQueues returns the webhooks for Volcano Queues.
func VolcanoQueues(all AllQueues) []Webhook {
	queues := func(h Webhook) Webhook {
		h.Group, h.Version, h.Resource, h.Condition = scheduling.GroupVersion.Group, scheduling.GroupVersion.Version, "queues", notBuiltIn
		return h
	}
	return []Webhook{
		queues(Webhook{
			Name: "mutatequeue.volcano.sh", Path: "/queues/mutate", Mutates: true, Operations: []admissionv1.Operation{admissionv1.Create},
			Answer: func(_ context.Context, r *admissionv1.AdmissionRequest) (Answer, error) {
				return defaultQueue(r.Object.Raw)
			},
		}),
		queues(Webhook{
			Name: "validatequeue.volcano.sh", Path: "/queues/validate",
			Operations: []admissionv1.Operation{admissionv1.Create, admissionv1.Update, admissionv1.Delete},
			Answer: func(ctx context.Context, r *admissionv1.AdmissionRequest) (Answer, error) {
				next, old, err := readQueues(r)
				if err != nil {
					return Answer{}, err
				}
				if r.Operation == admissionv1.Update && equality.Semantic.DeepEqual(next.Spec, old.Spec) && equality.Semantic.DeepEqual(next.Annotations, old.Annotations) {
					return Answer{}, nil // most updates change only the status
				}
				others, err := all(ctx)
				if err != nil {
					return Answer{}, fmt.Errorf("reading the queues: %w", err)
				}
				if r.Operation == admissionv1.Delete {
					return Answer{Problems: queue.ValidateDelete(r.Name, others)}, nil
				}
				return Answer{Problems: queue.Validate(next, old, others)}, nil
			},
		}),
	}
}

// WarnOfIgnoredQueueFields makes the validating webhooks among hooks warn about Queue fields that Drover's own admission ignores.
// They deny a limit that it would not enforce.
func WarnOfIgnoredQueueFields(hooks []Webhook) []Webhook {
	for i, h := range hooks {
		if h.Mutates {
			continue
		}
		hooks[i].Answer = func(ctx context.Context, r *admissionv1.AdmissionRequest) (Answer, error) {
			answer, err := h.Answer(ctx, r)
			if err != nil || r.Operation == admissionv1.Delete {
				return answer, err
			}
			next, old, err := readQueues(r)
			if err == nil && (old == nil || !equality.Semantic.DeepEqual(next.Spec, old.Spec)) {
				answer.Warnings = queue.IgnoredFields(next)
				answer.Problems = append(answer.Problems, queue.UnenforcedLimits(next, old)...)
			}
			return answer, err
		}
	}
	return hooks
}

// readQueues returns the new and the old Queue of a request. Either may be nil.
func readQueues(r *admissionv1.AdmissionRequest) (next, old *scheduling.Queue, err error) {
	if len(r.Object.Raw) > 0 {
		next, err = read[scheduling.Queue](r.Object.Raw, "Queue")
	}
	if err == nil && len(r.OldObject.Raw) > 0 {
		old, err = read[scheduling.Queue](r.OldObject.Raw, "Queue")
	}
	return next, old, err
}

// defaultQueue returns the patch that applies the defaults of a Queue.
func defaultQueue(raw []byte) (Answer, error) {
	var given struct {
		Spec *json.RawMessage `json:"spec"`
	}
	q, err := read[scheduling.Queue](raw, "Queue")
	if err != nil {
		return Answer{}, err
	}
	if err := json.Unmarshal(raw, &given); err != nil {
		return Answer{}, fmt.Errorf("decoding the Queue spec in the request: %w", err)
	}
	next := q.DeepCopy()
	queue.Default(next)
	var patch []Operation
	add := func(changed bool, path string, value any) {
		if changed {
			patch = append(patch, Operation{Op: "add", Path: path, Value: value})
		}
	}
	add(given.Spec == nil, "/spec", map[string]any{})
	add(q.Spec.Weight != next.Spec.Weight, "/spec/weight", next.Spec.Weight)
	add(q.Spec.Reclaimable == nil, "/spec/reclaimable", next.Spec.Reclaimable)
	for _, key := range []string{scheduling.HierarchyKey, scheduling.WeightsKey} {
		add(q.Annotations[key] != next.Annotations[key], "/metadata/annotations/"+strings.ReplaceAll(key, "/", "~1"), next.Annotations[key])
	}
	return Answer{Patch: patch}, nil
}
