// SPDX-License-Identifier: Apache-2.0

// Package droverclient reads and writes the resources of drover.dev over the connection of a Kubernetes client.
//
// Users can edit these resources, and a schema accepts some values that Go does not, such as a timestamp in lower case. An object
// that cannot be decoded is therefore returned with its metadata only, so that it does not break the list or watch of all others.
package droverclient

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	utiljson "k8s.io/apimachinery/pkg/util/json"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/drover-dev/drover/internal/apis/drover/v1alpha1"
)

// InstallHint tells an operator how to resolve an error for which IsUnavailable is true.
const InstallHint = "upgrade the Helm chart or apply deploy/base again, to install the drover.dev CRDs and the current RBAC roles"

// IsUnavailable reports whether a list, watch or create failed because the CRD or a permission is missing.
func IsUnavailable(err error) bool { return apierrors.IsNotFound(err) || apierrors.IsForbidden(err) }

// Object is a pointer to a resource of drover.dev.
type Object interface {
	comparable
	metav1.Object
	runtime.Object
}

// Client is the client of one resource. The namespace "" means all namespaces in lists and watches. It is safe for concurrent use.
type Client[T Object] struct {
	// Resource is the plural name.
	Resource string
	// New returns an empty object.
	New func() T

	kind string
	kube kubernetes.Interface
}

// Backfills returns the client of Backfills.
func Backfills(kube kubernetes.Interface) Client[*v1alpha1.Backfill] {
	return Client[*v1alpha1.Backfill]{"backfills", func() *v1alpha1.Backfill { return &v1alpha1.Backfill{} }, "Backfill", kube}
}

// Histories returns the client of CronJobHistories.
func Histories(kube kubernetes.Interface) Client[*v1alpha1.CronJobHistory] {
	return Client[*v1alpha1.CronJobHistory]{"cronjobhistories", func() *v1alpha1.CronJobHistory { return &v1alpha1.CronJobHistory{} }, "CronJobHistory", kube}
}

// Get reads one object.
func (c Client[T]) Get(ctx context.Context, namespace, name string) (T, error) {
	return c.send(ctx, http.MethodGet, namespace, func(r *rest.Request) *rest.Request { return r.Name(name) })
}

// Create creates an object.
func (c Client[T]) Create(ctx context.Context, object T) (T, error) {
	return c.write(ctx, http.MethodPost, object)
}

// Update replaces an object, on condition of its resource version.
func (c Client[T]) Update(ctx context.Context, object T) (T, error) {
	return c.write(ctx, http.MethodPut, object, object.GetName())
}

// UpdateStatus replaces the status of an object, on condition of its resource version.
func (c Client[T]) UpdateStatus(ctx context.Context, object T) (T, error) {
	return c.write(ctx, http.MethodPut, object, object.GetName(), "status")
}

// Patch applies a JSON merge patch.
func (c Client[T]) Patch(ctx context.Context, namespace, name string, patch []byte) (T, error) {
	return c.send(ctx, http.MethodPatch, namespace, func(r *rest.Request) *rest.Request {
		return r.Name(name).SetHeader("Content-Type", string(types.MergePatchType)).Body(patch)
	})
}

// DeleteIfUnchanged deletes an object, on condition of its resource version.
func (c Client[T]) DeleteIfUnchanged(ctx context.Context, object T) error {
	options := metav1.DeleteOptions{Preconditions: &metav1.Preconditions{ResourceVersion: new(object.GetResourceVersion())}}
	body, err := json.Marshal(options)
	if err != nil {
		return fmt.Errorf("encoding the options: %w", err)
	}
	_, err = c.do(ctx, http.MethodDelete, object.GetNamespace(), func(r *rest.Request) *rest.Request {
		return r.Name(object.GetName()).SetHeader("Content-Type", runtime.ContentTypeJSON).Body(body)
	})
	return err
}

// List returns the objects and the metadata of their list.
func (c Client[T]) List(ctx context.Context, namespace string, opts metav1.ListOptions) ([]T, metav1.ListMeta, error) {
	var list struct {
		Metadata metav1.ListMeta
		Items    []json.RawMessage
	}
	body, err := c.do(ctx, http.MethodGet, namespace, withOptions(opts))
	if err != nil {
		return nil, list.Metadata, err
	}
	if err := json.Unmarshal(body, &list); err != nil {
		return nil, list.Metadata, fmt.Errorf("decoding the list of %s: %w", c.Resource, err)
	}
	objects := make([]T, len(list.Items))
	for i, item := range list.Items {
		if objects[i], err = c.decode(item); err != nil {
			return nil, list.Metadata, err
		}
	}
	return objects, list.Metadata, nil
}

// Watch starts a watch.
func (c Client[T]) Watch(ctx context.Context, namespace string, opts metav1.ListOptions) (watch.Interface, error) {
	r, err := c.request(http.MethodGet, namespace)
	if err != nil {
		return nil, err
	}
	opts.Watch = true
	body, err := withOptions(opts)(r).MaxRetries(0).Stream(ctx) // client-go would wait a second after each 429 of a new CRD
	if err != nil {
		return nil, err
	}
	reporter := apierrors.NewClientErrorReporter(http.StatusInternalServerError, http.MethodGet, "ClientWatchDecoding")
	return watch.NewStreamWatcher(&eventDecoder[T]{c, body, json.NewDecoder(body)}, reporter), nil
}

func withOptions(opts metav1.ListOptions) func(*rest.Request) *rest.Request {
	return func(r *rest.Request) *rest.Request {
		return r.SpecificallyVersionedParams(&opts, metav1.ParameterCodec, metav1.SchemeGroupVersion)
	}
}

func (c Client[T]) request(verb, namespace string) (*rest.Request, error) {
	connection := c.kube.Discovery().RESTClient()
	if connection == nil { // a fake clientset has no CRDs
		return nil, apierrors.NewNotFound(v1alpha1.GroupVersion.WithResource(c.Resource).GroupResource(), "")
	}
	r := connection.Verb(verb).AbsPath("/apis", v1alpha1.GroupVersion.String()).NamespaceIfScoped(namespace, namespace != "").Resource(c.Resource)
	return r.SetHeader("Accept", runtime.ContentTypeJSON), nil
}

func (c Client[T]) do(ctx context.Context, verb, namespace string, complete func(*rest.Request) *rest.Request) ([]byte, error) {
	r, err := c.request(verb, namespace)
	if err != nil {
		return nil, err
	}
	result := complete(r).Do(ctx)
	body, err := result.Raw()
	return body, cmp.Or(result.Error(), err) // only Error has the API server's message
}

func (c Client[T]) send(ctx context.Context, verb, namespace string, complete func(*rest.Request) *rest.Request) (object T, err error) {
	body, err := c.do(ctx, verb, namespace, complete)
	if err != nil {
		return object, err
	}
	return c.decode(body)
}

func (c Client[T]) write(ctx context.Context, verb string, object T, path ...string) (stored T, err error) {
	typed := object.DeepCopyObject()
	typed.GetObjectKind().SetGroupVersionKind(v1alpha1.GroupVersion.WithKind(c.kind))
	body, err := json.Marshal(typed)
	if err != nil {
		return stored, fmt.Errorf("encoding the %s: %w", c.kind, err)
	}
	return c.send(ctx, verb, object.GetNamespace(), func(r *rest.Request) *rest.Request {
		return r.Suffix(path...).SetHeader("Content-Type", runtime.ContentTypeJSON).Body(body)
	})
}

// decode drops managedFields. The API server keeps them if a write has none.
func (c Client[T]) decode(raw []byte) (T, error) {
	object := c.New()
	if utiljson.Unmarshal(raw, object) != nil {
		var partial metav1.PartialObjectMetadata
		err := utiljson.Unmarshal(raw, &partial)
		if err == nil {
			raw, err = json.Marshal(&partial)
		}
		if object = c.New(); err == nil {
			err = utiljson.Unmarshal(raw, object)
		}
		if err != nil {
			return object, fmt.Errorf("decoding a %s: %w", c.kind, err)
		}
	}
	object.SetManagedFields(nil)
	return object, nil
}

// eventDecoder implements watch.Decoder.
type eventDecoder[T Object] struct {
	client Client[T]
	body   io.Closer
	events *json.Decoder
}

func (d *eventDecoder[T]) Decode() (watch.EventType, runtime.Object, error) {
	var event struct {
		Type   watch.EventType
		Object json.RawMessage
	}
	if err := d.events.Decode(&event); err != nil {
		return "", nil, err
	}
	if event.Type == watch.Error {
		var status metav1.Status
		err := json.Unmarshal(event.Object, &status)
		return event.Type, &status, err
	}
	object, err := d.client.decode(event.Object)
	return event.Type, object, err
}

func (d *eventDecoder[T]) Close() { _ = d.body.Close() } // it is only read
