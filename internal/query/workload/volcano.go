// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"reflect"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/gentype"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"

	"github.com/drover-dev/drover/internal/apis/volcano"
)

// The clients in this file access Volcano's resources over the connection of a kubernetes.Interface.

// jsonRequest addresses a request whose body is already JSON, because the connection can encode only built-in kinds.
func jsonRequest(r *rest.Request, version schema.GroupVersion, resource, namespace string) *rest.Request {
	return r.AbsPath("/apis/"+version.String()).Namespace(namespace).Resource(resource).SetHeader("Content-Type", runtime.ContentTypeJSON)
}

// CreateVolcano creates a Volcano object, whose apiVersion and kind must be set, and decodes the response into it.
func CreateVolcano(ctx context.Context, client kubernetes.Interface, version schema.GroupVersion, resource, namespace string, o runtime.Object) error {
	return create(ctx, jsonRequest(client.Discovery().RESTClient().Post(), version, resource, namespace), o)
}

// create sends o in a POST request, and decodes the response into it.
func create(ctx context.Context, request *rest.Request, o runtime.Object) error {
	body, err := json.Marshal(o)
	if err != nil {
		return fmt.Errorf("encoding the object: %w", err)
	}
	result := request.Param("fieldManager", fieldManager).Body(body).Do(ctx)
	if err := result.Error(); err != nil { // unlike the error of Raw, it carries the message of the API server
		return err
	}
	response, err := result.Raw()
	if err != nil {
		return err
	}
	if err := json.Unmarshal(response, o); err != nil {
		return fmt.Errorf("decoding the response: %w", err)
	}
	return nil
}

// fieldManager is cmdutil.FieldManager, which cannot be imported here.
const fieldManager = "drover"

// openVolcano returns the client for a Volcano resource. Without the CRD, its lists are empty.
func openVolcano[T Object, L runtime.Object](client kubernetes.Interface, version schema.GroupVersion, resource, namespace string, one func() T, list func() L) Client {
	k := resourceScope{
		version: version, resource: resource, namespace: namespace,
		one: func() runtime.Object { return one() }, list: func() runtime.Object { return list() },
	}
	if isNil(client.Discovery().RESTClient()) {
		return emptyClient{k} // a fake
	}
	return optionalClient{resourceScope: k, connection: client.Discovery().RESTClient(), Client: Adapt(vcClient(client, version, resource, namespace, one, list))}
}

// resourceScope is a resource in a namespace.
type resourceScope struct {
	version             schema.GroupVersion
	resource, namespace string
	one, list           func() runtime.Object
}

func isNil(c rest.Interface) bool {
	v := reflect.ValueOf(c)
	return c == nil || v.Kind() == reflect.Pointer && v.IsNil()
}

// The connection decodes with client-go's scheme. Every request reads that without a lock, so types cannot be added later.
func init() { utilruntime.Must(volcano.AddToScheme(scheme.Scheme)) }

// vcClient returns a typed client for a Volcano resource, on the connection of client.
func vcClient[T Object, L runtime.Object](client kubernetes.Interface, version schema.GroupVersion, resource, namespace string, one func() T, list func() L) *gentype.ClientWithList[T, L] {
	group := groupClient{client.Discovery().RESTClient(), "/apis/" + version.String()}
	return gentype.NewClientWithList(resource, rest.Interface(group), parameters{version}, namespace, one, list)
}

// groupClient sends every request to one API group.
type groupClient struct {
	rest.Interface
	path string
}

func (g groupClient) Verb(verb string) *rest.Request { return g.Interface.Verb(verb).AbsPath(g.path) }
func (g groupClient) Post() *rest.Request            { return g.Interface.Post().AbsPath(g.path) }
func (g groupClient) Put() *rest.Request             { return g.Interface.Put().AbsPath(g.path) }
func (g groupClient) Patch(pt types.PatchType) *rest.Request {
	return g.Interface.Patch(pt).AbsPath(g.path)
}
func (g groupClient) Get() *rest.Request              { return g.Interface.Get().AbsPath(g.path) }
func (g groupClient) Delete() *rest.Request           { return g.Interface.Delete().AbsPath(g.path) }
func (g groupClient) APIVersion() schema.GroupVersion { return schema.GroupVersion{} }

// parameters encodes options for one API version, ignoring the connection's.
type parameters struct{ version schema.GroupVersion }

func (p parameters) EncodeParameters(o runtime.Object, _ schema.GroupVersion) (url.Values, error) {
	return scheme.ParameterCodec.EncodeParameters(o, p.version)
}

func (p parameters) DecodeParameters(values url.Values, from schema.GroupVersion, into runtime.Object) error {
	return scheme.ParameterCodec.DecodeParameters(values, from, into)
}

// optionalClient is the client for a resource whose CRD may be missing.
type optionalClient struct {
	Client
	resourceScope
	connection rest.Interface
	strict     bool // a missing CRD is an error
}

// Strict returns a client whose lists and watches fail with NotFound while the CRD is missing, so that a cache can wait for it.
func Strict(client Client) Client {
	if optional, ok := client.(optionalClient); ok {
		optional.strict = true
		return optional
	}
	return client
}

// Delete implements Client.
func (a optionalClient) Delete(ctx context.Context, name string, opts metav1.DeleteOptions) error {
	opts.APIVersion, opts.Kind = "v1", "DeleteOptions"
	body, err := json.Marshal(opts)
	if err != nil {
		return fmt.Errorf("encoding the options: %w", err)
	}
	return jsonRequest(a.connection.Delete(), a.version, a.resource, a.namespace).Name(name).Body(body).Do(ctx).Error()
}

func (a optionalClient) List(ctx context.Context, opts metav1.ListOptions) (runtime.Object, error) {
	list, err := a.Client.List(ctx, opts)
	if apierrors.IsNotFound(err) && !a.strict {
		return a.list(), nil
	}
	return list, err
}

// Watch implements Client.
func (a optionalClient) Watch(ctx context.Context, opts metav1.ListOptions) (watch.Interface, error) {
	opts.Watch = true
	r := a.connection.Get().AbsPath("/apis/" + a.version.String())
	if a.namespace != "" {
		r = r.Namespace(a.namespace)
	}
	values, err := parameters{a.version}.EncodeParameters(&opts, a.version)
	if err != nil {
		return nil, fmt.Errorf("encoding the options: %w", err)
	}
	for key, list := range values {
		for _, value := range list {
			r = r.Param(key, value)
		}
	}
	stream, err := r.Resource(a.resource).Stream(ctx)
	if apierrors.IsNotFound(err) && !a.strict {
		return watch.NewFake(), nil // no events until it is stopped
	}
	if err != nil {
		return nil, err
	}
	events := &watchDecoder{a.one, stream, json.NewDecoder(stream)}
	return watch.NewStreamWatcher(events, apierrors.NewClientErrorReporter(http.StatusInternalServerError, "GET", "WatchDecoding")), nil
}

// watchDecoder decodes the JSON events of a watch.
type watchDecoder struct {
	one    func() runtime.Object
	stream io.ReadCloser
	json   *json.Decoder
}

// Decode implements watch.Decoder.
func (e *watchDecoder) Decode() (watch.EventType, runtime.Object, error) {
	var message metav1.WatchEvent
	if err := e.json.Decode(&message); err != nil {
		return "", nil, err
	}
	o := e.one()
	if message.Type == string(watch.Error) {
		o = &metav1.Status{}
	}
	if err := json.Unmarshal(message.Object.Raw, o); err != nil {
		return "", nil, fmt.Errorf("decoding a watch event: %w", err)
	}
	return watch.EventType(message.Type), o, nil
}

// Close implements watch.Decoder.
func (e *watchDecoder) Close() { _ = e.stream.Close() } // the watch is over anyway

// emptyClient has no objects. It is used with fake clientsets, which have no REST connection.
type emptyClient struct{ resourceScope }

func (n emptyClient) notFound(name string) error {
	return apierrors.NewNotFound(n.version.WithResource(n.resource).GroupResource(), name)
}

func (n emptyClient) Get(_ context.Context, name string, _ metav1.GetOptions) (runtime.Object, error) {
	return nil, n.notFound(name)
}

func (n emptyClient) List(context.Context, metav1.ListOptions) (runtime.Object, error) {
	return n.list(), nil
}

func (emptyClient) Watch(context.Context, metav1.ListOptions) (watch.Interface, error) {
	return watch.NewFake(), nil
}

func (n emptyClient) Patch(_ context.Context, name string, _ types.PatchType, _ []byte, _ metav1.PatchOptions) (runtime.Object, error) {
	return nil, n.notFound(name)
}

func (n emptyClient) Delete(_ context.Context, name string, _ metav1.DeleteOptions) error {
	return n.notFound(name)
}
