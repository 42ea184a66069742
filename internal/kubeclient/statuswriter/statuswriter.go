// SPDX-License-Identifier: Apache-2.0

// Package statuswriter writes the status of built-in resources without losing field ownership or unknown fields.
package statuswriter

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/jsonmergepatch"
	utilversion "k8s.io/apimachinery/pkg/util/version"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/apimachinery/pkg/version"
	"k8s.io/client-go/rest"
	baseversion "k8s.io/component-base/version"

	"github.com/drover-dev/drover/internal/kubeclient/partialmeta"
)

// versionCheckPeriod is how often the API server is checked for an upgrade.
const versionCheckPeriod = time.Minute

// Object is an API object.
type Object interface {
	metav1.Object
	runtime.Object
}

// Writer writes the status of one resource. A protobuf update is cheapest, but it would drop status and metadata fields
// that are missing from our Go types. So it sends a merge patch unless the API server is known to be no newer than
// those. It is safe for concurrent use.
type Writer struct {
	client   rest.Interface
	resource string
	update   atomic.Bool
}

// New returns a Writer for a namespaced resource of client's API group.
func New(client rest.Interface, resource string) *Writer {
	return &Writer{client: client, resource: resource}
}

// Write changes a stored object from before to after, and returns the new resource version. It fails with a conflict
// unless the stored object has after's resource version.
func (w *Writer) Write(ctx context.Context, before, after Object) (string, error) {
	if !w.update.Load() {
		patch, err := mergePatch(before, after)
		if err != nil {
			return "", fmt.Errorf("encoding the status patch: %w", err)
		}
		stored, err := w.send(ctx, after, w.client.Patch(types.MergePatchType).Body(patch))
		if !apierrors.IsForbidden(err) { // roles of earlier releases allow only update
			return stored, err
		}
	}
	// The whole object is sent, as upstream does: field management and mutating webhooks treat omitted fields as removed.
	return w.send(ctx, after, w.client.Put().Body(after))
}

// WatchServerVersion keeps the choice between update and patch current until ctx is canceled.
func (w *Writer) WatchServerVersion(ctx context.Context) {
	wait.UntilWithContext(ctx, w.checkServerVersion, versionCheckPeriod)
}

func (w *Writer) send(ctx context.Context, o Object, r *rest.Request) (string, error) {
	stored, err := partialmeta.Metadata(ctx, r.Namespace(o.GetNamespace()).Resource(w.resource).Name(o.GetName()).SubResource("status"))
	if err != nil {
		return "", err
	}
	return stored.ResourceVersion, nil
}

func mergePatch(before, after Object) ([]byte, error) {
	before = before.DeepCopyObject().(Object)
	before.SetResourceVersion("") // so that the patch carries it as a precondition
	from, errFrom := json.Marshal(before)
	to, errTo := json.Marshal(after)
	if err := errors.Join(errFrom, errTo); err != nil {
		return nil, err
	}
	return jsonmergepatch.CreateThreeWayJSONMergePatch(from, to, from)
}

// checkServerVersion keeps the previous choice if the version cannot be read.
func (w *Writer) checkServerVersion(ctx context.Context) {
	body, err := w.client.Get().AbsPath("/version").SetHeader("Accept", "application/json").Timeout(versionCheckPeriod).DoRaw(ctx)
	var info version.Info
	if err != nil || json.Unmarshal(body, &info) != nil {
		return
	}
	if server, err := utilversion.ParseMajorMinor(info.GitVersion); err == nil {
		w.update.Store(!server.GreaterThan(utilversion.MustParseMajorMinor(baseversion.DefaultKubeBinaryVersion)))
	}
}
