// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"encoding/json"
	"errors"
	"net/url"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	utiljson "k8s.io/apimachinery/pkg/util/json"
	"k8s.io/klog/v2"
)

// The definitions of Volcano's kinds let through what no type takes: a pod template with "memory: 1GB" or a number as the value of a variable.
// Where no webhook has refused it, one such object must not keep all others from being worked with: lists and watches leave it out, as if it
// were not there, and the log names it.

// List returns the objects that opts choose, without those that cannot be read.
func (k *Kind[T, L]) List(ctx context.Context, opts metav1.ListOptions) (L, error) {
	list, err := k.ClientWithList.List(ctx, opts)
	if err == nil || !isOfReading(err) {
		return list, err
	}
	raw, getErr := k.rest.Get().NamespaceIfScoped(k.namespace, k.namespace != "").Resource(k.resource).VersionedParams(&opts, k.parameters).Do(ctx).Raw()
	if getErr != nil {
		return list, err
	}
	readable, readErr := k.readable(ctx, raw)
	if readErr != nil {
		return list, err
	}
	return readable, nil
}

// readable reads a list without the items that cannot be read.
func (k *Kind[T, L]) readable(ctx context.Context, raw []byte) (list L, err error) {
	var all struct {
		metav1.TypeMeta `json:",inline"`

		Metadata json.RawMessage   `json:"metadata"`
		Items    []json.RawMessage `json:"items"`
	}
	if err := json.Unmarshal(raw, &all); err != nil {
		return list, err
	}
	items := all.Items
	all.Items = []json.RawMessage{}
	for _, item := range items {
		if why := utiljson.Unmarshal(item, k.empty()); why != nil {
			if _, ok := k.leaveOut(ctx, item, why); ok {
				continue
			}
		}
		all.Items = append(all.Items, item)
	}
	if raw, err = json.Marshal(all); err != nil {
		return list, err
	}
	list = k.emptyList()
	return list, utiljson.Unmarshal(raw, list)
}

// leaveOut says in the log that an object is left out, and returns as much of it as is needed to forget it. It reports false for what has no
// name, which is no object.
func (k *Kind[T, L]) leaveOut(ctx context.Context, raw []byte, why error) (object T, ok bool) {
	var o metav1.PartialObjectMetadata
	if err := utiljson.Unmarshal(raw, &o); err != nil || o.Name == "" {
		return object, false
	}
	klog.FromContext(ctx).Error(why, "Skipping an object that cannot be decoded", "resource", k.resource, "namespace", o.Namespace, "name", o.Name)
	object = k.empty()
	object.SetNamespace(o.Namespace)
	object.SetName(o.Name)
	object.SetUID(o.UID)
	object.SetResourceVersion(o.ResourceVersion)
	object.SetOwnerReferences(o.OwnerReferences)
	return object, true
}

// isOfReading reports whether a request was answered with what cannot be read.
func isOfReading(err error) bool {
	_, isOfNetwork := errors.AsType[*url.Error](err)
	return apierrors.ReasonForError(err) == metav1.StatusReasonUnknown && !isOfNetwork && !errors.Is(err, context.Canceled) && !errors.Is(err, context.DeadlineExceeded)
}
